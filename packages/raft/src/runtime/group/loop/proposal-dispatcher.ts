/** Proposes pending commands to the local core if it leads, or forwards them to the leader, and handles the responses. */
import { MAX_EXCUSED_TIMEOUTS } from "../../../core/election/signs-of-life.js";
import type { ProposeResponse } from "../../../core/message.js";
import type { Raft } from "../../../core/raft.js";
import type { ProposeOutcome, ProposeRefusal } from "../../../core/replication/log-append.js";
import type { MemberId, Micros } from "../../../core/types.js";
import { bytesOf } from "../../api/typed-call.js";
import type { Clock } from "../../ports.js";
import { type Admission, MAX_BATCH_BYTES, URGENT_COUNT } from "../admission/admission.js";
import type { Execution } from "../machine/execution.js";
import type { Request } from "../machine/job-list.js";
import { notExecuted } from "../outcomes.js";
import type { Proposal } from "../proposals/proposal.js";
import type { Proposals } from "../proposals/proposals.js";

/** The maximum number of commands forwarded in one message. */
const BATCH_COUNT = 4096;
/**
 * The maximum number of commands that a leader appends per turn. The limit lets followers work on one batch while the leader
 * prepares the next, and keeps turns short enough for timely heartbeats on a busy machine. A lower limit would cost more than it
 * saves, because each turn wakes every follower.
 */
const MAX_PER_TURN = 1024;
/** A batch is not split below this size, because the extra sync on every member would cost more than pipelining saves. */
const MIN_HALF_COUNT = 64;
/** A forwarded request is presumed lost after this many election timeouts without a response or a sign of life. */
const LOST_TIMEOUTS = 2;
/** Its commands leave the window when a later request gets a response, or after this many election timeouts. */
const FORGET_TIMEOUTS = 60;

export interface DispatcherParts {
  readonly group: { readonly isNonMember: boolean };
  readonly raft: Raft;
  readonly clock: Clock;
  readonly proposals: Proposals;
  /** Null unless the state machine is versioned. */
  readonly execution: Execution | null;
  readonly electionMicros: Micros;
  readonly admission: Admission;
  /** Identifies the leader and its term. */
  readonly leadership: () => string;
  readonly newRequestId: () => number;
  readonly schedule: () => void;
}

export class ProposalDispatcher {
  readonly #parts: DispatcherParts;
  /** True while commands cannot be forwarded, because the leader is unreachable or no longer leads. `unblock` clears it. */
  #isBlocked = false;
  readonly #admission: Admission;
  /** True if the last dispatch left commands waiting for the window. */
  #isThrottled = false;
  /** The latest sign of life from the leader. */
  linkBusyAt: Micros = 0;
  /** When a forwarded request was last presumed lost. */
  #lostAt: Micros = Number.NEGATIVE_INFINITY;

  constructor(parts: DispatcherParts) {
    this.#parts = parts;
    this.#admission = parts.admission;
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

  dispatch(): void {
    const { raft, proposals, execution, admission, schedule } = this.#parts;
    this.#isThrottled = false;
    // Most turns of a follower end here.
    if (execution === null && admission.flights.newest === null && proposals.count === 0) return;
    proposals.refuseOtherTerms(raft.role === "leader" && !raft.transferring ? raft.currentTerm : 0);
    admission.beginTurn();
    execution?.step(admission.hasAdmissible, this.#takeForExecution);
    if (!proposals.hasWaiting) return;
    while (!this.#isBlocked && admission.hasAdmissible && raft.leaderId !== null && !raft.failed) {
      if (raft.role === "leader") {
        if (execution === null && this.#proposeLocally() && admission.hasAdmissible) schedule();
        break;
      }
      // A former member may still know the leader, but would never receive the results.
      if (this.#parts.group.isNonMember || !this.#forward()) break;
    }
    this.#isThrottled = proposals.hasWaiting && !admission.hasAdmissible;
  }

  /** Frees the space of the batches that have been applied or lost. */
  endTurn(now: Micros): void {
    const { admission, schedule } = this.#parts;
    if (admission.flights.newest !== null) {
      this.#dropLost(now);
      admission.endTurn(now);
    }
    if (this.#isThrottled && admission.hasAdmissible) schedule();
  }

  #dropLost(now: Micros): void {
    const { raft, proposals, electionMicros } = this.#parts;
    if (raft.role === "leader") return;
    const isSilent = now - this.linkBusyAt >= LOST_TIMEOUTS * electionMicros;
    const hasNewSuspects = this.#admission.flights.markSuspectedLost(
      now - (isSilent ? LOST_TIMEOUTS : MAX_EXCUSED_TIMEOUTS) * electionMicros,
    );
    // If commands are waiting, the response to the next one shows whether they are lost. Retries would only add to the backlog.
    if (hasNewSuspects && !proposals.hasWaiting) this.#lostAt = now;
    this.#admission.flights.dropUnanswered(now - FORGET_TIMEOUTS * electionMicros);
  }

  #presumeLost(sentUpTo: Micros): void {
    const { raft, clock } = this.#parts;
    if (raft.role !== "leader" && this.#admission.flights.dropUnanswered(sentUpTo)) this.#lostAt = clock.now();
  }

  #proposeLocally(): boolean {
    const { raft, clock } = this.#parts;
    const now = clock.now();
    // This is unique within the term, and uses up no request ID.
    const id = -raft.lastLogIndex;
    const batch = this.#admission.take(id, MAX_PER_TURN, this.#admission.window.batchBytes, now);
    const commands = batch.map((proposal) => bytesOf(proposal.command));
    this.#handleOutcome(id, batch, raft.propose(now, commands, batch[0]?.entryType));
    return !this.#isBlocked;
  }

  /** Execution can take several turns, so its commands are tracked as if this node had forwarded them to itself. */
  readonly #takeForExecution = (): Request => {
    const { raft, clock, proposals, leadership, newRequestId } = this.#parts;
    const requestId = newRequestId();
    const now = clock.now();
    // Callers that share a batch tend to return together. In two halves, one runs while the other is being replicated.
    const half = Math.max(Math.ceil(proposals.count / 2), MIN_HALF_COUNT) + (proposals.fairness.hasUrgent ? URGENT_COUNT : 0);
    // A large batch on top of others would overfill the pipeline, and light callers would wait for it to drain.
    const maxBytes = raft.lastApplied < raft.lastLogIndex ? this.#admission.window.batchBytes : MAX_BATCH_BYTES;
    const batch = this.#admission.take(requestId, Math.min(half, MAX_PER_TURN), maxBytes, now);
    proposals.forwarded(requestId, batch, raft.id, leadership());
    return {
      from: raft.id,
      entryType: batch[0]?.entryType ?? "command",
      commands: batch.map((proposal) => proposal.command),
      apart: revealing(batch),
      respond: (outcome) => this.#handleOutcome(requestId, proposals.takeForwarded(requestId), outcome),
    };
  };

  #forward(): boolean {
    const { raft, clock, proposals, execution, leadership, newRequestId } = this.#parts;
    const { leaderId } = raft;
    const now = clock.now();
    const requestId = newRequestId();
    const batch = this.#admission.take(requestId, BATCH_COUNT, this.#admission.window.batchBytes, now);
    const commands = batch.map((proposal) => bytesOf(proposal.command));
    const apart = execution === null ? undefined : revealing(batch);
    if (leaderId === null || !raft.forward(now, requestId, commands, batch[0]?.entryType, apart)) {
      this.#handleOutcome(requestId, batch, { refusal: "notLeader" });
      return false;
    }
    proposals.forwarded(requestId, batch, leaderId, leadership());
    return true;
  }

  /** A request never left this node, so its commands can wait for the next leader or connection. */
  notSent(requestId: number): void {
    const { proposals } = this.#parts;
    this.#isBlocked = true;
    this.#admission.flights.drop(requestId);
    proposals.requeue(proposals.takeForwarded(requestId));
  }

  /** Handles the leader's response to forwarded commands. */
  handleResponse({ requestId, firstIndex, counts, entryTerm, refusal }: ProposeResponse): void {
    const { raft, clock, proposals } = this.#parts;
    const batch = proposals.takeForwarded(requestId);
    this.#handleOutcome(
      requestId,
      batch,
      refusal === null ? { firstIndex, term: entryTerm, ...(counts && { counts }) } : { refusal },
    );
    if (refusal !== null) return;
    this.linkBusyAt = clock.now();
    // The leader appends requests in order, so the responses to earlier ones would have come first.
    this.#presumeLost((this.#admission.flights.sentAt(requestId) ?? 0) - 1);
    // If the response came late, some entries were applied before their index was known.
    const already = Math.min(raft.lastApplied, firstIndex + (counts ?? batch).length - 1);
    if (already >= firstIndex) proposals.placedLate(already);
  }

  /** `batch` is empty if all its callers have given up. */
  #handleOutcome(requestId: number, batch: readonly Proposal[], outcome: ProposeOutcome): void {
    if ("refusal" in outcome) {
      this.#admission.flights.drop(requestId);
      if (batch.length > 0) this.#refused(batch, outcome.refusal);
    } else {
      this.#admission.flights.placed(requestId, outcome.firstIndex, outcome.counts?.length);
      this.#parts.proposals.placed(batch, outcome.firstIndex, outcome.term, outcome.counts);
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
          { reason: "applyLag" },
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

/** The positions of the commands whose callers see their index. */
function revealing(batch: readonly Proposal[]): number[] {
  const positions: number[] = [];
  for (const [position, { revealsIndex }] of batch.entries()) if (revealsIndex) positions.push(position);
  return positions;
}
