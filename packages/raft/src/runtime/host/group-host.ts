/**
 * Runs many groups in one process, with a callback API that ../facade/raft-host.ts wraps in promises. Each group has its own term,
 * log, leader and members, but they share one directory, write-ahead log, transport and clock (process-resources.ts). Simultaneous
 * writes from a hundred groups therefore need one sync, and an idle group costs almost nothing (core/replication/quiescence.ts).
 *
 * Group 0, the *root*, always exists, and every host is a member of it. Its state machine is the list of the other groups
 * (list/group-list.ts), so creating or removing a group takes effect on all hosts. A host opens only the groups that it has a part in
 * (lifecycle/reconcile-rules.ts), so adding hosts adds capacity.
 *
 * This file only creates the host's parts, and connects them. docs/internals/architecture.md introduces the main ones, and their terms.
 */

import type { Raft } from "../../core/raft.js";
import type { RaftStart } from "../../core/start.js";
import type { Index, Micros } from "../../core/types.js";
import { asOpeningError } from "../api/given-options.js";
import type { NodeEvent } from "../api/node.js";
import { DAY_MS } from "../api/node-call-options.js";
import type { KindHooks } from "../api/object-kinds.js";
import type { NodeOptions } from "../api/options.js";
import type { StateMachine } from "../api/state-machine.js";
import { Group, type HostServices } from "../group/group.js";
import type { GiveUp, Settle } from "../group/outcomes.js";
import { deadline, type SubmitChange, submitChange, submitRead } from "../group/requests.js";
import { GROUP } from "../log/group-log.js";
import type { Ports } from "../ports.js";
import type { AbortableCall } from "../process/abortable-call.js";
import type { Directory } from "../process/data-directory.js";
import type { Exchange } from "../process/exchange.js";
import { type HostParts, ProcessResources } from "../process/process-resources.js";
import { OneByOne, perform, runTask, type Task, together } from "../task.js";
import type { GroupReport } from "../wire/host-notes.js";
import { BackupCalls } from "./backups/backup-calls.js";
import { jobsOf } from "./backups/jobs.js";
import { Transfers } from "./backups/transfers.js";
import { FormatNotices } from "./common/format-notices.js";
import { GroupCensus } from "./common/group-census.js";
import { HostProtocol } from "./common/host-protocol.js";
import { type HostView, hasStarted, listOf, type Root } from "./common/host-view.js";
import { TIMEOUTS } from "./common/timeouts.js";
import { ConfirmedLeaders } from "./departures/confirmed-leaders.js";
import { HostRemoval } from "./departures/host-removal.js";
import { LameDuck } from "./departures/lame-duck.js";
import { MarkGuard } from "./departures/marks.js";
import { RetireCalls } from "./departures/retire-calls.js";
import { Retirements } from "./departures/retirements.js";
import { WaitingRemoval } from "./departures/waiting-removal.js";
import { GroupCalls } from "./groups/group-calls.js";
import { RemovalConfirmations } from "./groups/removal-confirmations.js";
import { Removals } from "./groups/removals.js";
import { HostReadiness } from "./health/host-readiness.js";
import { HostWarnings } from "./health/host-warnings.js";
import { LeaderBalancer } from "./health/leader-balancer.js";
import { SilenceWatch } from "./health/silence-watch.js";
import { serveStuckQueries } from "./health/stuck-surveys.js";
import { DescriptorReserve } from "./lifecycle/descriptor-reserve.js";
import { type HoldWeakly, holdStrongly } from "./lifecycle/foreign-nodes.js";
import { GroupPhases } from "./lifecycle/group-phases.js";
import { type HostedGroup, LocalGroups } from "./lifecycle/local-groups.js";
import { Reconciler } from "./lifecycle/reconciler.js";
import { RemovalFence } from "./lifecycle/removal-fence.js";
import { GroupList } from "./list/group-list.js";
import type { GroupName, GroupRecord } from "./list/group-record.js";
import { lacksKind, nameOfObject, objectNamed } from "./list/object-names.js";
import { isShard } from "./list/shards.js";
import { GroupLocator } from "./locating/group-locator.js";
import { GroupSurveys } from "./locating/group-surveys.js";
import { knownGroup, locateByName } from "./locating/locate-call.js";
import type { GroupLocation } from "./locating/location.js";
import { KindGuard } from "./objects/kind-guard.js";
import { findObject, listedHomeOf } from "./objects/object-finder.js";
import { ObjectMemory } from "./objects/object-memory.js";
import { Capacity } from "./placement/capacity.js";
import type { PlacementOptions } from "./placement/options.js";
import { Placer } from "./placement/placer.js";
import type { Unmoved } from "./placement/status.js";
import { RebuildCalls } from "./rebuilding/rebuild-calls.js";
import { RebuildSteps } from "./rebuilding/rebuild-steps.js";
import type { CallParts } from "./routing/call.js";
import { Routing } from "./routing/routing.js";
import { findPending } from "./routing/senders.js";

/** Groups open and close a few at a time, or the host would fall silent, and its peers would take it for dead. */
const MAX_CONCURRENT = 128;
/** A closing host starts no further hand-over after this time, so that it exits within the usual grace periods. */
const HAND_OVERS_MICROS = 8_000_000;

export interface GroupHostOptions<Machine extends StateMachine> {
  /** The options for every group, including the names and addresses of the processes. */
  readonly node: NodeOptions;
  /** For the groups without a kind. Undefined if the host has only objects. */
  readonly newMachine: ((group: string, id: number) => Machine) | undefined;
  readonly kinds: ReadonlyMap<string, KindHooks>;
  /** By kind. It counts only until the kind has a shard. */
  readonly shardCounts: ReadonlyMap<string, number>;
  /** Lets tools set the memory for the unpacked objects of all shards, in bytes. */
  readonly unpackedBytes?: number | undefined;
  /** The heartbeat interval of an idle group. 0 disables quiescence. */
  readonly idleHeartbeatMicros: Micros;
  readonly maxGroups: number;
  readonly balanceLeaders?: boolean;
  readonly placement?: PlacementOptions | null;
  readonly holdWeakly?: HoldWeakly | undefined;
  /** Lets tools substitute an instrumented core, which must behave like `Raft`. */
  readonly newRaft?: ((group: number, start: RaftStart) => Raft) | undefined;
}

interface StartedParts {
  readonly removal: HostRemoval;
  readonly waitingRemoval: WaitingRemoval;
  readonly retirements: Retirements;
  readonly balancer: LeaderBalancer | null;
}

/** A process that hosts multiple groups, with a callback interface. */
export class GroupHost<Machine extends StateMachine> implements HostView {
  /** Group 0. */
  readonly root: Root;
  readonly census = new GroupCensus();
  readonly kinds: ReadonlyMap<string, KindHooks>;
  readonly surveys: GroupSurveys;
  readonly locator: GroupLocator;
  readonly routing: Routing;
  readonly exchange: Exchange;
  readonly placer: Placer;
  readonly retireCalls: RetireCalls;
  readonly rebuilds: RebuildCalls;
  readonly transfers: Transfers;
  readonly backups: BackupCalls;
  readonly #formatNotices: FormatNotices;
  readonly #protocol: HostProtocol;
  readonly leaders: ConfirmedLeaders;
  readonly guard: MarkGuard;
  readonly lameDuck: LameDuck;
  readonly objectMemory: ObjectMemory;
  /** A listener that sees every event of every group as it happens, for tools that run in the same thread. */
  onGroupEvent: ((record: GroupRecord, event: NodeEvent) => void) | null = null;
  /** Runs what `close` runs before the groups stop, once the host has been removed from the cluster. */
  onRemoved = (done: () => void): void => done();
  readonly #options: GroupHostOptions<Machine>;
  readonly #ports: Ports;
  readonly #process: ProcessResources;
  /** Shared by all nodes of this host. */
  readonly #services: HostServices;
  readonly #phases = new GroupPhases();
  readonly #local: LocalGroups<Machine>;
  readonly #confirmations: RemovalConfirmations;
  readonly #removals: Removals;
  readonly #reconciler: Reconciler<Machine>;
  readonly #calls: GroupCalls<Machine>;
  readonly #rebuildSteps: RebuildSteps<Machine>;
  readonly #warnings: HostWarnings;
  readonly #kindGuard: KindGuard;
  /** Null until group 0 has started. */
  #startedParts: StartedParts | null = null;
  /** Null until its first use. */
  #readiness: HostReadiness | null = null;
  /** A removal and `close` can both stop the groups, and the second must wait for the first. */
  readonly #stops = new OneByOne();

  /** Each part is created after those that it is given. The callbacks of the process and the groups do not run before `open`. */
  constructor(options: GroupHostOptions<Machine>, ports: Ports) {
    this.#options = options;
    this.#ports = ports;
    this.kinds = options.kinds;
    this.#process = new ProcessResources(options.node, ports, this.#processCallbacks());
    this.#services = this.#groupCallbacks();
    const root = this.#newRoot();
    this.root = root;

    const { clock, disk } = ports;
    const { exchange } = this.#process;
    this.exchange = exchange;
    const directory = (): Directory | null => this.#process.directory;
    this.#formatNotices = new FormatNotices(root);
    this.objectMemory = new ObjectMemory(this, options.unpackedBytes);
    this.#protocol = new HostProtocol(this, this.#process);
    const phases = this.#phases;
    const fence = new RemovalFence(disk);
    const local = new LocalGroups({
      root,
      census: this.census,
      phases,
      fence,
      newNode: (record, isForeign) => this.#newNode(record, isForeign),
      holdWeakly: options.holdWeakly ?? holdStrongly,
      kinds: options.kinds,
    });
    const confirmations = new RemovalConfirmations(root, exchange);
    const onRemoved = (through: Index): void => confirmations.confirm(through);
    this.#local = local;
    this.#confirmations = confirmations;
    const reserve = new DescriptorReserve(root, disk);
    const { census } = this;
    this.#reconciler = new Reconciler({
      root,
      census,
      local,
      phases,
      reserve,
      fence,
      hostProcess: this.#process,
      clock,
      disk,
      onRemoved,
      endFills: (isMeant) => this.transfers.endFills(isMeant),
      onStopped: () => this.#removals.stopped(),
    });
    const removals = new Removals(root, exchange, this.#reconciler.stops);
    this.#removals = removals;

    this.leaders = new ConfirmedLeaders(this);
    this.guard = new MarkGuard(root);
    this.lameDuck = new LameDuck(root, exchange, () => this.routing.lastCallAt);
    this.surveys = new GroupSurveys(this, exchange);
    this.locator = new GroupLocator(this, this.surveys);
    const finding: Pick<CallParts, "findObject"> = {
      findObject: (...request) => findObject({ ...options, root, calls: this.#calls, protocol: this.#protocol }, ...request),
    };
    this.routing = new Routing(this, { ...finding, locator: this.locator, knownHome: (target) => this.knownHome(target) });
    const capacity = new Capacity(this, options.maxGroups);
    const placer = new Placer(this, this.#process, capacity, options.placement ?? null);
    this.placer = placer;
    this.retireCalls = new RetireCalls({ root, placer });
    this.#calls = new GroupCalls({ root, census, local, removals, confirmations, capacity, placer });
    const newNode = (record: GroupRecord): Group => this.#newNode(record, true);
    const transfers = new Transfers(root, exchange, jobsOf({ root, local, phases, reserve, directory, newNode }));
    this.transfers = transfers;
    this.backups = new BackupCalls(this, {
      ...finding,
      root,
      host: this,
      calls: this.#calls,
      capacity,
      placer,
      transfers,
      protocol: this.#protocol,
    });
    this.#rebuildSteps = new RebuildSteps({
      root,
      exchange,
      local,
      phases,
      failureOf: (group) => this.#reconciler.failureOf(group),
    });
    this.rebuilds = new RebuildCalls({ root, exchange });
    this.#warnings = new HostWarnings(this);
    serveStuckQueries(this);
    this.#kindGuard = new KindGuard(this, { disk, local, directory, exchange });
  }

  /** Null until group 0 has started. The other parts exist before, because a program can already make calls that wait for it. */
  get #started(): StartedParts | null {
    const { root, surveys, leaders, lameDuck, placer } = this;
    if (this.#startedParts !== null || !hasStarted(root)) return this.#startedParts;
    const parts = { root, surveys, leaders, lameDuck };
    const mustMove = (group: Group): boolean => placer.mover.mustMove(group);
    this.#startedParts = {
      removal: new HostRemoval(parts),
      waitingRemoval: new WaitingRemoval(parts),
      retirements: new Retirements(parts, placer.announcements),
      balancer: this.#options.balanceLeaders === true ? new LeaderBalancer(this, this.#process, mustMove) : null,
    };
    return this.#startedParts;
  }

  /** What the shared directory and connections report to the host. */
  #processCallbacks(): HostParts {
    return {
      idleHeartbeatMicros: this.#options.idleHeartbeatMicros,
      newWatch: (hostProcess) => new SilenceWatch(hostProcess),
      others: (find) => this.#reconciler.findGroups(find),
      beforeBoot: (boot) => this.#kindGuard.beforeBoot(boot),
      purge: {
        settleTimeouts: TIMEOUTS.purgeSettle,
        idleData: () => this.#reconciler.idleData(),
        eraseNames: () => this.#reconciler.eraseNames(),
      },
      stoppedGroups: () => this.#stoppedGroups(),
      onRoutedNote: (from, note) => this.routing.received(from, note),
      onStrayMessage: (group, summoner) => this.#reconciler.onMessageFor(group, summoner),
      cannotRun: (group) => this.startFailureOf(group) !== null,
      onConnected: (name) => {
        this.#protocol.review();
        this.#formatNotices.announceTo(name);
        this.#kindGuard.notices.announceTo(name);
        this.#confirmations.announceTo(name);
        this.placer.announcements.connected(name);
      },
      onTick: () => this.#tick(),
      onPinned: (group, bytes, why) => this.#warnings.logIsPinned(group, bytes, why),
    };
  }

  /** What each group, including group 0, reports to the host or asks of it. */
  #groupCallbacks(): HostServices {
    const warnings = (): HostWarnings => this.#warnings;
    return {
      update: (group) => this.#afterTurn(group),
      keep: (group) => this.#local.foreign.keep(group),
      membersChanged: () => warnings().membersChanged(),
      mayChangeVoters: (group, voters) =>
        group === this.root
          ? this.#started?.waitingRemoval.mayComplete() === true
          : this.guard.allows(group, voters) && this.placer.mover.mayPromote(group),
      beforeChange: (group, done) => (group === this.root ? done() : this.guard.prepare(group, done)),
      obstacleToChange: (group) => (group === this.root ? this.#obstacleToChange : this.guard.obstacleOf(group)),
      leave: (done) => {
        this.lameDuck.isRemoved = true;
        this.onRemoved(() => this.#stopGroups(true, done));
      },
      warningsOf: (group) => [...warnings().of(group), ...(group === this.root ? this.#warningsOfHost() : [])],
      obstacleToStart: (kind) => this.census.obstacleToStart(kind),
      obstacleToObjects: (kind) => this.objectMemory.obstacleTo(kind),
      findPending: (keys, done) => findPending(this.root, this.routing, keys, done),
      commonProtocol: () => this.#protocol.version,
      needsFormat4: (peer) => this.#protocol.needsFormat4(peer),
      tombstoneOf: (group) => this.#local.tombstones.get(group) ?? null,
      get reasonToKeepData() {
        return warnings().reasonToKeepData;
      },
    };
  }

  #warningsOfHost(): readonly string[] {
    return [
      this.placer.warning,
      this.backups.warning,
      this.objectMemory.warning,
      this.#obstacleToChange,
      ...this.#removals.warnings,
    ].filter((warning) => warning !== null);
  }

  get #obstacleToChange(): string | null {
    return this.#startedParts?.waitingRemoval.obstacle ?? null;
  }

  #stoppedGroups(): readonly number[] {
    const stopped = [...this.groups].filter(({ node }) => node.hasStopped).map(({ record }) => record);
    return [...stopped, ...this.unstarted].map(({ group }) => group);
  }

  /** Called after each turn of a group, and when it stops. */
  #afterTurn(group: Group): void {
    this.routing.review(group);
    if (group === this.root) {
      this.#protocol.review();
      this.#kindGuard.review();
      this.#reconciler.review();
      return this.#removals.review();
    }
    this.census.update(group);
    this.placer.mover.compare(group);
    group.hazards.checkHold();
  }

  /** Called once per heartbeat interval. */
  #tick(): void {
    this.routing.tick();
    if (this.#local.isClosed) return;
    this.#formatNotices.tick();
    this.#protocol.review();
    this.#kindGuard.tick();
    this.placer.tick();
    this.objectMemory.tick();
    const started = this.#started;
    if (started === null) return this.#readiness?.tick();
    started.retirements.tick();
    started.removal.tick();
    started.balancer?.tick();
    this.#reconciler.tick();
    this.#removals.tick();
    this.transfers.tick();
    this.backups.tick();
    this.#confirmations.tick();
    this.locator.tick();
    this.#readiness?.tick();
  }

  #newRoot(): Root {
    const newRaft = this.#options.newRaft?.bind(null, GROUP);
    const root = new Group(this.#process, { newMachine: () => new GroupList(), newRaft, host: this.#services });
    // Group 0 owns the log and the transport, so the other groups cannot outlive it.
    root.onFailure = (reason) => {
      for (const { node } of this.groups) node.fail(reason);
      for (const node of this.#local.foreign.all) node.fail(reason);
    };
    return root;
  }

  #newNode(record: GroupRecord, isForeign: boolean): Group<Machine> {
    const { group: number, name, kind, founding } = record;
    const newMachine = (): Machine => this.newMachine(record, number);
    const newRaft = this.#options.newRaft?.bind(null, number);
    const host = this.#services;
    const node = new Group<Machine>(this.#process, { number, name, kind, founding, newMachine, newRaft, isForeign, host });
    node.proposals.meters.totals = this.census.commands;
    node.onEvent = (event) => this.onGroupEvent?.(record, event);
    node.onFailure = (reason) => {
      // A host that has failed or was removed stops all its groups, and has already reported why.
      if (this.nodeOf(number) === node && this.root.failure === null)
        this.root.warning(`group "${name}" has stopped on this node: ${reason}`);
    };
    return node;
  }

  /** `Machine` does not describe an object's machine, but the program gets that only if it asks for the group by its name. */
  newMachine(record: GroupName, id: number): Machine {
    const { name, kind } = record;
    const { newMachine, kinds } = this.#options;
    if (kind === undefined && newMachine !== undefined) return newMachine(name, id);
    if (kind === undefined) throw new Error("this group is not an object, so the host needs the option stateMachine");
    const hooks = kinds.get(kind);
    if (hooks === undefined) throw new Error(lacksKind(kind));
    return (isShard(record) ? hooks.createShard(this.objectMemory.budget) : hooks.create(nameOfObject(record))) as Machine;
  }

  /** Whether this host can run groups that are not objects. */
  get hasStateMachine(): boolean {
    return this.#options.newMachine !== undefined;
  }

  /** Opens group 0, which reads the directory and creates a node for each group in it, and then opens those nodes. */
  open(done: (error: Error | null) => void): void {
    this.root.open((error) => {
      if (error === null) this.#reconciler.dropUnusableNodes();
      const known = [...this.groups];
      if (error !== null) {
        for (const { node } of known) node.close(() => undefined);
        return done(error);
      }
      runTask(
        () => this.#openGroups(known),
        (refusal) => (refusal === null ? done(null) : this.close(() => done(asOpeningError("dataDirectory", refusal)))),
      );
    });
  }

  *#openGroups(known: readonly HostedGroup<Machine>[]): Task<void> {
    yield* this.#kindGuard.check();
    const openings = known.map((hosted) => () => this.#local.open(hosted));
    // Only the list knows the groups that run elsewhere. A stale read waits until it has been replayed.
    const replay = () => perform((replayed) => submitRead(this.root, "stale", undefined, () => replayed(null)));
    yield* together([replay, ...openings], MAX_CONCURRENT);
  }

  /** The groups that this host has opened. */
  get groups(): Iterable<HostedGroup<Machine>> {
    return this.#local.all;
  }

  /** The other groups of the cluster. */
  get foreignGroups(): Iterable<GroupRecord> {
    return this.#local.foreignRecords();
  }

  /** The number of groups that this host knows. After a restart, the list can lag behind the open groups. */
  get size(): number {
    const list = listOf(this.root);
    return list === "notStarted" ? this.census.size : Math.max(this.census.size, list.size);
  }

  /** The replicas that this host runs, or is about to open. */
  get replicaCount(): number {
    return this.census.replicas.size + this.#reconciler.backlog;
  }

  /** The groups that this host keeps failing to start. */
  get unstarted(): Iterable<GroupRecord> {
    return this.#reconciler.unstarted();
  }

  get closedReports(): Iterable<GroupReport> {
    return this.#phases.closedReports();
  }

  closedReportOf(group: number): GroupReport | null {
    return this.#phases.closedReportOf(group);
  }

  startFailureOf(group: number): string | null {
    return this.#phases.failureOf(group);
  }

  refusalOf(group: number): string | null {
    return this.#local.get(group)?.refusal ?? null;
  }

  isRebuilding(group: number): boolean {
    return this.#rebuildSteps.isHeld(group);
  }

  nodeOf(group: number): Group<Machine> | undefined {
    return this.#local.get(group)?.node;
  }

  find(name: string): HostedGroup<Machine> | null {
    return this.#local.find(name);
  }

  /** The group of this name, or the shard of this object. Null if only a linearizable read of the list can tell. */
  knownHome({ name, kind }: GroupName): GroupRecord | null {
    const [root, list] = [this.root, listOf(this.root)];
    const group = knownGroup(root, this.#local, name);
    if (group !== null && (kind === undefined || group.kind === kind)) return group;
    if (list === "notStarted") return null;
    const object = kind === undefined ? (list.isTaken(name) ? null : objectNamed(name)) : { name, kind };
    const shard = object && listedHomeOf(list, object);
    return shard !== null && knownGroup(root, this.#local, shard.name) === shard ? shard : null;
  }

  isForeign(record: GroupRecord): boolean {
    return this.#local.isForeign(record);
  }

  isOpening(through: Index): boolean {
    return this.#reconciler.isOpening(through);
  }

  /** The check starts with its first use. */
  get readiness(): HostReadiness {
    this.#readiness ??= new HostReadiness(this);
    return this.#readiness;
  }

  /** Whether the readiness check has started. */
  get isChecked(): boolean {
    return this.#readiness !== null;
  }

  get retirementObstacles(): readonly Unmoved[] {
    return this.#startedParts?.retirements.obstacles ?? [];
  }

  /** Changes the set of hosts. Group 0 refuses any change before it has started. */
  readonly changeHosts: SubmitChange = (...request) =>
    this.#started === null ? submitChange(this.root, ...request) : this.#started.removal.submit(...request);

  readonly create: GroupCalls<Machine>["create"] = (...request) => this.#calls.create(...request);
  readonly remove: GroupCalls<Machine>["remove"] = (...request) => this.#calls.remove(...request);
  readonly locate = (
    name: string,
    refresh: boolean,
    timeoutMs: number | undefined,
    settle: Settle<GroupLocation | "absent">,
  ): GiveUp | null =>
    locateByName({ root: this.root, local: this.#local, locator: this.locator }, { name, refresh, timeoutMs }, settle);

  /** Returns a listed group's node, once that is open. An interruption ends it with the error of `call`. */
  whenOpen(call: AbortableCall, group: number): Task<HostedGroup<Machine>> {
    return call.detached((own) => this.#local.waiters.whenOpen(own, group, "executed"), {
      expiresAt: deadline(this.root, DAY_MS),
    });
  }

  /** Closes all groups, transferring leadership first if requested, and then closes the shared resources. */
  close(done: () => void, handsOver = false): void {
    // Group 0 comes last, because it unlocks the directory.
    this.#stopGroups(handsOver, () => this.root.close(done, handsOver));
  }

  #stopGroups(handsOver: boolean, done: () => void): void {
    // Closing must not wait for a file descriptor, which may never come.
    this.#ports.disk.waitForDescriptors?.(false);
    this.#local.close();
    this.routing.beginClosing();
    this.backups.close();
    this.transfers.close();
    const closeGroups = (): Task<void> => this.#closeGroups(handsOver);
    const finishWrites = (): Task<void> => this.#reconciler.close();
    const endFills = (): Task<void> => this.transfers.endFills(() => true);
    // Only a bug can fail these, and the host must release its directory even then.
    const ended = (error: Error | null): void => {
      if (error !== null) this.root.warning(`the groups could not be closed cleanly: ${error.message}`);
      done();
    };
    this.#stops.run(() => together([closeGroups, finishWrites, endFills]), ended);
  }

  *#closeGroups(handsOver: boolean): Task<void> {
    const { clock } = this.#ports;
    const nodes = Array.from(this.groups, ({ node }) => node);
    for (const node of nodes) node.isHostClosing = true;
    const handsOverUntil = clock.now() + HAND_OVERS_MICROS;
    const close = function* (node: Group): Task<void> {
      yield* perform((closed) => node.close(() => closed(null), handsOver && clock.now() < handsOverUntil));
      // The next group gets a turn of its own, so that the host keeps responding to its peers.
      yield* perform((resume) => clock.setImmediate(() => resume(null)));
    };
    yield* together(
      nodes.map((node) => () => close(node)),
      handsOver ? MAX_CONCURRENT : nodes.length,
    );
    if (handsOver) yield* perform((drained) => this.routing.drain(() => drained(null)));
  }
}
