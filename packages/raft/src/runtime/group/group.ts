/**
 * The local replica of one Raft group: what it consists of, and the calls that its process, its host and the node API make. Other
 * files do the work: opening.ts loads its state, start-group.ts wires up its core, state machine and log, reactions.ts follows up
 * on the core's events, and shutdown.ts ends it. The data directory, connections and clock belong to the host process
 * (process/process-resources.ts), and may be shared with other groups.
 */

import type { Configuration } from "../../core/membership/configuration.js";
import type { MembershipChange } from "../../core/membership/membership-change.js";
import type { SnapshotMetadata } from "../../core/output.js";
import { Raft } from "../../core/raft.js";
import type { RaftStart } from "../../core/start.js";
import type { MemberId } from "../../core/types.js";
import type { LeaderHint, RaftError } from "../api/errors.js";
import { senderOf } from "../api/event-keys.js";
import { EventStream } from "../api/event-stream.js";
import { type Executor, executorOf, type LeaderContext, pendingMigration } from "../api/executor.js";
import { checkEntryLimit, createMachine } from "../api/machine-factory.js";
import type { NodeEvent, NodeStatus } from "../api/node.js";
import type { NodeOptions } from "../api/options.js";
import type { PurgeResult } from "../api/purge.js";
import type { StateMachine } from "../api/state-machine.js";
import { GROUP } from "../log/group-log.js";
import { memberName, memberOf } from "../member-id.js";
import type { Clock, PeerAddress, PeerHello } from "../ports.js";
import { printable } from "../printable.js";
import type { Task } from "../task.js";
import { Timers } from "../timers.js";
import { type Feature, lowestVersionIn, supports } from "../wire/features.js";
import type { PeerLog, Tombstone } from "../wire/notes.js";
import type { GroupPayload } from "../wire/payload.js";
import type { GroupContext, ProcessServices } from "./context.js";
import { Transfers } from "./leadership/transfers.js";
import { Lifecycle } from "./lifecycle.js";
import type { MembershipWork } from "./membership/membership.js";
import { type BackupSource, captureBackup, openBackup } from "./online-backup.js";
import { failOpening, finishOpening, loadGroup } from "./opening.js";
import type { GiveUp, Settle } from "./outcomes.js";
import { receiveMessage } from "./peers/incoming-messages.js";
import { updatePeers } from "./peers/needed-peers.js";
import { receiveNote } from "./peers/peer-notes.js";
import { Proposals } from "./proposals/proposals.js";
import { prepareFor, reactTo } from "./reactions.js";
import { Reads } from "./reads.js";
import { expireLeftovers } from "./requests.js";
import { Shutdown } from "./shutdown.js";
import { type StartedGroup, startGroup } from "./start-group.js";
import { type LoadedState, StateLoader } from "./state-loader.js";
import { Hazards } from "./status/hazards.js";
import { Health } from "./status/health.js";
import { EventCounts } from "./status/metrics.js";
import { knownObstacleOf, Readiness } from "./status/readiness.js";
import { statusOf } from "./status/status.js";
import type { NodeStorage, StoredGroup } from "./storage.js";
import { unload } from "./unloading.js";

/** The process that hosts a group. Only the group itself may ask it to begin or end the group. */
export interface GroupProcess extends ProcessServices {
  readonly options: NodeOptions;
  readonly clock: Clock;
  seeds: readonly PeerAddress[];
  readonly diskShortage: string | null;
  readonly firstStorage: NodeStorage | null;
  /** True if the `onEvent` listeners of its groups write to the application's logger. */
  hasLogger?: boolean;
  /** Without a logger, this gets the warnings that a program must not miss. */
  onHazard?: (message: string) => void;
  beforeClose(done: () => void): void;
  checkPeers(addresses: readonly string[], done: (error: RaftError | null) => void): void;
  purge(timeoutMs: number | undefined, settle: Settle<PurgeResult>): GiveUp | null;
  storageOf(group: StoredGroup): Task<NodeStorage>;
  giveUpDirectory(group: Pick<Group, "number">, done: () => void): void;
  begin(group: Group, loaded: LoadedState<StateMachine>): void;
  end(group: Pick<Group, "number">, done: () => void): void;
}

/** What a host with many groups does for each of them. Its implementation in runtime/host describes the members. */
export interface HostServices {
  warningsOf(group: Group): readonly string[];
  membersChanged(): void;
  update(group: Group): void;
  keep(group: Group): void;
  mayChangeVoters(group: Group, voters: readonly MemberId[]): boolean;
  beforeChange(group: Group, done: () => void): void;
  obstacleToChange(group: Group): string | null;
  leave(done: () => void): void;
  tombstoneOf(group: number): Tombstone | null;
  obstacleToStart(kind: string | undefined): string | null;
  obstacleToObjects(kind: string): string | null;
  readonly findPending: NonNullable<LeaderContext["findPending"]>;
  commonProtocol(): number;
  needsFormat4(peer: MemberId): boolean;
  readonly reasonToKeepData: string | null;
}

export interface GroupParts<Machine extends StateMachine> {
  /** The group number. Defaults to the first group, which every process has. */
  readonly number?: number;
  /** The name that a host's user gave the group. */
  readonly name?: string;
  /** The kind of an object. */
  readonly kind?: string | undefined;
  /**
   * The group's initial configuration, which must be the same on every node. Null means the cluster's initial members
   * (process/static-bootstrap.ts).
   */
  readonly founding?: Configuration | null;
  readonly newMachine: () => Machine;
  /** Lets tools substitute an instrumented core, which must behave like `Raft`. */
  readonly newRaft?: ((start: RaftStart) => Raft) | undefined;
  /** True if its host is not an initial member, and may never open it. Until it starts, it answers like any other non-member. */
  readonly isForeign?: boolean;
  /** Only for the groups of a host. */
  readonly host?: HostServices;
}

/** @internal The local replica of a Raft group, with a callback interface. */
export class Group<Machine extends StateMachine = StateMachine> implements GroupContext<Machine> {
  readonly number: number;
  readonly name: string | null;
  readonly kind: string | undefined;
  readonly founding: Configuration | null;
  readonly hostProcess: GroupProcess;
  readonly newMachine: () => Machine;
  readonly newRaft: (start: RaftStart) => Raft;
  /**
   * True if a removed member may rejoin under its old ID. This is safe with multiple groups, because a process keeps a group's
   * votes, and its log or a tombstone, for as long as the group exists. With discovery, the log is kept for as long as the ID,
   * and nobody is there to empty the directory of a member that was removed while it was down.
   */
  readonly mayReturn: boolean;
  readonly proposals: Proposals = new Proposals(
    () =>
      this.obstacle ??
      this.#started?.execution?.obstacle ??
      this.#started?.driver.admission.congestion ??
      this.hostProcess.cpu.warning,
    () => this.isNonMember,
  );
  readonly reads = new Reads(
    () => this.hostProcess.slices,
    () => this.#started?.driver.schedule(),
  );
  readonly transfers = new Transfers();
  readonly events = new EventStream();
  readonly counts = new EventCounts();
  readonly hazards: Hazards = new Hazards(this);
  readonly health: Health = new Health(this);
  /** The timers of all its parts, except the driver. They are cancelled when the node closes or fails. */
  readonly timers: Timers;
  /** Callbacks that run once, when the node closes or fails. */
  readonly whenStopped = new Set<() => void>();
  loader: StateLoader<Machine>;
  /** Null until the directory is open. */
  storage: NodeStorage | null = null;
  /** True if its host is closing. The group refuses new requests while it waits for its turn to hand over. */
  isHostClosing = false;
  /** The error of new requests, once the group has been removed from its cluster. */
  removal: RaftError | null = null;
  failure: string | null = null;
  /** The thrown value, if an exception caused the failure. */
  failureCause: unknown = undefined;
  /** When a backup was last read to its end, in Unix seconds. It is not stored, so it is null after a restart. */
  lastBackupAt: number | null = null;
  #started: StartedGroup<Machine> | null = null;
  readonly #lifecycle = new Lifecycle();
  readonly #shutdown: Shutdown;
  #loaded: LoadedState<Machine> | null = null;
  #readiness: Readiness | null = null;
  #isForeign: boolean;
  /** True once `keep` has been called. */
  isKept = false;
  readonly #host: HostServices | null;
  /** Tells the host, if there is one, that this group may have changed. */
  readonly onTurn: (() => void) | null;
  /** The greetings that arrived before this group started, by peer name. */
  #earlyGreetings: Map<string, { readonly from: MemberId; readonly note: PeerLog }> | null = null;
  /** A listener that sees every event as it happens, for tools that run in the same thread. */
  onEvent: ((event: NodeEvent) => void) | null = null;
  onFailure: ((reason: string) => void) | null = null;

  constructor(
    hostProcess: GroupProcess,
    { number = GROUP, name, kind, founding = null, newMachine, newRaft, isForeign = false, host }: GroupParts<Machine>,
  ) {
    this.hostProcess = hostProcess;
    this.timers = new Timers(hostProcess.clock);
    this.number = number;
    this.name = name ?? null;
    this.kind = kind;
    this.founding = founding;
    this.#isForeign = isForeign;
    this.#host = host ?? null;
    this.onTurn = host === undefined ? null : () => host.update(this);
    this.mayReturn = number !== GROUP || hostProcess.options.discovered !== undefined;
    this.newMachine = () => {
      const machine = checkEntryLimit(createMachine(newMachine), hostProcess.options.maxEntryBytes);
      this.loader.claim(machine);
      if (host !== undefined) executorOf(machine)?.guardStart?.(() => host.obstacleToStart(kind));
      return machine;
    };
    this.newRaft = newRaft ?? ((start) => new Raft(start));
    this.loader = new StateLoader(this);
    this.#shutdown = new Shutdown(this, this.#lifecycle, this.#host);
  }

  get options(): NodeOptions {
    return this.hostProcess.options;
  }

  get clock(): Clock {
    return this.hostProcess.clock;
  }

  /** Null until the group has started, and after `unload`. It stays set after a stop, so check `isUp` before you start any work. */
  get running(): StartedGroup<Machine> | null {
    return this.#started;
  }

  get membership(): MembershipWork | null {
    return this.#started?.membership ?? null;
  }

  /** Null unless a versioned state machine is running. */
  get executor(): Executor | null {
    const started = this.#started;
    return started === null || started.execution === null ? null : (executorOf(started.runner.machine) ?? null);
  }

  /**
   * Why this member may neither run commands nor serve reads, or null if it may. A member that is replaying an old state may lack a step
   * that its group no longer needs. Until it has caught up, it therefore only counts as ahead, and its reads wait.
   */
  get refusal(): string | null {
    const { executor } = this;
    const refusal = executor?.refusal ?? null;
    if (executor === null || refusal === null) return null;
    return pendingMigration(executor) === null || this.#started?.catchUp.hasCaughtUp === true ? refusal : null;
  }

  /** What the leader of a versioned machine knows of its group, and may ask of its host. */
  get leaderServices(): GroupContext["leaderServices"] {
    const { name, number, kind = "", founding } = this;
    return {
      sender: senderOf(name ?? ""),
      // A restored group has another number, or hosts with other incarnations.
      lineage: senderOf(`${number} ${founding?.voters.join() ?? ""}`),
      findPending: this.#host?.findPending,
      obstacleToObjects: () => this.#host?.obstacleToObjects(kind) ?? null,
    };
  }

  /** Whether every member speaks the protocol version of the feature, and on a host, every host. */
  allSupport(feature: Feature): boolean {
    if (this.#started === null) return false;
    const ofHosts = this.#host?.commonProtocol();
    const ofMembers = lowestVersionIn(this.#started.raft, this.hostProcess.peers, ofHosts ?? 0);
    return supports({ version: Math.min(ofMembers, ofHosts ?? ofMembers) }, feature);
  }

  /** Why a peer's release can neither join nor vote, or null. It would stop at the first entry of format 4. */
  objectionTo(peer: PeerHello | null): string | null {
    if (peer === null || supports(peer, "entryFormat4")) return null;
    const isNeeded = this.number === GROUP ? this.#host?.needsFormat4(memberOf(peer)) : undefined;
    if (!(isNeeded ?? this.executor?.hasFormat4 === true)) return null;
    const name = printable(peer.name);
    return `${name} runs release 0.14.0 (peer protocol ${peer.version}), which cannot read the newer format of this cluster's defineMachine data: upgrade Quorate on ${name}`;
  }

  hasPeerWithout(feature: Feature): boolean {
    return (this.#started?.raft.configuration.members ?? []).some(({ id }) => {
      const hello = this.hostProcess.peers.helloOf(id);
      return hello !== null && !supports(hello, feature);
    });
  }

  get state(): NodeStatus["state"] {
    const raft = this.#started?.raft;
    if (this.#lifecycle.stopCode !== null) return this.#lifecycle.stopCode;
    if (raft === undefined) return this.#isForeign ? "joining" : "founding";
    return isListed(raft) && !this.isNonMember ? "running" : "joining";
  }

  /** True for a host's node in a group that runs on other hosts. Its log may list it if it missed the move, or is returning. */
  get isNonMember(): boolean {
    const raft = this.#started?.raft;
    if (raft === undefined) return this.#isForeign && !this.hasStopped;
    return this.number !== GROUP && (raft.isDismissed || raft.isBehindTombstone || !isListed(raft));
  }

  /** Set if its host once deleted the group's data as a former member. */
  get tombstone(): Tombstone | null {
    return this.#host?.tombstoneOf(this.number) ?? null;
  }

  /** True while running or joining. This is checked for every command, so unlike `state` it does not scan the members. */
  get isUp(): boolean {
    return this.#lifecycle.phase === "running";
  }

  /** True while the core still runs, but is about to stop. */
  get isClosing(): boolean {
    return this.isHostClosing || this.#lifecycle.phase === "handingOver";
  }

  /** True once the core no longer runs. Its role and its leader are then out of date. */
  get hasStopped(): boolean {
    return this.#lifecycle.hasStopped;
  }

  // ---- Starting ----

  /** Loads and validates the stored state. Only then does the process contact peers for this group. */
  open(done: (error: Error | null) => void): void {
    this.#lifecycle.onOpened = done;
    loadGroup(this, this.#lifecycle, (loaded) => {
      this.#loaded = loaded;
      this.hostProcess.begin(this, loaded);
    });
  }

  /** The group is open and reachable, although it may still be waiting for the other initial members. */
  listening(): void {
    finishOpening(this, this.#lifecycle);
  }

  /**
   * Starts the core. `founding` is the configuration to use if no snapshot provides one. `snapshot` is a newer snapshot
   * of the state that was loaded.
   */
  start(founding: Configuration, snapshot?: SnapshotMetadata): void {
    const { storage } = this;
    const loaded = this.#loaded;
    if (storage === null || loaded === null || this.#lifecycle.phase !== "starting") return;
    this.#loaded = null;
    const started = startGroup(this, storage, { ...loaded, snapshot: snapshot ?? loaded.snapshot }, founding);
    this.#started = started;
    this.#lifecycle.transition("running");
    updatePeers(this, started);
    started.driver.start(started.log, started.snapshots);
    for (const { from, note } of this.#earlyGreetings?.values() ?? []) started.greetings.heardLog(from, note);
    this.#earlyGreetings = null;
  }

  // ---- Other processes ----

  /** A connection to another process has opened, or was already open when this group started. */
  connected(name: string, member: MemberId): void {
    this.#started?.greetings.connected(name, member);
  }

  disconnected(name: string, member: MemberId, reason: string): void {
    this.publish({ type: "peerDisconnected", name, reason });
    this.#started?.driver.disconnected(member);
  }

  received(hello: PeerHello, payload: GroupPayload): void {
    const started = this.#started;
    if (started === null) this.#keepEarly(hello, payload);
    else if (payload.kind === "message") receiveMessage(this, started, hello, payload.message);
    else receiveNote(this, started, hello, payload);
  }

  /** Keeps the greeting of an initial member that was ready before this node. */
  #keepEarly(hello: PeerHello, payload: GroupPayload): void {
    if (payload.kind !== "peerLog" || !this.options.cluster.some(({ name }) => name === hello.name)) return;
    this.#earlyGreetings ??= new Map();
    this.#earlyGreetings.set(hello.name, { from: memberOf(hello), note: payload.peerLog });
  }

  /** Whether its host lets the group change to these voters. */
  mayChangeVoters(voters: readonly MemberId[]): boolean {
    return this.#objectionToPromoting(voters) === null && (this.#host?.mayChangeVoters(this, voters) ?? true);
  }

  #objectionToPromoting(members: readonly MemberId[]): string | null {
    const added = members.filter((id) => this.#started?.raft.configuration.voters.includes(id) !== true);
    return added.map((id) => this.objectionTo(this.hostProcess.peers.helloOf(id))).find((each) => each !== null) ?? null;
  }

  /** A change that only removes voters takes effect at once, so a leader's host must first learn whether it may. */
  beforeChange(change: MembershipChange, done: () => void): void {
    if (this.#host === null || change.kind !== "members" || change.remove.length + change.demote.length === 0) done();
    else this.#host.beforeChange(this, () => (this.isUp ? done() : undefined));
  }

  get obstacleToChange(): string | null {
    const promoted = this.#started?.raft.configuration.staged?.promote ?? [];
    return this.#objectionToPromoting(promoted) ?? this.#host?.obstacleToChange(this) ?? null;
  }

  // ---- Status ----

  openBackup(takenAt: string, opened: (error: Error | null, source: BackupSource | null) => void, isLocal = false): void {
    openBackup(this, takenAt, opened, isLocal);
  }

  captureBackup(takenAt: string, opened: (error: Error | null, source: BackupSource | null) => void): void {
    captureBackup(this, takenAt, opened);
  }

  leader(): LeaderHint | null {
    const leaderId = this.#started?.raft.leaderId ?? null;
    if (leaderId === null || (this.hasStopped && leaderId === this.#started?.raft.id)) return null;
    const member = this.#started?.raft.configuration.members.find((each) => each.id === leaderId);
    return { name: member?.name ?? memberName(leaderId), address: member?.address ?? "" };
  }

  status(): NodeStatus {
    return statusOf(this);
  }

  /** The check starts with its first use, because it costs a timer and an occasional read. */
  get readiness(): Readiness {
    this.#readiness ??= new Readiness(this);
    return this.#readiness;
  }

  /** Null until the check has started. */
  get isReady(): boolean | null {
    return this.#readiness?.isReady ?? null;
  }

  get hostWarnings(): readonly string[] {
    return this.#host?.warningsOf(this) ?? [];
  }

  /** Why requests cannot be served, and what to do about it. Null if no reason is known. */
  get obstacle(): string | null {
    return knownObstacleOf(this);
  }

  // ---- Events ----

  /** A program is waiting for this node without a pending call, so its host must keep it even if nobody else does. */
  keep(): void {
    this.isKept = true;
    this.#host?.keep(this);
  }

  warning(message: string): void {
    this.publish({ type: "warning", message });
  }

  /** Reports an event to the status, the metrics and the listeners. It starts no work: see `handleEvent`. */
  publish(event: NodeEvent): void {
    this.health.record(event);
    this.counts.add(event);
    this.onEvent?.(event);
    this.events.publish(event);
  }

  /** Publishes an event of the core, or the restore of a snapshot, and starts the work that follows from it. */
  handleEvent(event: NodeEvent): void {
    const started = this.#started;
    if (started === null) return this.publish(event);
    prepareFor(event, this, started);
    this.publish(event);
    reactTo(event, this, started, this.#host);
  }

  // ---- Stopping: shutdown.ts describes these ----

  stepDown(): void {
    this.#started?.driver.feed((raft, now) => raft.role === "leader" && raft.stepDown(now, "this node was asked to step down"));
  }

  leave(configurationIndex: number): void {
    this.#shutdown.leave(configurationIndex);
  }

  fail(reason: string, cause?: unknown): void {
    this.#shutdown.fail(reason, cause);
  }

  /** The process's transport failed, or could not bind its address. */
  networkFailed(error: RaftError): void {
    if (this.#lifecycle.onOpened !== null) failOpening(this, this.#lifecycle, error);
    else this.fail(error.message);
  }

  close(done: () => void, handsOver = false): void {
    this.#shutdown.close(done, handsOver);
  }

  /** See unloading.ts, and check `canUnload` first if the core has started. Call `open` again only after `done`. */
  unload(done: (nextRequestId: number) => void): void {
    if (this.#started !== null) this.#lifecycle.transition("starting");
    unload(this, done);
    this.#started = null;
    this.#isForeign = true;
    this.storage = null;
    this.loader = new StateLoader(this);
    this.#readiness?.end();
    this.#readiness = null;
    this.health.forgetWarnings();
    expireLeftovers(this);
  }

  discard(removal: RaftError): void {
    this.#shutdown.discard(removal);
  }
}

function isListed({ configuration, id }: Raft): boolean {
  return configuration.members.some((member) => member.id === id);
}
