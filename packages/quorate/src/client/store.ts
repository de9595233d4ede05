/** The public interface of an embedded or remote store. Its methods check their arguments, and leave the work to the folders beside it. */

import { asNumber, interruptible } from "@quorate/raft/internal";
import { isAtRevision, type LockStatus, putOp } from "../protocol/index.js";
import { checkFunction, checkTarget, invalidArgument } from "./basics/arguments.js";
import { CODEC, type Method, readCallOptions } from "./basics/call-options.js";
import { type Codec, isPending } from "./basics/codec.js";
import { invalid } from "./basics/errors.js";
import { link } from "./basics/signals.js";
import type { Calls, RequestOptions } from "./calls/calls.js";
import { named } from "./calls/tracing.js";
import { listLocks } from "./coordination/inspect.js";
import { type Leadership, type LeadOptions, lead } from "./coordination/lead.js";
import { type Leader, type ObserveOptions, observeLeader, readLeader } from "./coordination/leader.js";
import { type Lock, type LockOptions, type TryLockOptions, workLocked } from "./coordination/lock.js";
import { acquireLock, tryLock } from "./coordination/lock-queue.js";
import { type OnceOptions, once } from "./coordination/once.js";
import { acquirePermit } from "./coordination/semaphore.js";
import { type UnlockOptions, unlock } from "./coordination/unlock.js";
import type { IncrementOptions } from "./data/counter.js";
import {
  type Entry,
  type ListOptions,
  type ReadOptions,
  rangeAfter,
  readVisiblePages,
  type ScanOptions,
  toEntry,
  toEntryOrSkip,
  toWrite,
  type Write,
} from "./data/entries.js";
import { type LifetimeOptions, ttlSecondsOf } from "./data/expiring-keys.js";
import { contains, type Keys, keyBytes, rangeOf } from "./data/keys.js";
import { currentHeader, deleteRange, put, range, txn } from "./data/kv.js";
import type { Lease, LeaseOptions } from "./data/lease.js";
import type { LockKeyOptions } from "./data/lock-keys.js";
import { type Mirror, MirrorMap, type MirrorOptions } from "./data/mirror.js";
import { type Transaction, transact } from "./data/transaction.js";
import { type Change, type WatchOptions, watchChanges } from "./data/watch/changes.js";
import { type BackfillJobOptions, backfillJob } from "./jobs/backfill.js";
import type { JobRun } from "./jobs/job.js";
import { type JobMetricsOptions, jobMetrics } from "./jobs/metrics.js";
import { setPaused } from "./jobs/pause.js";
import { removeJob } from "./jobs/remove.js";
import { type RunJobOptions, runJob } from "./jobs/request.js";
import { type ScheduledJob, type ScheduleOptions, schedule } from "./jobs/schedule.js";
import { type JobAttempt, type JobStatus, type JobsOptions, listJobs, listRuns } from "./jobs/status.js";
import { closeShared, openShared, type Shared, type StoreSettings } from "./lifecycle.js";
import type { Channel } from "./transport/channel.js";

/** Options of `store.put`. */
export interface WriteOptions extends RequestOptions, LifetimeOptions, LockKeyOptions {}

type Work<Held, Result> = (held: Held) => Result | Promise<Result>;

/** A key-value store with watches, leases, locks and leader election. Create one with `openStore` or `connect`. */
export class Store<Value = string, Input = Value> implements AsyncDisposable {
  readonly #shared: Shared;
  readonly #codec: Codec<Value, Input>;

  private constructor(shared: Shared, codec: Codec<Value, Input>) {
    this.#shared = shared;
    this.#codec = codec;
  }

  /** @internal Programs use `openStore` and `connect`. */
  static over<Value, Input = Value>(
    channel: Channel,
    codec: Codec<Value, Input>,
    settings: StoreSettings = {},
  ): Store<Value, Input> {
    return new Store(openShared(channel, settings), codec);
  }

  /**
   * Returns a view of the same store that encodes values with another codec. Closing either one closes both.
   *
   * ```ts
   * import { json } from "quorate";
   * await store.as(json<{ isOn: boolean }>()).put("flags/search", { isOn: true });
   * ```
   */
  as<Other, OtherInput = Other>(codec: Codec<Other, OtherInput>): Store<Other, OtherInput> {
    if (!CODEC.accepts(codec)) throw invalidArgument("as", "codec", codec, `pass ${CODEC.values}`);
    return new Store(this.#shared, codec);
  }

  /**
   * Resolves with the key's value, or with undefined if the key does not exist.
   *
   * ```ts
   * await store.put("greeting", "hello");
   * console.log(await store.get("greeting")); // hello
   * ```
   */
  async get(key: string, options?: ReadOptions): Promise<Value | undefined> {
    options = this.#readCall("get", key, options);
    return (await this.#entry(key, options))?.value;
  }

  /**
   * Like `get`, but resolves with the key's revisions and version as well as its value.
   *
   * ```ts
   * await store.put("theme", "dark");
   * console.log((await store.entry("theme"))?.version); // 1
   * ```
   */
  async entry(key: string, options?: ReadOptions): Promise<Entry<Value> | undefined> {
    options = this.#readCall("entry", key, options);
    return this.#entry(key, options);
  }

  async #entry(key: string, { stale = false, ...options }: ReadOptions = {}): Promise<Entry<Value> | undefined> {
    const { response } = await range(this.#shared.calls, { key: keyBytes(key), serializable: stale }, options);
    const [found] = response.kvs;
    return found === undefined ? undefined : toEntry(this.#codec, found);
  }

  /**
   * Resolves with the entries of the selected keys, all read at the same revision and sorted by key.
   *
   * ```ts
   * await store.put("scores/ann", "7");
   * await store.put("scores/bob", "9");
   * console.log((await store.list("scores/", { limit: 1 })).length); // 1
   * ```
   */
  async list(keys: Keys, options: ListOptions = {}): Promise<Entry<Value>[]> {
    options = this.#readCall("list", keys, options);
    const entries: Entry<Value>[] = [];
    let skipped = 0;
    for await (const { keyValues } of readVisiblePages(this.#shared.calls, rangeOf(keys), options, 0, () => skipped))
      for (const each of keyValues) {
        const decoded = toEntryOrSkip(this.#codec, each, options);
        const entry = isPending(decoded) ? await decoded : decoded;
        if (entry === null) skipped += 1;
        else entries.push(entry);
      }
    return entries;
  }

  /**
   * Yields the same entries as `list`, but keeps only one page in memory. Rejects with code `compacted` if the revision that it
   * reads is compacted before the scan ends.
   *
   * ```ts
   * await store.put("users/ann", "1");
   * await store.put("users/bob", "2");
   * for await (const { key } of store.scan("users/", { startAfter: "users/ann" })) console.log(key); // users/bob
   * ```
   */
  scan(keys: Keys, options: ScanOptions = {}): AsyncGenerator<Entry<Value>, void> {
    const stop = new AbortController();
    return interruptible(this.#scan(keys, options, stop.signal), stop);
  }

  async *#scan(keys: Keys, options: ScanOptions, stop: AbortSignal): AsyncGenerator<Entry<Value>, void> {
    options = this.#readCall("scan", keys, options);
    using either = link(options.signal, stop);
    options = { ...options, signal: either.signal };
    const { calls } = this.#shared;
    const rest = rangeAfter(rangeOf(keys), options.startAfter);
    if (rest === null) return;
    let skipped = 0;
    for await (const { keyValues } of readVisiblePages(calls, rest, options, 0, () => skipped))
      for (const each of keyValues) {
        calls.check(options.signal);
        const decoded = toEntryOrSkip(this.#codec, each, options);
        const entry = isPending(decoded) ? await decoded : decoded;
        calls.check(options.signal);
        if (entry === null) skipped += 1;
        else yield entry;
      }
  }

  /**
   * Sets the key's value, and resolves with the revision of the write. With `ttlMs`, the key expires.
   *
   * ```ts
   * await store.put("sessions/7f3a", "ann", { ttlMs: 60_000 });
   * ```
   */
  async put(key: string, value: Input, options?: WriteOptions): Promise<number> {
    options = this.#readCall("put", key, options);
    return (await this.#write(key, value, options, put)).header.revision;
  }

  /**
   * Writes the value only if the key was last modified at `revision`. Pass 0 to write only if the key does not exist. Resolves
   * with the new revision, or with null if the comparison failed.
   *
   * ```ts
   * await store.compareAndSwap("owner", 0, "ann");
   * console.log(await store.compareAndSwap("owner", 0, "bob")); // null
   * ```
   */
  async compareAndSwap(key: string, revision: number, value: Input, options?: WriteOptions): Promise<number | null> {
    options = this.#readCall("compareAndSwap", key, options);
    revision = asNumber(revision);
    if (!Number.isSafeInteger(revision) || revision < 0)
      throw invalidArgument(
        "compareAndSwap",
        "revision",
        revision,
        "pass the revision of the key's entry, or 0 for a missing key",
      );
    const { header, response } = await this.#write(key, value, options, (calls, write, rest) =>
      txn(calls, { compare: [isAtRevision(write.key, revision)], success: [putOp(write)] }, "write", rest),
    );
    return response.succeeded ? header.revision : null;
  }

  async #write<Response>(
    key: string,
    value: Input,
    options: WriteOptions | undefined,
    send: (calls: Calls, write: Write, options: RequestOptions | undefined) => Promise<Response>,
  ): Promise<Response> {
    const { calls, expiring } = this.#shared;
    const { write, validated } = toWrite(this.#codec, key, value, options);
    if (validated !== null) await validated;
    const ttl = ttlSecondsOf(options);
    if (ttl === null) return send(calls, write, options);
    return expiring.write([ttl], options ?? {}, (leases, rest) => send(calls, { ...write, lease: leases.get(ttl) ?? 0n }, rest));
  }

  /**
   * Atomically adds a safe integer to a counter, and resolves with the new value. A missing key counts as 0. The counter is
   * stored as decimal text with every codec, and keeps its lease or TTL. If it has neither, it gets `ttlMs`.
   *
   * ```ts
   * await store.increment("visits");
   * console.log(await store.increment("visits", 10)); // 11
   * ```
   */
  async increment(key: string, by = 1, options: IncrementOptions = {}): Promise<number> {
    options = this.#readCall("increment", key, options);
    return await this.#shared.counters.increment(key, by, options, this.#codec);
  }

  /**
   * Deletes the key, and resolves with whether it existed.
   *
   * ```ts
   * console.log(await store.delete("no/such/key")); // false
   * ```
   */
  async delete(key: string, options?: RequestOptions): Promise<boolean> {
    options = this.#readCall("delete", key, options);
    const { response } = await deleteRange(this.#shared.calls, { key: keyBytes(key) }, options);
    return response.deleted > 0;
  }

  /**
   * Deletes the selected keys atomically, and resolves with their number. Lock keys are deleted too, so their holders lose the
   * locks. To delete every key, pass `{ prefix: "" }`.
   *
   * ```ts
   * await store.put("drafts/1", "text");
   * console.log(await store.deleteAll("drafts/")); // 1
   * ```
   */
  async deleteAll(keys: Keys, options?: RequestOptions): Promise<number> {
    options = this.#readCall("deleteAll", keys, options);
    if (keys === "") throw invalidArgument("deleteAll", "prefix", keys, 'if you mean to delete every key, pass { prefix: "" }');
    const selected = rangeOf(keys);
    const deletion = deleteRange(this.#shared.calls, selected, options);
    for (const claim of this.#shared.held) if (contains(selected, claim.key)) claim.expectDeletion(deletion);
    return (await deletion).response.deleted;
  }

  /**
   * Runs the function as an optimistic transaction, and commits its writes atomically. If another client changes a key that the
   * function has read, the function runs again. It should therefore have no side effects other than writes through its argument.
   *
   * ```ts
   * await store.transact(async (transaction) => {
   *   transaction.put("stock/pens", String(Number((await transaction.get("stock/pens")) ?? 10) - 1));
   * });
   * ```
   */
  async transact<Result>(
    work: (transaction: Transaction<Value, Input>) => Result | Promise<Result>,
    options: RequestOptions = {},
  ): Promise<Result> {
    options = this.#readCall("transact", null, options);
    checkFunction("transact", work);
    return await transact(this.#shared, this.#codec, work, options);
  }

  /**
   * Resolves with the store's current revision. Every write has a higher revision than all earlier writes.
   *
   * ```ts
   * const before = await store.revision();
   * console.log((await store.put("note", "hi")) > before); // true
   * ```
   */
  async revision(options?: RequestOptions): Promise<number> {
    options = this.#readCall("revision", null, options);
    return (await currentHeader(this.#shared.calls, options)).revision;
  }

  /**
   * Yields the current entries as `put` changes, and then every change, in order and exactly once, even across reconnects and
   * leader changes. Ends when you leave the loop or the store is closed. Rejects with code `compacted` if the history that it
   * needs is gone, because it was compacted or the cluster was restored from a backup.
   *
   * ```ts
   * await store.put("settings/color", "blue");
   * for await (const { key, value } of store.watch("settings/")) {
   *   console.log(key, value); // settings/color blue
   *   break;
   * }
   * ```
   */
  watch(keys: Keys, options: WatchOptions = {}): AsyncGenerator<Change<Value>, void> {
    const stop = new AbortController();
    return interruptible(this.#watch(keys, options, stop.signal), stop);
  }

  async *#watch(keys: Keys, options: WatchOptions, stop: AbortSignal): AsyncGenerator<Change<Value>, void> {
    options = this.#readCall("watch", keys, options);
    using either = link(options.signal, stop);
    options = { ...options, signal: either.signal };
    const { calls, watches, callers } = this.#shared;
    const isPartial = yield* watchChanges({ calls, watches, codec: this.#codec }, rangeOf(keys), options, callers.admission());
    await this.#endedByClose();
    // A job or `once` would mistake the end of its loop for the end of the listing, and be recorded as finished.
    if (isPartial && callers.current !== null) calls.drain.check();
  }

  /**
   * Loads the selected keys into a map, and keeps it current in the background. Reads are synchronous, and never show part of a
   * transaction. During an outage the map keeps its contents. It reloads if the history was compacted or the cluster restored.
   *
   * ```ts
   * await store.put("config/limit", "100");
   * using config = await store.mirror("config/");
   * console.log(config.get("config/limit")); // 100
   * ```
   */
  async mirror(keys: Keys, options: MirrorOptions = {}): Promise<Mirror<Value>> {
    options = this.#readCall("mirror", keys, options);
    return await MirrorMap.open(this.#shared, this.#codec, keys, options);
  }

  /**
   * Grants a lease and keeps it alive. Keys attached to the lease exist as long as this process runs and can reach the cluster.
   *
   * ```ts
   * await using lease = await store.lease();
   * await store.put("workers/7", "10.0.0.7", { lease });
   * ```
   */
  async lease(options?: LeaseOptions): Promise<Lease> {
    options = this.#readCall("lease", null, options);
    const caller = this.#shared.callers.current;
    return this.#shared.leases.grant(options).then((lease) => {
      lease.onLoss = (reason) => caller?.running?.notify(reason, lease);
      return lease;
    });
  }

  /**
   * Acquires the named lock, waiting for other holders if necessary. If you pass a function, `lock` runs it, releases the lock,
   * and resolves with its result. It rejects with code `lost` if the lock was lost before the function finished, and with
   * code `closed` if `close` has told the function to stop, unless it has called `markFinished`.
   *
   * Do not store data under `<name>/`, because every acquisition would list those keys.
   *
   * ```ts
   * await store.lock("orders/42", async ({ signal, markFinished }) => {
   *   signal.throwIfAborted();
   *   console.log("order 42 is ours"); // order 42 is ours
   *   markFinished();
   * });
   * ```
   */
  lock(name: string, options?: LockOptions): Promise<Lock>;
  lock<Result>(name: string, options: LockOptions | undefined, work: (lock: Lock) => Result | Promise<Result>): Promise<Result>;
  lock<Result>(name: string, work: (lock: Lock) => Result | Promise<Result>, options?: LockOptions): Promise<Result>;
  async lock<Result>(
    name: string,
    first?: LockOptions | Work<Lock, Result>,
    second?: LockOptions | Work<Lock, Result>,
  ): Promise<Lock | Result> {
    const { work, options: given } = inEitherOrder("lock", first, second);
    const options = this.#readCall("lock", name, given);
    return named({ lock: name }, () => this.#holding(acquireLock(this.#shared, name, options), work));
  }

  /**
   * Acquires the named lock if it is free, and otherwise resolves with null. If the cluster is down, it rejects with code
   * `unavailable` after about five seconds.
   *
   * ```ts
   * await using lock = await store.tryLock("cleanup");
   * console.log(lock === null ? "someone else is cleaning up" : "cleaning up"); // cleaning up
   * ```
   */
  async tryLock(name: string, options: TryLockOptions = {}): Promise<Lock | null> {
    if (typeof options === "function")
      throw invalid("tryLock takes no function: use the lock that it resolves with, unless that is null");
    options = this.#readCall("tryLock", name, options);
    return this.#shared.callers.own(named({ lock: name }, () => tryLock(this.#shared, name, options)));
  }

  /**
   * Like `lock`, but up to `permits` callers hold the semaphore at the same time. Waiters are served in the order of their
   * arrival, and a later arrival has a higher token.
   *
   * ```ts
   * await store.semaphore("exports", 3, async ({ signal, markFinished }) => {
   *   signal.throwIfAborted();
   *   console.log("one of at most three"); // one of at most three
   *   markFinished();
   * });
   * ```
   */
  semaphore(name: string, permits: number, options?: LockOptions): Promise<Lock>;
  semaphore<Result>(
    name: string,
    permits: number,
    options: LockOptions | undefined,
    work: (permit: Lock) => Result | Promise<Result>,
  ): Promise<Result>;
  semaphore<Result>(
    name: string,
    permits: number,
    work: (permit: Lock) => Result | Promise<Result>,
    options?: LockOptions,
  ): Promise<Result>;
  async semaphore<Result>(
    name: string,
    permits: number,
    first?: LockOptions | Work<Lock, Result>,
    second?: LockOptions | Work<Lock, Result>,
  ): Promise<Lock | Result> {
    const { work, options: given } = inEitherOrder("semaphore", first, second);
    const options = this.#readCall("semaphore", name, given);
    return named({ lock: name }, () => this.#holding(acquirePermit(this.#shared, name, asNumber(permits), options), work));
  }

  /**
   * Lists the locks, elections and semaphores whose name starts with `prefix`, with the host, process and age of each holder and
   * waiter. It reads the name of every key with that prefix, so it is meant for operators and not for each request.
   *
   * ```ts
   * await using lock = await store.lock("imports/daily");
   * const [status] = await store.locks("imports/");
   * console.log(status?.holders[0]?.owner?.pid === process.pid); // true
   * ```
   */
  async locks(prefix = "", options: RequestOptions = {}): Promise<LockStatus[]> {
    options = this.#readCall("locks", prefix, options);
    return await listLocks(this.#shared.calls, prefix, options);
  }

  /**
   * Evicts the holder of a lock, an election or a semaphore that has this fencing token, and resolves with whether there was one.
   * It never deletes data, waiters or a later holder. The holder's signals are aborted, but the next holder does not wait for that.
   *
   * ```ts
   * const stuck = await store.lock("imports/weekly");
   * console.log(await store.unlock("imports/weekly", stuck.token)); // true
   * ```
   */
  async unlock(name: string, token: number, options: UnlockOptions = {}): Promise<boolean> {
    options = this.#readCall("unlock", name, options);
    return named({ lock: name }, () => unlock(this.#shared.calls, name, token, options));
  }

  #holding<Result>(acquired: Promise<Lock>, work: Work<Lock, Result> | undefined): Promise<Lock | Result> {
    return this.#shared.callers.own<Lock | Result>(
      work === undefined ? acquired : acquired.then((lock) => workLocked(lock, work)),
    );
  }

  /**
   * Runs the function unless it has already completed under this name, in any process. Other callers wait for it. If it throws or
   * its process dies, the next caller runs it again. Resolves once it has completed, with whether this call ran it.
   * Throw to stop early, call `markFinished` when the work is done, and give other systems an idempotency key.
   *
   * Inside a job, a leader or a lock, a shutdown waits up to half of `drainTimeoutMs` for the function before it reaches them.
   *
   * ```ts
   * await store.once("migrations/0007", async ({ signal, markFinished }) => {
   *   signal.throwIfAborted();
   *   console.log("migrating"); // migrating
   *   markFinished();
   * });
   * console.log(await store.once("migrations/0007", () => console.log("again"))); // false
   * ```
   */
  async once(name: string, work: (lock: Lock) => unknown, options: OnceOptions = {}): Promise<boolean> {
    checkFunction("once", work);
    options = this.#readCall("once", name, options);
    return await this.#shared.callers.own(named({ once: name }, () => once(this.#shared, name, work, options)));
  }

  /**
   * Runs the function at the times of a cron pattern, each time in only one of the processes that schedule this name. Resolves
   * as soon as the job is scheduled. Rejects if this store already schedules the name, unless it was opened with `reuse`.
   *
   * Without `retries`, a tick never runs twice, even if clocks differ or its process dies. With `retries`, any process retries
   * a run that throws or crashes. Runs never overlap, so a tick is skipped if the previous run is still in progress. If several
   * ticks are overdue, only the latest runs. Failed, dead and blocked runs are reported to the `logger` option or as process
   * warnings, and the job goes on.
   *
   * ```ts
   * import type { JobRun } from "quorate";
   * async function report({ tick, signal, markFinished }: JobRun) {
   *   signal.throwIfAborted();
   *   console.log("report for", tick);
   *   markFinished();
   * }
   * const job = await store.schedule("report", "0 3 * * *", report, { timeZone: "Europe/Berlin", retries: 5 });
   * await job.stop();
   * ```
   */
  async schedule(
    name: string,
    cron: string,
    work: (run: JobRun) => unknown,
    options: ScheduleOptions = {},
  ): Promise<ScheduledJob> {
    checkFunction("schedule", work);
    options = this.#readCall("schedule", name, options);
    return await this.#shared.callers.own(named({ job: name }, () => schedule(this.#shared, { name, cron, work }, options)));
  }

  /**
   * Resolves with the status of every job in the cluster, sorted by name.
   *
   * ```ts
   * await using job = await store.schedule("backup", "0 3 * * *", () => {});
   * for (const { name, lastRun } of await store.jobs({ prefix: "backup" })) console.log(name, lastRun?.state ?? "never ran"); // backup never ran
   * ```
   */
  async jobs(options: JobsOptions = {}): Promise<JobStatus[]> {
    options = this.#readCall("jobs", null, options);
    return await listJobs(this.#shared, options);
  }

  /**
   * Resolves with the recent attempts of a job, newest first: the last 50 that succeeded, and the last 50 that did not.
   *
   * ```ts
   * for (const { tick, attempt, state, error } of await store.jobRuns("backup")) console.log(tick, attempt, state, error);
   * ```
   */
  async jobRuns(name: string, options: RequestOptions = {}): Promise<JobAttempt[]> {
    options = this.#readCall("jobRuns", name, options);
    return await named({ job: name }, () => listRuns(this.#shared.calls, name, options));
  }

  /**
   * Runs a job now, in any process that has scheduled it, and resolves with the attempt once it has started. If the job is waiting
   * for a retry, that attempt starts. Rejects with code `refused` if the job is running, or if no process has scheduled it.
   *
   * ```ts
   * await using job = await store.schedule("export", "0 3 * * *", () => {});
   * console.log((await store.runJob("export", { wait: true })).state); // succeeded
   * ```
   */
  async runJob(name: string, options: RunJobOptions = {}): Promise<JobAttempt> {
    options = this.#readCall("runJob", name, options);
    return await this.#shared.callers.own(named({ job: name }, () => runJob(this.#shared, name, options)));
  }

  /**
   * Runs a job once for each of its ticks in a past period, in order, whether or not the tick has run before. Stops after the first
   * run that does not succeed, and resolves with the last attempt of each run. The period may have at most 1,000 ticks.
   * If the job is paused with a retry pending, that attempt runs first.
   *
   * ```ts
   * await using job = await store.schedule("rollup", "0 3 * * *", ({ tick }) => {});
   * const runs = await store.backfillJob("rollup", { from: new Date("2020-01-01"), to: new Date("2020-01-04") });
   * console.log(runs.length); // 3
   * ```
   */
  async backfillJob(name: string, options: BackfillJobOptions): Promise<JobAttempt[]> {
    options = this.#readCall("backfillJob", name, options);
    return await this.#shared.callers.own(named({ job: name }, () => backfillJob(this.#shared, name, { ...options })));
  }

  /**
   * Pauses a job in every process, and resolves with whether it was active. Its ticks are skipped, and its retries wait. A run in
   * progress continues, and `runJob` still works.
   *
   * ```ts
   * await using job = await store.schedule("mailer", "0 * * * *", () => {});
   * console.log(await store.pauseJob("mailer")); // true
   * ```
   */
  async pauseJob(name: string, options: RequestOptions = {}): Promise<boolean> {
    options = this.#readCall("pauseJob", name, options);
    return await named({ job: name }, () => setPaused(this.#shared, name, true, options));
  }

  /**
   * Resumes a job with its pending retry or its next tick, and resolves with whether it was paused.
   *
   * ```ts
   * await using job = await store.schedule("reminders", "0 * * * *", () => {});
   * await store.pauseJob("reminders");
   * console.log(await store.resumeJob("reminders")); // true
   * ```
   */
  async resumeJob(name: string, options: RequestOptions = {}): Promise<boolean> {
    options = this.#readCall("resumeJob", name, options);
    return await named({ job: name }, () => setPaused(this.#shared, name, false, options));
  }

  /**
   * Deletes a retired job with its history and metrics, and resolves with whether it existed. Rejects with code `refused` if the
   * job is running, or if a process still schedules it.
   *
   * ```ts
   * console.log(await store.removeJob("no-such-job")); // false
   * ```
   */
  async removeJob(name: string, options: RequestOptions = {}): Promise<boolean> {
    options = this.#readCall("removeJob", name, options);
    return await named({ job: name }, () => removeJob(this.#shared, name, options));
  }

  /**
   * Resolves with the metrics of every job in the cluster, in Prometheus's text format. An embedded store's `metrics` includes them.
   *
   * ```ts
   * await using job = await store.schedule("digest", "0 3 * * *", () => {});
   * await store.runJob("digest", { wait: true });
   * console.log((await store.jobMetrics()).includes('quorate_job_runs_total{job_name="digest",result="succeeded"} 1')); // true
   * ```
   */
  async jobMetrics(options: JobMetricsOptions = {}): Promise<string> {
    options = this.#readCall("jobMetrics", null, options);
    return await jobMetrics(this.#shared, options);
  }

  /**
   * Campaigns for leadership under this name, and runs the function once this process is the leader. Only one process leads at a
   * time. Resolves with the function's result, or with undefined if `close` has stopped it.
   *
   * If leadership is lost before the function finishes, its result or error is ignored, and it runs again when this process is
   * reelected. If the function throws while this process is the leader, `lead` resigns and rejects with that error.
   *
   * ```ts
   * await store.lead("worker", async ({ signal, markFinished }) => {
   *   signal.throwIfAborted();
   *   console.log("this process leads"); // this process leads
   *   markFinished();
   * });
   * ```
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
  async lead<Result>(
    name: string,
    first?: LeadOptions | Work<Leadership, Result>,
    second?: LeadOptions | Work<Leadership, Result>,
  ): Promise<Result | undefined> {
    const { work, options: given } = inEitherOrder("lead", first, second);
    const options = this.#readCall("lead", name, given);
    if (work === undefined) return Promise.reject(invalid(`lead("${name}") needs a function to run while this process leads`));
    return named({ lock: name }, () => lead(this.#shared, name, work, options));
  }

  /**
   * Resolves with the current leader of an election, or the holder of a lock, or with undefined if there is none.
   *
   * ```ts
   * await store.lead("api", { value: "10.0.0.7:8080" }, async () => {
   *   console.log((await store.leader("api"))?.value); // 10.0.0.7:8080
   * });
   * ```
   */
  async leader(name: string, options: RequestOptions = {}): Promise<Leader | undefined> {
    options = this.#readCall("leader", name, options);
    return await readLeader(this.#shared.calls, name, options);
  }

  /**
   * Yields the result of `leader`, and then again whenever it changes. A leader that came and went in the meantime is skipped.
   * Waits out any outage, and ends when you leave the loop or the store is closed.
   *
   * ```ts
   * for await (const leader of store.observeLeader("api")) {
   *   console.log(leader?.value ?? "no leader"); // no leader
   *   break;
   * }
   * ```
   */
  observeLeader(name: string, options: ObserveOptions = {}): AsyncGenerator<Leader | undefined, void> {
    const stop = new AbortController();
    return interruptible(this.#observeLeader(name, options, stop.signal), stop);
  }

  async *#observeLeader(name: string, options: ObserveOptions, stop: AbortSignal): AsyncGenerator<Leader | undefined, void> {
    using either = link(this.#readCall("observeLeader", name, options).signal, stop);
    yield* observeLeader(this.#shared, name, { signal: either.signal });
    await this.#endedByClose();
  }

  /** Only `close` ends a watch without an error. The function that was reading it may now return early. */
  #endedByClose(): Promise<void> {
    const { callers, calls } = this.#shared;
    return callers.endedByClose(calls.drain.signal.reason);
  }

  /** Checks the key, name or prefix that a call is about, if any, and returns its options with valid values. */
  #readCall<Options extends object>(method: Method, target: Keys | null, options: Options | undefined): Options {
    checkTarget(method, target);
    return readCallOptions(method, options);
  }

  /**
   * Closes the store in phases. It rejects new locks and jobs, ends watches, and aborts the `signal` of running work. It then
   * waits up to `drainTimeoutMs` for that work, while it keeps serving calls and renewing leases. Finally, it releases what is
   * still held. Further calls return the same promise.
   *
   * The functions around a running `once` learn of the shutdown only after it, and that delay extends the wait.
   *
   * A function that runs under a lock may call `close`, but must not await it, because it would wait for itself.
   */
  close(): Promise<void> {
    return closeShared(this.#shared);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** The options may follow the function, or precede it as in the Web Locks API. */
function inEitherOrder<Held, Result>(
  method: string,
  first: LockOptions | Work<Held, Result> | undefined,
  second: LockOptions | Work<Held, Result> | undefined,
): { readonly work: Work<Held, Result> | undefined; readonly options: LockOptions } {
  const [work, options] = typeof first === "function" ? [first, second] : [second, first];
  if (work !== undefined) checkFunction(method, work);
  // After `lock(name, work())`, the work would run without the lock, and nothing would release it.
  if (typeof options === "function" || isPending(options))
    throw invalidArgument(method, "options", options, "pass one function, without calling it, and an object of options");
  return { work: work as Work<Held, Result> | undefined, options: options ?? {} };
}
