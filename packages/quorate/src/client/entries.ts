/** Stored entries with decoded values. */
import type { KeyValue } from "../protocol/index.js";
import type { Calls, RequestOptions } from "./calls.js";
import type { Codec } from "./codec.js";
import { StoreError } from "./errors.js";
import { type KeyRange, keyAfter, keyBytes, keyText } from "./keys.js";
import { range } from "./kv.js";
import type { Lease } from "./lease.js";
import { type LockKeyOptions, warnIfOmitted } from "./lock-keys.js";
import { warnOnce } from "./warnings.js";

/** A key with its value and revisions. */
export interface Entry<Value> {
  readonly key: string;
  readonly value: Value;
  /** The revision at which the key was last modified. */
  readonly revision: number;
  /** The revision at which the key was created. */
  readonly createRevision: number;
  /** The number of writes to the key since it was created, starting at 1. */
  readonly version: number;
}

/** Options of read requests. */
export interface ReadOptions extends RequestOptions {
  /** Reads from the member's local state without contacting the leader (a serializable read). The result may be out of date. */
  readonly stale?: boolean | undefined;
}

/** Options of `store.list`. */
export interface ListOptions extends ReadOptions, LockKeyOptions {}

/** The fields of a put request. */
export function toWrite<Value>(
  codec: Codec<Value>,
  key: string,
  value: Value,
  lease: Lease | undefined,
): Pick<KeyValue, "key" | "value" | "lease"> {
  const write = { key: keyBytes(key), value: encodeValue(codec, key, value), lease: lease?.id ?? 0n };
  if (lease && lease.id === undefined)
    warnOnce("the option lease is ignored, so the key does not expire: pass the object that `await store.lease()` returns");
  warnIfOmitted(write);
  return write;
}

function encodeValue<Value>(codec: Codec<Value>, key: string, value: Value): Uint8Array {
  try {
    return codec.encode(value);
  } catch (error) {
    throw new StoreError("badValue", `the value for "${key}" cannot be encoded: ${messageOf(error)}`, { cause: error });
  }
}

export function toEntry<Value>(codec: Codec<Value>, { key, value, ...revisions }: KeyValue): Entry<Value> {
  const name = keyText(key);
  const { modRevision: revision, createRevision, version } = revisions;
  try {
    return { key: name, value: codec.decode(value), revision, createRevision, version };
  } catch (error) {
    const why = `the value of "${name}", written at revision ${revision}, cannot be decoded: ${messageOf(error)}`;
    throw new StoreError("badValue", why, { cause: error });
  }
}

export interface Page {
  readonly keyValues: readonly KeyValue[];
  /** The same for all pages. */
  readonly revision: number;
  readonly clusterId: bigint;
}

const FIRST_KEYS = 100;
const MAX_PAGE_KEYS = 10_000;
const PAGE_BYTES = 4 * 1024 * 1024;

export interface PageOptions extends ReadOptions {
  readonly keysOnly?: boolean | undefined;
}

/** Reads a range at one revision, in pages of bounded size. */
export async function* readPages(
  calls: Calls,
  { key, rangeEnd }: KeyRange,
  { stale = false, keysOnly = false, ...options }: PageOptions,
  at = 0,
): AsyncGenerator<Page, void> {
  let start = key;
  let limit = FIRST_KEYS;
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
  }
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
