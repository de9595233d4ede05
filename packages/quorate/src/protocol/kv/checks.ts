/**
 * Validates requests without looking at the store's contents, as etcd does before it proposes them (api/v3rpc/key.go). The
 * services call these checks to reject a request early. The state machine repeats them, because it must not trust whoever wrote
 * the log entry.
 */
import {
  DUPLICATE_KEY,
  EMPTY_KEY,
  INVALID_SORT_OPTION,
  KEY_NOT_FOUND,
  LEASE_PROVIDED,
  type StoreFault,
  TOO_MANY_OPERATIONS,
  VALUE_PROVIDED,
} from "../faults.js";
import { keyFromBytes } from "../keys.js";
import {
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  SortOrder,
  SortTarget,
  type TxnRequest,
} from "./messages.js";

/**
 * The maximum number of comparisons, and of operations per branch (etcd's default). A nested transaction gets what its parent
 * leaves unused.
 */
export const MAX_TXN_OPS = 128;
/** The highest limit that a member can be configured with. It determines how the log is applied, so it must never change. */
export const HIGHEST_MAX_TXN_OPS = 65_536;

export function checkRangeRequest(request: RangeRequest): StoreFault | null {
  if (request.key.length === 0) return EMPTY_KEY;
  const { sortOrder, sortTarget } = request;
  const known =
    sortOrder >= SortOrder.NONE &&
    sortOrder <= SortOrder.DESCEND &&
    sortTarget >= SortTarget.KEY &&
    sortTarget <= SortTarget.VALUE;
  return known ? null : INVALID_SORT_OPTION;
}

export function checkPutRequest(request: PutRequest): StoreFault | null {
  if (request.key.length === 0) return EMPTY_KEY;
  if (request.ignoreValue && request.value.length > 0) return VALUE_PROVIDED;
  if (request.ignoreLease && request.lease !== 0n) return LEASE_PROVIDED;
  return null;
}

export function checkDeleteRangeRequest(request: DeleteRangeRequest): StoreFault | null {
  return request.key.length === 0 ? EMPTY_KEY : null;
}

export function checkTxnRequest(request: TxnRequest, maxTxnOps = MAX_TXN_OPS): StoreFault | null {
  return checkOperations(request, maxTxnOps) ?? checkBranch(request.success) ?? checkBranch(request.failure);
}

/** Whether no branch of a transaction writes. Such a transaction does not have to go through the log. */
export function isReadOnly({ success, failure }: TxnRequest): boolean {
  return [...success, ...failure].every((op) => op.kind === "range" || (op.kind === "txn" && isReadOnly(op.request)));
}

/** Whether a transaction can put something in any branch. */
export function mayPut({ success, failure }: TxnRequest): boolean {
  return [...success, ...failure].some((op) => op.kind === "put" || (op.kind === "txn" && mayPut(op.request)));
}

/**
 * Whether all reads of a transaction are serializable, and so may be stale. A transaction with only comparisons is linearizable.
 */
export function isSerializable({ success, failure }: TxnRequest): boolean {
  const ops = [...success, ...failure];
  return ops.length > 0 && ops.every((op) => op.kind === "range" && op.request.serializable);
}

function checkOperations(request: TxnRequest, maxTxnOps: number): StoreFault | null {
  const operations = Math.max(request.compare.length, request.success.length, request.failure.length);
  if (operations > maxTxnOps) return TOO_MANY_OPERATIONS;
  for (const compare of request.compare) if (compare.key.length === 0) return EMPTY_KEY;
  for (const branch of [request.success, request.failure]) {
    for (const op of branch) {
      const fault = checkOperation(op, maxTxnOps - operations);
      if (fault !== null) return fault;
    }
  }
  return null;
}

function checkOperation(op: RequestOp, maxTxnOps: number): StoreFault | null {
  switch (op.kind) {
    case "range":
      return checkRangeRequest(op.request);
    case "put":
      return checkPutRequest(op.request);
    case "deleteRange":
      return checkDeleteRangeRequest(op.request);
    case "txn":
      return checkOperations(op.request, maxTxnOps);
    case "empty":
      return KEY_NOT_FOUND;
  }
}

function checkBranch(branch: readonly RequestOp[]): StoreFault | null {
  // Only a put can conflict, and only with another write. Locks and most other transactions thus need no sets of keys.
  let puts = 0;
  let deletes = 0;
  let isNested = false;
  for (const { kind } of branch) {
    if (kind === "put") puts += 1;
    else if (kind === "deleteRange") deletes += 1;
    else if (kind === "txn") isNested = true;
  }
  if (!isNested && (puts === 0 || puts + deletes === 1)) return null;
  return effectsOf(branch) === null ? DUPLICATE_KEY : null;
}

/** What a branch may write: the keys it puts and the ranges it deletes. */
interface Effects {
  puts: Set<string>;
  deletes: Ranges;
}

/**
 * Returns null if a branch puts a key twice, or both puts and deletes it, because the result would then depend on the order of
 * operations within one revision. The branches of a nested transaction are mutually exclusive, so both may put the same key.
 *
 * Two quirks follow etcd, so that both accept the same requests. An unbounded delete (range_end is a zero byte) never counts as
 * overlapping. The deletes of a nested transaction are compared only with the puts of later sibling transactions and of the
 * enclosing level.
 */
function effectsOf(branch: readonly RequestOp[]): Effects | null {
  const effects: Effects = { puts: new Set(), deletes: new Ranges() };
  for (const op of branch) {
    if (op.kind === "deleteRange") effects.deletes.add(...rangeOf(op.request));
  }
  for (const op of branch) {
    if (op.kind === "txn" && !addNested(effects, op.request)) return null;
  }
  for (const op of branch) {
    if (op.kind !== "put") continue;
    const key = keyFromBytes(op.request.key);
    if (effects.puts.has(key) || effects.deletes.has(key)) return null;
    effects.puts.add(key);
  }
  return effects;
}

function addNested(effects: Effects, request: TxnRequest): boolean {
  const success = effectsOf(request.success);
  const failure = success === null ? null : effectsOf(request.failure);
  if (success === null || failure === null) return false;
  for (const nested of [success, failure]) {
    for (const key of nested.puts) {
      if (effects.puts.has(key) || effects.deletes.has(key)) return false;
    }
  }
  effects.puts = union(effects.puts, union(success.puts, failure.puts));
  effects.deletes = effects.deletes.with(success.deletes).with(failure.deletes);
  return true;
}

/** Adds the smaller set to the larger one, so that deep nesting does not copy everything at every level. */
function union(a: Set<string>, b: Set<string>): Set<string> {
  const [larger, smaller] = a.size >= b.size ? [a, b] : [b, a];
  for (const key of smaller) larger.add(key);
  return larger;
}

function rangeOf({ key, rangeEnd }: DeleteRangeRequest): readonly [string, string] {
  const start = keyFromBytes(key);
  return [start, rangeEnd.length === 0 ? `${start}\0` : keyFromBytes(rangeEnd)];
}

/** A set of keys, stored as sorted, disjoint ranges so that a lookup is a binary search. */
class Ranges {
  private readonly starts: string[] = [];
  private readonly ends: string[] = [];

  /** `end` is exclusive. A range that ends at or before its start is empty. */
  add(start: string, end: string): void {
    if (end <= start) return;
    // Ranges that touch the new one are merged into it.
    const first = countUntil(this.ends, start, false);
    const last = countUntil(this.starts, end, true);
    const from = first < last ? this.starts[first] : undefined;
    const to = first < last ? this.ends[last - 1] : undefined;
    this.starts.splice(first, last - first, from !== undefined && from < start ? from : start);
    this.ends.splice(first, last - first, to !== undefined && to > end ? to : end);
  }

  has(key: string): boolean {
    const index = countUntil(this.starts, key, true) - 1;
    const end = this.ends[index];
    return end !== undefined && key < end;
  }

  /** Returns the union, modifying the larger of the two sets in place. */
  with(other: Ranges): Ranges {
    const [larger, smaller] = this.starts.length >= other.starts.length ? [this, other] : [other, this];
    smaller.starts.forEach((start, index) => {
      larger.add(start, smaller.ends[index] ?? start);
    });
    return larger;
  }
}

/** Counts the sorted keys that are less than `key`, or less than or equal to it with `orEqual`. */
function countUntil(keys: readonly string[], key: string, orEqual: boolean): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const each = keys[middle] ?? "";
    if (each < key || (orEqual && each === key)) low = middle + 1;
    else high = middle;
  }
  return low;
}
