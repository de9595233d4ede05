/**
 * The table of leases, which is part of the replicated state. Each lease has its time to live, its keys, and the index of the log
 * entry that granted or last renewed it (`renewedAt`). No command depends on a clock. The leader measures the time
 * (keeper.ts) and proposes to end a lease. The proposal has no effect if the lease was renewed in the meantime.
 *
 * A lease needs about 400 bytes, and each of its keys about 70 besides its text. Both count towards the store's size, and so
 * towards the quota.
 */
import { invariant } from "@quorate/raft/internal/helpers";
import type { LeaseCheckpoint } from "./checkpoint.js";

/** A snapshot copies the table in one turn of the event loop, so it must be small. */
export const LEASES_LIMIT = 1_000_000;

const LEASE_BYTES = 400;
const KEY_BYTES = 70;
/** V8's sets hold at most 2^24 keys. At half of that, a lease gets another set. */
const SET_LIMIT = 1 << 23;

/** How many tests a lease remembers. Each slows down attaching a key. */
const REMEMBERED_TESTS = 4;

/** Must always give the same result for the same key. */
export type KeyTest = (key: string) => boolean;

export interface Lease {
  readonly id: bigint;
  /** In seconds. */
  readonly ttl: number;
  /** The index of the log entry that granted or last renewed it. */
  readonly renewedAt: number;
  /**
   * When the lease expires even if the cluster was down, in milliseconds since the Unix epoch. 0 if it has no deadline, and after
   * any renewal. No command depends on it, so a member that lacks it cannot diverge: it only expires the lease later.
   */
  readonly deadlineMs: number;
  /** How many keys are attached to it. */
  readonly keyCount: number;
  /** Bounds on the attached keys, if there are any. They do not shrink when a key is detached. */
  readonly lowestKey: string;
  readonly highestKey: string;
  /** Whether all attached keys pass. Repeating a recent test takes constant time, even if keys were attached since. */
  everyKey(test: KeyTest): boolean;
}

/**
 * A linked list of all grants. A reader that keeps the last one it saw finds the later ones after it. Leases do not refer to
 * their grants, so grants that no reader keeps are garbage.
 */
export interface Grant {
  readonly lease: Lease | null;
  next: Grant | null;
}

class Held implements Lease {
  readonly id: bigint;
  readonly ttl: number;
  renewedAt: number;
  deadlineMs: number;
  /** The memory of its keys, estimated. */
  keyBytes = 0;
  lowestKey = "";
  highestKey = "";
  private readonly sets: Set<string>[] = [];
  /** Recent tests, each with a key that failed it, or with null if all keys pass. Only a cache: members may differ in it. */
  private tested: Map<KeyTest, string | null> | null = null;

  constructor(id: bigint, ttl: number, renewedAt: number, deadlineMs: number) {
    this.id = id;
    this.ttl = ttl;
    this.renewedAt = renewedAt;
    this.deadlineMs = deadlineMs;
  }

  get keyCount(): number {
    return this.sets.reduce((count, set) => count + set.size, 0);
  }

  attach(key: string): void {
    if (this.has(key)) return;
    let set = this.sets.find((each) => each.size < SET_LIMIT);
    if (set === undefined) {
      set = new Set();
      this.sets.push(set);
    }
    set.add(key);
    if (this.tested !== null) for (const test of this.tested.keys()) if (!test(key)) this.tested.set(test, key);
    if (this.keyBytes === 0 || key < this.lowestKey) this.lowestKey = key;
    if (this.keyBytes === 0 || key > this.highestKey) this.highestKey = key;
    this.keyBytes += KEY_BYTES + key.length;
  }

  detach(key: string): void {
    if (this.sets.some((set) => set.delete(key))) this.keyBytes -= KEY_BYTES + key.length;
  }

  everyKey(test: KeyTest): boolean {
    this.tested ??= new Map();
    let failed = this.tested.get(test);
    if (failed === undefined || (failed !== null && !this.has(failed))) {
      failed = this.firstToFail(test);
      this.tested.set(test, failed);
      if (this.tested.size > REMEMBERED_TESTS) this.tested.delete(this.tested.keys().next().value as KeyTest);
    }
    return failed === null;
  }

  private firstToFail(test: KeyTest): string | null {
    for (const key of this.keys()) if (!test(key)) return key;
    return null;
  }

  private has(key: string): boolean {
    return this.sets.some((set) => set.has(key));
  }

  /** Frees the keys, even if a reader still refers to the lease. */
  release(): void {
    this.sets.length = 0;
  }

  *keys(): Generator<string, void, undefined> {
    for (const set of this.sets) yield* set;
  }
}

export class LeaseTable {
  private readonly byId = new Map<bigint, Held>();
  private keyBytes = 0;
  /** The highest `renewedAt` so far. */
  newestRenewal = 0;
  /** How many leases have a deadline. */
  deadlineCount = 0;
  /** The newest checkpoint in the log. Only the keeper reads it; no command depends on it. */
  checkpoint: LeaseCheckpoint | null = null;
  /** Its lease may have ended. */
  lastGrant: Grant = { lease: null, next: null };

  get size(): number {
    return this.byId.size;
  }

  /** The memory it needs, estimated. */
  get bytes(): number {
    return this.byId.size * LEASE_BYTES + this.keyBytes;
  }

  get(id: bigint): Lease | undefined {
    return this.byId.get(id);
  }

  /** In the order of their grants. */
  all(): Iterable<Lease> {
    return this.byId.values();
  }

  /** The keys attached to a lease. Their order differs between members. */
  keysOf(id: bigint): Iterable<string> {
    return this.byId.get(id)?.keys() ?? [];
  }

  /** The id must be free. */
  grant(id: bigint, ttl: number, index: number, deadlineMs = 0): void {
    if (this.byId.has(id)) invariant(false, "a lease is granted once", id.toString(16));
    const lease = new Held(id, ttl, index, deadlineMs);
    if (deadlineMs !== 0) this.deadlineCount += 1;
    this.byId.set(id, lease);
    this.lastGrant.next = { lease, next: null };
    this.lastGrant = this.lastGrant.next;
    this.newestRenewal = Math.max(this.newestRenewal, index);
  }

  /** Returns the time to live, or 0 if there is no such lease. */
  renew(id: bigint, index: number): number {
    const lease = this.byId.get(id);
    if (lease === undefined) return 0;
    this.dropDeadline(lease);
    lease.renewedAt = index;
    this.newestRenewal = Math.max(this.newestRenewal, index);
    return lease.ttl;
  }

  /** Removes a lease. Its keys are no longer attached to anything. */
  end(id: bigint): void {
    const lease = this.byId.get(id);
    this.keyBytes -= lease?.keyBytes ?? 0;
    if (lease !== undefined) this.dropDeadline(lease);
    lease?.release();
    this.byId.delete(id);
  }

  /** Moves a key from one lease to another. 0: no lease. */
  move(key: string, from: bigint, to: bigint): void {
    if (from === to) return;
    this.change(from, (lease) => lease.detach(key));
    this.change(to, (lease) => lease.attach(key));
  }

  private dropDeadline(lease: Held): void {
    if (lease.deadlineMs !== 0) this.deadlineCount -= 1;
    lease.deadlineMs = 0;
  }

  private change(id: bigint, how: (lease: Held) => void): void {
    const lease = id === 0n ? undefined : this.byId.get(id);
    if (lease === undefined) return;
    const before = lease.keyBytes;
    how(lease);
    this.keyBytes += lease.keyBytes - before;
  }
}
