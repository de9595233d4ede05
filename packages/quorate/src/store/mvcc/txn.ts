/**
 * Writes and transactions (etcd server/etcdserver/txn). A transaction is planned before it writes. All comparisons, including
 * those of nested transactions, are evaluated against the state before it, and everything that could fail in the chosen branches
 * is checked. Then the writes are executed, and only then the response is encoded (outcome.ts).
 *
 * Ranges may have a million keys, so this works in steps (steps.ts).
 */
import {
  COMPACTED,
  FUTURE_REVISION,
  KEY_NOT_FOUND,
  LEASE_NOT_FOUND,
  RESPONSE_TOO_LARGE,
  type StoreFault,
} from "../../protocol/faults.js";
import { compareBytes, isOpenEnd, keyFromBytes } from "../../protocol/keys.js";
import {
  type Compare,
  CompareResult,
  CompareTarget,
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  type TxnRequest,
} from "../../protocol/kv/messages.js";
import { STEP_KEYS, type Steps } from "../steps.js";
import { entryReference, isTombstoneEntry } from "./history.js";
import { NO_SLOT } from "./key-index.js";
import type { IndexPage } from "./key-order.js";
import type { MvccStore } from "./mvcc.js";
import { estimateSizeInSteps, type Outcome } from "./outcome.js";
import { collecting, MAX_SELECTED_KEYS, selectingRange } from "./range.js";
import { NO_RECORD, RecordCursor } from "./records.js";

/** Whether a lease exists. A key can only be attached to an existing one. */
export type LeaseExists = (lease: bigint) => boolean;

/** How many more keys the response may contain. Beyond that, the response is dropped, but the writes still take effect. */
export interface Budget {
  left: number;
  passed: boolean;
}

export function createBudget(keys = MAX_SELECTED_KEYS): Budget {
  return { left: keys, passed: false };
}

/** The chosen branch, and the plans of the transactions in it, in order. */
interface Plan {
  readonly succeeded: boolean;
  readonly ops: readonly RequestOp[];
  readonly nested: readonly Plan[];
}

/** Checks a put, alone or in a transaction. The key was already checked, and in a transaction the rest too. */
export function checkPut(store: MvccStore, request: PutRequest, leaseExists: LeaseExists): StoreFault | null {
  if (request.lease !== 0n && !leaseExists(request.lease)) return LEASE_NOT_FOUND;
  return needsKey(request) && store.latest(keyFromBytes(request.key)) === NO_RECORD ? KEY_NOT_FOUND : null;
}

function needsKey(request: PutRequest): boolean {
  return request.ignoreValue || request.ignoreLease;
}

export function executePut(store: MvccStore, request: PutRequest): Outcome {
  const key = keyFromBytes(request.key);
  let { value, lease } = request;
  let previous = NO_RECORD;
  if (needsKey(request) || request.prevKv) previous = store.latest(key);
  if (needsKey(request)) {
    const kept = store.keyValue(previous);
    if (request.ignoreValue) value = kept.value;
    if (request.ignoreLease) lease = kept.lease;
  }
  store.put(key, request.key, value, lease);
  store.counts.puts += 1;
  return { kind: "put", bytes: 0, previous: request.prevKv ? previous : NO_RECORD, revision: store.revision };
}

export function* deletingRange(store: MvccStore, request: DeleteRangeRequest, budget: Budget): Steps<Outcome> {
  store.counts.deletes += 1;
  const previous: number[] = [];
  let deleted = 0;
  const kept = request.prevKv ? previous : null;
  const low = keyFromBytes(request.key);
  if (request.rangeEnd.length === 0) {
    const slot = store.index.find(low);
    if (slot !== NO_SLOT) deleted = deletePage(store, { slots: [slot], length: 1, next: null }, kept, budget);
  } else {
    const open = isOpenEnd(request.rangeEnd);
    const high = open ? store.index.last() : keyFromBytes(request.rangeEnd);
    for (let from = low; high !== undefined && from <= high;) {
      const page = store.index.page(from, high, open, STEP_KEYS);
      deleted += deletePage(store, page, kept, budget);
      if (page.next === null) break;
      from = page.next;
      yield;
    }
  }
  return { kind: "deleteRange", bytes: yield* estimateSizeInSteps(store, previous), deleted, previous, revision: store.revision };
}

/** Returns how many keys existed, and adds their last versions to `previous`. A tombstone keeps its key's slot. */
function deletePage(store: MvccStore, { slots, length }: IndexPage, previous: number[] | null, budget: Budget): number {
  let deleted = 0;
  for (let position = 0; position < length; position += 1) {
    const slot = slots[position] as number;
    const newest = store.index.newestAt(slot);
    if (isTombstoneEntry(newest)) continue;
    deleted += 1;
    if (previous !== null) {
      if (budget.left === 0) budget.passed = true;
      else {
        budget.left -= 1;
        previous.push(entryReference(newest));
      }
    }
    store.deleteAt(slot);
  }
  return deleted;
}

/**
 * The request has been checked (checkTxnRequest). If this returns an error, nothing was written. `pinned`: for a transaction that
 * only reads, outside the log. All its reads use this revision, and it fails as compacted if that is compacted meanwhile.
 */
export function* executingTxn(
  store: MvccStore,
  request: TxnRequest,
  leaseExists: LeaseExists,
  budget: Budget,
  pinned: number | null = null,
): Steps<Outcome | StoreFault> {
  store.counts.txns += 1;
  const plan = yield* planning(store, request, pinned ?? store.currentRevision);
  if ("code" in plan) return plan;
  const fault = checkPlan(store, plan, leaseExists, pinned ?? store.currentRevision);
  return fault ?? (yield* executing(store, plan, budget, pinned));
}

function* planning(store: MvccStore, request: TxnRequest, revision: number): Steps<Plan | StoreFault> {
  let succeeded = true;
  for (const compare of request.compare) {
    const held = yield* comparing(store, compare, revision);
    if (typeof held !== "boolean") return held;
    succeeded = held;
    if (!succeeded) break;
  }
  const ops = succeeded ? request.success : request.failure;
  const nested: Plan[] = [];
  for (const op of ops) {
    if (op.kind !== "txn") continue;
    const plan = yield* planning(store, op.request, revision);
    if ("code" in plan) return plan;
    nested.push(plan);
  }
  return { succeeded, ops, nested };
}

/** Of several errors, the client gets the first in the order of the operations, as in etcd 3.6. */
function checkPlan(store: MvccStore, plan: Plan, leaseExists: LeaseExists, current: number): StoreFault | null {
  let next = 0;
  for (const op of plan.ops) {
    let fault: StoreFault | null = null;
    if (op.kind === "put") fault = checkPutInTxn(store, op.request, leaseExists);
    else if (op.kind === "range") fault = checkRangeInTxn(store, op.request, current);
    else if (op.kind === "txn") {
      const nested = plan.nested[next];
      next += 1;
      if (nested !== undefined) fault = checkPlan(store, nested, leaseExists, current);
    }
    if (fault !== null) return fault;
  }
  return null;
}

/** As in etcd, a transaction compares a negative revision literally, whereas a single range treats it as the latest. */
function checkRangeInTxn(store: MvccStore, { revision }: RangeRequest, current: number): StoreFault | null {
  if (revision === 0) return null;
  if (revision > current) return FUTURE_REVISION;
  return revision < store.compactedRevision ? COMPACTED : null;
}

/** The checks of `checkPut`, in a different order. */
function checkPutInTxn(store: MvccStore, request: PutRequest, leaseExists: LeaseExists): StoreFault | null {
  if (needsKey(request) && store.latest(keyFromBytes(request.key)) === NO_RECORD) return KEY_NOT_FOUND;
  return request.lease !== 0n && !leaseExists(request.lease) ? LEASE_NOT_FOUND : null;
}

function* executing(store: MvccStore, plan: Plan, budget: Budget, pinned: number | null): Steps<Outcome | StoreFault> {
  const outcomes: Outcome[] = [];
  let bytes = 0;
  let next = 0;
  for (const op of plan.ops) {
    let outcome: Outcome | StoreFault | null = null;
    if (op.kind === "range") outcome = yield* executingRange(store, op.request, budget, pinned ?? store.revision);
    else if (op.kind === "put") outcome = executePutInTxn(store, op.request);
    else if (op.kind === "deleteRange") outcome = yield* deletingRange(store, op.request, budget);
    else if (op.kind === "txn") {
      const nested = plan.nested[next];
      next += 1;
      if (nested !== undefined) outcome = yield* executing(store, nested, budget, pinned);
    }
    if (outcome === null) continue;
    if ("code" in outcome) return outcome;
    bytes += outcome.bytes;
    outcomes.push(outcome);
  }
  return { kind: "txn", bytes, succeeded: plan.succeeded, outcomes };
}

/** Null: the response was dropped. */
function* executingRange(
  store: MvccStore,
  request: RangeRequest,
  budget: Budget,
  current: number,
): Steps<Outcome | StoreFault | null> {
  if (budget.passed) return null;
  const selection = yield* selectingRange(store, request, current, budget.left);
  if ("code" in selection) {
    if (selection === COMPACTED) return selection;
    if (selection !== RESPONSE_TOO_LARGE) throw new Error(`a checked range failed: ${selection.message}`);
    budget.passed = true;
    return null;
  }
  budget.left -= selection.references.length;
  return { kind: "range", bytes: yield* estimateSizeInSteps(store, selection.references, selection.keysOnly), selection };
}

/**
 * A "from key on" deletion in the same transaction, which does not count as overlap (checks.ts), may have deleted the key whose
 * value or lease `ignore_value` or `ignore_lease` should keep. In this case etcd stops the whole server. Here the put writes what
 * it was given: an empty value and no lease.
 */
function executePutInTxn(store: MvccStore, request: PutRequest): Outcome {
  if (!needsKey(request) || store.latest(keyFromBytes(request.key)) !== NO_RECORD) return executePut(store, request);
  return executePut(store, { ...request, ignoreValue: false, ignoreLease: false });
}

/**
 * A comparison holds if it holds for every key in its range. For a missing key, versions, revisions and leases are zero, and a
 * comparison of values never holds.
 */
function* comparing(store: MvccStore, compare: Compare, revision: number): Steps<boolean | StoreFault> {
  const found = yield* collecting(
    store,
    compare.key,
    compare.rangeEnd,
    revision,
    Number.POSITIVE_INFINITY,
    Number.POSITIVE_INFINITY,
  );
  if ("code" in found) return found;
  if (found.references.length === 0)
    return compare.target !== CompareTarget.VALUE && holdsFor(compare.result, differenceFrom(compare, null, store, NO_RECORD));
  const cursor = new RecordCursor();
  for (const [index, reference] of found.references.entries()) {
    if (index > 0 && index % STEP_KEYS === 0) {
      yield;
      if (store.compactedRevision > revision) return COMPACTED;
    }
    store.read(reference, cursor);
    if (!holdsFor(compare.result, differenceFrom(compare, cursor, store, reference))) return false;
  }
  return true;
}

/** Negative if the stored value is less than the one in the comparison. */
function differenceFrom(compare: Compare, cursor: RecordCursor | null, store: MvccStore, reference: number): number {
  switch (compare.target) {
    case CompareTarget.VERSION:
      return (cursor?.version ?? 0) - compare.number;
    case CompareTarget.CREATE:
      return (cursor?.createRevision ?? 0) - compare.number;
    case CompareTarget.MOD:
      return (cursor?.modRevision ?? 0) - compare.number;
    case CompareTarget.VALUE:
      return cursor === null ? 0 : compareBytes(store.keyValue(reference).value, compare.value);
    case CompareTarget.LEASE: {
      const lease = cursor === null ? 0n : store.keyValue(reference).lease;
      return lease < compare.lease ? -1 : lease === compare.lease ? 0 : 1;
    }
    default:
      return 0;
  }
}

/** An unknown comparison result holds, as in etcd. */
function holdsFor(result: number, difference: number): boolean {
  switch (result) {
    case CompareResult.EQUAL:
      return difference === 0;
    case CompareResult.GREATER:
      return difference > 0;
    case CompareResult.LESS:
      return difference < 0;
    case CompareResult.NOT_EQUAL:
      return difference !== 0;
    default:
      return true;
  }
}
