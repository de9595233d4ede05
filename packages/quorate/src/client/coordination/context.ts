/** The state that the recipes of one store share. */
import type { Calls } from "../calls/calls.js";
import { ExpiringKeys } from "../data/expiring-keys.js";
import { Leases } from "../data/lease.js";
import { Watches } from "../data/watch/watches.js";
import { Batcher } from "./batcher.js";
import { Callers } from "./callers.js";
import type { Claim } from "./claim.js";
import { HandOffs } from "./hand-offs.js";
import { HolderRecords } from "./holder-records.js";
import { LeasePool } from "./lease-pool.js";
import { RecordExpiry } from "./record-expiry.js";

export interface LockContext {
  readonly calls: Calls;
  readonly leases: Leases;
  readonly expiring: ExpiringKeys;
  readonly recordExpiry: RecordExpiry;
  readonly watches: Watches;
  /** For held locks and mirrors, which must not keep the process alive. */
  readonly backgroundWatches: Watches;
  readonly pool: LeasePool;
  /** The claims that hold a lock or a permit, until they are released. */
  readonly held: Set<Claim>;
  readonly holderRecords: HolderRecords;
  readonly entries: Batcher;
  readonly withdrawals: Batcher;
  readonly handOffs: HandOffs;
  readonly callers: Callers;
  /** Whether `schedule` and `lead` replace an earlier call with the same name, as code that is reloaded needs. */
  readonly replacesByName: boolean;
  /** With `replacesByName`: ends the latest call of `lead` for each name. */
  readonly campaigns: Map<string, AbortController>;
}

export function createLockContext(calls: Calls, replacesByName = false): LockContext {
  const leases = new Leases(calls);
  const watches = new Watches(calls);
  const expiring = new ExpiringKeys(calls);
  return {
    calls,
    leases,
    expiring,
    recordExpiry: new RecordExpiry(calls, expiring),
    watches,
    backgroundWatches: new Watches(calls, true),
    pool: new LeasePool(leases, calls.clock),
    held: new Set(),
    holderRecords: new HolderRecords(calls),
    entries: new Batcher(calls),
    withdrawals: new Batcher(calls, { isRelease: true }),
    handOffs: new HandOffs(calls, watches),
    callers: new Callers(calls),
    replacesByName,
    campaigns: new Map(),
  };
}
