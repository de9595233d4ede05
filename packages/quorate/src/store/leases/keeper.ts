/**
 * Measures the age of leases, and reports which have expired. Every member has a keeper, so that each can tell the remaining time
 * of a lease, but only the leader expires leases. The keeper is pure: it is given the time and the table.
 *
 * A lease may outlive its TTL, but never expires early. Its age counts only time in which its holder could have renewed it:
 * - The age starts when this member sees the renewal in the table, which is after the client sent it.
 * - After a leader change, or any other period in which nobody accepted commands, the keeper discards its own measurements and
 *   continues from the last checkpoint in the log (checkpoint.ts). The outage is therefore never counted.
 * - After such an interruption, holders get a grace period to reconnect.
 * - A leader counts only up to the moment at which it last heard from a quorum.
 * - Time during which this process was paused does not count. The first check after a pause expires nothing, so that renewals
 *   that arrived during the pause reach the log first.
 */
import type { LeaseCheckpoint, RenewalAge } from "./checkpoint.js";
import type { LeaseExpiry } from "./commands.js";
import type { Grant, Lease, LeaseTable } from "./table.js";

/** Call `check` this often. */
export const LEASE_POLL_MS = 100;
/** A longer gap between two calls of `check` means that the process was paused. */
const MAX_GAP_MS = 500;
/** A quorum that is silent for longer than this counts as an interruption. */
const QUORUM_GAP_MS = 500;
/** An expired lease that is still in the table is reported again after this time, unless `recheck` is called first. */
const AGAIN_MS = 2000;
/** Every lease is checked at least this often, so that the keeper soon forgets leases that were revoked early. */
const LOOKAHEAD_MS = 30_000;
/** Beyond this number, the moments are thinned out. A lease then expires late by at most this fraction of its age. */
const MAX_MOMENTS = 4096;
const MOMENT_PRECISION = 1 / 128;
/** After an interruption a lease has at least this long left, or its TTL if that is shorter. See `deadlineOf` for the limit. */
const GRACE_MS = 2000;
/** If a checkpoint makes a lease older by more than this, all leases are scheduled again. */
const RESCHEDULE_AFTER_MS = 300;
/** The bounds for the time between two checkpoints; see `checkpointIntervalMs`. */
const FIRST_CHECKPOINT_MS = 200;
const STEADY_CHECKPOINT_MS = 1000;
const CHECKPOINT_LEASES_PER_MS = 100;
/** A checkpoint may round an age down by this fraction, which keeps its size logarithmic in the oldest age. */
const CHECKPOINT_PRECISION = 1 / 16;

/** What the member knows besides the table and the term. */
export interface CheckContext {
  /** The newest checkpoint of this cluster. */
  readonly checkpoint: LeaseCheckpoint | null;
  /** Null on a member that does not lead. */
  readonly leader: {
    /** How long ago a quorum was last heard. */
    readonly quorumContactMs: number;
    /** The most leases to return. The others are returned by the next call. */
    readonly limit: number;
  } | null;
}

const SOLE_LEADER: CheckContext = { checkpoint: null, leader: { quorumContactMs: 0, limit: Number.POSITIVE_INFINITY } };

/** Entries up to `index` were applied no later than `at`, on the keeper's clock. */
interface Moment {
  readonly index: number;
  readonly at: number;
}

export class LeaseKeeper {
  private table: LeaseTable | null = null;
  private term = 0;
  /** Milliseconds since the first check, without the time during which the process was paused. */
  private elapsed = 0;
  private pausedMs = 0;
  private checkedAt: number | null = null;
  /** When the last interruption ended. */
  private since = 0;
  /** The last grant that was scheduled. */
  private seen: Grant | null = null;
  /** The leases to check, in buckets of 100 ms, and the next bucket that is due. */
  private readonly slots = new Map<number, Lease[]>();
  private nextSlot = 0;
  /** The leases that were reported as expired, by ID and in that order. They are in no bucket. */
  private readonly reported = new Map<bigint, { readonly lease: Lease; readonly at: number }>();
  /** Maps a renewal's log index to a time. Ascending in both fields. */
  private moments: Moment[] = [];
  /** The last checkpoint that was merged into `moments`. */
  private merged: LeaseCheckpoint | null = null;
  private checkpointedAt = 0;
  /** In seconds. May be that of a lease that has ended since the last checkpoint. */
  private shortestTtl = Number.POSITIVE_INFINITY;

  /**
   * `nowMs`: from a monotonic clock. `term`: the current leader's, or 0 if nobody accepts commands. Returns the leases that this
   * member should expire.
   */
  check(nowMs: number, table: LeaseTable, term: number, { checkpoint, leader } = SOLE_LEADER): readonly LeaseExpiry[] {
    if (this.checkedAt === null) this.pausedMs = nowMs;
    const gap = nowMs - (this.checkedAt ?? nowMs);
    this.checkedAt = nowMs;
    if (gap > MAX_GAP_MS) this.pausedMs += gap;
    this.elapsed = Math.floor(nowMs - this.pausedMs);
    const isInterrupted = term !== this.term || term === 0;
    this.term = term;
    if (isInterrupted) {
      this.since = this.elapsed;
      this.checkpointedAt = this.elapsed;
      this.moments = [];
    }
    // Holders could not renew either, so they get the grace period even if the quorum returns before the leader steps down.
    if (leader !== null && leader.quorumContactMs > QUORUM_GAP_MS) this.since = this.elapsed;
    this.noteMoment(table.newestRenewal);
    const isNew = checkpoint !== this.merged;
    const gainedMs = checkpoint !== null && (isNew || isInterrupted) ? this.merge(checkpoint) : 0;
    this.merged = checkpoint;
    this.scheduleLeases(table, isNew && gainedMs > RESCHEDULE_AFTER_MS);
    for (const [id, { at }] of this.reported) {
      if (this.elapsed - at < AGAIN_MS) break;
      this.recheck(id);
    }
    return gap <= MAX_GAP_MS ? this.due(table, leader) : [];
  }

  /** Call it when an expiry has an outcome. If it was refused, the lease is reported again promptly, and this returns true. */
  recheck(id: bigint): boolean {
    const lease = this.reported.get(id)?.lease;
    this.reported.delete(id);
    if (lease === undefined || this.table?.get(id) !== lease) return false;
    this.schedule(lease, 0);
    return true;
  }

  /** The ages that the leader should propose as a checkpoint. Empty if none is due. Call it right after `check`. */
  checkpoint(table: LeaseTable, quorumContactMs: number): readonly RenewalAge[] {
    if (table.size === 0 || this.elapsed - this.checkpointedAt < this.checkpointIntervalMs(table)) return [];
    this.checkpointedAt = this.elapsed;
    this.shortestTtl = Number.POSITIVE_INFINITY;
    const isUsed = new Uint8Array(this.moments.length);
    for (const { renewedAt, ttl } of table.all()) {
      isUsed[this.positionOf(renewedAt)] = 1;
      this.shortestTtl = Math.min(this.shortestTtl, ttl);
    }
    const ages = this.moments
      .filter((_, position) => isUsed[position] === 1)
      .map(({ index, at }) => ({ index, ageMs: Math.floor(this.elapsed - quorumContactMs - at) }));
    return thinned(ages.filter(({ ageMs }) => ageMs > 0));
  }

  /** No lease is scheduled. */
  get isIdle(): boolean {
    return this.slots.size === 0 && this.reported.size === 0;
  }

  /** Scheduled leases, including some that have ended. */
  get expected(): number {
    let count = this.reported.size;
    for (const leases of this.slots.values()) count += leases.length;
    return count;
  }

  /** The remaining time of a lease by this member's clock. 0: expired. */
  leftMs(lease: Lease): number {
    return Math.max(0, this.deadlineOf(lease) - this.elapsed);
  }

  /**
   * The grace period extends a lease by at most its own length in total. Otherwise leaders that each last less than the grace
   * period would keep an abandoned lease alive forever.
   */
  private deadlineOf({ renewedAt, ttl }: Lease): number {
    const deadline = this.beginOf(renewedAt) + ttl * 1000;
    const graceMs = Math.min(GRACE_MS, ttl * 1000);
    return Math.max(deadline, Math.min(this.since, deadline) + graceMs);
  }

  /**
   * The time since the last checkpoint is lost at a leader change. A new leader writes checkpoints often, so that even short terms
   * count. A stable leader slows down to a tenth of the shortest TTL. A checkpoint scans the table, so large tables get fewer.
   */
  private checkpointIntervalMs(table: LeaseTable): number {
    const forNewLeader = Math.max(FIRST_CHECKPOINT_MS, (this.checkpointedAt - this.since) / 4);
    const forStableLeader = Math.max(STEADY_CHECKPOINT_MS, this.shortestTtl * 100);
    return Math.max(Math.min(forNewLeader, forStableLeader), table.size / CHECKPOINT_LEASES_PER_MS);
  }

  private due(table: LeaseTable, leader: CheckContext["leader"]): LeaseExpiry[] {
    const expired: LeaseExpiry[] = [];
    for (const last = slotOf(this.elapsed); this.nextSlot <= last; this.nextSlot += 1) {
      const leases = this.slots.get(this.nextSlot) ?? [];
      for (let lease = leases.at(-1); lease !== undefined; lease = leases.at(-1)) {
        if (expired.length === leader?.limit) return expired;
        leases.pop();
        if (table.get(lease.id) !== lease) continue;
        if (leader === null || this.deadlineOf(lease) > this.elapsed - leader.quorumContactMs) {
          this.schedule(lease, this.leftMs(lease));
          continue;
        }
        expired.push({ id: lease.id, renewedAt: lease.renewedAt });
        this.reported.set(lease.id, { lease, at: this.elapsed });
      }
      this.slots.delete(this.nextSlot);
    }
    return expired;
  }

  /** Schedules new leases; or all of them, on request or if a snapshot has replaced the table. */
  private scheduleLeases(table: LeaseTable, isOutdated: boolean): void {
    if (isOutdated || table !== this.table) {
      this.table = table;
      this.slots.clear();
      this.reported.clear();
      for (const lease of table.all()) this.schedule(lease, this.leftMs(lease));
    } else {
      for (let grant = this.seen?.next ?? null; grant !== null; grant = grant.next)
        if (grant.lease !== null) this.schedule(grant.lease, this.leftMs(grant.lease));
    }
    this.seen = table.lastGrant;
  }

  private schedule(lease: Lease, inMs: number): void {
    this.shortestTtl = Math.min(this.shortestTtl, lease.ttl);
    const slot = Math.max(this.nextSlot, slotOf(this.elapsed + Math.min(inMs, LOOKAHEAD_MS))) + 1;
    const leases = this.slots.get(slot);
    if (leases === undefined) this.slots.set(slot, [lease]);
    else leases.push(lease);
  }

  private noteMoment(index: number): void {
    if (index <= (this.moments.at(-1)?.index ?? 0)) return;
    this.moments.push({ index, at: this.elapsed });
    if (this.moments.length > MAX_MOMENTS) this.thinMoments();
  }

  /**
   * The leases of a dropped moment take the next younger one. The gaps must stay small in proportion to their age: otherwise
   * repeated thinning would keep making an old lease younger, and it would never expire.
   */
  private thinMoments(): void {
    const kept: Moment[] = [];
    for (const [position, moment] of this.moments.entries()) {
      const older = kept.at(-1)?.at ?? Number.NEGATIVE_INFINITY;
      const younger = this.moments[position + 1]?.at;
      if (younger === undefined || younger - older > (this.elapsed - younger) * MOMENT_PRECISION) kept.push(moment);
    }
    this.moments = kept;
  }

  /**
   * The checkpoint was measured before now, so taking its ages as of now underestimates them. Where it and this member's own
   * measurement differ, both are lower bounds, and the greater age holds. Returns the most that any lease has aged by the merge.
   */
  private merge({ ages }: LeaseCheckpoint): number {
    const added = ages.map(({ index, ageMs }) => ({ index, at: this.elapsed - ageMs }));
    const gainedMs = Math.max(0, ...added.map(({ index, at }) => this.beginOf(index) - at));
    const newestFirst = [...this.moments, ...added].sort((one, other) => other.index - one.index || one.at - other.at);
    const kept: Moment[] = [];
    for (const moment of newestFirst) if (moment.at < (kept.at(-1)?.at ?? Number.POSITIVE_INFINITY)) kept.push(moment);
    this.moments = kept.reverse();
    return gainedMs;
  }

  /** A lease that was renewed after the last check starts now. */
  private beginOf(renewedAt: number): number {
    return this.moments[this.positionOf(renewedAt)]?.at ?? this.elapsed;
  }

  /** The position of the first moment that covers this log index. */
  private positionOf(index: number): number {
    let low = 0;
    let high = this.moments.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.moments[middle]?.index ?? 0) < index) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/**
 * Drops an age if its two neighbors are close together; its leases then take the younger neighbor's age. Comparing the neighbors,
 * rather than the dropped age with one of them, keeps the error from adding up over many leader changes.
 */
function thinned(ages: readonly RenewalAge[]): RenewalAge[] {
  const kept: RenewalAge[] = [];
  for (const [position, age] of ages.entries()) {
    const older = kept.at(-1)?.ageMs ?? Number.POSITIVE_INFINITY;
    const younger = ages[position + 1]?.ageMs;
    if (younger === undefined || older - younger > Math.max(LEASE_POLL_MS, younger * CHECKPOINT_PRECISION)) kept.push(age);
  }
  return kept;
}

function slotOf(ms: number): number {
  return Math.floor(ms / LEASE_POLL_MS);
}
