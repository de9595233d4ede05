/** Builds a server's initial state from what was read from disk. */

import { Repair } from "./damaged-log/repair.js";
import { resetElectionTimer } from "./election/role.js";
import type { Preference } from "./election/successors.js";
import { isEntry } from "./message-shape.js";
import type { RaftStartOptions } from "./options.js";
import type { SnapshotMetadata } from "./output.js";
import { mayHavePromised } from "./reads/lease.js";
import type { HostMonitor } from "./replication/live-hosts.js";
import { RaftState } from "./state.js";
import type { Entry, HardState, LogItem, LogPosition, MemberId, Micros } from "./types.js";

/** The state read from disk, from which a server starts. */
export interface RaftStart {
  readonly id: MemberId;
  readonly options?: RaftStartOptions;
  /** Randomizes election timeouts. Returns a fraction in [0, 1), as `Math.random` does, or an unsigned 32-bit integer. */
  readonly random: () => number;
  readonly now: Micros;
  readonly hardState: HardState;
  /** The latest snapshot. For a new server, index 0 with the initial configuration. */
  readonly snapshot: SnapshotMetadata;
  /** The position before the first entry. It must not be after the snapshot's position. */
  readonly logStart: LogPosition;
  readonly entries: readonly Entry[];
  /** Set if the snapshot is newer than the log on disk, so that the first batch must reset that log. */
  readonly logReset?: boolean;
  /** Set if the disk lost data. Holds what followed `entries`, if known, and the first request ID to use after this restart. */
  readonly recovering?: { readonly remaining: readonly LogItem[] | null; readonly firstRequestId: number };
  /** @internal Lets a host influence the choice of a successor. */
  readonly preference?: Preference;
  /** @internal Lets a host tell a late replica from a failed one. */
  readonly hosts?: HostMonitor | null;
  /** @internal Set if this server once deleted its log as a former member (membership/tombstone.ts). */
  readonly tombstone?: LogPosition | null;
}

export function createState(start: RaftStart): RaftState {
  const invalid = start.entries.findIndex((entry) => !isEntry(entry));
  if (invalid !== -1)
    throw new TypeError(
      `entries[${invalid}] is not an entry: restore its type, its index and term as numbers, and its data as a Uint8Array`,
    );
  const state = new RaftState(start);
  const { recovering } = start;
  if (recovering !== undefined) state.repair = new Repair(state, recovering.remaining, recovering.firstRequestId);
  // A lease promised before the restart may still be active (rule: a lease outlives a restart).
  if (mayHavePromised(state)) state.silentUntil = start.now + state.options.electionTimeoutMicros;
  resetElectionTimer(state);
  return state;
}
