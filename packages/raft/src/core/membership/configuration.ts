/**
 * Cluster membership. A server uses the latest configuration in its log, committed or not, and falls back to the previous one if
 * that entry is truncated (dissertation chapter 4). A configuration with `votersOutgoing` is joint (C_old,new), and needs a
 * majority of both sets.
 */
import type { MemberId } from "../types.js";

/** A member's ID, name and address. */
export interface MemberRecord {
  readonly id: MemberId;
  /** The name chosen by the operator: 1 to 64 bytes of UTF-8, unique within a configuration. */
  readonly name: string;
  /** The peer address, as host:port. */
  readonly address: string;
}

/** A change that takes effect atomically once its new voters have caught up. It survives leader changes. */
export interface StagedChange {
  /** Learners that become voters. Sorted, never empty. */
  readonly promote: readonly MemberId[];
  /** Voters to remove. Sorted. */
  readonly remove: readonly MemberId[];
  /** Voters to demote to learners. Sorted. */
  readonly demote: readonly MemberId[];
}

/** The ID suffix of a member that has not connected yet. A real ID ends in the member's incarnation. */
export const UNHEARD = "#0000000000000000";

/** Whether the id stands for a member that has not started yet and is known by its address alone. */
export function isPlaceholder(id: MemberId): boolean {
  return id.endsWith(UNHEARD);
}

/** Who the members are, and which of them vote. */
export interface Configuration {
  /** The voters, or those of C_new in a joint configuration. Sorted, without duplicates. */
  readonly voters: readonly MemberId[];
  /** The voters of C_old while the configuration is joint, otherwise empty. Sorted. */
  readonly votersOutgoing: readonly MemberId[];
  /** Members that receive entries but count toward no quorum. They vote only if asked. Sorted. */
  readonly learners: readonly MemberId[];
  /** One record for each id above, sorted by id. */
  readonly members: readonly MemberRecord[];
  /** Whether leaders may answer reads from a lease. Off by default; see the rule "a lease outlives a restart" (docs/internals/rules.md). */
  readonly leases: boolean;
  /** The staged change, or null. Always null in a joint configuration. */
  readonly staged: StagedChange | null;
}

/** The initial configuration of a server that joins an existing cluster. It learns the membership from the leader. */
export const NO_CONFIGURATION: Configuration = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  members: [],
  leases: false,
  staged: null,
};
