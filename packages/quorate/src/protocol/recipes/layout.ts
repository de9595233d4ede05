/**
 * Where the client's recipes keep their state, and how to read it back. docs/reference/key-layout.md documents these keys. They
 * are stored data, so later versions must keep reading them.
 */
import type { KeyValue } from "../kv/messages.js";
import { isNamedAfterItsLease } from "./candidates.js";
import { HOLDERS_PREFIX, type LockOwner } from "./holder-record.js";

/** `_quorate/jobs/<name>/<lease>` exists during a run. job-records.ts describes a job's other keys. */
export const JOBS_PREFIX = "_quorate/jobs/";
/** `_quorate/once/<name>` exists once the function has completed. It is also the name of the lock that guards the function. */
export const ONCE_PREFIX = "_quorate/once/";
/** Follows that key in the key that names the latest attempt, until its process has seen it end. */
export const ONCE_ATTEMPT = "/@attempt";
/** `_quorate/semaphores/<escaped name>/<permits>/<lease>` is a holder or a waiter. */
const SEMAPHORES_PREFIX = "_quorate/semaphores/";

/** The name is escaped, so that the keys of one semaphore are never below those of another. */
export function semaphorePrefix(name: string): string {
  return `${SEMAPHORES_PREFIX}${name.replaceAll("%", "%25").replaceAll("/", "%2F")}`;
}

/**
 * A holder or a waiter, as `store.locks` lists it.
 *
 * ```ts
 * for (const { holders } of await store.locks()) for (const { token, owner } of holders) console.log(token, owner?.host);
 * ```
 */
export interface Contender {
  readonly key: string;
  /** The `value` option of the call. */
  readonly value: string;
  /** The fencing token. */
  readonly token: number;
  /** The lease ID in hexadecimal. */
  readonly lease: string;
  /** Null if the process left no record, as etcd's own clients and earlier releases do, or if you may not read the record. */
  readonly owner: LockOwner | null;
}

/** The run of a job writes no holder record, so one on its pooled lease describes an earlier lock. */
export function hasHolderRecords({ kind }: LockStatus): boolean {
  return kind !== "job";
}

export const LOCK_KINDS: readonly LockStatus["kind"][] = ["lock", "semaphore", "once", "job"];

/**
 * The queue of a lock, an election or a semaphore.
 *
 * ```ts
 * for (const { name, waiters } of await store.locks()) console.log(name, waiters.length);
 * ```
 */
export interface LockStatus {
  /** An election is stored like a lock, so it has the kind `lock`, and its leader is the holder. */
  readonly kind: "lock" | "semaphore" | "once" | "job";
  readonly name: string;
  readonly holders: readonly Contender[];
  /** In the order in which they will be served. */
  readonly waiters: readonly Contender[];
}

/** Groups lock keys into queues, sorted by name and without owners. Ignores other keys. `decode` converts keys and values to text. */
export function groupLocks(keyValues: readonly KeyValue[], decode: (bytes: Uint8Array) => string): LockStatus[] {
  const queues = new Map<string, LockStatus & { holders: Contender[]; waiters: Contender[] }>();
  for (const each of keyValues.filter(isNamedAfterItsLease).sort((a, b) => a.createRevision - b.createRevision)) {
    const key = decode(each.key);
    if (key.startsWith(HOLDERS_PREFIX)) continue;
    const { kind, name, permits } = parseQueueName(key.slice(0, key.lastIndexOf("/")));
    const queue = queues.getOrInsert(`${kind} ${name}`, { kind, name, holders: [], waiters: [] });
    const contender = { key, value: decode(each.value), token: each.createRevision, lease: each.lease.toString(16), owner: null };
    (queue.holders.length + queue.waiters.length < permits ? queue.holders : queue.waiters).push(contender);
  }
  return [...queues.values()].sort((a, b) => (a.name < b.name ? -1 : Number(a.name > b.name)));
}

function parseQueueName(name: string): Pick<LockStatus, "kind" | "name"> & { readonly permits: number } {
  if (name.startsWith(JOBS_PREFIX)) return { kind: "job", name: name.slice(JOBS_PREFIX.length), permits: 1 };
  if (name.startsWith(ONCE_PREFIX)) return { kind: "once", name: name.slice(ONCE_PREFIX.length), permits: 1 };
  const match = name.startsWith(SEMAPHORES_PREFIX) ? /^([^/]+)\/(\d+)$/.exec(name.slice(SEMAPHORES_PREFIX.length)) : null;
  if (match === null) return { kind: "lock", name, permits: 1 };
  const [, escaped = "", permits] = match;
  return { kind: "semaphore", name: escaped.replaceAll("%2F", "/").replaceAll("%25", "%"), permits: Number(permits) };
}
