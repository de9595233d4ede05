/**
 * A lease checkpoint carries the age of leases over leader changes and restarts. It lists pairs of a log index and an age, each
 * of which states: "the cluster has been serving for at least this long since that entry was applied". Such a statement stays
 * true forever, so a checkpoint that is late, repeated or lost can delay an expiry but never cause an early one.
 *
 * Applying the log never depends on a checkpoint, so it needs no feature version: a build that ignores it cannot diverge.
 *
 * A leader writes its first checkpoint 200 ms after its election. The interval then grows to the longest of one second, a tenth
 * of the shortest TTL, and 10 ms per thousand leases. Under a leader whose build has no checkpoints, a lease gets its full TTL,
 * and the next leader does not count that term.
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
