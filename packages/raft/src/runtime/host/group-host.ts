/**
 * Runs many groups in one process, with a callback API that ../facade/raft-host.ts wraps in promises. Each group has its own term,
 * log, leader and members, but they share one directory, write-ahead log, transport and clock (process-resources.ts). Simultaneous
 * writes from a hundred groups therefore need one sync, and an idle group costs almost nothing (core/replication/quiescence.ts).
 *
 * Group 0 always exists, and every host is a member of it. Its state machine is the registry of the other groups (group-list.ts),
 * so creating or removing a group takes effect on all hosts. A host also keeps a node for each group that it is not a member of,
 * so that it can be added later.
 */

import { type Configuration, isPlaceholder, NO_CONFIGURATION } from "../../core/membership/configuration.js";
import type { Index, Micros } from "../../core/types.js";
import { RaftError } from "../api/errors.js";
import { invalid } from "../api/given-options.js";
import type { NodeEvent } from "../api/node.js";
import { checkName, type NodeOptions } from "../api/options.js";
import type { StateMachine } from "../api/state-machine.js";
import { Group } from "../group/group.js";
import { type GiveUp, notExecuted, type Settle, settleNow, unknownOutcome, WHO_IS_UP } from "../group/outcomes.js";
import { checkTimeout, deadline, submitProposal, submitRead } from "../group/requests.js";
import type { SavedState } from "../group/snapshots/backup-file.js";
import type { StoredGroup } from "../group/storage.js";
import type { Ports, TimerHandle } from "../ports.js";
import type { Directory } from "../process/data-directory.js";
import { ProcessResources } from "../process/process-resources.js";
import { asError, call, OneByOne, perform, runTask, type Task, together } from "../task.js";
import { GroupCensus } from "./group-census.js";
import { type GroupRecord, readGroupFiles, removeGroupFile, writeGroupFiles } from "./group-files.js";
import { decodeOutcome, encodeCreate, encodeRemove, GroupList, type ListOutcome } from "./group-list.js";
import { type GroupLocation, GroupLocator } from "./group-locator.js";
import { GroupPlacement } from "./group-placement.js";
import { GroupSurveys } from "./group-surveys.js";
import { HostReadiness } from "./host-readiness.js";
import { HostRemoval } from "./host-removal.js";
import { LeaderBalancer } from "./leader-balancer.js";
import { awaitsRestore, fillGroup, hasStandIn, restoreFailure, standInFor } from "./restore-group.js";
import { SilenceWatch } from "./silence-watch.js";

const DEFAULT_TIMEOUT_MS = 5000;
/** Loading a restored state takes as long as its size requires. */
const LOAD_TIMEOUT_MS = 86_400_000;
/** The number of groups that are created together, sharing their syncs. */
const MAX_CREATE_BATCH = 64;
/** Groups open and close a few at a time, or the host would fall silent, and its peers would take it for dead. */
const MAX_CONCURRENT = 128;
/** A closing host starts no further hand-over after this time, so that it exits within the usual grace periods. */
const HAND_OVERS_MICROS = 8_000_000;
/** The delay before retrying a directory change that failed, for example for lack of space. */
const RETRY_MICROS = 1_000_000;
const STORAGE_IN_USE =
  "a restored group needs empty storage, but its state machine opened the data of another group: move that storage aside, or include the group's id in its path";

export interface GroupHostOptions<Machine extends StateMachine> {
  /** The options for every group, including the names and addresses of the processes. */
  readonly node: NodeOptions;
  readonly newMachine: (group: string, id: number) => Machine;
  /** The heartbeat interval of an idle group. 0 disables quiescence. */
  readonly idleHeartbeatMicros: Micros;
  readonly maxGroups: number;
  readonly balanceLeaders?: boolean;
}

/** @internal The local replica of a group. */
export interface HostedGroup<Machine extends StateMachine> {
  readonly record: GroupRecord;
  readonly node: Group<Machine>;
  state: "opening" | "open" | "ending";
  /** Why it could not be opened. */
  refusal: string | null;
}

type SettleGroup<Machine extends StateMachine> = Settle<HostedGroup<Machine>>;

/** @internal A process that hosts multiple groups, with a callback interface. */
export class GroupHost<Machine extends StateMachine> {
  readonly #options: GroupHostOptions<Machine>;
  readonly #ports: Ports;
  readonly #process: ProcessResources;
  /** Group 0. */
  readonly root: Group<GroupList>;
  readonly #groups = new Map<number, HostedGroup<Machine>>();
  /** The numbers of the groups with each name, oldest first. A name can be reused before its previous group is gone here. */
  readonly #numbersByName = new Map<string, readonly number[]>();
  /** The groups that may have to be created or removed here, according to `#reconciledList`. */
  readonly #unreconciled = new Map<number, GroupRecord>();
  #reconciledList: GroupList | null = null;
  /** Callers waiting until a group has opened locally, or has failed to. */
  readonly #waiting = new Set<{ readonly group: number; readonly settle: SettleGroup<Machine> }>();
  /** The indexes of the removal markers, including those from before a restart. The last one is current. */
  #removalMarkers: readonly Index[] = [];
  #isReconciling = false;
  /** Applies changes from the group list to the directory, one at a time. */
  readonly #changes = new OneByOne();
  #retry: TimerHandle | null = null;
  /** Groups that could not be created or removed locally since the retry timer was set. The others proceed meanwhile. */
  readonly #failed = new Set<number>();
  #closed = false;
  /** The names of the groups that are being restored. */
  readonly #restoring = new Set<string>();
  readonly census = new GroupCensus();
  readonly #placement: GroupPlacement = new GroupPlacement(this);
  readonly surveys: GroupSurveys = new GroupSurveys(this);
  readonly removal: HostRemoval = new HostRemoval(this, this.surveys);
  readonly #locator: GroupLocator = new GroupLocator(this, this.surveys);
  #readiness: HostReadiness | null = null;
  /** A listener that sees every event of every group as it happens, for tools that run in the same thread. */
  onGroupEvent: ((record: GroupRecord, event: NodeEvent) => void) | null = null;

  constructor(options: GroupHostOptions<Machine>, ports: Ports) {
    this.#options = options;
    this.#ports = ports;
    this.#process = new ProcessResources(options.node, ports, {
      ...options,
      newWatch: (hostProcess) => new SilenceWatch(hostProcess),
      others: () => this.#knownGroups(),
      stoppedGroups: () => [...this.groups].filter(({ node }) => node.hasStopped).map(({ node }) => node.number),
      onSurvey: (from, note) => this.surveys.received(from, note),
      onTick: () => {
        if (this.#closed) return;
        balancer?.tick();
        this.#readiness?.tick();
      },
      onPinned: (group, bytes, why) =>
        this.root.warning(
          `the shared log has grown to ${(bytes / 2 ** 20).toFixed(1)} MiB and cannot be trimmed, because the entries of the stopped group "${this.#groups.get(group)?.record.name ?? group}" cannot be read (${why}): fix the group's state machine and restart this host, or call host.removeGroup`,
        ),
    });
    const balancer: LeaderBalancer | null = options.balanceLeaders === true ? new LeaderBalancer(this, this.#process) : null;
    this.root = new Group(this.#process, {
      newMachine: () => new GroupList(() => this.#reconcile()),
      placement: this.#placement,
    });
    // The first group owns the log and the transport, so the other groups cannot outlive it.
    this.root.onFailure = (reason) => {
      for (const { node } of this.#groups.values()) node.fail(reason);
    };
  }

  // ---- Opening ----

  open(done: (error: Error | null) => void): void {
    this.root.open((error) => {
      const known = [...this.#groups.values()];
      if (error !== null) {
        for (const { node } of known) node.close(() => undefined);
        return done(error);
      }
      const openings = known.map((hosted) => () => this.#openNode(hosted));
      runTask(() => together(openings, MAX_CONCURRENT), done);
    });
  }

  *#knownGroups(): Task<readonly StoredGroup[]> {
    const { records, marks } = yield* readGroupFiles(this.#ports.disk);
    this.#removalMarkers = marks;
    return records.map((record) => this.#host(record).node.loader);
  }

  /** A node for a group, not open yet. */
  #host(record: GroupRecord): HostedGroup<Machine> {
    const { group: number, name, founding } = record;
    const newMachine = (): Machine => this.#options.newMachine(name, number);
    const node = new Group<Machine>(this.#process, { number, name, founding, newMachine, placement: this.#placement });
    node.onEvent = (event) => this.onGroupEvent?.(record, event);
    node.onFailure = (reason) => this.root.warning(`group "${name}" has stopped on this node: ${reason}`);
    const hosted: HostedGroup<Machine> = { record, node, state: "opening", refusal: null };
    // A restored group is opened a second time.
    if (this.#groups.has(number)) this.#forget(record);
    this.census.add(node);
    this.#numbersByName.set(name, [...(this.#numbersByName.get(name) ?? []), number]);
    this.#groups.set(number, hosted);
    return hosted;
  }

  #forget(record: GroupRecord): void {
    const { group, name } = record;
    const others = this.#numbersByName.get(name)?.filter((number) => number !== group) ?? [];
    if (others.length > 0) this.#numbersByName.set(name, others);
    else this.#numbersByName.delete(name);
    const hosted = this.#groups.get(group);
    if (hosted !== undefined) this.census.delete(hosted.node);
    this.#groups.delete(group);
    this.#unreconciled.set(group, record);
  }

  /** A group that fails to open does not affect the others. */
  *#openNode(hosted: HostedGroup<Machine>): Task<void> {
    const { node, record } = hosted;
    if (this.#closed) return;
    yield* perform((done) =>
      node.open((error) => {
        hosted.refusal = error?.message ?? null;
        if (hosted.state === "opening") hosted.state = "open";
        if (error !== null) this.root.warning(`group "${record.name}" cannot be opened on this node: ${error.message}`);
        this.#settleWaiting(hosted);
        done(null);
      }),
    );
    // It may have been removed while it was being opened.
    this.#reconcile();
  }

  #settleWaiting(hosted: HostedGroup<Machine>): void {
    for (const { group, settle } of [...this.#waiting]) if (group === hosted.record.group) settleOpened(hosted, settle);
  }

  // ---- Reconciling with the group list ----

  /** Reconciles the local groups with the group list, regardless of which process changed it. */
  #reconcile(): void {
    if (this.#isReconciling || this.#closed) return;
    this.#isReconciling = true;
    this.#ports.clock.setImmediate(() => {
      this.#isReconciling = false;
      this.#changeNext();
    });
  }

  #changeNext(): void {
    const list = this.root.running?.runner.machine;
    const { directory } = this.#process;
    if (list === undefined || directory === null || this.#changes.isBusy || this.#closed) return;
    this.#updateUnreconciled(list);
    for (const { group, name } of this.#unreconciled.values()) {
      const hosted = this.#groups.get(group);
      if (hosted === undefined || hosted.state === "opening" || this.#failed.has(group)) continue;
      if (list.hasRemoved(name, group))
        return this.#change(`the files of group "${name}" cannot be removed from this node`, [hosted.record], () =>
          this.#remove(directory, hosted, list.knownThrough),
        );
    }
    // These groups were removed while their entries were still in the log. A group that is still listed resumes from its log.
    for (const group of directory.unclaimed()) if (group <= list.knownThrough && !list.has(group)) directory.forgetGroup(group);
    // These groups were created and removed before they could start here.
    for (const { group, settle } of [...this.#waiting])
      if (group <= list.knownThrough && !list.has(group) && !this.#groups.has(group))
        settle(executed("failed", "the group was created, but has since been removed", "never"), null);
    // After a restart, the list is replayed from an older state, which may include groups that were already removed here.
    if (this.#removalMarkers.some((mark) => mark > list.knownThrough)) return;
    const missing = [...this.#unreconciled.values()]
      .filter(({ group }) => !this.#groups.has(group) && !this.#failed.has(group))
      .slice(0, MAX_CREATE_BATCH);
    const what = missing.length === 1 ? `group "${missing[0]?.name}"` : `${missing.length} groups`;
    if (missing.length > 0) this.#change(`${what} cannot be started on this node`, missing, () => this.#add(directory, missing));
  }

  /** Leaves exactly the groups that are either listed or hosted, but not both. */
  #updateUnreconciled(list: GroupList): void {
    // A list that was restored from a snapshot does not know which groups it has lost.
    if (list !== this.#reconciledList)
      for (const { record } of this.#groups.values()) this.#unreconciled.set(record.group, record);
    this.#reconciledList = list;
    for (const record of list.takeChanges()) this.#unreconciled.set(record.group, record);
    for (const group of this.#unreconciled.keys())
      if (list.has(group) === this.#groups.has(group)) this.#unreconciled.delete(group);
  }

  /** `what` is the warning to emit if the change fails. */
  #change(what: string, records: readonly GroupRecord[], body: () => Task<unknown>): void {
    this.#changes.run(body, (error) => {
      this.#reconcile();
      if (error === null || this.#closed) return;
      this.root.warning(`${what}: ${error.message}; retrying`);
      for (const { group } of records) this.#failed.add(group);
      const { clock } = this.#ports;
      this.#retry ??= clock.setTimer(clock.now() + RETRY_MICROS, () => {
        this.#retry = null;
        this.#failed.clear();
        this.#reconcile();
      });
    });
  }

  *#add(directory: Directory, records: readonly GroupRecord[]): Task<void> {
    yield* writeGroupFiles(this.#ports.disk, records);
    if (!this.#closed)
      yield* together(
        records.map((record) => () => this.#begin(directory, record)),
        Number.POSITIVE_INFINITY,
      );
  }

  *#begin(directory: Directory, record: GroupRecord): Task<void> {
    const hosted = this.#host(record);
    const isRestored = hasStandIn(record.founding);
    const hasLog = isRestored && directory.unclaimed().includes(record.group);
    try {
      yield* perform((done) => directory.addGroup(hosted.node.loader, done));
      if (this.#closed) throw new Error("the process was closed");
      // The database of a removed group would pass for a prefix of the restored log, and this member would silently diverge.
      if (isRestored && !hasLog && directory.storageOf(record.group).checkpoint !== null) throw new Error(STORAGE_IN_USE);
    } catch (error) {
      this.#forget(record);
      // Its state machine may be open.
      hosted.node.close(() => undefined);
      hosted.refusal = asError(error).message;
      if (isRestored) this.#settleWaiting(hosted);
      throw error;
    }
    runTask(
      () => this.#openNode(hosted),
      () => undefined,
    );
  }

  /** `through` is an index of the group list at which the group no longer exists. */
  *#remove(directory: Directory, hosted: HostedGroup<Machine>, through: Index): Task<void> {
    const { group } = hosted.record;
    hosted.state = "ending";
    yield* perform((done) => hosted.node.close(() => done(null)));
    // The marker may exist even if the attempt fails.
    this.#removalMarkers = [...this.#removalMarkers.filter((mark) => mark !== through), through];
    yield* removeGroupFile(this.#ports.disk, group, through, this.#removalMarkers);
    // The new marker supersedes lower ones. A higher marker from before a restart stays.
    this.#removalMarkers = this.#removalMarkers.filter((mark) => mark >= through);
    directory.forgetGroup(group);
    this.#forget(hosted.record);
  }

  // ---- Requests ----

  get groups(): Iterable<HostedGroup<Machine>> {
    return this.#groups.values();
  }

  find(name: string): HostedGroup<Machine> | null {
    for (const number of this.#numbersByName.get(name) ?? []) {
      const hosted = this.#groups.get(number);
      if (hosted !== undefined && hosted.state !== "ending") return hosted;
    }
    return null;
  }

  isOpening(through: Index): boolean {
    const list = this.root.running?.runner.machine;
    const isAwaited = (group: number): boolean => group <= through && !this.#failed.has(group);
    return [...(list?.groups ?? [])].some(
      ({ group }) => isAwaited(group) && (this.#groups.get(group)?.state ?? "opening") === "opening",
    );
  }

  /** Why this host is not ready, or null if it is. The check starts with its first use. */
  get blocker(): string | null {
    this.#readiness ??= new HostReadiness(this);
    return this.#readiness.blocker;
  }

  /** Finds a group's voters. Only a linearizable read of the group list can show that the group is absent. */
  locate(name: string, refresh: boolean, timeoutMs: number | undefined, settle: Settle<GroupLocation | "absent">): GiveUp | null {
    const refusal = checkTimeout(timeoutMs);
    if (refusal !== null) return settleNow(settle, refusal);
    const { clock } = this.#ports;
    const expiresAt = deadline(this.root, timeoutMs);
    let isSettled = false;
    let timer: TimerHandle | null = null;
    const finish: typeof settle = (error, location) => {
      if (timer !== null) clock.clearTimer(timer);
      if (!isSettled) settle(error, location);
      isSettled = true;
    };
    const giveUp = (code: "timeout" | "aborted"): void =>
      finish(
        notExecuted(
          code,
          `${code === "timeout" ? "timeoutMs elapsed" : "the signal was aborted"} before the group was located. ${this.root.blocker ?? WHO_IS_UP}`,
        ),
        null,
      );
    runTask(
      () => this.#locate(name, refresh, timeoutMs, expiresAt),
      (error, location) => finish(error as RaftError | null, location),
    );
    if (!isSettled) timer = clock.setTimer(expiresAt, () => giveUp("timeout"));
    return giveUp;
  }

  *#locate(name: string, refresh: boolean, timeoutMs: number | undefined, expiresAt: Micros): Task<GroupLocation | "absent"> {
    const listed = (): GroupRecord | null => this.root.running?.runner.machine.find(name) ?? null;
    if (listed() === null) yield* call((done) => submitRead(this.root, "linearizable", timeoutMs, done));
    for (let record = listed(); record !== null; record = listed()) {
      const { group } = record;
      // A group that cannot be opened here may well run elsewhere.
      const error = yield* call<RaftError | null>((done) => this.#whenOpen(group, expiresAt, (failure) => done(null, failure)));
      const hosted = this.#groups.get(group);
      if (hosted !== undefined) return yield* call((done) => this.#locator.locate(hosted.node, refresh, done));
      if (listed() === record) throw error ?? closedError();
    }
    return "absent";
  }

  /**
   * Creates a group with this name, or finds the existing one, and settles once it is open locally. `members` lists process
   * names, and null means all voters. Throws a RaftError if the name is invalid.
   */
  create(
    name: string,
    members: readonly string[] | null,
    timeoutMs: number | undefined,
    settle: SettleGroup<Machine>,
  ): GiveUp | null {
    try {
      checkName("group", name);
    } catch (error) {
      return settleNow(settle, error as RaftError);
    }
    const { clock } = this.#ports;
    const expiresAt = clock.now() + (timeoutMs ?? DEFAULT_TIMEOUT_MS) * 1000;
    const propose = (leftMs: number | undefined): GiveUp | null => {
      const command = this.#createCommand(name, members);
      if (command instanceof RaftError) return settleNow(settle, command);
      return this.#submit(command, leftMs, (error, outcome, group) => {
        if (outcome === "made" || outcome === "exists") return this.#whenOpen(group, expiresAt, settle);
        settle(error ?? numbersUsedUp(name), null);
      });
    };
    if ((this.root.running?.raft.configuration.voters.length ?? 0) > 0) return propose(timeoutMs);
    // The cluster is still bootstrapping, or this process has not been admitted yet. Once a read succeeds here, the members are
    // known.
    let abandon: GiveUp | null = null;
    const abandonRead = submitRead(this.root, "linearizable", timeoutMs, (error) => {
      if (error === null) abandon = propose(Math.max(1, (expiresAt - clock.now()) / 1000));
      else settle(new RaftError(error.code, `the members of the cluster are not known yet: ${error.message}`, error), null);
    });
    return (code) => {
      abandonRead?.();
      abandon?.(code);
    };
  }

  #createCommand(name: string, members: readonly string[] | null): Uint8Array | RaftError {
    const { running } = this.root;
    if (running === null) return notExecuted("closed", "the process is closing");
    const refusal = this.#checkGroupLimit(name);
    if (refusal !== null) return refusal;
    const { members: known, voters } = running.raft.configuration;
    const chosen = known.filter((each) => (members === null ? voters.includes(each.id) : members.includes(each.name)));
    const missing = members?.find((member) => !known.some((each) => each.name === member));
    if (missing !== undefined || chosen.length === 0)
      return refused(
        "unknownMember",
        `${missing === undefined ? "members is empty" : `${missing} is not a member`}: the members are ${known.map((each) => each.name).join(", ")}`,
      );
    // A placeholder's ID will change when the process connects, so it could never act as a member of the new group.
    const placeholder = chosen.find(({ id }) => isPlaceholder(id));
    if (placeholder !== undefined)
      return refused("unknownMember", `${placeholder.name} has not connected yet: start it, and try again`);
    const sorted = chosen.toSorted((a, b) => (a.id < b.id ? -1 : 1));
    const voting = {
      ...NO_CONFIGURATION,
      voters: sorted.map(({ id }) => id),
      members: sorted,
      leases: this.#options.node.leases,
    };
    return encodeCreate(name, voting);
  }

  #checkGroupLimit(name: string): RaftError | null {
    const list = this.root.running?.runner.machine;
    if (list === undefined || list.size < this.#options.maxGroups || list.find(name) !== null) return null;
    return notExecuted("overloaded", `there are already ${list.size} groups (maxGroups): remove one, or raise the limit`);
  }

  /** Creates a group from a backup, with this host as its only voter (restore-group.ts). Returns once the group serves. */
  *restore(name: string, state: SavedState): Task<HostedGroup<Machine>> {
    checkName("group", name);
    if (this.#restoring.has(name))
      throw refused("invalidArgument", `the group "${name}" is already being restored: await that call`);
    this.#restoring.add(name);
    let empty: HostedGroup<Machine> | undefined;
    try {
      yield* call((done) => submitRead(this.root, "linearizable", undefined, done));
      const raft = this.root.running?.raft;
      const own = raft?.configuration.members.find(({ id }) => id === raft.id);
      const { directory } = this.#process;
      if (own === undefined || directory === null) throw refused("unknownMember", "this host is not a member: add it first");
      const created = yield* this.#createEmpty(name, standInFor(own));
      empty = created;
      const { group } = empty.record;
      directory.setRecovered(group, yield* fillGroup(empty.node, own, state));
      yield* perform((done) => this.#changes.run(() => this.#reopen(directory, created), done));
      const restored = yield* this.#opened(group, LOAD_TIMEOUT_MS);
      yield* call((done) => submitRead(restored.node, "linearizable", LOAD_TIMEOUT_MS, done));
      return restored;
    } catch (thrown) {
      throw restoreFailure(name, thrown, this.#closed || empty?.state === "ending");
    } finally {
      this.#restoring.delete(name);
      this.#reconcile();
    }
  }

  /** Replaces the group of an interrupted restore, which may hold a part of another backup. */
  *#createEmpty(name: string, founding: Configuration): Task<HostedGroup<Machine>> {
    const refusal = this.#checkGroupLimit(name);
    if (refusal !== null) throw refusal;
    const [outcome, group] = yield* call<[ListOutcome | null, number]>((done) =>
      this.#submit(encodeCreate(name, founding), undefined, (error, ...result) => done(error, result)),
    );
    if (outcome !== "made" && outcome !== "exists") throw numbersUsedUp(name);
    const hosted = yield* this.#opened(group, DEFAULT_TIMEOUT_MS);
    if (outcome === "made") return hosted;
    if (!awaitsRestore(hosted.node))
      throw new RaftError(
        "invalidArgument",
        `the group "${name}" exists, and a restore never overwrites data: choose another name, or call removeGroup first`,
        { outcome: "not-executed", retry: "never", reason: "groupExists", value: name },
      );
    yield* call((done) => this.remove(name, undefined, done));
    return yield* this.#createEmpty(name, founding);
  }

  *#reopen(directory: Directory, hosted: HostedGroup<Machine>): Task<void> {
    yield* perform((done) => hosted.node.close(() => done(null)));
    if (!this.#closed && hosted.state !== "ending") yield* this.#begin(directory, hosted.record);
  }

  #opened(group: number, timeoutMs: number): Task<HostedGroup<Machine>> {
    return call((done) => this.#whenOpen(group, this.#ports.clock.now() + timeoutMs * 1000, done));
  }

  /** Removes a group and its data on all processes. Settles once the list has changed, and the cleanup follows asynchronously. */
  remove(name: string, timeoutMs: number | undefined, settle: Settle<true>): GiveUp | null {
    return this.#submit(encodeRemove(name), timeoutMs, (error, outcome) => {
      if (outcome === "removed") settle(null, true);
      else settle(error ?? invalid(`there is no group "${name}"`, { reason: "groupNotFound", value: name }), null);
    });
  }

  #submit(
    command: Uint8Array,
    timeoutMs: number | undefined,
    settle: (error: RaftError | null, outcome: ListOutcome | null, group: number) => void,
  ): GiveUp | null {
    return submitProposal(this.root, command, timeoutMs, (error, result) => {
      if (result === null) return settle(error, null, 0);
      const { outcome, group } = decodeOutcome(result.result);
      settle(null, outcome, group);
    });
  }

  #whenOpen(group: number, expiresAt: Micros, settle: SettleGroup<Machine>): void {
    const hosted = this.#groups.get(group);
    if (this.#closed) return settle(closedError(), null);
    if (hosted !== undefined && hosted.state !== "opening") return settleOpened(hosted, settle);
    const { clock } = this.#ports;
    const waiter = {
      group,
      settle: (error: RaftError | null, opened: HostedGroup<Machine> | null) => {
        clock.clearTimer(timer);
        this.#waiting.delete(waiter);
        settle(error, opened);
      },
    };
    const timer = clock.setTimer(expiresAt, () =>
      waiter.settle(
        executed("timeout", "the group was created, but this process has not been able to start it yet; see its warnings", "now"),
        null,
      ),
    );
    this.#waiting.add(waiter);
    this.#reconcile();
  }

  /** Closes all groups, transferring leadership first if requested, and then closes the shared resources. */
  close(done: () => void, handsOver = false): void {
    this.#closed = true;
    this.#ports.disk.waitForDescriptors?.(false);
    if (this.#retry !== null) this.#ports.clock.clearTimer(this.#retry);
    for (const { settle } of [...this.#waiting]) settle(closedError(), null);
    let left = 2;
    const ended = (): void => {
      left -= 1;
      if (left === 0) this.root.close(done, handsOver);
    };
    const { clock } = this.#ports;
    for (const { node } of this.#groups.values()) node.isHostClosing = true;
    const until = clock.now() + HAND_OVERS_MICROS;
    const closings = [...this.#groups.values()].map(
      ({ node }) =>
        () =>
          perform((closed) => node.close(() => clock.setImmediate(() => closed(null)), handsOver && clock.now() < until)),
    );
    runTask(() => together(closings, handsOver ? MAX_CONCURRENT : closings.length), ended);
    // Unlock the directory only after all pending writes have finished.
    this.#changes.run(function* () {}, ended);
  }
}

function settleOpened<Machine extends StateMachine>(hosted: HostedGroup<Machine>, settle: SettleGroup<Machine>): void {
  const { refusal, record } = hosted;
  if (refusal === null) settle(null, hosted);
  else
    settle(
      executed("failed", `the group "${record.name}" exists, but cannot be opened on this node: ${refusal}`, "elsewhere"),
      null,
    );
}

function refused(code: "invalidArgument" | "unknownMember", message: string): RaftError {
  return new RaftError(code, message, { outcome: "not-executed", retry: "never" });
}

function executed(code: "timeout" | "failed", message: string, retry: RaftError["retry"]): RaftError {
  return new RaftError(code, message, { outcome: "executed", retry });
}

function numbersUsedUp(name: string): RaftError {
  return notExecuted("overloaded", `the group "${name}" cannot be created: all group numbers are used up`);
}

function closedError(): RaftError {
  return unknownOutcome("closed", "the process was closed");
}
