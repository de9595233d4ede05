/** Stored entries with decoded values. */
import { types } from "node:util";
import { isNamedAfterItsLease, type KeyValue } from "../../protocol/index.js";
import { nextTurn } from "../basics/clock.js";
import { type Codec, isPending, validationOf } from "../basics/codec.js";
import { StoreError } from "../basics/errors.js";
import type { Calls, RequestOptions } from "../calls/calls.js";
import type { LifetimeOptions } from "./expiring-keys.js";
import { contains, type KeyRange, keyAfter, keyBytes, keyText } from "./keys.js";
import { range } from "./kv.js";
import { checkVisible, type LockKeyOptions, omitsLockKeys } from "./lock-keys.js";

/** A key with its value and revisions. */
export interface Entry<Value> {
  readonly key: string;
  readonly value: Value;
  /** The revision at which the key was last modified. It is 0 for a write of the current transaction. */
  readonly revision: number;
  /** The revision at which the key was created, or 0 if the current transaction creates it. */
  readonly createRevision: number;
  /** The number of writes to the key since it was created, starting at 1. */
  readonly version: number;
}

/** Options of read requests. */
export interface ReadOptions extends RequestOptions {
  /** Reads from the member's local state without contacting the leader (a serializable read). The result may be out of date. */
  readonly stale?: boolean | undefined;
}

/** Options of `transaction.list`. */
export interface LimitOptions extends LockKeyOptions {
  /** Returns only the first entries, up to this many. */
  readonly limit?: number | undefined;
}

/** A stored value that the codec cannot decode. */
export interface BadValue {
  readonly key: string;
  /** The stored value. */
  readonly bytes: Uint8Array;
  /** The revision at which it was written. Pass it to `compareAndSwap` to repair the key. */
  readonly revision: number;
  /** The error with which the call would have failed. */
  readonly error: StoreError;
}

/** How a call that reads many keys handles values that the codec cannot decode. */
export interface BadValueOptions {
  /**
   * Skips such values instead of failing, and reports each to this function. If it returns a promise, the call waits for it.
   *
   * ```ts
   * await store.list("users/", { onBadValue: ({ key, error }) => console.warn(key, error.message) });
   * ```
   */
  readonly onBadValue?: ((bad: BadValue) => unknown) | undefined;
}

/** Options of `store.list`. */
export interface ListOptions extends ReadOptions, LimitOptions, BadValueOptions {}

/** Options of `store.scan`. `timeoutMs` applies to each page. */
export interface ScanOptions extends ListOptions {
  /** Skips the keys up to and including this one. To continue an earlier scan, pass its last key. */
  readonly startAfter?: string | undefined;
}

/** The fields of a put request. */
export type Write = Pick<KeyValue, "key" | "value" | "lease">;

/** The write must not be sent before `validated` has resolved. It is null unless the codec's schema is asynchronous. */
export function toWrite<Input>(
  codec: Codec<unknown, Input>,
  key: string,
  value: Input,
  options: (LifetimeOptions & LockKeyOptions) | undefined,
): { readonly write: Write; readonly validated: Promise<unknown> | null } {
  const write = { key: keyBytes(key), value: encodeValue(codec, key, value), lease: options?.lease?.id ?? 0n };
  if (options?.includeLockKeys !== true) checkVisible(write);
  return { write, validated: validateWrite(codec, key, write.value, value) };
}

/** The codec's own message stays in `cause`, because it may quote the value, and applications log our messages. */
function badValue(message: string, cause: unknown): StoreError {
  return new StoreError("badValue", `${message}. The error's cause has the codec's reason`, { cause });
}

function encodeValue<Input>(codec: Codec<unknown, Input>, key: string, value: Input): Uint8Array {
  try {
    const bytes = validationOf(codec)?.serialize(value) ?? codec.encode(value);
    if (types.isUint8Array(bytes)) return bytes;
    throw new TypeError(`the codec returned ${typeof bytes}, but must return a Uint8Array`);
  } catch (error) {
    throw badValue(`the value for "${key}" cannot be encoded`, error);
  }
}

/** Throws, or returns a promise that rejects, if the codec could not read the bytes back. */
export function validateWrite(
  codec: Codec<unknown, never>,
  key: string,
  bytes: Uint8Array,
  value: unknown,
): Promise<unknown> | null {
  const validation = validationOf(codec);
  if (validation === undefined) return null;
  const fail = (error: unknown): never => {
    throw badValue(`the value for "${key}" is invalid`, error);
  };
  try {
    const result = validation.check(bytes, value);
    if (!isPending(result)) return null;
    const validated = Promise.resolve(result).catch(fail);
    // A transaction may be abandoned before it awaits this.
    validated.catch(() => undefined);
    return validated;
  } catch (error) {
    return fail(error);
  }
}

/** Returns a promise only if the codec's schema is asynchronous. */
export function toEntry<Value>(codec: Codec<Value, never>, keyValue: KeyValue): Entry<Value> | Promise<Entry<Value>> {
  const { modRevision: revision, createRevision, version } = keyValue;
  const key = keyText(keyValue.key);
  const entryOf = ({ value }: { readonly value: Value }): Entry<Value> => ({ key, value, revision, createRevision, version });
  const fail = (error: unknown): never => {
    const remedy = "overwrite or delete the key, or skip it with the option onBadValue of list, scan and watch";
    throw badValue(`the value of "${key}", written at revision ${revision}, cannot be decoded: ${remedy}`, error);
  };
  try {
    const decoded = validationOf(codec)?.decode(keyValue.value) ?? { value: codec.decode(keyValue.value) };
    return isPending(decoded) ? decoded.then(entryOf, fail) : entryOf(decoded);
  } catch (error) {
    return fail(error);
  }
}

/** Like `toEntry`. With `onBadValue`, a value that cannot be decoded is reported there, and the result is null. */
export function toEntryOrSkip<Value>(
  codec: Codec<Value, never>,
  keyValue: KeyValue,
  { onBadValue }: BadValueOptions,
): Entry<Value> | Promise<Entry<Value> | null> {
  if (onBadValue === undefined) return toEntry(codec, keyValue);
  const skip = async (error: unknown): Promise<null> => {
    const { key, value, modRevision: revision } = keyValue;
    await onBadValue({ key: keyText(key), bytes: Uint8Array.from(value), revision, error: error as StoreError });
    return null;
  };
  try {
    const entry = toEntry(codec, keyValue);
    return isPending(entry) ? entry.catch(skip) : entry;
  } catch (error) {
    return skip(error);
  }
}

export interface Page {
  readonly keyValues: readonly KeyValue[];
  /** The same for all pages. */
  readonly revision: number;
  readonly clusterId: bigint;
}

const FIRST_KEYS = 100;
/** Encoding or decoding a page blocks the event loop, so pages are small. */
const MAX_PAGE_KEYS = 2000;
const PAGE_BYTES = 4 * 1024 * 1024;

export interface PageOptions extends ReadOptions {
  readonly keysOnly?: boolean | undefined;
  /** How many more keys the caller needs. The next page is sized for that. */
  readonly wanted?: () => number;
}

/** Reads a range at one revision, in pages of bounded size. */
export async function* readPages(
  calls: Calls,
  { key, rangeEnd }: KeyRange,
  { stale = false, keysOnly = false, wanted, ...options }: PageOptions,
  at = 0,
): AsyncGenerator<Page, void> {
  let start = key;
  let limit = Math.min(FIRST_KEYS, wanted?.() ?? FIRST_KEYS);
  let revision = at;
  for (;;) {
    const request = { key: start, rangeEnd, limit, revision, keysOnly, serializable: stale };
    const { header, response } = await range(calls, request, options);
    if (revision === 0) revision = header.revision;
    const { kvs, more } = response;
    yield { keyValues: kvs, revision, clusterId: header.clusterId };
    const last = kvs.at(-1);
    if (!more || last === undefined) return;
    start = keyAfter(last.key);
    const bytes = kvs.reduce((sum, each) => sum + each.key.length + each.value.length, 1);
    limit = Math.max(1, Math.min(MAX_PAGE_KEYS, Math.floor((PAGE_BYTES / bytes) * kvs.length)));
    if (wanted !== undefined) limit = Math.min(limit, Math.max(wanted(), FIRST_KEYS));
    // An embedded store may respond without returning to the event loop.
    await nextTurn(calls.clock);
  }
}

/**
 * Like `readPages`, but omits lock keys unless the options include them, and stops at the options' limit. `skipped` is the number
 * of keys that the caller has discarded so far, which do not count toward the limit.
 */
export async function* readVisiblePages(
  calls: Calls,
  keyRange: KeyRange,
  options: ListOptions,
  at = 0,
  skipped = (): number => 0,
): AsyncGenerator<Page, void> {
  const omits = omitsLockKeys(keyRange, options);
  const { stale, signal, timeoutMs, limit = Number.POSITIVE_INFINITY } = options;
  let yielded = 0;
  const left = (): number => limit - yielded + skipped();
  // A request with the limit 0 would have no limit.
  for await (const page of readPages(calls, keyRange, { stale, signal, timeoutMs, wanted: () => Math.max(left(), 1) }, at)) {
    const visible = page.keyValues.filter((each) => !(omits && isNamedAfterItsLease(each)));
    do {
      const keyValues = visible.splice(0, left());
      yielded += keyValues.length;
      yield { ...page, keyValues };
      if (left() === 0) return;
    } while (visible.length > 0);
  }
}

/** The part of the range after this key, or null if nothing is left of it. */
export function rangeAfter({ key, rangeEnd }: KeyRange, startAfter: string | undefined): KeyRange | null {
  if (startAfter === undefined) return { key, rangeEnd };
  const start = keyAfter(new TextEncoder().encode(startAfter));
  if (Buffer.compare(start, key) <= 0) return { key, rangeEnd };
  return contains({ key, rangeEnd }, start) ? { key: start, rangeEnd } : null;
}
