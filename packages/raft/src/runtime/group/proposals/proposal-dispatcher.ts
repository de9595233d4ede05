/** Proposes pending commands to the local core if it leads, or forwards them to the leader, and handles the responses. */
import { MAX_EXCUSED_TIMEOUTS } from "../../../core/election/signs-of-life.js";
import type { ProposeResponse } from "../../../core/message.js";
import type { Raft } from "../../../core/raft.js";
import type { ProposeOutcome, ProposeRefusal } from "../../../core/replication/log-append.js";
import type { MemberId, Micros, Term } from "../../../core/types.js";
import type { Clock } from "../../ports.js";
import type { Execution, Request } from "../machine/execution.js";
import { CONGESTED, notExecuted } from "../outcomes.js";
import { AdmissionWindow } from "./admission-window.js";
import type { Proposal } from "./proposal.js";
import type { Proposals } from "./proposals.js";
import { chooseShed } from "./shedding.js";

/** The maximum number of commands forwarded in one message. */
const BATCH_COUNT = 4096;
/** The commands of a message complete together, so those that the window has held back must not wait for thousands more. */
const LIMITED_BATCH_COUNT = 256;
const BATCH_BYTES = 1024 * 1024;
/**
 * The maximum number of commands that a leader appends per turn. The limit lets followers work on one batch while the leader
 * prepares the next, and keeps turns short enough for timely heartbeats on a busy machine. A lower limit would cost more than it
 * saves, because each turn wakes every follower.
 */
const MAX_PER_TURN = 1024;
/** Each batch costs every member a write and a sync, which outweighs the overlap of smaller halves. */
const MIN_HALF_COUNT = 64;
const URGENT_COUNT = 32;
/** A forwarded request is presumed lost after this many election timeouts without a response or a sign of life. */
const LOST_TIMEOUTS = 2;
/** Its commands leave the window when a later request gets a response, or after this many election timeouts. */
const FORGET_TIMEOUTS = 60;
/** Shedding scans all waiting commands, so it runs at most this often. */
const SHED_INTERVAL_MICROS = 50_000;
/** The warning lasts this long after a command was last shed. */
const WARNING_MICROS = 10_000_000;
const SHEDDING =
  "the cluster is overloaded, and this member is shedding commands that could not complete within their timeout: reduce the load, or lower maxPendingProposals to refuse the excess sooner";

export interface DispatcherParts {
  readonly raft: Raft;
  readonly clock: Clock;
  readonly proposals: Proposals;
  /** Null unless the state machine is versioned. */
  readonly execution: Execution | null;
  readonly electionMicros: Micros;
  readonly heartbeatMicros: Micros;
  /** Of all groups in this process, since it started. */
  readonly loggedBytes: () => number;
  /** Identifies the leader and its term. */
  readonly leadership: () => string;
  readonly newRequestId: () => number;
  readonly schedule: () => void;
  readonly warn: (message: string) => void;
}

export class ProposalDispatcher {
  readonly #parts: DispatcherParts;
  /** True while commands cannot be forwarded, because the leader is unreachable or no longer leads. `unblock` clears it. */
  #isBlocked = false;
  /** Each term has its own window, because its leader has other links, and may never fill the indexes that were in flight. */
  #window: AdmissionWindow;
  #windowTerm: Term = 0;
  /** True if the last dispatch left commands waiting for the window. */
  #isThrottled = false;
  /** True while this node has no command to send, run or measure, as in most turns of a follower. */
  #isResting = false;
  /** The latest sign of life from the leader. */
  linkBusyAt: Micros = 0;
  /** When a forwarded request was last presumed lost. */
  #lostAt: Micros = Number.NEGATIVE_INFINITY;
  /** The end of the previous turn, if it left this node with nothing to do but wait for entries to be stored. */
  #idleSince: Micros | null = null;
  #loggedBytes = 0;
  #scannedAt: Micros = Number.NEGATIVE_INFINITY;
  #shedAt: Micros = Number.NEGATIVE_INFINITY;

  constructor(parts: DispatcherParts) {
    this.#parts = parts;
    this.#window = new AdmissionWindow(parts.electionMicros);
  }

  /** Retries forwarding after the leader or a connection has changed. */
  unblock(): void {
    this.#isBlocked = false;
  }

  /** The connection to this member was lost, so no more responses will arrive from it. */
  memberLost(member: MemberId): void {
    this.#parts.proposals.memberLost(member);
    this.connectionChanged(member);
  }

  /** A connection to or from this member has ended or was replaced, so the responses in flight may be lost. */
  connectionChanged(member: MemberId): void {
    const { raft, clock } = this.#parts;
    if (member === raft.leaderId) this.#presumeLost(clock.now());
  }

  /** False if this proposal, which was accepted at `since`, is only slow, so that a second copy could not finish sooner. */
  mayBeLost({ state, term }: Proposal, since: Micros): boolean {
    this.#dropLost(this.#parts.clock.now());
    return state === "forwarded" ? this.#lostAt > since : state === "placed" && term !== this.#parts.raft.currentTerm;
  }

  /** Explains a timeout if commands are queueing although they complete. Null otherwise. */
  get congestion(): string | null {
    const { clock, electionMicros } = this.#parts;
    const isQueueing = this.#isThrottled || this.#window.isBusy;
    return isQueueing && clock.now() - this.#window.completedAt < LOST_TIMEOUTS * electionMicros ? CONGESTED : null;
  }

  get warnings(): readonly string[] {
    return this.#parts.clock.now() - this.#shedAt < WARNING_MICROS ? [SHEDDING] : [];
  }

  /** Whether a command is waiting that the window admits. Light callers need no space in it. */
  get hasAdmissible(): boolean {
    const { proposals, clock } = this.#parts;
    const window = this.#window;
    if (!proposals.hasWaiting || window.isEmpty) return proposals.hasWaiting;
    const now = clock.now();
    return (window.available(now) > 0 && window.availableCommands(now) > 0) || proposals.hasLightWithin(window.commandLimit(now));
  }

  dispatch(): void {
    const { raft, proposals, execution, schedule, electionMicros, loggedBytes } = this.#parts;
    if (this.#isResting) {
      if (proposals.count === 0) return;
      this.#isResting = false;
      // What happened during the rest says nothing about the next batch.
      this.#loggedBytes = loggedBytes();
      this.#idleSince = null;
      proposals.forgetTimeouts();
    }
    const { currentTerm } = raft;
    if (this.#windowTerm !== currentTerm) this.#window = new AdmissionWindow(electionMicros, this.#window);
    this.#windowTerm = currentTerm;
    proposals.refuseOtherTerms(raft.role === "leader" && !raft.transferring ? currentTerm : 0);
    if (proposals.hasWaiting) this.#shed();
    execution?.step(this.hasAdmissible, this.#takeForExecution);
    this.#isThrottled = false;
    if (!proposals.hasWaiting) return;
    while (!this.#isBlocked && this.hasAdmissible && raft.leaderId !== null && !raft.failed) {
      if (raft.role === "leader") {
        if (execution === null && this.#proposeHere() && this.hasAdmissible) schedule();
        break;
      }
      if (!this.#forward()) break;
    }
    this.#isThrottled = proposals.hasWaiting && !this.hasAdmissible;
  }

  /** This runs before any batch is taken, because it calls back into callers, who may abandon or add other commands. */
  #shed(): void {
    const { raft, clock, proposals, warn } = this.#parts;
    const now = clock.now();
    if (now - this.#scannedAt < SHED_INTERVAL_MICROS || raft.leaderId === null) return;
    const pace = this.#window.pace(now);
    if (pace === null) return;
    this.#scannedAt = now;
    const shed = chooseShed(proposals, pace, now);
    if (shed.length === 0) return;
    const isNew = this.warnings.length === 0;
    this.#shedAt = now;
    proposals.shed(shed, now);
    if (isNew) warn(SHEDDING);
  }

  /** Frees the part of the window that has been applied or lost. */
  endTurn(now: Micros): void {
    if (this.#isResting) return;
    const { raft, proposals, execution, schedule } = this.#parts;
    proposals.meters.endTurn(now);
    this.#measureIdleness(now);
    if (!this.#window.isEmpty) {
      this.#dropLost(now);
      // A versioned leader may wait for one round trip between batches. A follower's latency consists of two.
      const pauseShare = execution === null ? 0 : raft.role === "leader" ? 1 : 0.5;
      this.#window.applied(raft.lastApplied, now, proposals.isTimingOut(now) ? proposals.typicalTimeout : undefined, pauseShare);
    }
    if (!proposals.hasWaiting) this.#window.rest();
    // Timeouts during an election or a stall are no evidence of overload.
    if (!this.#window.isBusy) proposals.forgetTimeouts();
    if (this.#isThrottled && this.hasAdmissible) schedule();
    this.#isResting = execution === null && !this.#isThrottled && proposals.count === 0 && this.#window.isEmpty;
  }

  #measureIdleness(now: Micros): void {
    const { raft, execution, heartbeatMicros, loggedBytes } = this.#parts;
    const logged = loggedBytes();
    if (logged > this.#loggedBytes) this.#window.logged(logged - this.#loggedBytes);
    this.#loggedBytes = logged;
    // Every heartbeat causes a turn, so a longer gap means that a process was busy, perhaps with commands.
    if (this.#idleSince !== null && now - this.#idleSince <= 2 * heartbeatMicros) this.#window.idled(now - this.#idleSince);
    this.#idleSince = null;
    if (this.#window.isEmpty || execution?.isRunning === true) return;
    const stored = Math.min(raft.commitIndex, raft.durableIndex);
    if (raft.lastApplied >= stored && raft.lastLogIndex > stored) this.#idleSince = now;
  }

  #dropLost(now: Micros): void {
    const { raft, proposals, electionMicros } = this.#parts;
    if (raft.role === "leader") return;
    const isSilent = now - this.linkBusyAt >= LOST_TIMEOUTS * electionMicros;
    const hasNewDoubt = this.#window.doubtUnanswered(now - (isSilent ? LOST_TIMEOUTS : MAX_EXCUSED_TIMEOUTS) * electionMicros);
    // If commands are waiting, the response to the next one settles the doubt. Retries would only add to the backlog.
    if (hasNewDoubt && !proposals.hasWaiting) this.#lostAt = now;
    this.#window.dropUnanswered(now - FORGET_TIMEOUTS * electionMicros);
  }

  #presumeLost(sentUpTo: Micros): void {
    const { raft, clock } = this.#parts;
    if (raft.role !== "leader" && this.#window.dropUnanswered(sentUpTo)) this.#lostAt = clock.now();
  }

  /** Moves the next batch from the lanes into the window. Light callers come on top, so that they cannot starve the others. */
  #admit(id: number, maxCount: number, maxBytes: number, now: Micros): Proposal[] {
    const { proposals } = this.#parts;
    const available = Math.min(this.#window.available(now), maxBytes, BATCH_BYTES);
    // Urgent commands must not wait for their turn among thousands of callers, so even a full batch leaves space for them.
    const count = Math.min(this.#window.availableCommands(now), proposals.hasUrgentWaiting ? maxCount - URGENT_COUNT : maxCount);
    const limit = this.#window.commandLimit(now);
    // The window can have closed since it was found open, because time has passed, but a batch must not be empty.
    const takesAny = (available > 0 && count > 0) || !proposals.hasLightWithin(limit);
    let batch = takesAny ? proposals.takeWaiting(Math.max(1, count), available) : [];
    let bytes = 0;
    for (const { command } of batch) bytes += command.length;
    if (batch.length < maxCount && proposals.hasWaiting && proposals.hasLightWithin(limit))
      batch = batch.concat(proposals.takeLight(maxCount - batch.length, BATCH_BYTES, batch[0]?.entryType, limit));
    this.#window.sent(id, { commands: batch.length, bytes, leavesBacklog: proposals.hasWaiting }, now);
    return batch;
  }

  #proposeHere(): boolean {
    const { raft, clock } = this.#parts;
    const now = clock.now();
    // This is unique within the term, and uses up no request ID.
    const id = -raft.lastLogIndex;
    const batch = this.#admit(id, MAX_PER_TURN, this.#window.batchBytes, now);
    const commands = batch.map((proposal) => proposal.command);
    this.#conclude(id, batch, raft.propose(now, commands, batch[0]?.entryType));
    return !this.#isBlocked;
  }

  /** Execution can take several turns, so its commands are tracked as if this node had forwarded them to itself. */
  readonly #takeForExecution = (): Request => {
    const { raft, clock, proposals, leadership, newRequestId } = this.#parts;
    const requestId = newRequestId();
    const now = clock.now();
    // Callers that share a batch tend to return together. In two halves, one runs while the other is being replicated.
    const half = Math.max(Math.ceil(proposals.count / 2), MIN_HALF_COUNT) + (proposals.hasUrgentWaiting ? URGENT_COUNT : 0);
    // A large batch on top of others would overfill the pipeline, and light callers would wait for it to drain.
    const maxBytes = raft.lastApplied < raft.lastLogIndex ? this.#window.batchBytes : BATCH_BYTES;
    const batch = this.#admit(requestId, Math.min(half, MAX_PER_TURN), maxBytes, now);
    proposals.forwarded(requestId, batch, raft.id, leadership(), now);
    return {
      from: raft.id,
      entryType: batch[0]?.entryType ?? "command",
      commands: batch.map((proposal) => proposal.command),
      respond: (outcome) => this.#conclude(requestId, proposals.takeForwarded(requestId), outcome),
    };
  };

  #forward(): boolean {
    const { raft, clock, proposals, leadership, newRequestId } = this.#parts;
    const { leaderId } = raft;
    const now = clock.now();
    const requestId = newRequestId();
    const maxCount = Number.isFinite(this.#window.commandLimit(now)) ? LIMITED_BATCH_COUNT : BATCH_COUNT;
    const batch = this.#admit(requestId, maxCount, this.#window.batchBytes, now);
    const commands = batch.map((proposal) => proposal.command);
    if (leaderId === null || !raft.forward(now, requestId, commands, batch[0]?.entryType)) {
      this.#conclude(requestId, batch, { refusal: "notLeader" });
      return false;
    }
    proposals.forwarded(requestId, batch, leaderId, leadership(), now);
    return true;
  }

  /** A request never left this node, so its commands can wait for the next leader or connection. */
  notSent(requestId: number): void {
    const { proposals } = this.#parts;
    this.#isBlocked = true;
    this.#window.drop(requestId);
    proposals.requeue(proposals.takeForwarded(requestId));
  }

  /** Handles the leader's response to forwarded commands. */
  handleResponse({ requestId, firstIndex, entryTerm, refusal }: ProposeResponse): void {
    const { raft, clock, proposals } = this.#parts;
    const batch = proposals.takeForwarded(requestId);
    this.#conclude(requestId, batch, refusal === null ? { firstIndex, term: entryTerm } : { refusal });
    if (refusal !== null) return;
    this.linkBusyAt = clock.now();
    // The leader appends requests in order, so the responses to earlier ones would have come first.
    this.#presumeLost((this.#window.sentAt(requestId) ?? 0) - 1);
    // If the response came late, some entries were applied before their index was known, and their results are lost.
    const already = Math.min(raft.lastApplied, firstIndex + batch.length - 1);
    if (already >= firstIndex) proposals.skippedTo(already);
  }

  /** `batch` is empty if all its callers have given up. */
  #conclude(requestId: number, batch: readonly Proposal[], outcome: ProposeOutcome): void {
    if ("refusal" in outcome) {
      this.#window.drop(requestId);
      if (batch.length > 0) this.#refused(batch, outcome.refusal);
    } else {
      this.#window.placed(requestId, outcome.firstIndex);
      this.#parts.proposals.placed(batch, outcome.firstIndex, outcome.term);
    }
  }

  #refused(batch: readonly Proposal[], refusal: ProposeRefusal): void {
    const { proposals, schedule } = this.#parts;
    // During a leadership change, commands are held until there is a new leader or the old one resumes.
    if (refusal === "notLeader" || refusal === "transferring") {
      this.#isBlocked = true;
      proposals.requeue(batch);
    } else if (refusal === "overloaded") {
      proposals.refuse(
        batch,
        notExecuted(
          "overloaded",
          "the leader has reached its limit of uncommitted (maxPendingBytes) or unapplied commands (maxApplyLag): try again shortly",
          null,
          undefined,
          "applyLag",
        ),
      );
    } else {
      // The whole batch was refused, but only its largest command is certainly too large. Retry the others without it.
      const largest = batch.reduce((max, { command }) => Math.max(max, command.length), 0);
      const isLargest = ({ command }: Proposal): boolean => command.length === largest;
      proposals.refuse(
        batch.filter(isLargest),
        notExecuted("tooLarge", "the command exceeds the leader's size limit (maxEntryBytes)"),
      );
      proposals.requeue(batch.filter((proposal) => !isLargest(proposal)));
      schedule();
    }
  }
}
