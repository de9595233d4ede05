/**
 * Reads a range (etcd server/etcdserver/txn/range.go). A read first selects references. They are converted to bytes
 * afterwards, so that a transaction can continue to write before its response is encoded.
 *
 * `count` is the number of keys in the range, regardless of limit and filters. `more` says that the limit cut something off.
 * Without an order, the limit is applied before sorting by anything but the key, as in etcd. Equal elements stay sorted by key
 * (etcd leaves their order open).
 *
 * A range may have a million keys and take a second, so everything works in steps (steps.ts). Writes between two steps are not
 * visible: the read stays at its revision, and fails as compacted if that is compacted meanwhile.
 */
import { COMPACTED, FUTURE_REVISION, RESPONSE_TOO_LARGE, type StoreFault } from "../../protocol/faults.js";
import { compareBytes, isOpenEnd, keyFromBytes } from "../../protocol/keys.js";
import { type RangeRequest, SortOrder, SortTarget } from "../../protocol/kv/messages.js";
import { varintSize, type WireWriter } from "../../protocol/wire-format.js";
import { sorting } from "../sorting.js";
import { STEP_KEYS, type Steps } from "../steps.js";
import { entryReference, isTombstoneEntry } from "./history.js";
import { NO_SLOT } from "./key-index.js";
import type { IndexPage } from "./key-order.js";
import type { MvccStore } from "./mvcc.js";
import { valueField } from "./record-fields.js";
import { NO_RECORD, RecordCursor } from "./records.js";

/**
 * The maximum number of keys in all responses to one command or read. It bounds memory, and is far more than a client can handle.
 */
export const MAX_SELECTED_KEYS = 1 << 24;

/** The list of a long range grows by this factor. */
const GROWTH = 6;

/** How many bytes one step writes. */
const STEP_BYTES = 1 << 20;

/** The result of a read before it is encoded. Valid until its revision is compacted. */
export interface Selection {
  readonly references: readonly number[];
  readonly count: number;
  readonly more: boolean;
  /** The revision that was read. */
  readonly readRevision: number;
  /** For the header: the current revision, even if an older one was read. */
  readonly revision: number;
  readonly keysOnly: boolean;
}

/** Resolves the revision of a request, and rejects a compacted or future one. */
function checkRevision(store: MvccStore, revision: number, current: number): StoreFault | null {
  if (revision > current) return FUTURE_REVISION;
  return revision > 0 && revision < store.compactedRevision ? COMPACTED : null;
}

/**
 * The request has been checked (checkRangeRequest). `current` is the latest revision that this read may see, and `budget` is how
 * many keys it may select.
 */
export function* selectingRange(
  store: MvccStore,
  request: RangeRequest,
  current: number,
  budget = MAX_SELECTED_KEYS,
): Steps<Selection | StoreFault> {
  store.counts.ranges += 1;
  const fault = checkRevision(store, request.revision, current);
  if (fault !== null) return fault;
  const readRevision = request.revision > 0 ? request.revision : current;
  const { limit } = request;
  const filtered =
    request.minModRevision !== 0 ||
    request.maxModRevision !== 0 ||
    request.minCreateRevision !== 0 ||
    request.maxCreateRevision !== 0;
  const naturalOrder =
    request.sortOrder === SortOrder.NONE || (request.sortTarget === SortTarget.KEY && request.sortOrder === SortOrder.ASCEND);
  const fetch = request.countOnly ? 0 : limit > 0 && naturalOrder && !filtered ? limit + 1 : Number.POSITIVE_INFINITY;
  const found = yield* collecting(store, request.key, request.rangeEnd, readRevision, fetch, budget);
  if ("code" in found) return found;
  let { references } = found;
  if (filtered) {
    const passed = yield* filtering(store, references, request, readRevision);
    if ("code" in passed) return passed;
    references = passed;
  }
  const sorted = references.length < 2 ? references : yield* sortingRange(store, references, request, readRevision);
  if ("code" in sorted) return sorted;
  references = sorted;
  const more = limit > 0 && references.length > limit;
  if (more) references.length = limit;
  return { references, count: found.count, more, readRevision, revision: current, keysOnly: request.keysOnly };
}

interface Found {
  readonly references: number[];
  readonly count: number;
}

/**
 * The first `fetch` records of a range at a revision, sorted by key, and their total number. Returns an error if the budget is
 * exceeded or the revision compacted.
 */
export function* collecting(
  store: MvccStore,
  key: Uint8Array,
  rangeEnd: Uint8Array,
  revision: number,
  fetch: number,
  budget: number,
): Steps<Found | StoreFault> {
  const references: number[] = [];
  const low = keyFromBytes(key);
  if (rangeEnd.length === 0) {
    const slot = store.index.find(low);
    const reference = slot === NO_SLOT ? NO_RECORD : referenceAt(store, slot, revision);
    if (reference === NO_RECORD) return { references, count: 0 };
    if (fetch > 0) references.push(reference);
    return references.length > budget ? RESPONSE_TOO_LARGE : { references, count: 1 };
  }
  const open = isOpenEnd(rangeEnd);
  const high = open ? store.index.last() : keyFromBytes(rangeEnd);
  if (high === undefined || low > high) return { references, count: 0 };
  // If every key of the index exists, the tree can count without visiting each.
  const countable = Number.isFinite(fetch) && revision >= store.revision && store.tombstones === 0;
  const total = countable ? store.index.count(low, high, open) : null;
  let count = 0;
  for (let from = low; ;) {
    // Only the first page may be short. Later pages may include keys added since the read began, so they must be large enough to
    // outpace concurrent writes.
    const page = store.index.page(from, high, open, total !== null && from === low ? Math.min(STEP_KEYS, fetch) : STEP_KEYS);
    count = collectPage(store, page, revision, references, count, fetch);
    const kept = Math.min(count, fetch);
    if (kept > budget) return RESPONSE_TOO_LARGE;
    if (page.next === null || (total !== null && count >= fetch)) {
      references.length = kept;
      return { references, count: total ?? count };
    }
    from = page.next;
    // Grow the array explicitly: automatic growth copies it so often that it takes three times the memory.
    if (kept + STEP_KEYS > references.length)
      references.length = Math.max(kept, Math.min(GROWTH * kept, store.index.size, fetch, MAX_SELECTED_KEYS));
    yield;
    if (store.compactedRevision > revision) return COMPACTED;
  }
}

/** Adds the keys that existed at `revision` to the `before` that were found so far, and returns the new count. */
function collectPage(
  store: MvccStore,
  { slots, length }: IndexPage,
  revision: number,
  references: number[],
  before: number,
  fetch: number,
): number {
  let count = before;
  for (let position = 0; position < length; position += 1) {
    const reference = referenceAt(store, slots[position] as number, revision);
    if (reference === NO_RECORD) continue;
    if (count < fetch) references[count] = reference;
    count += 1;
  }
  return count;
}

/** The record of a slot's key at a revision, or NO_RECORD if the key did not exist then. */
function referenceAt(store: MvccStore, slot: number, revision: number): number {
  const newest = store.index.newestAt(slot);
  if (revision < store.revision) return store.at(newest, revision);
  return isTombstoneEntry(newest) ? NO_RECORD : entryReference(newest);
}

function* filtering(
  store: MvccStore,
  references: readonly number[],
  request: RangeRequest,
  revision: number,
): Steps<number[] | StoreFault> {
  const cursor = new RecordCursor();
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  const passes = (reference: number): boolean => {
    store.read(reference, cursor);
    const { modRevision, createRevision } = cursor;
    if (maxModRevision !== 0 && modRevision > maxModRevision) return false;
    if (minModRevision !== 0 && modRevision < minModRevision) return false;
    if (maxCreateRevision !== 0 && createRevision > maxCreateRevision) return false;
    return minCreateRevision === 0 || createRevision >= minCreateRevision;
  };
  const passed: number[] = [];
  for (const [index, reference] of references.entries()) {
    if (index > 0 && index % STEP_KEYS === 0) {
      yield;
      if (store.compactedRevision > revision) return COMPACTED;
    }
    if (passes(reference)) passed.push(reference);
  }
  return passed;
}

function* sortingRange(
  store: MvccStore,
  references: number[],
  { sortTarget, sortOrder }: RangeRequest,
  revision: number,
): Steps<number[] | StoreFault> {
  const descending = sortOrder === SortOrder.DESCEND;
  if (sortTarget === SortTarget.KEY) return descending ? references.reverse() : references;
  const sign = descending ? -1 : 1;
  if (sortTarget === SortTarget.VALUE) {
    const pairs = yield* reading(store, references, revision, (_cursor, reference) => store.keyValue(reference).value);
    if ("code" in pairs) return pairs;
    const sorted = yield* sorting(pairs, (a, b) => sign * compareBytes(a.by, b.by));
    return sorted.map((pair) => pair.reference);
  }
  const pairs = yield* reading(store, references, revision, ({ version, createRevision, modRevision }) =>
    sortTarget === SortTarget.VERSION ? version : sortTarget === SortTarget.CREATE ? createRevision : modRevision,
  );
  if ("code" in pairs) return pairs;
  const sorted = yield* sorting(pairs, (a, b) => sign * (a.by - b.by));
  return sorted.map((pair) => pair.reference);
}

interface Sortable<T> {
  readonly reference: number;
  readonly by: T;
}

function* reading<T>(
  store: MvccStore,
  references: readonly number[],
  revision: number,
  read: (cursor: RecordCursor, reference: number) => T,
): Steps<Sortable<T>[] | StoreFault> {
  const cursor = new RecordCursor();
  const pairs: Sortable<T>[] = [];
  for (const reference of references) {
    if (pairs.length % STEP_KEYS === STEP_KEYS - 1) {
      yield;
      if (store.compactedRevision > revision) return COMPACTED;
    }
    store.read(reference, cursor);
    pairs.push({ reference, by: read(cursor, reference) });
  }
  return pairs;
}

/**
 * Writes the response's protobuf without its header, by copying the stored bytes. The output of every step but the last is moved
 * to `chunks`. If `chunks` is null, everything stays in the writer.
 */
export function* writingSelection(
  store: MvccStore,
  writer: WireWriter,
  selection: Selection,
  chunks: Uint8Array[] | null,
): Steps<StoreFault | null> {
  const cursor = new RecordCursor();
  for (let next = 0; ;) {
    next = writeSome(store, writer, selection, next, cursor);
    if (next === selection.references.length) break;
    chunks?.push(writer.cut());
    yield;
    if (store.compactedRevision > selection.readRevision) return COMPACTED;
  }
  writer.boolField(3, selection.more);
  writer.int64Field(4, selection.count);
  return null;
}

/**
 * One step: writes records from position `from` on, and returns where the next step begins. A function of its own, because V8
 * optimises a function that is called repeatedly better than the loop of a generator that runs once.
 */
function writeSome(store: MvccStore, writer: WireWriter, selection: Selection, from: number, cursor: RecordCursor): number {
  const { references, keysOnly } = selection;
  const end = Math.min(from + STEP_KEYS, references.length);
  const start = writer.length;
  let next = from;
  for (; next < end && writer.length - start <= STEP_BYTES; next += 1) {
    store.read(references[next] ?? NO_RECORD, cursor);
    if (keysOnly) writeWithoutValue(writer, cursor);
    else writeRecord(writer, 2, cursor);
  }
  return next;
}

export function writeRecord(writer: WireWriter, field: number, cursor: RecordCursor): void {
  writer.alwaysWordsField(field, cursor.bytes, cursor.words, cursor.bodyStart, cursor.bodyLength);
}

function writeWithoutValue(writer: WireWriter, cursor: RecordCursor): void {
  const [start, end] = valueField(cursor);
  const message = writer.beginMessage(2);
  writer.raw(cursor.bytes, cursor.bodyStart, start);
  writer.raw(cursor.bytes, end, cursor.bodyStart + cursor.bodyLength);
  writer.endMessage(message);
}

/** The approximate length of `writeSelection`, so that a writer can start large enough. */
export function estimateBytes(store: MvccStore, selection: Selection): number {
  const cursor = new RecordCursor();
  const first = selection.references[0];
  if (first === undefined) return 16;
  store.read(first, cursor);
  const each = selection.keysOnly ? 64 : cursor.bodyLength + 1 + varintSize(cursor.bodyLength);
  // Allow some slack, because other records may have longer varints, and growing the buffer would copy everything.
  return 16 + Math.min((each + 4) * selection.references.length, 1 << 20);
}
