/** The public interface of an embedded or remote store. */
import { isAtRevision, isNamedAfterItsLease, putOp } from "../protocol/index.js";
import { warnAboutOptions } from "./call-options.js";
import { Calls, type RequestOptions } from "./calls.js";
import type { Channel } from "./channel.js";
import type { Codec } from "./codec.js";
import { type Entry, type ListOptions, type ReadOptions, readPages, toEntry, toWrite } from "./entries.js";
import { invalid } from "./errors.js";
import { type Keys, keyBytes, rangeOf } from "./keys.js";
import { currentHeader, deleteRange, put, range, txn } from "./kv.js";
import { type Lease, type LeaseOptions, Leases } from "./lease.js";
import { omitsLockKeys } from "./lock-keys.js";
import { type Leadership, type LeadOptions, lead } from "./recipes/lead.js";
import { type Lock, type LockOptions, workLocked } from "./recipes/lock.js";
import { acquireLock, type LockContext } from "./recipes/lock-queue.js";
import { type Transaction, transact } from "./transaction.js";
import { type Change, type WatchOptions, watchChanges } from "./watch/changes.js";
import { Watches } from "./watch/watches.js";

/** Options of `store.put`. */
export interface WriteOptions extends RequestOptions {
  /** Attaches the key to this lease. The key is deleted when the lease expires or is released. */
  readonly lease?: Lease | undefined;
}

type Work<Held, Result> = (held: Held) => Result | Promise<Result>;

/** How long `close` waits for the functions passed to `lead` and `lock` to finish. */
const WORK_END_MS = 10_000;

/** Shared by all views of a store. */
interface Shared extends LockContext {
  /** The pending `lead` and `lock` calls that were given a function. */
  readonly working: Set<Promise<unknown>>;
  /** Releases the resources that the store was opened with, such as an embedded server. */
  readonly closeRest: () => Promise<void>;
  closed: Promise<void> | null;
}

/** A key-value store with watches, leases, locks and leader election. Create one with `openStore` or `connect`. */
export class Store<Value = string> implements AsyncDisposable {
  readonly #shared: Shared;
  readonly #codec: Codec<Value>;

  private constructor(shared: Shared, codec: Codec<Value>) {
    this.#shared = shared;
    this.#codec = codec;
  }

  /** @internal Programs use `openStore` and `connect`. */
  static over<Value>(channel: Channel, codec: Codec<Value>, closeRest = async (): Promise<void> => {}): Store<Value> {
    const calls = new Calls(channel);
    const context = {
      calls,
      leases: new Leases(calls),
      watches: new Watches(calls),
      backgroundWatches: new Watches(calls, true),
    };
    return new Store({ ...context, working: new Set(), closeRest, closed: null }, codec);
  }

  /** Returns a view of the same store that encodes values with another codec. Closing either one closes both. */
  as<Other>(codec: Codec<Other>): Store<Other> {
    return new Store(this.#shared, codec);
  }

  /** Resolves with the key's value, or with undefined if the key does not exist. */
  async get(key: string, options?: ReadOptions): Promise<Value | undefined> {
    warnAboutOptions("get", options);
    return (await this.#entry(key, options))?.value;
  }

  /** Like `get`, but resolves with the key's revisions and version as well as its value. */
  async entry(key: string, options?: ReadOptions): Promise<Entry<Value> | undefined> {
    warnAboutOptions("entry", options);
    return this.#entry(key, options);
  }

  async #entry(key: string, { stale = false, ...options }: ReadOptions = {}): Promise<Entry<Value> | undefined> {
    const { response } = await range(this.#shared.calls, { key: keyBytes(key), serializable: stale }, options);
    const [found] = response.kvs;
    return found === undefined ? undefined : toEntry(this.#codec, found);
  }

  /** Resolves with the entries of the selected keys, all read at the same revision and sorted by key. */
  async list(keys: Keys, options: ListOptions = {}): Promise<Entry<Value>[]> {
    warnAboutOptions("list", options);
    const keyRange = rangeOf(keys);
    const omits = omitsLockKeys(keyRange, options);
    const entries: Entry<Value>[] = [];
    for await (const { keyValues } of readPages(this.#shared.calls, keyRange, options))
      for (const each of keyValues) if (!(omits && isNamedAfterItsLease(each))) entries.push(toEntry(this.#codec, each));
    return entries;
  }

  /** Sets the key's value, and resolves with the revision of the write. */
  async put(key: string, value: Value, options?: WriteOptions): Promise<number> {
    warnAboutOptions("put", options);
    return (await put(this.#shared.calls, toWrite(this.#codec, key, value, options?.lease), options)).header.revision;
  }

  /**
   * Writes the value only if the key was last modified at `revision`. Pass 0 to write only if the key does not exist. Resolves
   * with the new revision, or with null if the comparison failed.
   */
  async compareAndSwap(key: string, revision: number, value: Value, options?: WriteOptions): Promise<number | null> {
    warnAboutOptions("compareAndSwap", options);
    const write = toWrite(this.#codec, key, value, options?.lease);
    const request = { compare: [isAtRevision(write.key, revision)], success: [putOp(write)] };
    const { header, response } = await txn(this.#shared.calls, request, "write", options);
    return response.succeeded ? header.revision : null;
  }

  /** Deletes the key, and resolves with whether it existed. */
  async delete(key: string, options?: RequestOptions): Promise<boolean> {
    warnAboutOptions("delete", options);
    const { response } = await deleteRange(this.#shared.calls, { key: keyBytes(key) }, options);
    return response.deleted > 0;
  }

  /**
   * Deletes the selected keys atomically, and resolves with their number. Lock keys are deleted too, so their holders lose the
   * locks.
   */
  async deleteAll(keys: Keys, options?: RequestOptions): Promise<number> {
    warnAboutOptions("deleteAll", options);
    return (await deleteRange(this.#shared.calls, rangeOf(keys), options)).response.deleted;
  }

  /**
   * Runs the function as an optimistic transaction, and commits its writes atomically. If another client changes a key that the
   * function has read, the function runs again. It should therefore have no side effects other than writes through its argument.
   */
  transact<Result>(
    work: (transaction: Transaction<Value>) => Result | Promise<Result>,
    options: RequestOptions = {},
  ): Promise<Result> {
    warnAboutOptions("transact", options);
    return transact(this.#shared.calls, this.#codec, work, options);
  }

  /** Resolves with the store's current revision. Every write has a higher revision than all earlier writes. */
  async revision(options?: RequestOptions): Promise<number> {
    warnAboutOptions("revision", options);
    return (await currentHeader(this.#shared.calls, options)).revision;
  }

  /**
   * Yields the current entries as `put` changes, and then every change, in order and exactly once, even across reconnects and
   * leader changes. Ends when you leave the loop or the store is closed. Rejects with code `compacted` if the history that it
   * needs is gone, because it was compacted or the cluster was restored from a backup.
   */
  async *watch(keys: Keys, options: WatchOptions = {}): AsyncGenerator<Change<Value>, void> {
    warnAboutOptions("watch", options);
    const { calls, watches } = this.#shared;
    yield* watchChanges({ calls, watches, codec: this.#codec }, rangeOf(keys), options);
  }

  /**
   * Grants a lease and keeps it alive. Keys attached to the lease exist as long as this process runs and can reach the cluster.
   */
  lease(options?: LeaseOptions): Promise<Lease> {
    warnAboutOptions("lease", options);
    return this.#shared.leases.grant(options);
  }

  /**
   * Acquires the named lock, waiting for other holders if necessary. If you pass a function, `lock` runs it, releases the lock,
   * and resolves with its result. It rejects with code `lost` if the lock was lost before the function finished.
   */
  lock(name: string, options?: LockOptions): Promise<Lock>;
  lock<Result>(name: string, options: LockOptions | undefined, work: (lock: Lock) => Result | Promise<Result>): Promise<Result>;
  lock<Result>(name: string, work: (lock: Lock) => Result | Promise<Result>, options?: LockOptions): Promise<Result>;
  lock<Result>(
    name: string,
    first?: LockOptions | Work<Lock, Result>,
    second?: LockOptions | Work<Lock, Result>,
  ): Promise<Lock | Result> {
    const { work, options } = inEitherOrder(first, second);
    warnAboutOptions("lock", options);
    const acquired = acquireLock(this.#shared, name, options);
    return work === undefined ? acquired : this.#following(acquired.then((lock) => workLocked(lock, work)));
  }

  /**
   * Campaigns for leadership under this name, and runs the function once this process is the leader. Only one process leads at a
   * time. Resolves with the function's result, or with undefined if the store was closed.
   *
   * If leadership is lost before the function finishes, its result or error is ignored, and it runs again when this process is
   * reelected. If the function throws while this process is the leader, `lead` resigns and rejects with that error.
   */
  lead<Result>(
    name: string,
    options: LeadOptions | undefined,
    work: (leadership: Leadership) => Result | Promise<Result>,
  ): Promise<Result | undefined>;
  lead<Result>(
    name: string,
    work: (leadership: Leadership) => Result | Promise<Result>,
    options?: LeadOptions,
  ): Promise<Result | undefined>;
  lead<Result>(
    name: string,
    first?: LeadOptions | Work<Leadership, Result>,
    second?: LeadOptions | Work<Leadership, Result>,
  ): Promise<Result | undefined> {
    const { work, options } = inEitherOrder(first, second);
    warnAboutOptions("lead", options);
    if (work === undefined) return Promise.reject(invalid(`lead("${name}") needs a function to run while this process leads`));
    return this.#following(lead(this.#shared, name, work, options));
  }

  /** Registers work that `close` waits for. */
  #following<Result>(result: Promise<Result>): Promise<Result> {
    const { working } = this.#shared;
    const settled = result.then(ignore, ignore);
    working.add(settled);
    void settled.then(() => working.delete(settled));
    return result;
  }

  /**
   * Closes the store. Aborts the signals of its locks and leaderships, waits up to 10 seconds for functions passed to `lead` and
   * `lock` to finish, and then releases the locks.
   */
  close(): Promise<void> {
    const shared = this.#shared;
    shared.closed ??= closeAll(shared);
    return shared.closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

function ignore(): void {}

/** The options may follow the function, or precede it as in the Web Locks API. */
function inEitherOrder<Held, Result>(
  first: LockOptions | Work<Held, Result> | undefined,
  second: LockOptions | Work<Held, Result> | undefined,
): { readonly work: Work<Held, Result> | undefined; readonly options: LockOptions } {
  if (typeof first === "function") return { work: first, options: typeof second === "function" ? {} : (second ?? {}) };
  return { work: typeof second === "function" ? second : undefined, options: first ?? {} };
}

async function closeAll({ calls, leases, working, closeRest }: Shared): Promise<void> {
  calls.beginToClose();
  leases.lose();
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<void>((resolve) => {
    timer = setTimeout(resolve, WORK_END_MS);
  });
  await Promise.race([Promise.all(working), late]);
  clearTimeout(timer);
  await leases.releaseAll();
  await calls.close();
  await closeRest();
}
