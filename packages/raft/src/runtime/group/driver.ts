/**
 * The driver: it makes one group's core go. It feeds the core what happens, takes what the core asks for, and hands it to
 * the four ports; it holds no protocol rule of its own.
 *
 * A turn: whatever happened since the last one has been fed in (messages, completions, proposals). `#turn` then takes the
 * core's output until there is none: persists, sends, applies, settles; and flushes the network once. So everything that
 * arrives in one turn of the event loop shares one write, one sync and one packet.
 */

import type { ChangeResponse, Message } from "../../core/message.js";
import type { Envelope, Output } from "../../core/output.js";
import type { Raft } from "../../core/raft.js";
import type { Entry, Index, MemberId, Micros } from "../../core/types.js";
import type { NodeEvent } from "../api/node.js";
import type { StateMachine } from "../api/state-machine.js";
import type { GroupLog, GroupLogHandler } from "../log/group-log.js";
import type { Clock, DiskError, TimerHandle } from "../ports.js";
import { CommitNotices } from "./commit-notices.js";
import type { AppliedCallback, MachineHost } from "./machine-host.js";
import type { Moment, Proposal } from "./proposal.js";
import { ProposalDispatcher } from "./proposal-dispatcher.js";
import type { Proposals } from "./proposals.js";
import type { Read, Reads } from "./reads.js";
import { readTimedOut } from "./requests.js";
import type { SnapshotWork } from "./snapshots/snapshot-work.js";
import type { Transfers, TransferWish } from "./transfers.js";
import { causeOf } from "./user-code.js";

/** Sends a message to a member. False: it was dropped, nothing of it will arrive. */
export type SendMessage = (to: MemberId, message: Message) => boolean;

export interface DriverParts<Machine extends StateMachine> {
  readonly raft: Raft;
  readonly clock: Clock;
  readonly host: MachineHost<Machine>;
  readonly proposals: Proposals;
  readonly reads: Reads;
  readonly transfers: Transfers;
  readonly send: SendMessage;
  readonly flush: () => void;
  /** True when bytes were read from the network since it was last asked. */
  readonly takeReadActivity: () => boolean;
  /** The machine is given these entries next, and might change their data. */
  readonly onApplying?: (entries: readonly Entry[]) => void;
  readonly publish: (event: NodeEvent) => void;
  /** The node can't go on. */
  readonly fail: (reason: string, cause?: unknown) => void;
  /** The leader's answer to a change of the members that was handed to it; or that it never left. */
  readonly changeAnswered: (response: ChangeResponse) => void;
  readonly changeNotSent: (requestId: number) => void;
  /** Above every number that an earlier life of this node can have used. */
  readonly firstRequestId: number;
  /** Why requests may wait in vain, for their errors. */
  readonly obstacle?: () => string | null;
  readonly heartbeatMicros: Micros;
  readonly electionMicros: Micros;
}

/** Poll phases that are let run before time is told to the core after a pause (rule: late is not dead). */
const MAX_POLL_PHASES = 16;
/** Ten thousand commands that wait are looked at once in a millisecond, so that it takes no more than a tenth of the time or so. */
const LOOKED_AT_PER_MICRO = 10;
/** Entries applied in one turn before the network is looked at again. */
const APPLIED_PER_TURN = 4096;

export class Driver<Machine extends StateMachine> implements GroupLogHandler {
  readonly #parts: DriverParts<Machine>;
  readonly #raft: Raft;
  readonly #clock: Clock;
  #log: GroupLog | null = null;
  #snapshots: SnapshotWork | null = null;
  #scheduled = false;
  #running = false;
  /** What an input leaves to be done is taken before the turn ends. */
  #draining = false;
  readonly #notices = new CommitNotices();
  #stopped = false;
  #timer: TimerHandle | null = null;
  #timerAt: Micros = Number.MAX_SAFE_INTEGER;
  /** Up to here the core was told of pauses. */
  #excusedUntil: Micros = 0;
  #coreDeadline: Micros | null = null;
  #nextRequestId: number;
  /** The log waits for space; see onError. */
  #outOfSpace: string | null = null;
  /** The leader changed in this turn, or stays after all: what waits for one may go. */
  #leaderNews = false;
  /** Committed entries that the machine was not given yet. The core bounds them (`maxUnappliedEntries`). */
  #backlog: readonly Entry[] = [];
  /** The batch that the machine applies in steps. */
  #applying: readonly Entry[] = [];
  readonly #settle: AppliedCallback;
  readonly #dispatcher: ProposalDispatcher;
  /** Shared by the commands that came since the last turn, but for the first. */
  #proposalMoment: Moment | null = null;

  /** Called at the end of each turn, for code that waits for a state of the core. */
  afterTurn: (() => void) | null = null;

  constructor(parts: DriverParts<Machine>) {
    this.#parts = parts;
    this.#raft = parts.raft;
    this.#clock = parts.clock;
    this.#nextRequestId = parts.firstRequestId;
    this.#settle = (index, term, result, reply) => parts.proposals.applied(index, term, result, reply);
    parts.reads.numberFrom(parts.firstRequestId);
    this.#dispatcher = new ProposalDispatcher({
      ...parts,
      leadership: () => this.leadership,
      newRequestId: () => this.newRequestId(),
      schedule: () => this.schedule(),
    });
  }

  /** The log and the snapshots report to the driver, so they are made after it. */
  start(log: GroupLog, snapshots: SnapshotWork): void {
    this.#log = log;
    this.#snapshots = snapshots;
    this.schedule();
  }

  stop(): void {
    this.#stopped = true;
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
    this.#timer = null;
  }

  /** Runs a turn once the present one has read what there is to read. Calling it again changes nothing. */
  schedule(): void {
    if (this.#scheduled || this.#stopped) return;
    this.#scheduled = true;
    this.#clock.setImmediate(() => {
      this.#scheduled = false;
      this.#turn();
    });
  }

  // ---- What happens ----

  received(from: MemberId, message: Message): void {
    this.#raft.receive(this.#clock.now(), from, message);
    // The last acknowledgement of a command changes nothing that anybody need hear of.
    if (message.type !== "AppendEntriesResponse" || this.#raft.hasOutput || this.afterTurn !== null) this.schedule();
  }

  /** When a command that is proposed now begins to wait. The first one since the last turn is exact, the others count from the next turn. */
  get proposalMoment(): Moment {
    if (this.#proposalMoment !== null) return this.#proposalMoment;
    const time = this.#clock.now();
    this.#proposalMoment = { time };
    return { time };
  }

  propose(proposal: Proposal): void {
    this.#parts.proposals.add(proposal);
    this.schedule();
  }

  read(read: Read, atLeast: Index | null): void {
    this.#parts.reads.add(read, atLeast);
    this.schedule();
  }

  /** The index from which a read may be answered by the lease; null: there is none. See `leaseHolds`. */
  readByLease(): Index | null {
    const index = this.#raft.readByLease(this.#clock.now(), this.#parts.reads.takeNumber());
    if (this.#raft.hasOutput) this.schedule();
    return index;
  }

  /** Whether it still runs, now that the state was looked at. */
  leaseHolds(): boolean {
    const holds = this.#raft.leaseHolds(this.#clock.now());
    if (this.#raft.hasOutput) this.schedule();
    return holds;
  }

  /** Asks for leadership to move: of this node's core, or of the leader. */
  transfer(wish: TransferWish): void {
    this.#parts.transfers.ask(this.#raft, this.#clock.now(), wish, () => this.newRequestId());
    this.schedule();
  }

  /** The connection to a member is lost. */
  disconnected(member: MemberId): void {
    this.#parts.proposals.memberLost(member);
    this.tell((raft, now) => raft.peerUnreachable(now, member));
  }

  /** A connection to a member is open. */
  connected(member: MemberId): void {
    this.#dispatcher.unblock();
    this.tell((raft, now) => raft.peerConnected(now, member));
  }

  /** Anything else that the core is to be told. */
  tell(input: (raft: Raft, now: Micros) => void): void {
    input(this.#raft, this.#clock.now());
    this.schedule();
  }

  /** Who leads, and in which term: the same leader in a later term may have lost what it was asked before. */
  get leadership(): string {
    return `${this.#raft.currentTerm} ${this.#raft.leaderId ?? ""}`;
  }

  /** Requests are numbered from here on: the numbers before may have been used by a life that the disk has forgotten. */
  renumberFrom(first: number): void {
    this.#nextRequestId = first;
    this.#parts.reads.numberFrom(first);
  }

  newRequestId(): number {
    const requestId = this.#nextRequestId;
    this.#nextRequestId += 1;
    return requestId;
  }

  /** What the disk said when there was no space for the log; null: it takes what is written. */
  get outOfSpace(): string | null {
    return this.#outOfSpace;
  }

  onDurable(ticket: number): void {
    this.#outOfSpace = null;
    this.#raft.persisted(this.#clock.now(), ticket);
    if (!this.#draining) this.schedule();
  }

  onError(error: DiskError, fatal: boolean): void {
    if (fatal) {
      this.#parts.fail(`the log can't be written: ${error.message}`);
      return;
    }
    const message = `the log can't be written and waits for space: ${error.message}`;
    if (this.#outOfSpace === null) this.#parts.publish({ type: "warning", message });
    this.#outOfSpace = message;
    this.tell((raft, now) => raft.stepDown(now, "no space for the log", true));
  }

  onPinning(): void {
    this.#snapshots?.freeLog();
  }

  // ---- The turn ----

  #turn(): void {
    if (this.#stopped || this.#running) return;
    this.#running = true;
    // The program may have worked for long between two commands, and none may time out early.
    if (this.#proposalMoment !== null) this.#proposalMoment.time = this.#clock.now();
    this.#proposalMoment = null;
    try {
      this.#dispatcher.dispatch();
      this.#askReads();
      this.#drain();
      this.#sendNotices();
      this.#parts.flush();
      if (!this.#stopped && this.#parts.host.isBusy) this.#applyNext();
      this.#setTimer();
      this.afterTurn?.();
    } catch (error) {
      this.#parts.fail(error instanceof Error ? error.message : String(error), causeOf(error));
    } finally {
      this.#running = false;
    }
  }

  /**
   * Takes output until there is none. What other members wait for goes first; they work on it while the machine applies. That is the
   * long part: past a share of it, the rest waits for the next turn.
   */
  #drain(): void {
    let applied = 0;
    for (;;) {
      const output = this.#raft.take();
      // Before the output is handled: if that installs a snapshot, these must not be applied after it.
      if (output.committed.length > 0)
        this.#backlog = this.#backlog.length === 0 ? output.committed : this.#backlog.concat(output.committed);
      this.#draining = true;
      this.#handle(output);
      this.#draining = false;
      if (this.#stopped) break;
      if (this.#raft.hasOutput) continue;
      if (this.#backlog.length === 0 || this.#parts.host.isBusy) break;
      this.#parts.flush();
      applied += this.#backlog.length;
      this.#applyBacklog();
      if (this.#stopped || !this.#raft.hasOutput) break;
      if (applied >= APPLIED_PER_TURN) {
        this.schedule();
        break;
      }
    }
    if (this.#leaderNews) {
      this.#leaderNews = false;
      this.#dispatcher.unblock();
      if (this.#parts.proposals.hasWaiting || this.#parts.reads.hasUnasked) this.schedule();
    }
  }

  #handle(output: Output): void {
    this.#coreDeadline = output.deadline;
    for (const event of output.events) {
      this.#parts.publish(event);
      if (event.type === "invariantViolated") {
        this.#parts.fail(`an invariant is broken (${event.invariant}): ${event.detail}`);
        return;
      }
      if (event.type === "leaderChanged") {
        this.#parts.proposals.leaderLost(this.leadership, this.#clock.now() + this.#parts.electionMicros / 2);
        this.#leaderNews = true;
      }
      if (event.type === "transferEnded") this.#leaderNews = true;
      if (event.type === "snapshotDropped") this.#snapshots?.dropPartial();
      this.#parts.transfers.happened(event);
    }
    // Sending and the own write run side by side (dissertation 10.2.1), and the others' work begins first; what must wait for
    // the write is not among these messages, the core holds it.
    for (const envelope of output.messages) if (!this.#notices.holds(envelope)) this.#sendOut(envelope);
    if (output.persist !== null) {
      if (output.messages.length > 0) this.#parts.flush();
      // A follower has nothing better to do than to wait for its disk. A leader is to notice that the disk stands still.
      this.#log?.append(output.persist, this.#raft.role === "follower");
    }
    for (const response of output.changeResponses) this.#parts.changeAnswered(response);
    for (const response of output.proposeResponses) this.#dispatcher.answered(response);
    for (const read of output.readsReady) this.#parts.reads.confirmed(read.id, read.index);
    for (const id of output.readsFailed) this.#parts.reads.failed(id);
    // In every turn: a snapshot that was installed since the last one stands for entries that are never applied here.
    if (!this.#parts.host.isBusy) this.#parts.reads.applied(this.#raft.lastApplied);
    for (const request of output.snapshotReads) this.#snapshots?.readPiece(request);
    for (const request of output.snapshotWrites) this.#snapshots?.writePiece(request);
  }

  #sendNotices(): void {
    if (this.#notices.isEmpty) return;
    const due = this.#notices.takeDue(this.#raft, this.#parts.proposals.count > 0, this.#clock.now());
    for (const envelope of due) this.#sendOut(envelope);
    if (this.#notices.waitForTurn || this.#raft.hasOutput) this.schedule();
  }

  #sendOut({ to, message }: Envelope): void {
    if (this.#parts.send(to, message)) return;
    if (message.type === "ProposeRequest") {
      this.#dispatcher.notSent(message.requestId);
    } else if (message.type === "ChangeRequest") {
      this.#parts.changeNotSent(message.requestId);
    } else if (message.type === "TransferRequest") {
      this.#parts.transfers.dropped(message.requestId);
    } else if (message.type === "InstallSnapshot") {
      this.#raft.snapshotChunkLost(this.#clock.now(), to);
    } else if (this.#raft.transferTarget === to) {
      // A member that can't be reached can't take over.
      this.#raft.peerUnreachable(this.#clock.now(), to);
    } else if (message.type === "AppendEntries" && this.#raft.progress.get(to)?.state === "replicate") {
      this.#raft.peerUnreachable(this.#clock.now(), to);
    }
  }

  /**
   * A snapshot is taken at the very entry that makes it due, not where a batch happens to end. So all nodes take theirs at the same
   * places, and a new leader can go on with a transfer that the last one began.
   */
  #applyBacklog(): void {
    const { host } = this.#parts;
    while (this.#backlog.length > 0 && !host.isBusy && !this.#stopped) {
      const entries = this.#backlog;
      const count = this.#snapshots?.countUntilDue(entries) ?? entries.length;
      const batch = count === entries.length ? entries : entries.slice(0, count);
      this.#backlog = entries.slice(count);
      this.#parts.onApplying?.(batch);
      if (host.apply(batch, this.#settle)) this.#applied(batch);
      else this.#applying = batch;
      this.#snapshots?.considerTaking();
    }
  }

  /** The next step of a long batch: one a turn, so that messages and timers are handled in between. */
  #applyNext(): void {
    this.schedule();
    if (!this.#parts.host.applyNext()) return;
    this.#applied(this.#applying);
    this.#snapshots?.considerTaking();
    this.#applyBacklog();
  }

  #applied(entries: readonly Entry[]): void {
    const last = entries.at(-1);
    if (last === undefined) return;
    this.#raft.applied(this.#clock.now(), last.index);
    this.#parts.reads.applied(last.index);
  }

  /** A snapshot from the leader took the state's place, and stands for all that was committed here. */
  stateReplaced(): void {
    this.#applying = [];
    this.#backlog = [];
  }

  // ---- Proposals and reads ----

  #askReads(): void {
    const { reads } = this.#parts;
    if (!reads.hasUnasked || this.#raft.leaderId === null || this.#raft.failed) return;
    const now = this.#clock.now();
    reads.ask(now, (id) => this.#raft.read(now, id));
  }

  // ---- Time ----

  #setTimer(): void {
    if (this.#stopped) return;
    const { proposals, reads } = this.#parts;
    let at = this.#coreDeadline ?? Number.MAX_SAFE_INTEGER;
    // To find those whose time is over is to look at all of them: where many wait, a few are told a few milliseconds late.
    const nextLook = Math.max(proposals.nextExpiry, this.#clock.now() + Math.floor(proposals.count / LOOKED_AT_PER_MICRO));
    at = Math.min(at, nextLook, reads.nextExpiry, this.#parts.transfers.nextExpiry, this.#notices.deadline);
    if (proposals.hasWaiting) at = Math.min(at, this.#clock.now() + this.#parts.heartbeatMicros);
    if (reads.hasAsked || reads.hasUnasked) at = Math.min(at, this.#clock.now() + this.#parts.electionMicros / 2);
    if (this.#timer !== null) {
      // An earlier timer that fires for nothing is cheaper than setting one every turn.
      if (this.#timerAt <= at) return;
      this.#clock.clearTimer(this.#timer);
    }
    this.#timerAt = at;
    this.#timer = at === Number.MAX_SAFE_INTEGER ? null : this.#clock.setTimer(at, () => this.#onTimer(at));
  }

  /**
   * Late is not dead (docs/internals/rules.md): what has arrived is read before time is told to the core, all of it by those who wait for a leader. A
   * leader's heartbeats are due on time; after a pause it takes one look, and may find that it leads no more.
   */
  #onTimer(at: Micros): void {
    this.#timer = null;
    this.#timerAt = Number.MAX_SAFE_INTEGER;
    if (this.#stopped) return;
    const now = this.#clock.now();
    // A turn between a late timer and the passing of time sets another one for the same deadline. Were the pause counted twice, a leader
    // that is late again and again would never find that nobody answers it.
    const late = now - Math.max(at, this.#excusedUntil);
    const wasPaused = late > this.#parts.heartbeatMicros / 2;
    if (wasPaused) {
      this.#excusedUntil = now;
      this.#parts.publish({ type: "loopLate", byMs: Math.round(late / 1000) });
      this.#raft.stoodStill(now, late);
    }
    if (this.#raft.role !== "leader") this.#pollThenPassTime(MAX_POLL_PHASES);
    else if (wasPaused) this.#pollThenPassTime(1);
    else this.#passTime();
  }

  /** To another one that may be faster. An only voter stays: nobody else can lead, and without it nothing goes on until it has campaigned again. */
  #giveWay(reason: string): void {
    this.tell((raft, now) => {
      const { voters, votersOutgoing } = raft.configuration;
      if (raft.role === "leader" && voters.length + votersOutgoing.length > 1) raft.stepDown(now, reason, true);
    });
  }

  #pollThenPassTime(phases: number): void {
    this.#parts.takeReadActivity();
    this.#clock.setImmediate(() => {
      if (this.#stopped) return;
      if (phases > 1 && this.#parts.takeReadActivity()) this.#pollThenPassTime(phases - 1);
      else this.#passTime();
    });
  }

  #passTime(): void {
    const now = this.#clock.now();
    const { proposals, reads } = this.#parts;
    this.#dispatcher.unblock();
    proposals.expire(now);
    reads.expire(now, () => readTimedOut(this.#parts.obstacle?.() ?? null));
    this.#parts.transfers.expire(now);
    for (const id of reads.retry(now, this.#parts.electionMicros / 2)) this.#raft.forgetRead(now, id);
    const stalledSince = this.#log?.oldestUnfinishedSince ?? null;
    if (stalledSince !== null && now - stalledSince >= this.#parts.electionMicros) {
      // A disk this slow must not lead, although its network is alive (etcd #15247).
      this.#giveWay("the disk has not finished a write for an election timeout");
    }
    this.#raft.advance(now);
    this.#turn();
  }
}
