/**
 * Every entry that a leader has created, by index and term. An entry exists once its leader appends it. Its content may first be
 * seen later, in a batch, in a message or when it is applied, and must be the same everywhere.
 */
import type { EntryType, Index, Term } from "../../core/index.js";
import { sameConfiguration } from "./quorum.js";
import { refuse } from "./rules.js";
import type { TraceConfiguration, TraceEntry } from "./trace.js";

export interface EntryState {
  readonly term: Term;
  /** The term of the previous entry. This links each entry to the whole log before it. */
  readonly previousTerm: Term;
  /** Null: not seen yet. "passed over": skipped by a state machine, so neither a command nor a session's entry. */
  type: EntryType | "passed over" | null;
  digest: number | null;
  configuration: TraceConfiguration | null;
}

export class KnownEntries {
  /**
   * Every server has compacted its log up to this index. Earlier entries are forgotten, except for configurations, because a
   * server that loses power may restart with older parts of its log and send them to a new member.
   */
  horizon: Index = 0;
  readonly #entries = new Map<Index, EntryState[]>();

  /** For how many indexes it has entries. */
  get size(): number {
    return this.#entries.size;
  }

  /** The leader of `term` appends an entry. */
  make(index: Index, term: Term, previousTerm: Term): void {
    const there = this.#entries.get(index);
    const facts: EntryState = { term, previousTerm, type: null, digest: null, configuration: null };
    if (there === undefined) this.#entries.set(index, [facts]);
    else if (there.some((each) => each.term === term)) refuse("leaderAppendOnly", `${index}/${term} is created twice`);
    else there.push(facts);
  }

  /** Null only for forgotten entries. */
  find(index: Index, term: Term): EntryState | null {
    const facts = this.#entries.get(index)?.find((each) => each.term === term);
    if (facts === undefined && index <= this.horizon) return null;
    return facts ?? refuse("logMatching", `no leader created entry ${index}/${term}`);
  }

  /** An entry is seen with its content, which must be the same every time. */
  see(entry: TraceEntry): EntryState | null {
    const facts = this.find(entry.index, entry.term);
    if (facts === null) return null;
    const { type, digest, configuration = null } = entry;
    const other = (what: string): never =>
      refuse("logMatching", `entry ${entry.index}/${entry.term} appears with a different ${what}`);
    if (facts.type === "passed over" && (type === "command" || type === "session"))
      refuse("applyInOrder", `${type} ${entry.index} was skipped by a state machine`);
    if (facts.type !== null && facts.type !== "passed over" && facts.type !== type) other("type");
    if (facts.digest !== null && facts.digest !== digest) other("content");
    const known = facts.configuration;
    if (known !== null && (configuration === null || !sameConfiguration(known, configuration))) other("configuration");
    facts.type = type;
    facts.digest = digest;
    facts.configuration = configuration;
    return facts;
  }

  forget(horizon: Index): void {
    for (let index = this.horizon + 1; index <= horizon; index += 1) {
      const configurations = this.#entries.get(index)?.filter(({ configuration }) => configuration !== null) ?? [];
      if (configurations.length > 0) this.#entries.set(index, configurations);
      else this.#entries.delete(index);
    }
    this.horizon = horizon;
  }
}
