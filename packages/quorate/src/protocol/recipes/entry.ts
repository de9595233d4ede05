/**
 * Joins a lock's queue and learns in the same request whether the lock was free. These are operations instead of whole
 * transactions, so that one transaction can carry those of many locks. It must not carry two for the same name: their keys would
 * have the same creation revision, and neither would wait for the other. For older clients, the same holds for nested names.
 */
import { type KeyValue, type RequestOp, type ResponseOp, SortOrder, SortTarget, type TxnRequest } from "../kv/messages.js";
import { putOp, rangeOp, txnRequest, wasCreatedAt } from "../kv/operations.js";
import { candidatesOf, leaseOfCandidate, WITH_LEASE_ONLY } from "./candidates.js";

export type Candidate = Pick<KeyValue, "key" | "value" | "lease">;

/** With more keys than this under its name, a lock needs further requests. */
const MAX_LISTED_KEYS = 16;

/** Lists the keys under the name, and then writes the candidate's key. A repetition keeps the key's creation revision. */
export function entry(name: Uint8Array, { key, value, lease }: Candidate): RequestOp[] {
  const { key: first, rangeEnd } = candidatesOf(name);
  return [
    rangeOp({ key: first, rangeEnd, ...WITH_LEASE_ONLY, limit: MAX_LISTED_KEYS }),
    putOp({ key, value, lease, prevKv: true }),
  ];
}

export interface Entered {
  readonly token: number;
  /** The number of keys that were under the name before. */
  readonly keysBefore: number;
  /** Those keys in any order, or null if there are too many to list. */
  readonly others: readonly KeyValue[] | null;
  /** None of them can be a candidate, so the lock is acquired. If false, it may still be free. */
  readonly isFirst: boolean;
}

/** Interprets the responses to `entry`. `revision` is that of their transaction. */
export function enteredOf(name: Uint8Array, [listing, put]: readonly ResponseOp[], revision: number): Entered {
  if (listing?.kind !== "range" || put?.kind !== "put") throw new Error("the response does not match the lock request");
  const { kvs, more, count } = listing.response;
  const isFirst = !more && kvs.every(({ key }) => leaseOfCandidate(name, key) === null);
  return { token: put.response.prevKv?.createRevision ?? revision, keysBefore: count, others: more ? null : kvs, isFirst };
}

/**
 * Writes the candidate's key only if no key exists under the name, and otherwise reads the oldest one. A caller that will not
 * wait thus stays out of the queue, where it would make a free lock look taken to the next such caller. `also` adds conditions
 * for the entry, and writes that happen with it.
 */
export function entryIfFree(name: Uint8Array, candidate: Candidate, also?: Pick<TxnRequest, "compare" | "success">): RequestOp {
  const range = candidatesOf(name);
  const oldest = rangeOp({ ...range, sortOrder: SortOrder.ASCEND, sortTarget: SortTarget.CREATE, limit: 1 });
  const isEmpty = { ...wasCreatedAt(range.key, 0), rangeEnd: range.rangeEnd };
  const compare = [isEmpty, ...(also?.compare ?? [])];
  const success = [putOp(candidate), ...(also?.success ?? [])];
  return { kind: "txn", request: txnRequest({ compare, success, failure: [oldest] }) };
}

/** Interprets the response to `entryIfFree`. `found` is the oldest key. */
export function conditionalOf(op: ResponseOp | undefined): { readonly succeeded: boolean; readonly found: KeyValue | undefined } {
  if (op?.kind !== "txn") throw new Error("the response does not match the lock request");
  const { succeeded, responses } = op.response;
  return { succeeded, found: responses[0]?.kind === "range" ? responses[0].response.kvs[0] : undefined };
}
