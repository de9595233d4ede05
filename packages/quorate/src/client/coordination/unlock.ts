/** Evicts one holder of a lock, by deleting its key. The holder watches that key (own-key.ts). */
import { deleteOp, isAtRevision, type LockStatus } from "../../protocol/index.js";
import { describeValue, invalid } from "../basics/errors.js";
import type { Calls, RequestOptions } from "../calls/calls.js";
import { keyText } from "../data/keys.js";
import { txn } from "../data/kv.js";
import { locksNamed } from "./inspect.js";

/** Options of `store.unlock`. */
export interface UnlockOptions extends RequestOptions {
  /** Only needed if, for example, a lock and a semaphore have the same name, and their holders have the same token. */
  readonly kind?: LockStatus["kind"] | undefined;
}

/**
 * Resolves with whether the holder was evicted. Its lease is not revoked: another client's lease can have data and other locks
 * attached, and a revocation cannot be made conditional.
 */
export async function unlock(calls: Calls, name: string, token: number, { kind, ...options }: UnlockOptions): Promise<boolean> {
  if (!Number.isSafeInteger(token) || token < 1)
    throw invalid(`unlock("${name}") was given the token ${describeValue(token)}: pass the holder's token, as locks() lists it`);
  for (;;) {
    const { locks, keys } = await locksNamed(calls, name, kind, options);
    const matches = locks.filter(({ holders }) => holders.some((each) => each.token === token));
    const kinds = matches.map((each) => each.kind).join(" and as a ");
    if (matches.length > 1) throw invalid(`"${name}" has a holder with token ${token} as a ${kinds}: specify the kind`);
    const wanted = matches[0]?.holders.find((each) => each.token === token);
    const holder = keys.find(({ key }) => keyText(key) === wanted?.key);
    if (holder === undefined) return false;
    // A holder remains one for as long as its key exists. Any change could turn the key into data, or into a later holder's key.
    const request = { compare: [isAtRevision(holder.key, holder.modRevision)], success: [deleteOp({ key: holder.key })] };
    if ((await txn(calls, request, "write", options)).response.succeeded) return true;
  }
}
