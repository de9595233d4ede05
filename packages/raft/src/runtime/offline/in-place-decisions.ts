/**
 * The decisions of a recovery in place (in-place.ts), as pure functions. They keep three promises:
 *
 * - A directory that was blocked for any other reason never serves again, neither as its old member nor as a new one.
 * - A recovery that was cancelled, has expired, or would lose an entry of the log never takes effect.
 * - A recovery does not take effect if a leader has been seen, because there would then be two clusters.
 */
import type { LogPosition } from "../../core/types.js";
import { hexadecimal } from "../cluster-id.js";
import type { Owner } from "../log/owner-block.js";
import { BLOCK_PATH } from "../process/block.js";

/** The subdirectory with the new member. */
export const PREPARED = "new-cluster";
/** A file in `PREPARED` that records where the old log ended. Deleting it cancels the recovery, and moving it commits the swap. */
export const OLD_END = "old-end";
/** The identity is last, so the swap of the others is unfinished as long as the new identity is waiting. */
export const NODE_FILES = ["log", "snapshots", "identity"];
/** The text of the marker during a swap. It is part of the disk format, because it tells this marker from all others. */
export const SWAP_MARKER =
  "recovered: these files were replaced by a recovery in place, which the next start finishes if it was interrupted";

/** A stopped or partitioned member cannot see that the quorum has returned, so an unchanged log proves less with every minute. */
const MAX_AGE_MINUTES = 15;

/** What a start finds in a directory that has the subdirectory `PREPARED`. */
export interface FoundRecovery {
  /** The text of `do-not-start`, or null if there is none. */
  readonly marker: string | null;
  /** The names in the data directory, in `PREPARED`, and in the subdirectory for the old files. */
  readonly current: readonly string[];
  readonly prepared: readonly string[];
  readonly previous: readonly string[];
  /** The text and age of `OLD_END` in `PREPARED`, and where the log ends now. Null if that file is missing. */
  readonly waiting: { readonly oldEnd: string; readonly ageMs: number; readonly last: LogPosition } | null;
}

export type RecoveryStep =
  /** Change nothing. The marker keeps the node from starting. */
  | { readonly kind: "stayBlocked" }
  /** Commit the swap, unless a leader can be found. */
  | { readonly kind: "begin" }
  /** The swap is committed: do what is left of it. */
  | { readonly kind: "resume" }
  /** The old files are untouched: drop the new member, and the swap's marker if there is one. */
  | { readonly kind: "discard"; readonly reason: string };

export const CANCELLED = "it was cancelled";

export function decideAtStart(found: FoundRecovery): RecoveryStep {
  const { marker, prepared, waiting } = found;
  if (marker !== null && marker !== SWAP_MARKER) return { kind: "stayBlocked" };
  const discard = (reason: string): RecoveryStep => ({ kind: "discard", reason });
  if (waiting === null) return isCommitted(found) ? { kind: "resume" } : discard(CANCELLED);
  if (!NODE_FILES.every((file) => prepared.includes(file))) return discard("its files are incomplete");
  // A negative age means that the clock was set back, so the real age is unknown.
  if (Math.abs(waiting.ageMs) >= MAX_AGE_MINUTES * 60_000) return discard(`it is more than ${MAX_AGE_MINUTES} minutes old`);
  if (waiting.oldEnd !== endText(waiting.last)) return discard("the log has changed, so the cluster has had a leader since then");
  return { kind: "begin" };
}

/** Tells whether `OLD_END` is missing because a swap moved it, or because the operator deleted it. */
function isCommitted({ marker, current, prepared, previous }: FoundRecovery): boolean {
  const waitingFiles = NODE_FILES.filter((file) => prepared.includes(file)).length;
  // The marker is written before the commit, and is the last file to move.
  if (marker === null) return waitingFiles === 0 && previous.includes(BLOCK_PATH);
  // The operator may have deleted the old files' subdirectory, so any other move counts too.
  return previous.includes(OLD_END) || waitingFiles < NODE_FILES.length || !current.includes("log");
}

/** The content of `OLD_END`. */
export function endText({ index, term }: LogPosition): string {
  return `entry ${index} of term ${term}\n`;
}

/** What a server has reported about itself. */
export interface ServerStatus {
  readonly endpoint: string;
  /** The leading digits of its cluster's ID, in hexadecimal. */
  readonly clusterId: string;
  readonly hasLeader: boolean;
}

/**
 * Returns a server that shows that the member's cluster works. Any server of that cluster counts: a partitioned member has no
 * leader itself, and that is exactly when an operator believes that the quorum is lost.
 */
export function witnessOfLeader(member: Owner, statuses: readonly ServerStatus[]): ServerStatus | undefined {
  return statuses.find(({ clusterId, hasLeader }) => hasLeader && hexadecimal(member.clusterId).startsWith(clusterId));
}
