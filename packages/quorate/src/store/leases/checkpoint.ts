/**
 * A lease checkpoint carries the age of leases over leader changes and restarts. It lists pairs of a log index and an age, each of
 * which states: "the cluster has been serving for at least this long since that entry was applied". Such a statement stays true
 * forever, so a checkpoint that is late, repeated or lost can delay an expiry but never cause an early one.
 *
 * Applying the log never depends on a checkpoint, so it needs no feature version: a build that ignores it cannot diverge.
 */

export interface RenewalAge {
  /** Applies to every lease that was last renewed at or before this log index. */
  readonly index: number;
  readonly ageMs: number;
}

export interface LeaseCheckpoint {
  /**
   * The cluster that measured the ages. A restored or recovered cluster must ignore them: it may have lost later renewals that
   * holders still rely on.
   */
  readonly clusterId: string;
  /** The oldest first. */
  readonly ages: readonly RenewalAge[];
}
