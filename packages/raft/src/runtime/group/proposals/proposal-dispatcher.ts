/** Proposes pending commands to the local core if it leads, or forwards them to the leader, and handles the responses. */
import type { ProposeResponse } from "../../../core/message.js";
import type { Raft } from "../../../core/raft.js";
import type { ProposeRefusal } from "../../../core/replication/log-append.js";
import type { MemberId, Micros } from "../../../core/types.js";
import type { Clock } from "../../ports.js";
import type { Execution, Request } from "../machine/execution.js";
import { notExecuted } from "../outcomes.js";
import type { Proposal } from "./proposal.js";
import type { Proposals } from "./proposals.js";

/** The maximum number of commands forwarded in one message. */
const BATCH_COUNT = 4096;
const BATCH_BYTES = 1024 * 1024;
/**
 * The maximum number of commands that a leader appends per turn. The limit lets followers work on one batch while the leader
 * prepares the next, and keeps turns short enough for timely heartbeats on a busy machine. A lower limit would cost more than it
 * saves, because each turn wakes every follower.
 */
const MAX_PER_TURN = 1024;
/**
 * The maximum bytes of forwarded commands awaiting a response. Acknowledgements share the connection, and would reach the leader
 * too late if they queued behind every pending command. A response is considered lost after an election timeout.
 */
const MAX_FORWARDED_BYTES = 8 * 1024 * 1024;

export interface DispatcherParts {
  readonly raft: Raft;
  readonly clock: Clock;
  readonly proposals: Proposals;
  /** Null unless the state machine is versioned. */
  readonly execution: Execution | null;
  readonly electionMicros: Micros;
  /** Identifies the leader and its term. */
  readonly leadership: () => string;
  readonly newRequestId: () => number;
  readonly schedule: () => void;
}

export class ProposalDispatcher {
  readonly #parts: DispatcherParts;
  /** True while commands cannot be forwarded, because the leader is unreachable or no longer leads. `unblock` clears it. */
  #isBlocked = false;

  constructor(parts: DispatcherParts) {
    this.#parts = parts;
  }

  /** Retries forwarding after the leader or a connection has changed. */
  unblock(): void {
    this.#isBlocked = false;
  }

  dispatch(): void {
    const { raft, proposals, execution, schedule } = this.#parts;
    proposals.refuseOtherTerms(raft.role === "leader" && !raft.transferring ? raft.currentTerm : 0);
    execution?.step(proposals.hasWaiting, this.#takeForExecution);
    while (!this.#isBlocked && proposals.hasWaiting && raft.leaderId !== null && !raft.failed) {
      if (raft.role === "leader") {
        if (execution !== null || !this.#proposeHere(proposals.takeWaiting(MAX_PER_TURN, BATCH_BYTES))) return;
        if (proposals.hasWaiting) schedule();
        return;
      }
      if (!this.#hasCapacityAt(raft.leaderId) || !this.#forward(proposals.takeWaiting(BATCH_COUNT, BATCH_BYTES))) return;
    }
  }

  #hasCapacityAt(leader: MemberId): boolean {
    const { proposals, clock, electionMicros } = this.#parts;
    return proposals.bytesAwaiting(leader, clock.now() - electionMicros) < MAX_FORWARDED_BYTES;
  }

  #proposeHere(batch: readonly Proposal[]): boolean {
    const { raft, clock, proposals } = this.#parts;
    const commands = batch.map((proposal) => proposal.command);
    const outcome = raft.propose(clock.now(), commands, batch[0]?.entryType);
    if (!("refusal" in outcome)) {
      proposals.placed(batch, outcome.firstIndex, outcome.term);
      return true;
    }
    this.#refused(batch, outcome.refusal);
    return !this.#isBlocked;
  }

  /** Execution can take several turns, so its commands are tracked as if this node had forwarded them to itself. */
  readonly #takeForExecution = (): Request => {
    const { raft, clock, proposals, leadership, newRequestId } = this.#parts;
    const batch = proposals.takeWaiting(MAX_PER_TURN, BATCH_BYTES);
    const requestId = newRequestId();
    proposals.forwarded(requestId, batch, raft.id, leadership(), clock.now());
    return {
      from: raft.id,
      entryType: batch[0]?.entryType ?? "command",
      commands: batch.map((proposal) => proposal.command),
      respond: (outcome) => {
        const proposed = proposals.takeForwarded(requestId);
        if ("refusal" in outcome) this.#refused(proposed, outcome.refusal);
        else proposals.placed(proposed, outcome.firstIndex, outcome.term);
      },
    };
  };

  #forward(batch: Proposal[]): boolean {
    const { raft, clock, proposals, leadership, newRequestId } = this.#parts;
    const { leaderId } = raft;
    const requestId = newRequestId();
    const commands = batch.map((proposal) => proposal.command);
    if (leaderId === null || !raft.forward(clock.now(), requestId, commands, batch[0]?.entryType)) {
      proposals.requeue(batch);
      return false;
    }
    proposals.forwarded(requestId, batch, leaderId, leadership(), clock.now());
    return true;
  }

  /** A request never left this node, so its commands can wait for the next leader or connection. */
  notSent(requestId: number): void {
    const { proposals } = this.#parts;
    this.#isBlocked = true;
    proposals.requeue(proposals.takeForwarded(requestId));
  }

  /** Handles the leader's response to forwarded commands. */
  handleResponse({ requestId, firstIndex, entryTerm, refusal }: ProposeResponse): void {
    const { raft, proposals, schedule } = this.#parts;
    // The response freed capacity for more commands.
    if (proposals.hasWaiting) schedule();
    const batch = proposals.takeForwarded(requestId);
    if (batch.length === 0) return;
    if (refusal !== null) return this.#refused(batch, refusal);
    proposals.placed(batch, firstIndex, entryTerm);
    // If the response came late, some entries were applied before their index was known, and their results are lost.
    const already = Math.min(raft.lastApplied, firstIndex + batch.length - 1);
    if (already >= firstIndex) proposals.skippedTo(already);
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
