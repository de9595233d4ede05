/** Remembers the vote requests and responses that one node has received, so that explanations can quote them. */
import type { LogEnd } from "./explain.js";
import type { Message, TraceMessage } from "./raft.js";

export class Ballots {
  readonly #requests = new Map<string, LogEnd>();
  /** The nodes that granted their vote, by round. */
  #granted = { round: "", names: new Set<string>() };

  received(from: string, message: Message | TraceMessage): void {
    if (message.type === "RequestVote" || message.type === "RequestPreVote") this.#requests.set(from, message);
    else if (message.type === "RequestVoteResponse" && message.voteGranted) this.#grant(`vote ${message.term}`, from);
    else if (message.type === "RequestPreVoteResponse" && message.voteGranted)
      this.#grant(`pre-vote ${message.proposedTerm}`, from);
  }

  /** Call this when the node sends a request. Responses to earlier requests no longer count. */
  sent(message: Message | TraceMessage): void {
    if (message.type === "RequestVote") this.#granted = { round: `vote ${message.term}`, names: new Set() };
    else if (message.type === "RequestPreVote") this.#granted = { round: `pre-vote ${message.proposedTerm}`, names: new Set() };
  }

  supportersIn(kind: "vote" | "pre-vote", term: number): readonly string[] {
    return this.#granted.round === `${kind} ${term}` ? [...this.#granted.names] : [];
  }

  ballotOf(candidate: string): LogEnd | undefined {
    return this.#requests.get(candidate);
  }

  #grant(round: string, from: string): void {
    if (round === this.#granted.round) this.#granted.names.add(from);
  }
}
