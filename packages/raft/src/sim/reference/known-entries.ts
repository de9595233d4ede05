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
  /** Null until the entry is seen. An entry that a state machine has "skipped" must not be a command or a session entry. */
  type: EntryType | "skipped" | null;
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

  /** The number of indexes with known entries. */
  get size(): number {
    return this.#entries.size;
  }

  /** The leader of `term` appends an entry. */
  make(index: Index, term: Term, previousTerm: Term): void {
    const atIndex = this.#entries.get(index);
    const entryState: EntryState = { term, previousTerm, type: null, digest: null, configuration: null };
    if (atIndex === undefined) this.#entries.set(index, [entryState]);
    else if (atIndex.some((each) => each.term === term)) refuse("leaderAppendOnly", `${index}/${term} is created twice`);
    else atIndex.push(entryState);
  }

  /** Null only for forgotten entries. */
  find(index: Index, term: Term): EntryState | null {
    const entryState = this.#entries.get(index)?.find((each) => each.term === term);
    if (entryState === undefined && index <= this.horizon) return null;
    return entryState ?? refuse("logMatching", `no leader created entry ${index}/${term}`);
  }

  /** An entry is seen with its content, which must be the same every time. */
  see(entry: TraceEntry): EntryState | null {
    const entryState = this.find(entry.index, entry.term);
    if (entryState === null) return null;
    const { type, digest, configuration = null } = entry;
    const refuseMismatch = (field: string): never =>
      refuse("logMatching", `entry ${entry.index}/${entry.term} appears with a different ${field}`);
    if (entryState.type === "skipped" && (type === "command" || type === "session"))
      refuse("applyInOrder", `${type} ${entry.index} was skipped by a state machine`);
    if (entryState.type !== null && entryState.type !== "skipped" && entryState.type !== type) refuseMismatch("type");
    if (entryState.digest !== null && entryState.digest !== digest) refuseMismatch("content");
    const known = entryState.configuration;
    if (known !== null && (configuration === null || !sameConfiguration(known, configuration))) refuseMismatch("configuration");
    entryState.type = type;
    entryState.digest = digest;
    entryState.configuration = configuration;
    return entryState;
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
