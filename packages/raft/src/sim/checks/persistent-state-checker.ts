/**
 * Checks Persistent state (docs/internals/invariants.md). It records every term, vote and acknowledgement that a node sends, and
 * verifies that the node's disk still backs them after a restart. This catches durability bugs even when they happen to cause no
 * visible harm.
 */
import { isBehind } from "../../core/membership/tombstone.js";
import type { Message } from "../../core/message.js";
import type { Raft } from "../../core/raft.js";
import type { Index, LogPosition, Term } from "../../core/types.js";
import type { NodeEvent } from "../../runtime/index.js";
import { memberName } from "../../runtime/member-id.js";

/** What a node has sent to others, and must never forget. */
interface SentState {
  /** The highest term in any message that was sent. */
  term: Term;
  /** The newest vote that was sent. */
  vote: { readonly term: Term; readonly candidate: string } | null;
  /** Everything up to here was acknowledged as durable. */
  acknowledged: { readonly index: Index; readonly term: Term };
}

export class PersistentStateChecker {
  readonly #complain: (text: string) => never;
  readonly #state = new Map<string, SentState>();

  constructor(complain: (text: string) => never) {
    this.#complain = complain;
  }

  /** The node got an empty disk and comes back as a new one, which has promised nothing. */
  wiped(name: string): void {
    this.#state.delete(name);
  }

  /** A message was handed to the network. */
  sent(name: string, peer: string, message: Message, raft: Raft | null): void {
    const state = this.#of(name);
    if (message.term > state.term) state.term = message.term;
    switch (message.type) {
      case "RequestVote":
        this.#voted(name, state, message.term, name);
        break;
      case "RequestVoteResponse":
        if (message.voteGranted) this.#voted(name, state, message.term, peer);
        break;
      case "AppendEntriesResponse":
        if (message.success) this.#acknowledged(name, state, message.term, message.matchIndex, raft);
        break;
      case "InstallSnapshotResponse":
        if (message.status === "installed") this.#acknowledged(name, state, message.term, message.lastIncludedIndex, raft);
        break;
      default:
        break;
    }
  }

  event(name: string, event: NodeEvent, raft: Raft | null): void {
    if (event.type !== "logTruncated") return;
    // A later leader overwrote entries that were acknowledged but never committed, so they no longer need to survive.
    const state = this.#of(name);
    const index = event.from - 1;
    if (index < state.acknowledged.index) state.acknowledged = { index, term: raft?.termAt(index) ?? 0 };
  }

  /** A node has opened. Its disk must honour what it has sent. Null: it has no log. */
  opened(name: string, raft: Raft | null): void {
    const { term, vote, acknowledged } = this.#of(name);
    if (raft === null) {
      if (term > 0) this.#complain(`${name} took part in term ${term}, but has lost its bootstrap record`);
      return;
    }
    if (raft.currentTerm < term)
      this.#complain(`${name} sent messages in term ${term}, but restarts in term ${raft.currentTerm}`);
    if (vote !== null && raft.currentTerm === vote.term) {
      const votedFor = raft.votedFor === null ? null : memberName(raft.votedFor);
      if (votedFor !== vote.candidate)
        this.#complain(`${name} voted for ${vote.candidate} in term ${vote.term}, but restarts with a vote for ${votedFor}`);
    }
    // The node knows that it has lost or deleted entries, and the Leader Completeness check covers those. Its term and vote must
    // still be intact.
    if (raft.recovering !== null || hasDeleted(raft, acknowledged)) {
      this.#of(name).acknowledged = { index: raft.lastLogIndex, term: raft.lastLogTerm };
      return;
    }
    // The snapshot ends with a committed entry of a later term. Terms never fall along a log, so the acknowledged entry was
    // replaced and never committed.
    const { lastIncludedIndex, lastIncludedTerm } = raft.snapshot;
    if (acknowledged.index >= lastIncludedIndex && acknowledged.term < lastIncludedTerm) {
      this.#of(name).acknowledged = { index: lastIncludedIndex, term: lastIncludedTerm };
      return;
    }
    if (raft.lastLogIndex < acknowledged.index)
      this.#complain(
        `${name} acknowledged index ${acknowledged.index}, but restarts with a log that ends at ${raft.lastLogIndex}`,
      );
    const there = raft.termAt(acknowledged.index);
    if (there !== null && there !== acknowledged.term)
      this.#complain(
        `${name} acknowledged index ${acknowledged.index} of term ${acknowledged.term}, but restarts with term ${there} at that index`,
      );
    if (there === null && acknowledged.index > raft.snapshot.lastIncludedIndex)
      this.#complain(`${name} acknowledged index ${acknowledged.index}, but restarts without it`);
  }

  #of(name: string): SentState {
    let state = this.#state.get(name);
    if (state === undefined) {
      state = { term: 0, vote: null, acknowledged: { index: 0, term: 0 } };
      this.#state.set(name, state);
    }
    return state;
  }

  #voted(name: string, state: SentState, term: Term, candidate: string): void {
    if (state.vote !== null && state.vote.term === term && state.vote.candidate !== candidate)
      this.#complain(`${name} voted for ${state.vote.candidate} and for ${candidate} in term ${term}`);
    if (state.vote === null || term > state.vote.term) state.vote = { term, candidate };
  }

  #acknowledged(name: string, state: SentState, inTerm: Term, index: Index, raft: Raft | null): void {
    if (raft === null || index <= state.acknowledged.index) return;
    if (index > raft.durableIndex) {
      // The entry was acknowledged in one term and truncated in the next, within one step. The response was correct when it was
      // created.
      if (inTerm < raft.currentTerm) return;
      this.#complain(`${name} acknowledges index ${index}, but its log is durable only up to ${raft.durableIndex}`);
    }
    const term = raft.termAt(index);
    if (term !== null) state.acknowledged = { index, term };
  }
}

/** Whether a former member starts without entries, and with a tombstone that covers what it has acknowledged. */
function hasDeleted({ tombstone, logStart, lastLogIndex }: Raft, acknowledged: LogPosition): boolean {
  return tombstone !== null && lastLogIndex === logStart.index && !isBehind(tombstone, acknowledged);
}
