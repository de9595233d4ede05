/**
 * The types that every file of the core uses. Time is in whole microseconds of a monotonic clock. Terms and indexes are safe integers.
 * Index 0 and term 0 are before the first entry (Raft, Figure 2).
 */

/** A point in time, or a length of time, in whole microseconds of a monotonic clock. */
export type Micros = number;

/** A term number (Raft section 5.1). Terms act as a logical clock; 0 is the term before the first election. */
export type Term = number;

/** The position of an entry in the log (Raft section 5.3). The first entry has index 1; 0 is "nothing". */
export type Index = number;

/**
 * An opaque member ID, made of a name and 64 random bits generated with the data directory. A node that loses its disk becomes a
 * different member (dissertation section 3.8).
 */
export type MemberId = string;

/**
 * The kind of a log entry. Only commands reach the state machine, including those that the runtime unwraps from session entries.
 */
export type EntryType = "noop" | "command" | "configuration" | "session";

/** The entry types that callers may propose. */
export type ProposedType = Extract<EntryType, "command" | "session">;

/** One entry of the replicated log. Entries are immutable; `data` must not be written to once it is in a log. */
export interface Entry {
  readonly index: Index;
  /** The term in which a leader created the entry. */
  readonly term: Term;
  readonly type: EntryType;
  /** Empty for a no-op. Otherwise the user's command, an encoded `Configuration`, or a stamp followed by a session request. */
  readonly data: Uint8Array;
  /**
   * The runtime's cached checksum of `data`, undefined until computed. Null disables the cache once a state machine has had
   * access to the data.
   */
  checksum?: number | null | undefined;
}

/** An entry whose content is lost, but whose index and term are known. See docs/internals/disk-faults.md. */
export interface LostEntry {
  readonly index: Index;
  readonly term: Term;
  readonly type: "lost";
}

/** An intact or lost entry in a damaged log. */
export type LogItem = Entry | LostEntry;

/** The index and term that identify an entry. Two logs that share a position also share all earlier entries. */
export interface LogPosition {
  readonly index: Index;
  readonly term: Term;
}

/**
 * The state that a server persists in addition to its log (Raft Figure 2, "persistent state"), plus a commit hint. It is written
 * atomically.
 */
export interface HardState {
  readonly currentTerm: Term;
  /** The candidate that got this server's vote in `currentTerm`, or null. */
  readonly votedFor: MemberId | null;
  /** The commit index at the time of writing. It is only a hint, which lets a restarted server apply entries sooner. */
  readonly commitIndex: Index;
  /**
   * True if this server may have acknowledged entries that its log lacks, and so must not vote (damaged-log/repair.ts). Defaults
   * to false.
   */
  readonly recovering?: boolean;
}

/** The four roles (Raft section 5.1; the pre-candidate is dissertation section 9.6). A learner is normally a follower by role. */
export type Role = "follower" | "preCandidate" | "candidate" | "leader";

/** The position before the first entry, and thus the `logStart` of a new server. */
export const NO_POSITION: LogPosition = { index: 0, term: 0 };
/** No bytes. */
export const EMPTY_BYTES: Uint8Array = new Uint8Array(0);
