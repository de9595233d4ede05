/**
 * The rules for lease expiry, under any faults. Times are true simulation times, and the members' clocks may run 5% fast or slow.
 *
 * Safety: a lease expires only after leaders have served for its whole TTL since its last renewal, and after the grace period
 * that follows a leader change.
 * Liveness: a lease that is not renewed expires even if no leader, and no process, lasts for its TTL.
 */
import type { NodeStatus } from "@quorate/raft";
import type { LeaseExpiry } from "../../src/store/index.js";

const FASTEST_CLOCK = 1.05;
const GRACE_MS = 2000;
/** Members measure in whole milliseconds. */
const ROUNDING_MS = 5;
/** Of each stable period, this much may be lost to the delay before the first checkpoint and after the last one. */
const LOST_SHARE = 0.3;
const LOST_MS = 700;

interface Period {
  readonly from: number;
  until: number;
}

export class LeaseRules {
  readonly nowMs: () => number;
  private readonly complain: (text: string) => void;
  /** When the first node applied the grant or the renewal at an index. */
  private readonly begun = new Map<number, { readonly atMs: number; readonly ttlMs: number }>();
  private readonly ttls = new Map<bigint, number>();
  /** When each term first had a leader. */
  private readonly ledSince = new Map<number, number>();
  /** By term, from the election until the leader last heard from a quorum. An upper bound for the time that clients could renew. */
  private readonly served = new Map<number, Period>();
  /** Periods in which one leader accepted commands without interruption. A lower bound for that time. */
  private readonly stable: (Period & { readonly term: number })[] = [];
  /** By lease and renewal, the terms whose leaders proposed the end after the full time had passed. */
  private readonly proposals = new Map<string, Set<number>>();

  constructor(nowMs: () => number, complain: (text: string) => void) {
    this.nowMs = nowMs;
    this.complain = complain;
  }

  leads(term: number): void {
    if (!this.ledSince.has(term)) this.ledSince.set(term, this.nowMs());
  }

  /** Called whenever a member checks its leases or proposes something for them. */
  observe({ role, currentTerm: term, leaderHeardMs, transferring }: NodeStatus): void {
    const from = this.ledSince.get(term);
    if (role !== "leader" || from === undefined) return;
    const until = this.nowMs() - (leaderHeardMs ?? 0) / FASTEST_CLOCK;
    this.served.set(term, { from, until: Math.max(until, this.served.get(term)?.until ?? from) });
    const last = this.stable.findLast((period) => period.term === term);
    if (transferring || last === undefined) this.stable.push({ term, from: this.nowMs(), until: this.nowMs() });
    else last.until = Math.max(last.until, until);
  }

  /** Complains about a lease that should have expired by now. `leases`: the index of the last renewal, by lease. */
  checkOverdue(leases: ReadonlyMap<bigint, number>): void {
    for (const [id, renewedAt] of leases) {
      const begun = this.begun.get(renewedAt);
      if (begun === undefined) continue;
      let countedMs = 0;
      for (const { from, until } of this.stable)
        countedMs += Math.max(0, (until - Math.max(from, begun.atMs)) * (1 - LOST_SHARE) - LOST_MS);
      if (countedMs > begun.ttlMs + GRACE_MS)
        this.complain(
          `lease ${id} of ${begun.ttlMs} ms is overdue: it was renewed ${Math.round(this.nowMs() - begun.atMs)} ms ago`,
        );
    }
  }

  private servedSince(atMs: number): number {
    let totalMs = 0;
    let countedUntil = atMs;
    for (const { from, until } of [...this.served.values()].sort((one, other) => one.from - other.from)) {
      totalMs += Math.max(0, until - Math.max(from, countedUntil));
      countedUntil = Math.max(countedUntil, until);
    }
    return totalMs;
  }

  granted(lease: bigint, ttl: number, index: number): void {
    this.ttls.set(lease, ttl * 1000);
    this.renewed(lease, index);
  }

  renewed(lease: bigint, index: number): void {
    this.begun.set(index, { atMs: this.nowMs(), ttlMs: this.ttls.get(lease) ?? 0 });
  }

  /** A member that takes itself for the leader of this term wants to end a lease. */
  proposed(expiry: LeaseExpiry, term: number): void {
    const begun = this.begun.get(expiry.renewedAt);
    if (begun === undefined) return this.complain(`lease ${expiry.id} is to end, which was never renewed at ${expiry.renewedAt}`);
    const atMs = this.nowMs();
    if ((atMs - begun.atMs) * FASTEST_CLOCK < begun.ttlMs) return;
    const graceMs = Math.min(GRACE_MS, begun.ttlMs);
    const hasHadGrace = (atMs - (this.ledSince.get(term) ?? atMs)) * FASTEST_CLOCK + ROUNDING_MS >= graceMs;
    if (this.servedSince(begun.atMs) * FASTEST_CLOCK + ROUNDING_MS < begun.ttlMs + (hasHadGrace ? 0 : graceMs)) return;
    const key = keyOf(expiry);
    this.proposals.set(key, new Set(this.proposals.get(key)).add(term));
  }

  /** A lease has ended for lack of renewals, by an entry of this term. */
  expired(expiry: LeaseExpiry, term: number): void {
    const { id } = expiry;
    const ledSince = this.ledSince.get(term) ?? 0;
    const isDue = this.proposals.get(keyOf(expiry))?.has(term) === true;
    if (!isDue) {
      const ago = (since: number | undefined): string => `${Math.round(this.nowMs() - (since ?? 0))} ms`;
      const { atMs, ttlMs } = this.begun.get(expiry.renewedAt) ?? {};
      this.complain(
        `lease ${id} of ${ttlMs} ms ended before a leader had counted its time: it was renewed ${ago(atMs)} before, and the leader was elected ${ago(ledSince)} before`,
      );
    }
  }
}

function keyOf({ id, renewedAt }: LeaseExpiry): string {
  return `${id} ${renewedAt}`;
}
