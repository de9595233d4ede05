/**
 * Optimistic transactions. The function reads from one revision of the store and buffers its writes. The writes are committed
 * atomically, and only if nothing that the function read has changed. Otherwise the function runs again.
 */
import { deleteOp, isAtRevision, isNamedAfterItsLease, isOlderThan, type KeyValue, putOp } from "../../protocol/index.js";
import { checkKeys, checkText } from "../basics/arguments.js";
import { readCallOptions } from "../basics/call-options.js";
import type { Codec } from "../basics/codec.js";
import { invalid, StoreError } from "../basics/errors.js";
import { type Calls, DEFAULT_TIMEOUT_MS, pauses, type RequestOptions } from "../calls/calls.js";
import { type Entry, type LimitOptions, readVisiblePages, toEntry, toWrite } from "./entries.js";
import { type ExpiringKeys, type LifetimeOptions, ttlSecondsOf } from "./expiring-keys.js";
import { contains, type KeyRange, type Keys, keyAfter, keyBytes, keyId, rangeOf } from "./keys.js";
import { range, txn } from "./kv.js";
import { type LockKeyOptions, omitsLockKeys } from "./lock-keys.js";

/**
 * The argument of the function passed to `store.transact`. A read sees one revision of the store, together with the writes that the
 * transaction has made before that read. Every method fails with code `invalidArgument` once the function has ended.
 */
export interface Transaction<Value, Input = Value> {
  get(key: string): Promise<Value | undefined>;
  /** With `limit`, changes to keys after the last returned one do not conflict with the transaction. */
  list(keys: Keys, options?: LimitOptions): Promise<Entry<Value>[]>;
  put(key: string, value: Input, options?: LifetimeOptions & LockKeyOptions): void;
  delete(key: string): void;
}

/** A deletion has no value. */
interface Write {
  readonly key: Uint8Array;
  readonly value?: Uint8Array;
  readonly lease?: bigint;
  readonly ttlSeconds?: number | null;
  readonly validated?: Promise<unknown> | null;
}

/** The key as it will be after the write, except that the revision of the commit is not known yet. */
function afterWrite({ key, value, lease = 0n }: Write, stored?: KeyValue): KeyValue | undefined {
  return (
    value && {
      key,
      value,
      lease,
      modRevision: 0,
      createRevision: stored?.createRevision ?? 0,
      version: (stored?.version ?? 0) + 1,
    }
  );
}

class Attempt<Value, Input> implements Transaction<Value, Input> {
  readonly #calls: Calls;
  readonly #codec: Codec<Value, Input>;
  readonly #options: RequestOptions;
  /** The keys that were read from the store, by `keyId`. The revision is 0 if the key did not exist. */
  readonly #read = new Map<string, Pick<KeyValue, "key" | "modRevision">>();
  readonly #listed: KeyRange[] = [];
  /** The last write to each key, by `keyId`. */
  readonly #writes = new Map<string, Write>();
  readonly #validations: Promise<unknown>[] = [];
  /** The revision that all reads use, or 0 before the first read. */
  #revision = 0;
  /** Pending while the first read, which determines the revision, is in flight. */
  #first: Promise<void> | null = null;
  #hasEnded = false;

  constructor(calls: Calls, codec: Codec<Value, Input>, options: RequestOptions) {
    this.#calls = calls;
    this.#codec = codec;
    this.#options = options;
  }

  async get(key: string): Promise<Value | undefined> {
    this.#checkOpen("transaction.get");
    checkText("transaction.get", "key", key);
    const bytes = keyBytes(key);
    const own = this.#writes.get(keyId(bytes));
    if (own?.validated) await own.validated;
    const found = own === undefined ? await this.#getStored(bytes) : afterWrite(own);
    return found === undefined ? undefined : (await toEntry(this.#codec, found)).value;
  }

  async #getStored(key: Uint8Array): Promise<KeyValue | undefined> {
    const found = await this.#atOneRevision(async (revision) => {
      const { header, response } = await range(this.#calls, { key, revision }, this.#options);
      return { revision: header.revision, found: response.kvs[0] };
    });
    this.#read.set(keyId(key), { key, modRevision: found?.modRevision ?? 0 });
    return found;
  }

  async list(keys: Keys, options: LimitOptions = {}): Promise<Entry<Value>[]> {
    this.#checkOpen("transaction.list");
    checkKeys("transaction.list", keys);
    options = readCallOptions("transaction.list", options);
    const whole = rangeOf(keys);
    const { limit = Number.POSITIVE_INFINITY, includeLockKeys } = options ?? {};
    if (limit === 0) return [];
    const own = [...this.#writes.values()].filter(({ key }) => contains(whole, key));
    // Each write may remove one stored key from the result.
    const stored = await this.#listStored(whole, { limit: limit + own.length, includeLockKeys });
    const merged = new Map(stored);
    for (const write of own) {
      if (write.validated) await write.validated;
      const id = keyId(write.key);
      const written = afterWrite(write, stored.get(id));
      if (written === undefined || (omitsLockKeys(whole, { includeLockKeys }) && isNamedAfterItsLease(written)))
        merged.delete(id);
      else merged.set(id, written);
    }
    // An ID has one character for each byte, so IDs sort like keys.
    const found = [...merged].sort(([a], [b]) => (a < b ? -1 : 1)).slice(0, limit);
    // The comparison of the range detects writes, but only that of a key detects its deletion.
    for (const [id] of found) {
      const read = stored.get(id);
      if (read !== undefined) this.#read.set(id, read);
    }
    const last = found[limit - 1]?.[1];
    this.#listed.push(last === undefined ? whole : { key: whole.key, rangeEnd: keyAfter(last.key) });
    const entries: Entry<Value>[] = [];
    for (const [, each] of found) entries.push(await toEntry(this.#codec, each));
    return entries;
  }

  #listStored(keyRange: KeyRange, options: LimitOptions): Promise<ReadonlyMap<string, KeyValue>> {
    return this.#atOneRevision(async (at) => {
      const found = new Map<string, KeyValue>();
      let revision = at;
      for await (const page of readVisiblePages(this.#calls, keyRange, { ...this.#options, ...options }, at)) {
        revision = page.revision;
        for (const each of page.keyValues) found.set(keyId(each.key), each);
      }
      return { revision, found };
    });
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

  put(key: string, value: Input, options: LifetimeOptions & LockKeyOptions = {}): void {
    this.#checkOpen("transaction.put");
    checkText("transaction.put", "key", key);
    options = readCallOptions("transaction.put", options);
    const { write, validated } = toWrite(this.#codec, key, value, options);
    if (validated !== null) this.#validations.push(validated);
    this.#writes.set(keyId(write.key), { ...write, validated, ttlSeconds: ttlSecondsOf(options) });
  }

  delete(key: string): void {
    this.#checkOpen("transaction.delete");
    checkText("transaction.delete", "key", key);
    const bytes = keyBytes(key);
    this.#writes.set(keyId(bytes), { key: bytes });
  }

  #checkOpen(method: string): void {
    if (this.#hasEnded)
      throw invalid(
        `${method} was called after the transaction's function had ended: await all of its work inside that function, and use for...of instead of forEach with an async callback`,
      );
  }

  async run<Result>(work: (transaction: Transaction<Value, Input>) => Result | Promise<Result>): Promise<Result> {
    try {
      return await work(this);
    } finally {
      this.#hasEnded = true;
    }
  }

  /** Returns false if something that the transaction read has changed. */
  async commit(expiring: ExpiringKeys): Promise<boolean> {
    if (this.#writes.size === 0) return true;
    for (const validated of this.#validations) await validated;
    const compare = [
      ...Array.from(this.#read.values(), ({ key, modRevision }) => isAtRevision(key, modRevision)),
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
  for (const backoff = pauses(); ;) {
    const pause = backoff.next().value;
    const attempt = new Attempt(calls, codec, options);
    try {
      const result = await attempt.run(work);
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
