/**
 * Lock keys, which `list` and `watch` omit by default. In etcd's recipe, a lock key is attached to a lease and ends in `/` and
 * that lease's ID. Nothing else marks it, so a program may write a key of this form only if it says that it knows.
 */

import {
  isNamedAfterItsLease,
  type KeyValue,
  keyValuesOf,
  leaseInName,
  MAX_TXN_OPS,
  rangeOp,
  WITH_LEASE_ONLY,
} from "../../protocol/index.js";
import type { WatchEvent } from "../../protocol/watch-client.js";
import { hasCode, invalid, isRefusal } from "../basics/errors.js";
import type { Calls } from "../calls/calls.js";
import { HttpError } from "../transport/channel.js";
import { type KeyRange, keyId, keyText } from "./keys.js";
import { txn } from "./kv.js";

/**
 * A proxy may reject requests briefly, for example with 404 while its routes change. These retries span a few seconds. They are
 * limited because a read-only proxy may reject every transaction.
 */
const MAX_PROXY_RETRIES = 10;

/** Options of calls that return a range of keys, or write a key. */
export interface LockKeyOptions {
  /**
   * A lock key ends in `/` and the hexadecimal ID of its own lease. Without this option, reading a range omits such keys, and
   * writing one fails with code `invalidArgument`.
   */
  readonly includeLockKeys?: boolean | undefined;
}

/** A watch or listing of a single key never omits that key. */
export function omitsLockKeys({ rangeEnd }: KeyRange, { includeLockKeys = false }: LockKeyOptions): boolean {
  return rangeEnd.length > 0 && !includeLockKeys;
}

export function checkVisible(write: Pick<KeyValue, "key" | "lease">): void {
  if (isNamedAfterItsLease(write))
    throw invalid(
      `the key "${keyText(write.key)}" ends in its own lease ID, like a lock key, so list, scan, watch and mirror would omit it: name the key differently, or pass includeLockKeys: true to this write and to those reads`,
    );
}

/** Removes lock keys from a watch, so that it agrees with `list` at every revision. A deletion does not carry the key's lease. */
export class LockKeyFilter {
  readonly #calls: Calls;
  readonly #signal: AbortSignal | undefined;
  /** False if the watch started without a listing, in which case lock keys may exist that the filter has not seen. */
  readonly #hasListing: boolean;
  /** The lock keys that currently exist, by `keyId`. */
  readonly #lockKeys = new Set<string>();

  constructor(calls: Calls, hasListing: boolean, signal: AbortSignal | undefined) {
    this.#calls = calls;
    this.#hasListing = hasListing;
    this.#signal = signal;
  }

  /** Whether a key is visible to the caller. Records the key if it is a lock key. */
  admits(keyValue: KeyValue): boolean {
    if (!isNamedAfterItsLease(keyValue)) return true;
    this.#lockKeys.add(keyId(keyValue.key));
    return false;
  }

  async filter(events: readonly WatchEvent[]): Promise<readonly WatchEvent[]> {
    if (!this.#hasListing) await this.#lookUpUnseen(events);
    return events.flatMap((event) => {
      const { isDelete, keyValue } = event;
      if (leaseInName(keyValue.key) === null) return event;
      const wasLockKey = this.#lockKeys.delete(keyId(keyValue.key));
      if (isDelete) return wasLockKey ? [] : event;
      if (this.admits(keyValue)) return event;
      // A visible key that turns into a lock key disappears from `list`.
      return wasLockKey || keyValue.version === 1 ? [] : { isDelete: true, keyValue };
    });
  }

  /** Reads the previous state of the keys that may have been lock keys before the watch started. */
  async #lookUpUnseen(events: readonly WatchEvent[]): Promise<void> {
    const seen = new Set<string>();
    const unseen: KeyValue[] = [];
    for (const { isDelete, keyValue } of events) {
      if (leaseInName(keyValue.key) === null) continue;
      const id = keyId(keyValue.key);
      const dependsOnPast = isDelete || (keyValue.version > 1 && isNamedAfterItsLease(keyValue));
      if (dependsOnPast && !seen.has(id) && !this.#lockKeys.has(id)) unseen.push(keyValue);
      seen.add(id);
    }
    for (let start = 0; start < unseen.length; start += MAX_TXN_OPS) {
      const success = unseen
        .slice(start, start + MAX_TXN_OPS)
        .map(({ key, modRevision }) => rangeOp({ ...WITH_LEASE_ONLY, key, revision: modRevision - 1 }));
      let retries = 0;
      try {
        const { response } = await txn(this.#calls, { success }, "read", {
          signal: this.#signal,
          timeoutMs: Number.POSITIVE_INFINITY,
          alsoRetry: (error) => error instanceof HttpError && ++retries <= MAX_PROXY_RETRIES,
        });
        for (const found of response.responses.flatMap(keyValuesOf)) this.admits(found);
      } catch (error) {
        // If the lookup is impossible, let the events through: reporting a lock key's deletion is safer than hiding a data key's.
        if (!hasCode(error, "compacted") && !isRefusal(error)) throw error;
      }
    }
  }
}
