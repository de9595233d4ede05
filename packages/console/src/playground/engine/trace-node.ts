/** One node of a trace. It copies what the records say about the node, and makes no decisions. */
import type { NodeFrame } from "../model/frame.js";
import { SHOWN_ENTRIES } from "../model/limits.js";
import { Ballots } from "./ballots.js";
import type { Witness } from "./explain.js";
import type { Role, TraceRecord } from "./raft.js";
import { listOf, nameOf } from "./words.js";

type Start = Extract<TraceRecord, { readonly type: "start" }>;
type Entry = Start["entries"][number];

const LABELS: Readonly<Record<Entry["type"], string>> = {
  noop: "no-op",
  command: "cmd",
  configuration: "config",
  session: "cmd",
};

export class TraceNode {
  readonly #id: string;
  readonly #ballots = new Ballots();
  #isUp = true;
  #role: Role = "follower";
  #currentTerm: number;
  #votedFor: string | null;
  #commitIndex: number;
  /** The commit index that the leader sent last. A trace records it before the node's own commit index moves. */
  #leaderCommit = 0;
  #lastApplied: number;
  #durableIndex: number;
  #logStart: number;
  #entries: Entry[];
  #configuration: Start["snapshot"]["configuration"];

  constructor({ node, currentTerm, votedFor, commitIndex, snapshot, logStart, entries }: Start) {
    this.#id = node;
    this.#currentTerm = currentTerm;
    this.#votedFor = votedFor;
    this.#commitIndex = Math.max(commitIndex, snapshot.lastIncludedIndex);
    this.#lastApplied = snapshot.lastIncludedIndex;
    this.#logStart = logStart.index;
    this.#entries = [...entries];
    this.#durableIndex = this.#lastLogIndex;
    this.#configuration = entries.findLast((entry) => entry.configuration !== undefined)?.configuration ?? snapshot.configuration;
  }

  get #lastLogIndex(): number {
    return this.#entries.at(-1)?.index ?? this.#logStart;
  }

  follow(record: TraceRecord): void {
    switch (record.type) {
      case "stop":
        this.#isUp = false;
        return;
      case "send":
        return this.#ballots.sent(record.message);
      case "receive":
        if (record.message.type === "AppendEntries") this.#leaderCommit = record.message.leaderCommit;
        return this.#ballots.received(nameOf(record.from), record.message);
      case "roleChanged":
        this.#role = record.role;
        return;
      case "termChanged":
        this.#currentTerm = record.term;
        this.#votedFor = null;
        return;
      case "voteCast":
        this.#votedFor = record.candidate;
        return;
      case "persist":
        for (const entry of record.entries) {
          this.#truncateFrom(entry.index);
          this.#entries.push(entry);
        }
        return;
      case "logTruncated":
        this.#durableIndex = Math.min(this.#durableIndex, record.from - 1);
        return this.#truncateFrom(record.from);
      case "entriesDurable":
        this.#durableIndex = record.durableIndex;
        return;
      case "commitAdvanced":
        this.#commitIndex = record.commitIndex;
        return;
      case "apply":
        this.#lastApplied = record.entry.index;
        return;
      case "configurationChanged":
        this.#configuration = record;
        return;
      case "logCompacted":
        return this.#compactTo(record.purgedIndex);
      case "snapshotInstalled":
        if (!record.keptSuffix) this.#entries = [];
        this.#commitIndex = Math.max(this.#commitIndex, record.lastIncludedIndex);
        this.#lastApplied = Math.max(this.#lastApplied, record.lastIncludedIndex);
        return this.#compactTo(record.lastIncludedIndex);
      default:
        return;
    }
  }

  /** A trace has neither the leader's matchIndex, nor an entry's type at the moment of its append. */
  witness(): Witness {
    return {
      name: nameOf(this.#id),
      role: this.#role,
      configuration: this.#configuration,
      currentTerm: this.#currentTerm,
      votedFor: this.#votedFor,
      lastLogIndex: this.#lastLogIndex,
      commitIndex: Math.max(this.#commitIndex, this.#leaderCommit),
      lastLogTerm: this.#entries.at(-1)?.term ?? 0,
      supportersIn: (kind, term) => this.#ballots.supportersIn(kind, term),
      ballotOf: (candidate) => this.#ballots.ballotOf(candidate),
      entryTypeAt: () => undefined,
      holdersOf: () => [],
    };
  }

  /** Of a long log, the frame has the latest entries, or those around the index `focus`. */
  frame(focus = 0): NodeFrame {
    const last = focus === 0 ? this.#lastLogIndex : focus + SHOWN_ENTRIES / 2;
    const entries = this.#entries.slice(0, this.#entries.findLastIndex(({ index }) => index <= last) + 1).slice(-SHOWN_ENTRIES);
    const { voters, votersOutgoing, learners } = this.#configuration;
    const isMember = [voters, votersOutgoing, learners].some((ids) => ids.includes(this.#id));
    return {
      name: nameOf(this.#id),
      condition: !this.#isUp ? "down" : isMember || this.#role === "leader" ? "up" : "outside",
      isRunning: this.#isUp,
      role: this.#role === "follower" && learners.includes(this.#id) ? "learner" : this.#role,
      currentTerm: this.#currentTerm,
      votedFor: this.#votedFor === null ? null : nameOf(this.#votedFor),
      entries: entries.map(({ index, term, type }) => ({ index, term, label: LABELS[type] })),
      logStart: this.#logStart,
      lastLogIndex: this.#lastLogIndex,
      durableIndex: this.#durableIndex,
      commitIndex: this.#commitIndex,
      lastApplied: this.#lastApplied,
      details: [["voters", listOf(voters)]],
    };
  }

  #truncateFrom(index: number): void {
    while ((this.#entries.at(-1)?.index ?? -1) >= index) this.#entries.pop();
  }

  #compactTo(index: number): void {
    this.#logStart = Math.max(this.#logStart, index);
    this.#entries = this.#entries.filter((entry) => entry.index > index);
  }
}
