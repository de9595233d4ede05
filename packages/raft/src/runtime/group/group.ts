/**
 * A group as it is in this process: core, state machine and log, wired (start-group.ts), and what happens to it from its opening to its
 * end. Directory, connections and clock are its process's (process/host-process.ts), which it may share with other groups.
 */
import { InvariantViolation } from "../../core/invariants.js";
import type { Configuration } from "../../core/membership/configuration.js";
import { Raft } from "../../core/raft.js";
import type { RaftStart } from "../../core/start.js";
import type { MemberId } from "../../core/types.js";
import { type LeaderHint, RaftError } from "../api/errors.js";
import { EventStream } from "../api/event-stream.js";
import { makeMachine } from "../api/machine-factory.js";
import type { NodeEvent, NodeStatus } from "../api/node.js";
import type { NodeOptions } from "../api/options.js";
import type { StateMachine } from "../api/state-machine.js";
import { GROUP } from "../log/group-log.js";
import { REMEDY } from "../log/remedy.js";
import { memberName, memberOf } from "../member-id.js";
import type { Clock, PeerHello } from "../ports.js";
import type { NodeStorage } from "../process/data-directory.js";
import type { HostProcess } from "../process/host-process.js";
import { asError, runTask, type Task } from "../task.js";
import type { GroupPayload, PeerLog } from "../wire/payload.js";
import { handOver } from "./hand-over.js";
import type { MembershipWork } from "./membership.js";
import { Proposals } from "./proposals.js";
import { Reads } from "./reads.js";
import { type BackupSource, openBackup } from "./snapshots/online-backup.js";
import { canLeadAlone, firstRequestOf, type StartedGroup, startGroup } from "./start-group.js";
import { type LoadedState, StateLoader } from "./state-loader.js";
import { recoveringIn, statusOf } from "./status.js";
import { Transfers } from "./transfers.js";

/** How long a node that was removed stays, so that its last words arrive. */
const LAST_WORDS_HEARTBEATS = 3;
const MAX_OBSTACLES = 8;
/** Events after which others are to be reached than before. */
const REACHES_OTHERS: ReadonlySet<NodeEvent["type"]> = new Set([
  "configurationChanged",
  "configurationCommitted",
  "farewellEnded",
  "roleChanged",
]);
/** Events after which a change of the members may be done, or its next step due. */
const CONCERNS_MEMBERS: ReadonlySet<NodeEvent["type"]> = new Set([...REACHES_OTHERS, "leaderChanged", "catchUpRound"]);

export interface GroupParts<Machine extends StateMachine> {
  /** Default: the first group, which every process has. */
  readonly number?: number;
  /** The members that it began with, the same everywhere. Null: those that found the cluster (process/founding.ts). */
  readonly founding?: Configuration | null;
  readonly newMachine: () => Machine;
  /** For tools that watch the core itself; the core must be one all the same. */
  readonly newRaft?: ((start: RaftStart) => Raft) | undefined;
}

/** A group as it is in this process, with callbacks in place of promises. */
export class Group<Machine extends StateMachine = StateMachine> {
  readonly number: number;
  readonly founding: Configuration | null;
  /** @internal */
  readonly hostProcess: HostProcess;
  /** @internal */
  readonly newMachine: () => Machine;
  /** @internal */
  readonly newRaft: (start: RaftStart) => Raft;
  /**
   * A process that leaves one of its groups keeps that group's log and votes as long as the group exists: nobody can delete them
   * alone. So it may come back as who it was.
   */
  readonly mayReturn: boolean;
  readonly proposals = new Proposals(() => this.obstacle);
  readonly reads = new Reads();
  readonly transfers = new Transfers();
  readonly events = new EventStream();
  /** Called when the node closes or fails, and then forgotten. */
  readonly whenStopped = new Set<() => void>();
  /** @internal */
  readonly loader: StateLoader<Machine>;
  /** Null until the directory is open. */
  storage: NodeStorage | null = null;
  failure: string | null = null;
  /** What was thrown, where that is why the node has failed. */
  failureCause: unknown = undefined;
  /** Null until the group takes part. */
  #started: StartedGroup<Machine> | null = null;
  #state: NodeStatus["state"] = "founding";
  #loaded: LoadedState<Machine> | null = null;
  #opened: ((error: Error | null) => void) | null = null;
  /**
   * Warnings since this node last knew a leader: why it can't serve now, and what to do. So a later question (`status()`, the error of a
   * request) learns the same as a listener to the events. The newest is last.
   */
  #obstacles: readonly string[] = [];
  /** What peers said of themselves before this node took part, by name. */
  readonly #earlyNotes = new Map<string, { readonly from: MemberId; readonly note: PeerLog }>();
  /** A listener that sees every event as it happens, for tools that run in the same thread. */
  onEvent: ((event: NodeEvent) => void) | null = null;
  onFailure: ((reason: string) => void) | null = null;

  constructor(hostProcess: HostProcess, { number = GROUP, founding = null, newMachine, newRaft }: GroupParts<Machine>) {
    this.hostProcess = hostProcess;
    this.number = number;
    this.founding = founding;
    this.mayReturn = number !== GROUP;
    this.newMachine = () => makeMachine(newMachine);
    this.newRaft = newRaft ?? ((start) => new Raft(start));
    this.loader = new StateLoader(this);
  }

  get options(): NodeOptions {
    return this.hostProcess.options;
  }

  get clock(): Clock {
    return this.hostProcess.clock;
  }

  get running(): StartedGroup<Machine> | null {
    return this.#started;
  }

  get membership(): MembershipWork | null {
    return this.#started?.membership ?? null;
  }

  get state(): NodeStatus["state"] {
    const raft = this.#started?.raft;
    if (this.#state !== "running" || raft === undefined) return this.#state;
    return raft.configuration.members.some(({ id }) => id === raft.id) ? "running" : "joining";
  }

  /** Running or joining. Asked for every command, so it does not look through the members as `state` does. */
  get isUp(): boolean {
    return this.#state === "running";
  }

  // ---- Starting ----

  /** The order of trust: the directory, the log and the newest snapshot that is whole; only then the process speaks for it. */
  open(done: (error: Error | null) => void): void {
    this.#opened = done;
    runTask(
      () => this.#load(),
      (error, loaded) => {
        // Closed meanwhile, with the process that this group is in.
        if (this.#state === "closed") return this.#openedTooLate();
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
    return yield* this.loader.load(this.storage);
  }

  #openedTooLate(): void {
    const opened = this.#opened;
    this.#opened = null;
    const refusal = new RaftError("closed", "the node was closed", { outcome: "not-executed", retry: "elsewhere" });
    this.#closeDirectory(() => opened?.(refusal));
  }

  /** @internal Peers can reach it: it is open, although it may still wait for its founders. */
  listening(): void {
    const opened = this.#opened;
    this.#opened = null;
    // A sole voter has no leader to wait for. It campaigns here rather than in `start`, so that a program that subscribes to events
    // as soon as the node is open still sees the election.
    const started = this.#started;
    if (started !== null && canLeadAlone(started.raft)) started.driver.tell((raft, now) => raft.campaign(now));
    opened?.(null);
  }

  #openFailed(error: Error): void {
    const opened = this.#opened;
    this.#opened = null;
    this.close(() => opened?.(asDataDirectoryError(error)));
  }

  /** @internal Takes part from now on. `founding`: who the members are where no snapshot says it. */
  start(founding: Configuration): void {
    const { storage } = this;
    const loaded = this.#loaded;
    if (storage === null || loaded === null || this.#started !== null) return;
    this.#loaded = null;
    const started = startGroup(this, storage, loaded, founding);
    this.#started = started;
    this.#state = "running";
    started.notes.look();
    started.driver.start(started.log, started.snapshots);
    for (const { from, note } of this.#earlyNotes.values()) started.notes.heardLog(from, note);
    this.#earlyNotes.clear();
  }

  // ---- Other processes ----

  /** @internal A connection to another process is open; or was, when this group began. */
  connected(name: string, member: MemberId): void {
    this.#started?.notes.connected(name, member);
  }

  /** @internal */
  disconnected(name: string, member: MemberId, reason: string): void {
    this.publish({ type: "peerDisconnected", name, reason });
    this.#started?.driver.disconnected(member);
  }

  /** @internal */
  received(hello: PeerHello, payload: GroupPayload): void {
    if (this.#started !== null) return this.#started.notes.received(hello, payload);
    // Said by a founder that was ready before this node.
    if (payload.kind === "peerLog" && this.options.cluster.some(({ name }) => name === hello.name))
      this.#earlyNotes.set(hello.name, { from: memberOf(hello), note: payload.peerLog });
  }

  // ---- Looking ----

  openBackup(takenAt: string, opened: (error: Error | null, source: BackupSource | null) => void): void {
    openBackup(this, takenAt, opened);
  }

  leader(): LeaderHint | null {
    const leaderId = this.#started?.raft.leaderId ?? null;
    if (leaderId === null) return null;
    const member = this.#started?.raft.configuration.members.find((each) => each.id === leaderId);
    return { name: member?.name ?? memberName(leaderId), address: member?.address ?? "" };
  }

  status(): NodeStatus {
    return statusOf(this);
  }

  /** @internal */
  get obstacles(): readonly string[] {
    const outOfSpace = this.#started?.driver.outOfSpace ?? null;
    return [...new Set(outOfSpace === null ? this.#obstacles : [...this.#obstacles, outOfSpace])];
  }

  /** Why requests can't be served now, and what to do; null: nothing is known that a person should see to. */
  get obstacle(): string | null {
    const started = this.#started;
    const recovering = started === null ? null : recoveringIn(started.raft);
    return started?.driver.outOfSpace ?? this.#obstacles.at(-1) ?? recovering;
  }

  warning(message: string): void {
    this.publish({ type: "warning", message });
  }

  #toldRecovery: string | null = null;

  /** A warning, when something new is known of it. */
  #tellRecovery(): void {
    const recovering = this.#started === null ? null : recoveringIn(this.#started.raft);
    if (recovering === null || recovering === this.#toldRecovery) return;
    this.#toldRecovery = recovering;
    this.warning(recovering);
  }

  publish(event: NodeEvent): void {
    const started = this.#started;
    if (event.type === "warning" && this.leader() === null)
      this.#obstacles = [...this.#obstacles.filter((each) => each !== event.message), event.message].slice(-MAX_OBSTACLES);
    if (event.type === "leaderChanged" && event.leader !== null) this.#obstacles = [];
    if (event.type === "recoveryWaits") this.#tellRecovery();
    if (event.type === "configurationCommitted") started?.notes.tellStrangers();
    if (REACHES_OTHERS.has(event.type)) started?.notes.look();
    this.onEvent?.(event);
    this.events.publish(event);
    if (event.type === "leaderChanged") {
      started?.search.leaderChanged();
      started?.membership.leaderLost();
    }
    if (event.type === "memberRemoved") this.leave(event.index);
    if (event.type === "diskWentBack") this.#renumber();
    if (CONCERNS_MEMBERS.has(event.type)) started?.membership.consider();
    if (event.type === "commitAdvanced") started?.membership.committed();
    if (event.type === "configurationCommitted") started?.removal.note();
  }

  /** A leader ignores requests whose numbers it has seen, and late answers to a forgotten life must answer nothing. */
  #renumber(): void {
    this.storage?.skipForgottenBoots((error, boot) => {
      if (error === null) this.#started?.driver.renumberFrom(firstRequestOf(boot));
      else this.warning(`the start of this node could not be counted again: ${error.message}`);
    });
  }

  // ---- Ending ----

  /**
   * No member any more: says so, and stops, once what it still has to say has arrived. That takes a moment, because a connection
   * that is closed with something unread on it takes along what the other side has not read yet: the word to campaign was lost.
   * One of many groups goes on without a vote.
   */
  leave(configurationIndex: number): void {
    this.clock.setImmediate(() => {
      if (this.#state !== "running") return;
      this.#started?.membership.left(configurationIndex);
      // At once: an only founder that lost its disk and started again would go on acknowledging commands that no other member has.
      this.#started?.driver.tell((raft, now) => raft.dismiss(now));
      if (this.mayReturn) return;
      const stays = LAST_WORDS_HEARTBEATS * this.options.heartbeatIntervalMs * 1000;
      this.clock.setTimer(this.clock.now() + stays, () => this.#left(configurationIndex));
    });
  }

  #left(configurationIndex: number): void {
    if (this.#state !== "running") return;
    const reason = `this member was removed from the cluster (configuration ${configurationIndex}); its data directory can be deleted`;
    this.#state = "removed";
    this.failure = reason;
    this.publish({ type: "removed", reason });
    this.#stop("removed", reason, () => this.onFailure?.(reason));
  }

  /** @internal The process has no network, or can't have the address. */
  networkFailed(error: RaftError): void {
    if (this.#opened !== null) this.#openFailed(error);
    else this.fail(error.message);
  }

  /** Something happened that this node can't go on from. It says nothing more to anybody, and settles all requests. */
  fail(reason: string, cause?: unknown): void {
    // A node that hands over before it closes runs on until then: a machine that missed an entry must be given none after it.
    if (this.#state === "closed" && this.#endHandOver !== null) {
      this.publish({ type: "failed", reason });
      return this.#endHandOver();
    }
    if (this.#state !== "founding" && this.#state !== "running") return;
    this.#state = "failed";
    this.failure = reason;
    this.failureCause = cause;
    this.publish({ type: "failed", reason });
    // It may fail before it listens: what is committed is applied at once.
    const opened = this.#opened;
    this.#opened = null;
    const failure = `the node has failed: ${reason}`;
    this.#stop("failed", failure, () => {
      opened?.(new RaftError("failed", failure, { outcome: "not-executed", retry: "never", cause }));
      this.onFailure?.(reason);
    });
  }

  stepDown(): void {
    this.#started?.driver.tell((raft, now) => raft.role === "leader" && raft.stepDown(now, "this node was told to step down"));
  }

  /** Called when the directory and the address are free; null: nothing is being closed. */
  #ending: (() => void)[] | null = null;

  /**
   * Nothing new is taken from now on. A leader hands over before it goes, unless it is not to. `done` is called when the directory and
   * the address are free, also when this node is being closed already, or has failed a moment ago.
   */
  close(done: () => void, handsOver = false): void {
    const hasStopped = this.#state === "failed" || this.#state === "removed";
    if (hasStopped) this.events.close();
    if (hasStopped || this.#state === "closed") {
      this.#state = "closed";
      if (this.#ending === null) done();
      else this.#ending.push(done);
      return;
    }
    this.#state = "closed";
    this.#ending = [done];
    const stop = (): void => {
      this.#endHandOver = null;
      this.#stop("closed", "the node was closed", () => this.events.close());
    };
    if (handsOver && this.#started !== null) this.#endHandOver = handOver(this, this.#started, stop);
    else stop();
  }

  /** Not null: this node is closed, and still hands over. */
  #endHandOver: (() => void) | null = null;

  #closeDirectory(done: () => void): void {
    this.loader.close((message) => this.warning(message));
    if (this.storage === null) this.hostProcess.giveUpDirectory(this, done);
    else this.storage.close(done);
  }

  #stop(code: "closed" | "failed" | "removed", reason: string, stopped: () => void): void {
    this.#ending ??= [];
    const done = (): void => {
      stopped();
      const waiting = this.#ending ?? [];
      this.#ending = null;
      for (const each of waiting) each();
    };
    const started = this.#started;
    started?.driver.stop();
    started?.snapshots.stop();
    started?.search.end();
    for (const stop of [...this.whenStopped]) stop();
    const cause = this.failureCause;
    this.proposals.settleAll(code, reason, cause);
    this.transfers.settleAll(code, reason, cause);
    this.reads.settleAll(() => new RaftError(code, reason, { outcome: "not-executed", retry: "elsewhere", cause }));
    started?.membership.settleAll(() => new RaftError(code, reason, { outcome: "unknown", retry: "elsewhere", cause }));
    this.hostProcess.end(this, () => this.#closeDirectory(done));
  }
}

/** What the disk gave back is whole, piece by piece, and can't be. */
function asContradiction(thrown: unknown, location: string): Error {
  if (!(thrown instanceof InvariantViolation)) return asError(thrown);
  return new RaftError("dataDirectory", `${location} contradicts itself (${thrown.message}). ${REMEDY}`, {
    outcome: "not-executed",
    retry: "never",
    cause: thrown,
  });
}

function asDataDirectoryError(error: Error): Error {
  if (error instanceof RaftError) return error;
  return new RaftError("dataDirectory", error.message, { outcome: "not-executed", retry: "never", cause: error });
}
