/**
 * Who the members are. A server uses the newest configuration in its own log, committed or not, and returns to the one before when that is
 * truncated away (dissertation chapter 4). While `votersOutgoing` is not empty it is joint (C_old,new), and needs a majority of both sets.
 */
import type { MemberId } from "../types.js";

/** What is known of one member besides its part in quorums. */
export interface MemberRecord {
  readonly id: MemberId;
  /** The name a person gave it; unique within a configuration. 1 to 64 bytes of UTF-8. */
  readonly name: string;
  /** Where its peers reach it: host:port. */
  readonly address: string;
}

/** A change that waits for its new voters to catch up, and then takes effect at once. The next leader continues it. */
export interface StagedChange {
  /** Learners that become voters. Sorted, never empty. */
  readonly promote: readonly MemberId[];
  /** Voters that leave then. Sorted. */
  readonly remove: readonly MemberId[];
  /** Voters that become learners then. Sorted. */
  readonly demote: readonly MemberId[];
}

/** The end of an id under which a member stands that nobody has heard yet; a real one ends in what was drawn with its directory. */
export const UNHEARD = "#0000000000000000";

/** Whether the id stands for a member that has not started yet and is known by its address alone. */
export function isPlaceholder(id: MemberId): boolean {
  return id.endsWith(UNHEARD);
}

/** Who the members are, and which of them vote. */
export interface Configuration {
  /** The voters; in joint form those of C_new. Sorted, without repetition. */
  readonly voters: readonly MemberId[];
  /** The voters of C_old while the configuration is joint, otherwise empty. Sorted. */
  readonly votersOutgoing: readonly MemberId[];
  /** Receive entries, vote only if asked, count nowhere. Sorted. */
  readonly learners: readonly MemberId[];
  /** One record for each id above, sorted by id. */
  readonly members: readonly MemberRecord[];
  /** Whether leaders may answer reads from a lease. Off by default; see the rule "a lease outlives a restart" (docs/internals/rules.md). */
  readonly leases: boolean;
  /** Null when no change waits; always null while the configuration is joint. */
  readonly staged: StagedChange | null;
}

/** What a member knows before anybody has told it who the members are: it votes for nobody and campaigns never. */
export const NO_CONFIGURATION: Configuration = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  members: [],
  leases: false,
  staged: null,
};
