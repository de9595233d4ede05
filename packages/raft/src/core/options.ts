/** The core's options. They are validated once, at construction, and each error names the option and its range. */
import { refuseUnknownOptions } from "./option-names.js";
import type { Micros } from "./types.js";

/** The options of a core, once they have been checked. Times are in microseconds, and a flag is 0 or 1. */
export interface RaftOptions {
  /** The interval between a leader's heartbeats. */
  readonly heartbeatIntervalMicros: Micros;
  /**
   * The heartbeat interval of an idle group, or 0 to disable quiescence. Requires a driver that monitors peer processes itself
   * (quiescence.ts).
   */
  readonly idleHeartbeatMicros: Micros;
  /** If set, a removed member may rejoin with its log, votes and ID. Otherwise, it needs a new ID (dissertation section 3.8). */
  readonly formerMembersReturn: number;
  /** If set, members may share an address, as when a new replica reuses the address of a failed one. Otherwise, such a change is refused. */
  readonly addressesMayRepeat: number;
  /** If set, a leader passes forwarded commands to the driver, which replaces them with their effects before it proposes them. */
  readonly defersProposals: number;
  /** The minimum election timeout; each wait is drawn from [1, 2) times this (Raft section 9.3, dissertation 4.2.3). */
  readonly electionTimeoutMicros: Micros;
  /** Maximum command bytes in one AppendEntries. A larger entry is sent in a message of its own. */
  readonly maxBytesPerMessage: number;
  /** Maximum entries in one AppendEntries. */
  readonly maxEntriesPerMessage: number;
  /** Maximum AppendEntries messages in flight to one follower. */
  readonly maxInflightMessages: number;
  /** Maximum command bytes in flight to one follower. */
  readonly maxInflightBytes: number;
  /** Maximum bytes of uncommitted commands appended in this term. Further proposals are refused. */
  readonly maxUncommittedBytes: number;
  /** The maximum size of one command. */
  readonly maxEntryBytes: number;
  /** Maximum reads waiting for confirmation. */
  readonly maxPendingReads: number;
  /** Maximum entries that are committed but not yet applied. Further proposals are refused. */
  readonly maxApplyLag: number;
  /** The size of a snapshot chunk. */
  readonly snapshotChunkBytes: number;
  /** Maximum snapshot bytes per second that a leader sends to all followers combined. NO_RATE_LIMIT disables the limit. */
  readonly snapshotBytesPerSecond: number;
  /** Maximum entries and bytes delivered to the state machine but not yet reported as applied. */
  readonly maxUnappliedEntries: number;
  readonly maxUnappliedBytes: number;
  /** The maximum clock drift, in thousandths. Leases are shortened to allow for it. */
  readonly clockDriftPerMille: number;
  /**
   * A leadership transfer picks the caught-up voter with the highest priority. A voter with priority 0 leads only if it is named
   * as the target, or if there has been no leader for a long time.
   */
  readonly priority: number;
}

/** The options that a core accepts. Each is optional, and a flag may be a boolean. */
export interface RaftStartOptions
  extends Partial<Omit<RaftOptions, "formerMembersReturn" | "addressesMayRepeat" | "defersProposals">> {
  readonly formerMembersReturn?: boolean | number;
  readonly addressesMayRepeat?: boolean | number;
  readonly defersProposals?: boolean | number;
}

const FLAGS: ReadonlySet<keyof RaftOptions> = new Set(["formerMembersReturn", "addressesMayRepeat", "defersProposals"]);

const MEBIBYTE = 1024 * 1024;
/** The maximum rate, 1 TiB per second, which means unlimited. */
export const NO_RATE_LIMIT = MEBIBYTE * MEBIBYTE;

/** Lowest value, default and highest value of each option. */
const RANGES: { readonly [Name in keyof RaftOptions]: readonly [lowest: number, usual: number, highest: number] } = {
  heartbeatIntervalMicros: [1_000, 100_000, 60_000_000],
  idleHeartbeatMicros: [0, 0, 3_600_000_000],
  formerMembersReturn: [0, 0, 1],
  addressesMayRepeat: [0, 0, 1],
  defersProposals: [0, 0, 1],
  electionTimeoutMicros: [2_000, 1_000_000, 600_000_000],
  maxBytesPerMessage: [1, MEBIBYTE, 64 * MEBIBYTE],
  maxEntriesPerMessage: [1, 4096, 65_536],
  maxInflightMessages: [1, 256, 4096],
  maxInflightBytes: [1, 8 * MEBIBYTE, 1024 * MEBIBYTE],
  maxUncommittedBytes: [1, 64 * MEBIBYTE, 4096 * MEBIBYTE],
  maxEntryBytes: [1, 2 * MEBIBYTE, 64 * MEBIBYTE],
  maxPendingReads: [1, 65_536, 1_000_000],
  maxApplyLag: [1, 100_000, 1_000_000_000],
  snapshotChunkBytes: [1, MEBIBYTE, 16 * MEBIBYTE],
  snapshotBytesPerSecond: [65_536, NO_RATE_LIMIT, NO_RATE_LIMIT],
  maxUnappliedEntries: [1, 4096, 1_000_000],
  maxUnappliedBytes: [1, 4 * MEBIBYTE, 1024 * MEBIBYTE],
  clockDriftPerMille: [0, 100, 500],
  priority: [0, 1, 100],
};

/** The default value of each option. */
export const DEFAULT_OPTIONS = Object.fromEntries(
  Object.entries(RANGES).map(([name, [, usual]]) => [name, usual]),
) as unknown as RaftOptions;

/** Adds the defaults and validates the options, as the constructor of `Raft` does. Throws a RangeError for an invalid value. */
export function checkOptions(given: RaftStartOptions): RaftOptions {
  refuseUnknownOptions("Raft", given, Object.keys(RANGES));
  const merged = { ...DEFAULT_OPTIONS, ...given };
  for (const name of FLAGS) if (typeof merged[name] === "boolean") merged[name] = Number(merged[name]);
  const options = merged as RaftOptions;
  for (const name of Object.keys(RANGES) as (keyof RaftOptions)[]) {
    const [low, , high] = RANGES[name];
    const value = options[name];
    if (!Number.isSafeInteger(value) || value < low || value > high) {
      const rule = FLAGS.has(name) ? "true, false, 1 or 0" : `a whole number from ${low} to ${high}`;
      throw new RangeError(`${name} is ${value}: it must be ${rule}`);
    }
  }
  if (options.heartbeatIntervalMicros * 2 > options.electionTimeoutMicros) {
    throw new RangeError(
      `heartbeatIntervalMicros is ${options.heartbeatIntervalMicros}: it must be at most half of electionTimeoutMicros (${options.electionTimeoutMicros}), or one late heartbeat starts an election`,
    );
  }
  return options;
}
