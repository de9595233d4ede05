/**
 * Optimistic transactions. The function reads from one revision of the store and buffers its writes. The writes are committed
 * atomically, and only if nothing that the function read has changed. Otherwise the function runs again.
 */
import { deleteOp, isAtRevision, isOlderThan, type KeyValue, putOp } from "../../protocol/index.js";
import { checkEncoding } from "../basics/arguments.js";
import { readCallOptions } from "../basics/call-options.js";
import type { Codec } from "../basics/codec.js";
import { StoreError } from "../basics/errors.js";
import { type Calls, DEFAULT_TIMEOUT_MS, pauses, type RequestOptions } from "../calls/calls.js";
import { type Entry, type LimitOptions, readVisiblePages, toEntry, toWrite } from "./entries.js";
import { type ExpiringKeys, type LifetimeOptions, ttlSecondsOf } from "./expiring-keys.js";
import { type KeyRange, type Keys, keyAfter, keyBytes, rangeOf } from "./keys.js";
import { range, txn } from "./kv.js";

/**
 * The argument of the function passed to `store.transact`. All reads see the same revision, and do not see the transaction's own
 * writes.
 */
export interface Transaction<Value, Input = Value> {
  get(key: string): Promise<Value | undefined>;
  /** With `limit`, changes to keys after the last returned one do not conflict with the transaction. */
  list(keys: Keys, options?: LimitOptions): Promise<Entry<Value>[]>;
  put(key: string, value: Input, options?: LifetimeOptions): void;
  delete(key: string): void;
}

/** A deletion has no value. */
interface Write {
  readonly key: Uint8Array;
  readonly value?: Uint8Array;
  readonly lease?: bigint;
  readonly ttlSeconds?: number | null;
}

class Attempt<Value, Input> implements Transaction<Value, Input> {
  readonly #calls: Calls;
  readonly #codec: Codec<Value, Input>;
  readonly #options: RequestOptions;
  /** The revisions of the keys that were read. 0: the key did not exist. */
  readonly #read = new Map<string, number>();
  readonly #listed: KeyRange[] = [];
  readonly #writes = new Map<string, Write>();
  readonly #validations: Promise<unknown>[] = [];
  /** The revision that all reads use, or 0 before the first read. */
  #revision = 0;
  /** Pending while the first read, which determines the revision, is in flight. */
  #first: Promise<void> | null = null;

  constructor(calls: Calls, codec: Codec<Value, Input>, options: RequestOptions) {
    this.#calls = calls;
    this.#codec = codec;
    this.#options = options;
  }

  async get(key: string): Promise<Value | undefined> {
    checkEncoding(this.#calls.log, "transaction.get", key);
    const found = await this.#atOneRevision(async (revision) => {
      const { header, response } = await range(this.#calls, { key: keyBytes(key), revision }, this.#options);
      return { revision: header.revision, found: response.kvs[0] };
    });
    this.#read.set(key, found?.modRevision ?? 0);
    return found === undefined ? undefined : (await toEntry(this.#codec, found)).value;
  }

  async list(keys: Keys, options: LimitOptions = {}): Promise<Entry<Value>[]> {
    checkEncoding(this.#calls.log, "transaction.list", keys);
    options = readCallOptions(this.#calls.log, "transaction.list", options);
    const whole = rangeOf(keys);
    const limit = options?.limit ?? Number.POSITIVE_INFINITY;
    if (limit === 0) return [];
    const reading = { ...this.#options, limit, includeLockKeys: options?.includeLockKeys };
    const found = await this.#atOneRevision(async (at) => {
      const all: KeyValue[] = [];
      let revision = at;
      for await (const page of readVisiblePages(this.#calls, whole, reading, at)) {
        revision = page.revision;
        all.push(...page.keyValues);
      }
      return { revision, found: all };
    });
    const entries: Entry<Value>[] = [];
    for (const each of found) entries.push(await toEntry(this.#codec, each));
    for (const { key, revision } of entries) this.#read.set(key, revision);
    const last = found[limit - 1];
    this.#listed.push(last === undefined ? whole : { key: whole.key, rangeEnd: keyAfter(last.key) });
    return entries;
  }

  /**
   * Pins all reads to one revision, even if they start concurrently. The first read is passed 0, which means the latest revision,
   * and its response determines the revision for the others.
   */
  async #atOneRevision<T>(read: (revision: number) => Promise<{ readonly revision: number; readonly found: T }>): Promise<T> {
    while (this.#first !== null) await this.#first;
    if (this.#revision > 0) return (await read(this.#revision)).found;
    const first = read(0);
    this.#first = first.then(
      ({ revision }) => this.#beginAt(revision),
      () => this.#beginAt(0),
    );
    return (await first).found;
  }

  #beginAt(revision: number): void {
    this.#revision = revision;
    this.#first = null;
  }

  put(key: string, value: Input, options: LifetimeOptions = {}): void {
    const { log } = this.#calls;
    checkEncoding(log, "transaction.put", key);
    options = readCallOptions(log, "transaction.put", options);
    const { write, validated } = toWrite(log, this.#codec, key, value, options.lease);
    if (validated !== null) this.#validations.push(validated);
    this.#writes.set(key, { ...write, ttlSeconds: ttlSecondsOf(log, options) });
  }

  delete(key: string): void {
    checkEncoding(this.#calls.log, "transaction.delete", key);
    this.#writes.set(key, { key: keyBytes(key) });
  }

  /** Returns false if something that the transaction read has changed. */
  async commit(expiring: ExpiringKeys): Promise<boolean> {
    if (this.#writes.size === 0) return true;
    for (const validated of this.#validations) await validated;
    const compare = [
      ...Array.from(this.#read, ([key, revision]) => isAtRevision(keyBytes(key), revision)),
      ...this.#listed.map(({ key, rangeEnd }) => isOlderThan(key, rangeEnd, this.#revision)),
    ];
    const writes = [...this.#writes.values()];
    const send = async (leases: ReadonlyMap<number, bigint>, options: RequestOptions): Promise<boolean> => {
      const success = writes.map(({ key, value, lease = 0n, ttlSeconds }) =>
        value === undefined ? deleteOp({ key }) : putOp({ key, value, lease: leases.get(ttlSeconds ?? 0) ?? lease }),
      );
      return (await txn(this.#calls, { compare, success }, "write", options)).response.succeeded;
    };
    const ttls = writes.flatMap(({ ttlSeconds }) => ttlSeconds ?? []);
    return ttls.length === 0 ? send(new Map(), this.#options) : expiring.write(ttls, this.#options, send);
  }
}

export async function transact<Value, Input, Result>(
  { calls, expiring }: { readonly calls: Calls; readonly expiring: ExpiringKeys },
  codec: Codec<Value, Input>,
  work: (transaction: Transaction<Value, Input>) => Result | Promise<Result>,
  options: RequestOptions,
): Promise<Result> {
  const { timeoutMs = DEFAULT_TIMEOUT_MS, signal } = options;
  const deadline = calls.clock.monotonicMs() + timeoutMs;
  for (const backoff = pauses(); ; ) {
    const pause = backoff.next().value;
    const attempt = new Attempt(calls, codec, options);
    try {
      const result = await work(attempt);
      if (await attempt.commit(expiring)) return result;
    } catch (error) {
      // If the transaction's revision was compacted, retry at a newer one.
      if (!(error instanceof StoreError && error.code === "compacted")) throw error;
    }
    if (calls.clock.monotonicMs() + pause >= deadline) {
      const message = `the transaction kept conflicting with other writes until it timed out after ${timeoutMs} ms`;
      throw new StoreError("conflict", message, { retry: "now" });
    }
    await calls.pause(pause, signal);
  }
}
