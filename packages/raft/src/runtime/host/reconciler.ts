/**
 * Starts and stops a host's groups as the group list changes, regardless of which host changed it. reconcile.ts decides. A removed
 * group stops in the turn that applies its removal, and group-remover.ts does the rest.
 */
import type { Index } from "../../core/types.js";
import type { StateMachine } from "../api/state-machine.js";
import type { Group } from "../group/group.js";
import type { StoredGroup } from "../group/storage.js";
import type { Ports, TimerHandle } from "../ports.js";
import type { Directory } from "../process/data-directory.js";
import { GROUPS_FOLDER } from "../process/group-folders.js";
import type { ProcessResources } from "../process/process-resources.js";
import { asError, OneByOne, perform, runTask, type Task, together } from "../task.js";
import { type GroupRecord, readGroupFiles, writeGroupFiles } from "./group-files.js";
import type { GroupList } from "./group-list.js";
import { GroupRemover, type Remains } from "./group-remover.js";
import { groupsText, RETRY_MICROS } from "./host-view.js";
import type { HostedGroup, LocalGroups } from "./local-groups.js";
import { type Step, stepFor } from "./reconcile.js";
import { hasStandIn } from "./restore-group.js";

/** The number of groups that are created together, sharing their syncs. */
const MAX_CREATE_BATCH = 64;
/** A message for a further group that the list has not reached is forgotten, until it is repeated. */
const MAX_SUMMONED = 10_000;

interface Parts<Machine extends StateMachine> {
  readonly root: Group<GroupList>;
  readonly local: LocalGroups<Machine>;
  readonly hostProcess: ProcessResources;
  readonly ports: Ports;
  readonly onRemoved: (through: Index) => void;
}

export class Reconciler<Machine extends StateMachine> {
  readonly #parts: Parts<Machine>;
  readonly #remover: GroupRemover;
  /** The groups that have anything on the disk: their file, or only a folder or entries in the log. */
  readonly #stored = new Map<number, "file" | "other">();
  /** The groups whose step is `wait`, and those of them for which a message has arrived. */
  readonly #undecided = new Set<number>();
  readonly #summoned = new Set<number>();
  /** The groups to open, oldest first. */
  readonly #toOpen = new Map<number, GroupRecord>();
  /** Groups that could not be created locally since the retry timer was set. The others proceed meanwhile. */
  readonly #failed = new Set<number>();
  /** The groups whose last attempt failed. */
  readonly unstarted = new Map<number, GroupRecord>();
  /** The groups of the creation in progress. */
  #creating: readonly GroupRecord[] = [];
  readonly #creations = new OneByOne();
  #reviewed: { readonly list: GroupList; readonly through: Index } | null = null;
  #isScheduled = false;
  #retry: TimerHandle | null = null;

  constructor(parts: Parts<Machine>) {
    this.#parts = parts;
    const { root, ports, onRemoved } = parts;
    this.#remover = new GroupRemover({
      clock: ports.clock,
      disk: ports.disk,
      directory: () => this.directory,
      isStopped: () => this.#isStopped,
      awaitCreation: (groups) => this.#awaitCreation(groups),
      warn: (message) => root.warning(message),
      onRemoved,
    });
  }

  get directory(): Directory | null {
    return this.#parts.hostProcess.directory;
  }

  /** Group 0 holds the lock of the directory. */
  get #isStopped(): boolean {
    return this.#parts.local.isClosed || this.#parts.root.hasStopped;
  }

  *readGroups(): Task<readonly StoredGroup[]> {
    const { records, markers, folders } = yield* readGroupFiles(this.#parts.ports.disk);
    this.#remover.begin(markers);
    this.#parts.local.startupMarker = this.#remover.marker;
    for (const group of folders) this.#stored.set(group, "other");
    for (const { group } of records) this.#stored.set(group, "file");
    return records.map((record) => this.#parts.local.add(record).node.loader);
  }

  /** Call this after every turn of group 0, and when it has installed a snapshot. */
  review(): void {
    const { root, local } = this.#parts;
    const list = root.running?.runner.machine;
    const reviewed = this.#reviewed;
    if (list === undefined || root.hasStopped || (list === reviewed?.list && list.knownThrough === reviewed.through)) return;
    this.#reviewed = { list, through: list.knownThrough };
    if (reviewed === null) this.#start();
    // A list that was restored from a snapshot does not know which groups it has lost.
    const known = list === reviewed?.list ? [] : [...this.#stored.keys(), ...this.#toOpen.keys(), ...local.foreign.numbers];
    const removed = new Map<number, Remains>();
    for (const group of new Set([...this.#undecided, ...known, ...list.takeChanges()])) {
      const step = this.#decide(group, list);
      if (list.hasRemoved(group)) local.foreign.end(group);
      if (step !== "remove") continue;
      removed.set(group, { node: local.end(group), mayHaveFile: this.#stored.get(group) === "file" });
      this.#stored.delete(group);
      this.unstarted.delete(group);
    }
    local.settleRemoved();
    this.#remover.remove(removed, list.lastRemoval);
    this.#schedule();
  }

  #start(): void {
    for (const group of this.directory?.unclaimed() ?? []) if (!this.#stored.has(group)) this.#stored.set(group, "other");
    // The folder tells the offline tools that this is a host, even if it runs no group. After a failure, the next start tries again.
    const { disk } = this.#parts.ports;
    if (!this.#isStopped)
      this.#create(
        [],
        () => perform((done) => disk.makeDirectory(GROUPS_FOLDER, done)),
        () => undefined,
      );
  }

  /**
   * A Raft message has arrived for a group that does not run here. Raft repeats it, and the group greets its peers when it opens.
   * Only this host's own list can say that the group exists, because the sender may not have heard of its removal.
   */
  summon(group: number): void {
    const list = this.#parts.root.running?.runner.machine;
    // Whatever has to be done for a stored group is already in progress.
    if (list === undefined || this.#stored.has(group) || this.#summoned.size >= MAX_SUMMONED) return;
    this.#summoned.add(group);
    this.#decide(group, list);
    this.#schedule();
  }

  #decide(group: number, list: GroupList): Step {
    const { local } = this.#parts;
    const record = list.get(group);
    const step = stepFor(group, list, {
      presence: local.get(group) !== undefined ? "hosted" : this.#stored.has(group) ? "stored" : "none",
      isNeeded: this.#summoned.has(group) || this.#toOpen.has(group) || (record !== undefined && local.isInitialMember(record)),
      marker: this.#remover.marker,
    });
    if (step === "wait") this.#undecided.add(group);
    else for (const groups of [this.#undecided, this.#summoned]) groups.delete(group);
    if (step === "open" && record !== undefined) this.#toOpen.set(group, record);
    else this.#toOpen.delete(group);
    return step;
  }

  /** The number of groups that this host is about to open. */
  get backlog(): number {
    return this.#toOpen.size;
  }

  #schedule(): void {
    if (this.#isScheduled || this.#toOpen.size === 0) return;
    this.#isScheduled = true;
    this.#parts.ports.clock.setImmediate(() => {
      this.#isScheduled = false;
      if (!this.#creations.isBusy && !this.#isStopped) this.#createNext();
    });
  }

  #createNext(): void {
    const { root, ports } = this.#parts;
    const records: GroupRecord[] = [];
    for (const record of this.#toOpen.values())
      if (!this.#failed.has(record.group) && records.push(record) === MAX_CREATE_BATCH) break;
    if (records.length === 0) return;
    this.#create(
      records,
      () => this.#add(records),
      (error) => {
        if (error === null || this.#isStopped) return;
        const failed = records.filter(({ group }) => this.#toOpen.has(group));
        if (failed.length === 0) return;
        root.warning(`${groupsText(failed.map(({ name }) => name))} cannot be started on this node: ${error.message}; retrying`);
        for (const record of failed) {
          this.#failed.add(record.group);
          this.unstarted.set(record.group, record);
        }
        this.#parts.local.explain(failed, error.message);
        this.#retry ??= ports.clock.setTimer(ports.clock.now() + RETRY_MICROS, () => {
          this.#retry = null;
          this.#failed.clear();
          this.#schedule();
        });
      },
    );
  }

  #create(records: readonly GroupRecord[], body: () => Task<void>, done: (error: Error | null) => void): void {
    this.#creations.run(
      () => {
        this.#creating = records;
        return body();
      },
      (error) => {
        this.#creating = [];
        done(error);
        this.#schedule();
      },
    );
  }

  *#awaitCreation(groups: readonly number[]): Task<void> {
    if (this.#creating.some(({ group }) => groups.includes(group)))
      yield* perform((done) => this.#creations.run(function* () {}, done));
  }

  *#add(records: readonly GroupRecord[]): Task<void> {
    // A file may exist even if the attempt fails.
    for (const { group } of records) this.#stored.set(group, "file");
    yield* writeGroupFiles(this.#parts.ports.disk, records);
    yield* together(
      records.map((record) => () => this.#begin(record)),
      Number.POSITIVE_INFINITY,
    );
  }

  *#begin(record: GroupRecord): Task<void> {
    const { directory } = this;
    const { local } = this.#parts;
    const { group, name, founding } = record;
    if (directory === null || this.#isStopped || local.isRemoved(group)) return;
    this.#remover.release(name);
    const hosted = local.add(record, !local.isInitialMember(record));
    this.#toOpen.delete(group);
    try {
      yield* perform((done) => directory.addGroup(hosted.node.loader, done));
      if (local.isClosed) throw new Error("the process was closed");
    } catch (error) {
      if (hosted.state === "ending") return;
      local.forget(hosted);
      this.#toOpen.set(group, record);
      // Its state machine may be open.
      hosted.node.close(() => undefined);
      hosted.refusal = asError(error).message;
      if (hasStandIn(founding)) local.settleWaiting(hosted);
      throw error;
    }
    this.unstarted.delete(group);
    runTask(
      () => local.open(hosted),
      () => undefined,
    );
  }

  /** Opens a group again, after its storage has been filled. */
  *reopen(hosted: HostedGroup<Machine>): Task<void> {
    yield* perform((done) => this.#create([hosted.record], () => this.#reopen(hosted), done));
  }

  *#reopen({ node, record }: HostedGroup<Machine>): Task<void> {
    yield* perform((done) => node.close(() => done(null)));
    yield* this.#begin(record);
  }

  /** Whether groups that existed at this index of the group list have yet to be opened here. */
  isOpening(through: Index): boolean {
    const list = this.#parts.root.running?.runner.machine;
    const opening = [...this.#parts.local.all].filter(({ state }) => state === "opening").map(({ record }) => record.group);
    return [...opening, ...this.#toOpen.keys(), ...this.#undecided].some(
      (group) => group <= through && list?.has(group) === true && !this.#failed.has(group),
    );
  }

  /** Calls back once all pending writes have finished. */
  close(done: () => void): void {
    if (this.#retry !== null) this.#parts.ports.clock.clearTimer(this.#retry);
    this.#creations.run(
      function* () {},
      () => this.#remover.close(done),
    );
  }
}
