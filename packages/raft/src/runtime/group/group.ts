/**
 * The local replica of one Raft group, from opening to shutdown. start-group.ts wires up its core, state machine and log. The
 * data directory, connections and clock belong to the host process (process/process-resources.ts), and may be shared with other
 * groups.
 */
import { InvariantViolation } from "../../core/invariants.js";
import type { Configuration } from "../../core/membership/configuration.js";
import type { SnapshotMetadata } from "../../core/output.js";
import { Raft } from "../../core/raft.js";
import type { RaftStart } from "../../core/start.js";
import type { MemberId } from "../../core/types.js";
import { type LeaderHint, RaftError } from "../api/errors.js";
import { EventStream } from "../api/event-stream.js";
import { type Executor, executorOf } from "../api/executor.js";
import { asOpeningError } from "../api/given-options.js";
import { checkEntryLimit, createMachine } from "../api/machine-factory.js";
import type { NodeEvent, NodeStatus } from "../api/node.js";
import type { NodeOptions } from "../api/options.js";
import type { StateMachine } from "../api/state-machine.js";
import { GROUP } from "../log/group-log.js";
import { REMEDY } from "../log/remedy.js";
import { memberName, memberOf } from "../member-id.js";
import type { Clock, PeerAddress, PeerHello } from "../ports.js";
import { asError, runTask, type Task } from "../task.js";
import type { GroupPayload, PeerLog } from "../wire/payload.js";
import type { GroupContext, ProcessServices } from "./context.js";
import { handOver } from "./hand-over.js";
import { Transfers } from "./leadership/transfers.js";
import { Lifecycle, type StopCode } from "./lifecycle.js";
import type { MembershipWork } from "./membership/membership.js";
import { notifyNonMembers } from "./membership/non-members.js";
import { type BackupSource, openBackup } from "./online-backup.js";
import type { ErrorDetail } from "./outcomes.js";
import { receiveMessage } from "./peers/incoming-messages.js";
import { updatePeers } from "./peers/needed-peers.js";
import { receiveNote } from "./peers/peer-notes.js";
import { Proposals } from "./proposals/proposals.js";
import { Reads } from "./reads.js";
import { canLeadAlone, firstRequestOf, type StartedGroup, startGroup } from "./start-group.js";
import { type LoadedState, StateLoader } from "./state-loader.js";
import { Hazards } from "./status/hazards.js";
import { Health } from "./status/health.js";
import { EventCounts } from "./status/metrics.js";
import { knownBlockerOf, Readiness } from "./status/readiness.js";
import { statusOf } from "./status/status.js";
import type { NodeStorage, StoredGroup } from "./storage.js";

/** How long a removed node keeps running, so that its last messages are delivered. */
const FINAL_HEARTBEATS = 3;

interface Stop {
  readonly code: StopCode;
  /** The message with which pending requests fail. */
  readonly reason: string;
  /** Completes the errors of those requests. */
  readonly detail?: ErrorDetail;
  /** Listeners see this event before any request is settled. */
  readonly event?: NodeEvent;
  /** Called once the address and the directory are released, before the callbacks of `close`. */
  readonly onReleased: () => void;
}

/** The process that hosts a group. Only the group itself may ask it to begin or end the group. */
export interface GroupProcess extends ProcessServices {
  readonly options: NodeOptions;
  readonly clock: Clock;
  seeds: readonly PeerAddress[];
  /** @deprecated Use `seeds`. */
  places: readonly PeerAddress[];
  readonly diskShortage: string | null;
  readonly firstStorage: NodeStorage | null;
  /** @internal True if the `onEvent` listeners of its groups write to the application's logger. */
  hasLogger?: boolean;
  storageOf(group: StoredGroup): Task<NodeStorage>;
  giveUpDirectory(group: Group, done: () => void): void;
  begin(group: Group, loaded: LoadedState<StateMachine>): void;
  end(group: Group, done: () => void): void;
}

/** What a host with many groups does for each of them. Its implementation in runtime/host describes the members. */
export interface HostServices {
  warningsOf(group: Group): readonly string[];
  membersChanged(): void;
  update(group: Group): void;
  keep(group: Group): void;
  readonly reasonToKeepData: string | null;
}

export interface GroupParts<Machine extends StateMachine> {
  /** The group number. Defaults to the first group, which every process has. */
  readonly number?: number;
  /** The name that a host's user gave the group. */
  readonly name?: string;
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
  readonly founding: Configuration | null;
  /** @internal */
  readonly hostProcess: GroupProcess;
  /** @internal */
  readonly newMachine: () => Machine;
  /** @internal */
  readonly newRaft: (start: RaftStart) => Raft;
  /**
   * True if a removed member may rejoin under its old ID. This is safe with multiple groups, because a process keeps a group's
   * log and votes for as long as the group exists, and they cannot be deleted separately. With discovery, the log is likewise
   * kept for as long as the ID, and nobody is there to empty the directory of a member that was removed while it was down.
   */
  readonly mayReturn: boolean;
  readonly proposals: Proposals = new Proposals(
    () => this.blocker ?? this.#started?.execution?.blocker ?? this.#started?.driver.admission.congestion ?? null,
    () => this.isOutsider,
  );
  readonly reads = new Reads(
    () => this.hostProcess.slices,
    () => this.#started?.driver.schedule(),
  );
  readonly transfers = new Transfers();
  readonly events = new EventStream();
  readonly counts = new EventCounts();
  /** @internal */
  readonly hazards: Hazards = new Hazards(this);
  /** @internal */
  readonly health: Health = new Health(this);
  /** Callbacks that run once, when the node closes or fails. */
  readonly whenStopped = new Set<() => void>();
  /** @internal */
  readonly loader: StateLoader<Machine>;
  /** Null until the directory is open. */
  storage: NodeStorage | null = null;
  /** @internal True if its host is closing. The group refuses new requests while it waits for its turn to hand over. */
  isHostClosing = false;
  /** @internal The error of new requests, once the group has been removed from its cluster. */
  removal: RaftError | null = null;
  failure: string | null = null;
  /** The thrown value, if an exception caused the failure. */
  failureCause: unknown = undefined;
  /** @internal When a backup was last read to its end, in Unix seconds. It is not stored, so it is null after a restart. */
  lastBackupAt: number | null = null;
  #started: StartedGroup<Machine> | null = null;
  readonly #lifecycle = new Lifecycle();
  #abortHandOver: (() => void) | null = null;
  /** Closes the storage that `discard` has left open. */
  #release: (() => void) | null = null;
  #loaded: LoadedState<Machine> | null = null;
  #readiness: Readiness | null = null;
  readonly #isForeign: boolean;
  readonly #host: HostServices | null;
  /** @internal Tells the host, if there is one, that this group may have changed. */
  readonly onTurn: (() => void) | null;
  /** The callback of `open`, until the group listens. That can be before or after its core starts. */
  #openCallback: ((error: Error | null) => void) | null = null;
  /** The greetings that arrived before this group started, by peer name. */
  #earlyGreetings: Map<string, { readonly from: MemberId; readonly note: PeerLog }> | null = null;
  /** A listener that sees every event as it happens, for tools that run in the same thread. */
  onEvent: ((event: NodeEvent) => void) | null = null;
  onFailure: ((reason: string) => void) | null = null;

  constructor(
    hostProcess: GroupProcess,
    { number = GROUP, name, founding = null, newMachine, newRaft, isForeign = false, host }: GroupParts<Machine>,
  ) {
    this.hostProcess = hostProcess;
    this.number = number;
    this.name = name ?? null;
    this.founding = founding;
    this.#isForeign = isForeign;
    this.#host = host ?? null;
    this.onTurn = host === undefined ? null : () => host.update(this);
    this.mayReturn = number !== GROUP || hostProcess.options.discovered !== undefined;
    this.newMachine = () => {
      const machine = checkEntryLimit(createMachine(newMachine), hostProcess.options.maxEntryBytes);
      this.hazards.noteMachine(machine);
      return machine;
    };
    this.newRaft = newRaft ?? ((start) => new Raft(start));
    this.loader = new StateLoader(this);
  }

  get options(): NodeOptions {
    return this.hostProcess.options;
  }

  get clock(): Clock {
    return this.hostProcess.clock;
  }

  /** Null until the group has started. It stays set after a stop, so check `isUp` before you start any work. */
  get running(): StartedGroup<Machine> | null {
    return this.#started;
  }

  get membership(): MembershipWork | null {
    return this.#started?.membership ?? null;
  }

  /** @internal Null unless a versioned state machine is running. */
  get executor(): Executor | null {
    const started = this.#started;
    return started === null || started.execution === null ? null : (executorOf(started.runner.machine) ?? null);
  }

  get state(): NodeStatus["state"] {
    const raft = this.#started?.raft;
    if (this.#lifecycle.stopCode !== null) return this.#lifecycle.stopCode;
    if (raft === undefined) return this.#isForeign ? "joining" : "founding";
    return isListed(raft) && !this.isOutsider ? "running" : "joining";
  }

  /** @internal True for a host's node in a group that runs on other hosts. If it missed the move, its log still lists it. */
  get isOutsider(): boolean {
    const raft = this.#started?.raft;
    if (raft === undefined) return this.#isForeign && !this.hasStopped;
    return this.number !== GROUP && (raft.isDismissed || !isListed(raft));
  }

  /** True while running or joining. This is checked for every command, so unlike `state` it does not scan the members. */
  get isUp(): boolean {
    return this.#lifecycle.phase === "running";
  }

  /** @internal True once the core no longer runs. Its role and its leader are then out of date. */
  get hasStopped(): boolean {
    return this.#lifecycle.phase === "stopping" || this.#lifecycle.phase === "stopped";
  }

  // ---- Starting ----

  /**
   * Validates the directory, the log and the newest intact snapshot, in that order. Only then does the process contact peers for
   * this group.
   */
  open(done: (error: Error | null) => void): void {
    this.#openCallback = done;
    runTask(
      () => this.#load(),
      (error, loaded) => {
        // The group's process was closed in the meantime.
        if (this.state === "closed") return this.#closedWhileOpening();
        if (loaded === null) return this.#openFailed(error ?? new Error("the data directory could not be opened"));
        try {
          this.#loaded = loaded;
          this.hostProcess.begin(this, loaded);
        } catch (thrown) {
          this.#openFailed(asContradiction(thrown, this.storage?.location ?? ""));
        }
      },
    );
  }

  *#load(): Task<LoadedState<Machine>> {
    this.loader.makeMachine();
    this.storage = yield* this.hostProcess.storageOf(this.loader);
    const loaded = yield* this.loader.load(this.storage);
    yield* this.storage.files.recordKind(loaded.machine.durable !== undefined);
    return loaded;
  }

  #takeOpenCallback(): ((error: Error | null) => void) | null {
    const opened = this.#openCallback;
    this.#openCallback = null;
    return opened;
  }

  #closedWhileOpening(): void {
    const opened = this.#takeOpenCallback();
    const refusal = new RaftError("closed", "the node was closed", { outcome: "not-executed", retry: "elsewhere" });
    this.#closeDirectory(() => opened?.(refusal));
  }

  /** @internal The group is open and reachable, although it may still be waiting for the other initial members. */
  listening(): void {
    const opened = this.#takeOpenCallback();
    // A sole voter has no leader to wait for. It campaigns here rather than in `start`, so that a program that subscribes to events
    // as soon as the node is open still sees the election.
    const started = this.#started;
    if (started !== null && canLeadAlone(started.raft)) started.driver.feed((raft, now) => raft.campaign(now));
    opened?.(null);
  }

  #openFailed(error: Error): void {
    const opened = this.#takeOpenCallback();
    this.close(() => opened?.(asOpeningError("dataDirectory", error)));
  }

  /**
   * @internal Starts the core. `founding` is the configuration to use if no snapshot provides one. `snapshot` is a newer snapshot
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

  /** @internal A connection to another process has opened, or was already open when this group started. */
  connected(name: string, member: MemberId): void {
    this.#started?.greetings.connected(name, member);
  }

  /** @internal */
  disconnected(name: string, member: MemberId, reason: string): void {
    this.publish({ type: "peerDisconnected", name, reason });
    this.#started?.driver.disconnected(member);
  }

  /** @internal */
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

  // ---- Status ----

  openBackup(takenAt: string, opened: (error: Error | null, source: BackupSource | null) => void, isLocal = false): void {
    openBackup(this, takenAt, opened, isLocal);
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

  /** @internal The check starts with its first use, because it costs a timer and an occasional read. */
  get readiness(): Readiness {
    this.#readiness ??= new Readiness(this);
    return this.#readiness;
  }

  /** @internal Null until the check has started. */
  get isReady(): boolean | null {
    return this.#readiness?.isReady ?? null;
  }

  /** @internal */
  get hostWarnings(): readonly string[] {
    return this.#host?.warningsOf(this) ?? [];
  }

  /** Why requests cannot be served, and what to do about it. Null if no reason is known. */
  get blocker(): string | null {
    return knownBlockerOf(this);
  }

  /** @deprecated Use `health.stall`. */
  get stall(): string | null {
    return this.health.stall;
  }

  /** @deprecated Use `health.fault`. */
  get fault(): string | null {
    return this.health.fault;
  }

  /** @deprecated Use `health.obstacles`. */
  get obstacles(): readonly string[] {
    return this.health.obstacles;
  }

  // ---- Events ----

  /** @internal A program is waiting for this node without a pending call, so its host must keep it even if nobody else does. */
  keep(): void {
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

  /** @internal Publishes an event of the core, or the restore of a snapshot, and starts the work that follows from it. */
  handleEvent(event: NodeEvent): void {
    const started = this.#started;
    if (started === null) return this.publish(event);
    this.#prepareFor(event, started);
    this.publish(event);
    this.#reactTo(event, started);
  }

  /** Updates the warnings and the peers, which a listener may read from the status as soon as it sees the event. */
  #prepareFor(event: NodeEvent, started: StartedGroup<Machine>): void {
    switch (event.type) {
      case "recoveryWaits":
        return this.health.reportRecovery();
      case "configurationCommitted":
        notifyNonMembers(this, started.raft);
        return updatePeers(this, started);
      case "configurationChanged":
      case "farewellEnded":
      case "roleChanged":
        return updatePeers(this, started);
      default:
    }
  }

  /** Reactions can publish further events, so they run after the listeners have seen their cause. */
  #reactTo(event: NodeEvent, { divergence, catchUp, search, membership, removal }: StartedGroup<Machine>): void {
    divergence.happened(event);
    switch (event.type) {
      case "commitAdvanced":
        return membership.committed();
      case "leaderChanged":
        search.leaderChanged();
        membership.leaderLost();
        membership.consider();
        return this.hazards.update();
      case "configurationChanged":
        membership.consider();
        return this.hazards.update();
      case "configurationCommitted":
        membership.consider();
        removal.note();
        return this.#host?.membersChanged();
      case "catchUpRound":
      case "farewellEnded":
      case "roleChanged":
        return membership.consider();
      case "snapshotRestored":
        catchUp.snapshotRestored();
        this.onTurn?.();
        return this.hazards.update();
      case "memberRemoved":
        return this.leave(event.index);
      case "diskWentBack":
        return this.#renumber();
      default:
    }
  }

  /**
   * Skips ahead in the request IDs after a disk rollback. A leader ignores IDs that it has seen, and late responses to forgotten
   * requests must not match new ones.
   */
  #renumber(): void {
    this.storage?.skipForgottenBoots((error, boot) => {
      if (error === null) this.#started?.driver.renumberFrom(firstRequestOf(boot));
      else this.warning(`this node's start counter could not be updated: ${error.message}`);
    });
  }

  // ---- Stopping ----

  /**
   * Reports this node's removal, and stops it after a short delay. Closing a connection that has unread data resets it, which
   * could discard the TimeoutNow that the peer has not read yet. In a process with multiple groups, the group keeps running
   * without a vote.
   */
  leave(configurationIndex: number): void {
    this.clock.setImmediate(() => {
      if (!this.isUp) return;
      this.#started?.membership.left(configurationIndex);
      // Do this immediately. Otherwise a sole initial member that restarted with an empty disk would keep acknowledging commands
      // that no other member has.
      this.#started?.driver.feed((raft, now) => raft.dismiss(now));
      if (this.mayReturn) return;
      const lingerMicros = FINAL_HEARTBEATS * this.options.heartbeatIntervalMs * 1000;
      this.clock.setTimer(this.clock.now() + lingerMicros, () => this.#left(configurationIndex));
    });
  }

  #left(configurationIndex: number): void {
    if (!this.isUp) return;
    const advice = this.#host?.reasonToKeepData ?? "its data directory can be moved aside";
    const reason = `this member was removed from the cluster (configuration ${configurationIndex}); ${advice}`;
    this.failure = reason;
    this.#stop({ code: "removed", reason, event: { type: "removed", reason }, onReleased: () => this.onFailure?.(reason) });
  }

  /** @internal The process's transport failed, or could not bind its address. */
  networkFailed(error: RaftError): void {
    if (this.#openCallback !== null) this.#openFailed(error);
    else this.fail(error.message);
  }

  /** Stops the node after a fatal error. It sends no more messages, and settles all pending requests. */
  fail(reason: string, cause?: unknown): void {
    // The core reports its own violations, and passes no cause.
    if (cause instanceof InvariantViolation && this.isUp)
      this.publish({ type: "invariantViolated", invariant: cause.invariant, detail: cause.detail });
    // A closing node keeps running during its leadership transfer. Stop it now, because a state machine that failed on one entry
    // must not be given the next.
    if (this.#lifecycle.phase === "handingOver") {
      this.publish({ type: "failed", reason });
      return this.#abortHandOver?.();
    }
    if (this.hasStopped) return;
    this.failure = reason;
    this.failureCause = cause;
    // The node can fail before it listens, because committed entries are applied immediately.
    const opened = this.#takeOpenCallback();
    const failure = `the node has failed: ${reason}`;
    const onReleased = (): void => {
      opened?.(new RaftError("failed", failure, { outcome: "not-executed", retry: "never", cause }));
      this.onFailure?.(reason);
    };
    this.#stop({ code: "failed", reason: failure, event: { type: "failed", reason }, onReleased });
  }

  stepDown(): void {
    this.#started?.driver.feed((raft, now) => raft.role === "leader" && raft.stepDown(now, "this node was asked to step down"));
  }

  /**
   * Stops accepting requests and closes the node. With `handsOver`, a leader first transfers leadership, and pending commands
   * may finish. `done` is called once the directory and the address are released, even if the node was already closing or has
   * just failed.
   */
  close(done: () => void, handsOver = false): void {
    const lifecycle = this.#lifecycle;
    const { stopCode } = lifecycle;
    // A group that has stopped by itself keeps its event stream open until it is closed.
    if (stopCode === "failed" || stopCode === "removed") this.events.close();
    lifecycle.stopCode = "closed";
    lifecycle.whenStopped(done);
    this.#takeRelease()?.();
    if (stopCode !== null) return;
    const stop = (): void => this.#stop({ code: "closed", reason: "the node was closed", onReleased: () => this.events.close() });
    if (!handsOver || this.#started === null) return stop();
    lifecycle.transition("handingOver");
    this.#abortHandOver = handOver(this, this.proposals, this.#started, stop);
  }

  /**
   * @internal Stops serving at once, because the group was removed. Thousands of groups can be removed in one turn, and closing a
   * state machine's storage may be slow, so that waits for `close`.
   */
  discard(removal: RaftError): void {
    this.removal = removal;
    if (this.#lifecycle.stopCode !== null) {
      this.#abortHandOver?.();
      return this.close(() => undefined);
    }
    const { message, reason, value, retry } = removal;
    this.#stop({ code: "closed", reason: message, detail: { reason, value, retry }, onReleased: () => this.events.close() });
    this.#takeOpenCallback()?.(removal);
  }

  #takeRelease(): (() => void) | null {
    const release = this.#release;
    this.#release = null;
    return release;
  }

  #closeDirectory(done: () => void): void {
    this.loader.close((message) => this.warning(message));
    if (this.storage === null) this.hostProcess.giveUpDirectory(this, done);
    else this.storage.close(done);
  }

  #stop({ code, reason, detail = { cause: this.failureCause }, event, onReleased }: Stop): void {
    this.#lifecycle.stopCode = code;
    this.#lifecycle.transition("stopping");
    if (event !== undefined) this.publish(event);
    const done = (): void => {
      onReleased();
      this.#lifecycle.transition("stopped");
    };
    const started = this.#started;
    this.hazards.stop();
    this.#host?.update(this);
    started?.driver.stop();
    if (code !== "failed" && started !== null) storeCommitIndex(started);
    started?.snapshots.stop();
    started?.search.end();
    for (const stop of [...this.whenStopped]) stop();
    this.proposals.settleAll(code, reason, detail);
    this.transfers.settleAll(code, reason, detail);
    this.reads.settleAll(() => new RaftError(code, reason, { outcome: "not-executed", retry: "elsewhere", ...detail }));
    started?.membership.settleAll(() => new RaftError(code, reason, { outcome: "unknown", retry: "elsewhere", ...detail }));
    this.hostProcess.end(this, () => {
      this.#release = () => this.#closeDirectory(done);
      if (detail.reason !== "groupNotFound") this.#takeRelease()?.();
    });
  }
}

function isListed({ configuration, id }: Raft): boolean {
  return configuration.members.some((member) => member.id === id);
}

/**
 * The commit index is otherwise stored only with the next write, so a restart or an offline backup would not know of the last commits.
 * It must cover only entries that are on disk: beyond the durable index, or before a reset of the log is written, the disk may hold
 * other entries, which were never committed. It must have been published, or a trace could not explain the next start.
 */
function storeCommitIndex({ raft, driver, log }: StartedGroup<StateMachine>): void {
  if (raft.failed || raft.recovering !== null || !raft.isLogStartDurable) return;
  log.commitAtClose?.(Math.min(driver.publishedCommitIndex, raft.durableIndex));
}

/** The error for stored data whose parts are individually valid, but inconsistent with each other. */
function asContradiction(thrown: unknown, location: string): Error {
  if (!(thrown instanceof InvariantViolation)) return asError(thrown);
  return new RaftError("dataDirectory", `${location} is inconsistent (${thrown.message}). ${REMEDY}`, {
    outcome: "not-executed",
    retry: "never",
    cause: thrown,
  });
}
