/**
 * Follows one running node, to describe it as it was at each of its events. The core reports events at the end of a turn, when it
 * may be in another state: the commit of a joint configuration is followed by the final one, and a leader that commits its own
 * removal steps down and forgets every matchIndex.
 */
import { Ballots } from "./ballots.js";
import type { Witness } from "./explain.js";
import type { Voters } from "./majorities.js";
import type { Message, NodeEvent, Raft, Role } from "./raft.js";
import { nameOf } from "./words.js";

export class NodeObserver {
  readonly #raft: Raft;
  readonly #ballots = new Ballots();
  /** The highest index that each follower has acknowledged during this node's latest leadership. */
  readonly #acknowledged = new Map<string, number>();
  #role: Role = "follower";
  #configuration: Voters;

  constructor(raft: Raft) {
    this.#raft = raft;
    this.#configuration = raft.configuration;
  }

  sent(message: Message): void {
    this.#ballots.sent(message);
  }

  received(from: string, message: Message): void {
    this.#ballots.received(from, message);
    if (message.type === "AppendEntriesResponse" && message.term === this.#raft.currentTerm)
      this.#acknowledged.set(from, Math.max(message.matchIndex, this.#acknowledged.get(from) ?? 0));
  }

  follow(event: NodeEvent): void {
    if (event.type === "roleChanged") this.#role = event.role;
    else if (event.type === "termChanged") this.#acknowledged.clear();
    else if (event.type === "configurationChanged") this.#configuration = event;
  }

  witness(): Witness {
    const { id, currentTerm, votedFor, commitIndex, durableIndex, lastLogIndex, lastLogTerm } = this.#raft;
    const name = nameOf(id);
    return {
      name,
      role: this.#role,
      configuration: this.#configuration,
      currentTerm,
      votedFor,
      commitIndex,
      lastLogIndex,
      lastLogTerm,
      supportersIn: (kind, term) => this.#ballots.supportersIn(kind, term),
      ballotOf: (candidate) => this.#ballots.ballotOf(candidate),
      entryTypeAt: (index) => this.#raft.entryAt(index)?.type,
      holdersOf: (index) =>
        [[name, durableIndex] as const, ...this.#acknowledged].filter(([, stored]) => stored >= index).map(([holder]) => holder),
    };
  }
}
