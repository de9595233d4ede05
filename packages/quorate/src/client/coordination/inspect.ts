/** Lists the locks and leaders of a cluster, with the processes that hold them. */
import {
  type Contender,
  groupLocks,
  HOLDERS_PREFIX,
  hasHolderRecords,
  holderRecordKey,
  isNamedAfterItsLease,
  isNotAttachedTo,
  JOBS_PREFIX,
  type KeyValue,
  keyValuesOf,
  LOCK_KINDS,
  type LockStatus,
  leaseInName,
  MAX_TXN_OPS,
  ONCE_PREFIX,
  parseHolderRecord,
  rangeOp,
  semaphorePrefix,
} from "../../protocol/index.js";
import { hasCode } from "../basics/errors.js";
import type { Calls, RequestOptions } from "../calls/calls.js";
import { readPages } from "../data/entries.js";
import { keyText, rangeOf } from "../data/keys.js";
import { txn } from "../data/kv.js";

/**
 * Lists the holders and waiters of all locks, elections and semaphores whose name starts with `prefix`. Nothing indexes lock
 * keys, so this reads the name of every key with that prefix.
 */
export async function listLocks(calls: Calls, prefix = "", options: RequestOptions = {}): Promise<LockStatus[]> {
  const prefixes = prefix === "" ? [""] : [prefix, JOBS_PREFIX + prefix, ONCE_PREFIX + prefix, semaphorePrefix(prefix)];
  const locks = groupLocks(await findLockKeys(calls, prefixes, options), keyText);
  const selected = locks.filter(({ name }) => name.startsWith(prefix));
  return await withOwners(calls, selected, options);
}

/** The queues with exactly this name, without their owners, and the keys from which they were read. */
export async function locksNamed(
  calls: Calls,
  name: string,
  kind: LockStatus["kind"] | undefined,
  options: RequestOptions,
): Promise<{ readonly locks: LockStatus[]; readonly keys: KeyValue[] }> {
  const stored = { lock: name, semaphore: semaphorePrefix(name), once: ONCE_PREFIX + name, job: JOBS_PREFIX + name };
  const kinds = kind === undefined ? LOCK_KINDS : [kind];
  const prefixes = kinds.map((each) => `${stored[each]}/`);
  const keys = await findLockKeys(calls, prefixes, options);
  return { keys, locks: groupLocks(keys, keyText).filter((lock) => lock.name === name && kinds.includes(lock.kind)) };
}

/** Fills in the owners, unless the user may not read their records. */
export async function withOwners(calls: Calls, locks: readonly LockStatus[], options: RequestOptions): Promise<LockStatus[]> {
  const records = new Map<string, string>();
  try {
    if (locks.length > 0)
      for await (const { keyValues } of readPages(calls, rangeOf(HOLDERS_PREFIX), options))
        for (const { key, value } of keyValues) records.set(keyText(key), keyText(value));
  } catch (error) {
    if (!hasCode(error, "permissionDenied")) throw error;
  }
  const owned = (each: Contender): Contender => ({ ...each, owner: parseHolderRecord(records.get(holderRecordKey(each.lease))) });
  return locks.map((lock) =>
    hasHolderRecords(lock) ? { ...lock, holders: lock.holders.map(owned), waiters: lock.waiters.map(owned) } : lock,
  );
}

async function findLockKeys(calls: Calls, prefixes: readonly string[], options: RequestOptions): Promise<KeyValue[]> {
  const found = new Map<string, KeyValue>();
  for (const each of prefixes) {
    try {
      for await (const { keyValues } of readPages(calls, rangeOf({ prefix: each }), { ...options, keysOnly: true }))
        for (const keyValue of await readLockKeys(calls, keyValues, options)) found.set(keyText(keyValue.key), keyValue);
    } catch (error) {
      // A user who only takes locks needs no permission for the keys of the other recipes.
      if (each === prefixes[0] || !hasCode(error, "permissionDenied")) throw error;
    }
  }
  return [...found.values()];
}

/** etcd 3.7 omits leases from a `keys_only` listing. Comparisons rule out ordinary data without transferring its values. */
async function readLockKeys(calls: Calls, listed: readonly KeyValue[], options: RequestOptions): Promise<KeyValue[]> {
  const named = listed.filter(({ key }) => leaseInName(key) !== null);
  const found: KeyValue[] = [];
  for (let start = 0; start < named.length; start += MAX_TXN_OPS) {
    const keys = named.slice(start, start + MAX_TXN_OPS).map(({ key }) => key);
    const compare = keys.map((key) => isNotAttachedTo(key, leaseInName(key) ?? 0n));
    const { response } = await txn(calls, { compare, failure: keys.map((key) => rangeOp({ key })) }, "read", options);
    found.push(...response.responses.flatMap(keyValuesOf).filter(isNamedAfterItsLease));
  }
  return found;
}
