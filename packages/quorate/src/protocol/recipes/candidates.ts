/**
 * etcd's recipe for locks and elections, which is compatible across client libraries. Each candidate creates its own key under
 * the name, attached to its lease, and holds the lock once no older candidate is left. The key's creation revision is the fencing
 * token.
 *
 * Source: etcd's client/v3/concurrency (mutex.go, election.go).
 */

import { type KeyValue, SortOrder, SortTarget, type TxnRequest, type TxnResponse } from "../kv/messages.js";
import { deleteOp, isAtRevision, putOp, rangeOp, txnRequest, wasCreatedAt } from "../kv/operations.js";
import type { Decoded } from "../kv/response-codec.js";

const SLASH = 0x2f;
/** Sixteen digits and a sign. */
const MAX_ID_LENGTH = 17;

/**
 * Lists keys with their leases, but without their values. etcd 3.7 omits leases from `keys_only` responses, unless it has to read
 * the records in order to sort them by value. Without a sort order, it applies the limit first, so it reads no more than it lists.
 */
export const WITH_LEASE_ONLY = { keysOnly: true, sortTarget: SortTarget.VALUE };

/** `name/lease`, with the lease in hexadecimal. */
export function candidateKey(name: Uint8Array, lease: bigint): Uint8Array {
  return extended(name, SLASH, lease.toString(16));
}

function extended(name: Uint8Array, separator: number, ascii = ""): Uint8Array {
  const key = new Uint8Array(name.length + 1 + ascii.length);
  key.set(name);
  key[name.length] = separator;
  for (let at = 0; at < ascii.length; at += 1) key[name.length + 1 + at] = ascii.charCodeAt(at);
  return key;
}

/**
 * Parses the lease ID in the last segment of a key, as `candidateKey` writes it. Returns null if the segment is not a lease ID.
 */
export function leaseInName(key: Uint8Array): bigint | null {
  const start = key.lastIndexOf(SLASH) + 1;
  if (start === 0 || key.length - start > MAX_ID_LENGTH) return null;
  const [, sign, digits] = /^(-?)([1-9a-f][0-9a-f]*)$/.exec(String.fromCharCode(...key.subarray(start))) ?? [];
  if (digits === undefined) return null;
  const id = sign === "-" ? -BigInt(`0x${digits}`) : BigInt(`0x${digits}`);
  return id === BigInt.asIntN(64, id) ? id : null;
}

/** Whether the key is a candidate for a lock of any name. */
export function isNamedAfterItsLease({ key, lease }: Pick<KeyValue, "key" | "lease">): boolean {
  return lease !== 0n && leaseInName(key) === lease;
}

/** The lease ID that a key under the name would have if it were a candidate, or null if the key cannot be a candidate. */
export function leaseOfCandidate(name: Uint8Array, key: Uint8Array): bigint | null {
  return key.lastIndexOf(SLASH) === name.length ? leaseInName(key) : null;
}

/** Whether a key below the name is certainly a candidate. It must have been read with its lease. */
export function isCandidate(name: Uint8Array, { key, lease }: KeyValue): boolean {
  return leaseOfCandidate(name, key) === lease;
}

/** The range with the keys of all candidates. */
export function candidatesOf(name: Uint8Array): { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } {
  return { key: extended(name, SLASH), rangeEnd: extended(name, SLASH + 1) };
}

/**
 * Writes and reads the key of a candidate whose lease other calls may share. It overwrites an existing key, so that the key's version
 * counts the calls that rely on it, and no earlier call's cleanup deletes it. The response omits the value, so that a session can
 * record it.
 */
export function candidacy(key: Uint8Array, value: Uint8Array, lease: bigint): TxnRequest {
  return txnRequest({ success: [putOp({ key, value, lease }), rangeOp({ key, keysOnly: true })] });
}

/** Reads the newest key that is older than the candidate's. It avoids `keys_only`, because etcd 3.7 then omits the lease. */
export function turnQuestion(name: Uint8Array, key: Uint8Array, token: number): TxnRequest {
  const youngestBefore = {
    ...candidatesOf(name),
    maxCreateRevision: token - 1,
    sortOrder: SortOrder.DESCEND,
    sortTarget: SortTarget.CREATE,
    limit: 1,
  };
  return txnRequest({ success: [rangeOp(youngestBefore), rangeOp({ key, keysOnly: true })] });
}

export type Turn =
  | { readonly is: "now" }
  /** The candidate's key was deleted, or its lease has expired. */
  | { readonly is: "over" }
  /** The candidate must wait at least until the key `for` is deleted. */
  | { readonly is: "waits"; readonly for: Uint8Array }
  /** The preceding key may be ordinary data, on which etcd's own clients would block. candidate-search.ts resolves this case. */
  | { readonly is: "unknown" };

/** Interprets the response to `turnQuestion`. */
export function turnOf({ response }: Decoded<TxnResponse>, name: Uint8Array, token: number): Turn {
  const [before, own] = response.responses.map((each) => (each.kind === "range" ? each.response.kvs[0] : undefined));
  if (own?.createRevision !== token) return { is: "over" };
  if (before === undefined) return { is: "now" };
  return isCandidate(name, before) ? { is: "waits", for: before.key } : { is: "unknown" };
}

/** The transaction that leaves the queue or releases the lock. */
export function withdrawal(key: Uint8Array, token: number): TxnRequest {
  return txnRequest({ compare: [wasCreatedAt(key, token)], success: [deleteOp({ key })] });
}

/** Like `withdrawal`, but only if the key has not been overwritten since it was created. */
export function withdrawalOfUntouched(key: Uint8Array, token: number): TxnRequest {
  return txnRequest({ compare: [isAtRevision(key, token)], success: [deleteOp({ key })] });
}
