/** Generates correct programs that bill each customer in a `once`: in a job, in a leader, or for a request. ledger.ts checks them. */
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import type { Leadership, Lock, ScheduledJob } from "../../../src/client/index.js";
import { type App, codeOf, describe, type Settled, settle, TIMER_SLACK_MS } from "./app.js";
import type { Cluster } from "./cluster.js";
import { TTLS_MS } from "./execution.js";
import { type Entry, Ledger, type Shift, type Stop } from "./ledger.js";

const JOB = "invoices";
/** So long that one shared lease serves a whole run. */
const KEEP_MS = 3_600_000;

/** What the code at one place of a program can reach. */
interface Scope {
  readonly shift: Shift;
  /** The argument of the innermost function that may look at it. */
  readonly held: Leadership | null;
  /** A lock without a function, which the enclosing code holds. */
  readonly guard?: Lock;
  /** The signal of the leader that has scheduled the enclosing job. */
  readonly owner?: AbortSignal | undefined;
  /** The enclosing function ends as soon as this signal is aborted, without waiting for its calls. */
  readonly abandoned?: AbortSignal;
  /** The enclosing `once`. */
  readonly batch?: Entry;
  /** Notes that the enclosing function has left work undone because of a stop. */
  readonly cutShort: () => void;
}

/** Resolves with false if it has stopped early. */
type Step = (scope: Scope, entry: Entry, own: Lock) => boolean | Promise<boolean>;

const STEPS: readonly Step[] = [
  () => true,
  () => true,
  ({ held }) => held?.signal.aborted !== true,
  ({ held }) => passesCheck(held),
  ({ guard }) => guard?.signal.aborted !== true,
  ({ guard }) => passesCheck(guard),
  (_, entry, own) => {
    entry.listens = true;
    return !own.signal.aborted;
  },
  ({ shift: { app } }, { name }) =>
    unlessClosed(app.store.lock(`ledger-${name}`, ({ signal }) => sleep(app.world.random.between(1, 150), true, { signal }))),
  ({ shift: { app } }, { name }) => app.store.lead(`clerk-${name}`, () => true).then((result) => result === true),
  ({ shift: { app } }) => watchBriefly(app),
  // The store cannot know that a function has read the signal of unrelated work, so the function must throw.
  ({ shift: { app } }) => {
    const signal = shards.get(app);
    if (codeOf(signal?.reason) === "closed") signal?.throwIfAborted();
    return true;
  },
];

/** The signal of a lock that each process holds apart from its billing. */
const shards = new WeakMap<App, AbortSignal>();

function holdShard(app: App): Promise<unknown> {
  const hold = ({ signal }: Lock): Promise<unknown> => {
    shards.set(app, signal);
    return whenAborted(signal);
  };
  return settle(app.store.lock(`shard-${app.process.pid}`, hold));
}

async function whenAborted(signal: AbortSignal): Promise<void> {
  if (!signal.aborted) await once(signal, "abort");
}

function passesCheck(held: Leadership | null | undefined): boolean {
  try {
    held?.check();
    return true;
  } catch {
    return false;
  }
}

/** Only a refusal may be swallowed, because the store cannot know that other errors have left work undone. */
async function unlessClosed(call: Promise<boolean>): Promise<boolean> {
  const settled = await settle(call);
  if ("result" in settled) return settled.result;
  if (codeOf(settled.error) === "closed") return false;
  throw settled.error;
}

/** Resolves with false if the store has ended the watch. */
async function watchBriefly(app: App): Promise<boolean> {
  const signal = app.abortAfter(20, 150);
  const ended = await settle(app.store.watch("idle", { signal }).next());
  return "error" in ended;
}

export class Billing {
  readonly #cluster: Cluster;
  readonly #ledger: Ledger;
  /** Whether the programs have timeouts, and lose nested locks. */
  readonly #hasStops: boolean;
  /** The names whose calls have not resolved. They are tried again first, so that every discarded result is repeated. */
  readonly #open = { customer: new Set<string>(), batch: new Set<string>() };
  readonly #inProgress = new Map<string, App>();
  /** The tokens of the job's runs that have left work undone. */
  readonly #unfinishedRuns = new Set<number>();
  #count = 0;

  constructor(cluster: Cluster, hasStops: boolean) {
    const { world, history } = cluster;
    this.#cluster = cluster;
    this.#ledger = new Ledger(cluster);
    this.#hasStops = hasStops;
    history.listeners.push(({ key, value }) => {
      if (key !== `_quorate/jobs/${JOB}` || value?.includes('"state":"succeeded"') !== true || history.epoch > 0) return;
      world.require(!this.#unfinishedRuns.has(history.keys.get(key)?.revision ?? 0), "an unfinished run has succeeded");
    });
  }

  /** Half of the programs stop their jobs and leaders before they close the store, as the NestJS example does. */
  start(app: App): void {
    const { world } = app;
    const stopsFirst = world.random.chance(500);
    const program = world.pick(["job", "job", "leader", "leader", "leader's job", "requests"]);
    const collect = (held: Leadership): Promise<void> => this.#work(app, { held, cutShort() {} });
    const schedule = ({ signal }: Leadership): Promise<void> => this.#scheduleAsLeader(app, signal);
    app.run("shard", () => holdShard(app));
    if (program === "job") app.run(JOB, () => this.#scheduleUntilShutdown(app, stopsFirst));
    else if (program === "leader") app.run("collector", () => this.#lead(app, stopsFirst, collect));
    else if (program === "leader's job") app.run("collector", () => this.#lead(app, stopsFirst, schedule));
    else app.repeat("request", 600, () => this.#billNext({ shift: shiftOf(app, 1), held: null, cutShort() {} }));
  }

  #schedule(app: App, signal: AbortSignal, owner?: AbortSignal): Promise<Settled<ScheduledJob>> {
    const { world, store } = app;
    const runTimeoutMs = this.#hasStops ? world.pick([undefined, 900]) : undefined;
    const options = { ttlMs: world.pick(TTLS_MS), retries: 3, retryDelayMs: 100, runTimeoutMs, signal };
    const work = (held: Leadership): Promise<void> =>
      this.#work(app, { held, owner, cutShort: () => this.#unfinishedRuns.add(held.token) }, runTimeoutMs);
    return settle(store.schedule(JOB, "*/2 * * * * *", work, options));
  }

  async #scheduleAsLeader(app: App, signal: AbortSignal): Promise<void> {
    const scheduled = await this.#schedule(app, signal, signal);
    if ("error" in scheduled) return;
    await whenAborted(signal);
    await scheduled.result.stop();
  }

  async #scheduleUntilShutdown(app: App, stopsFirst: boolean): Promise<void> {
    const stopping = new AbortController();
    const scheduled = await this.#schedule(app, stopping.signal);
    if ("error" in scheduled || !stopsFirst) return;
    app.beforeClose.push(() => {
      if (app.world.random.chance(500)) stopping.abort();
      return scheduled.result.stop();
    });
  }

  async #lead(app: App, stopsFirst: boolean, work: (held: Leadership) => Promise<void>): Promise<void> {
    const stopping = new AbortController();
    const { signal } = stopping;
    const options = { ttlMs: app.world.pick(TTLS_MS), signal };
    const campaign = async (): Promise<void> => {
      while (!signal.aborted && !app.isClosing) await settle(app.store.lead("collector", options, work));
    };
    const ended = campaign();
    if (stopsFirst)
      app.beforeClose.push(() => {
        stopping.abort();
        return ended;
      });
    await ended;
  }

  /** The function of a job or a leader. */
  async #work(app: App, reach: Omit<Scope, "shift"> & { readonly held: Leadership }, runTimeoutMs?: number): Promise<void> {
    const { world } = app;
    const { held, owner } = reach;
    const shift = shiftOf(app, world.pick([1, 1, 3]));
    if (runTimeoutMs !== undefined) shift.stops.push({ fromMs: world.nowMs + runTimeoutMs, untilMs: Number.POSITIVE_INFINITY });
    let abortedAtMs: number | null = null;
    const onAbort = (): void => {
      abortedAtMs = codeOf(held.signal.reason) === "closed" ? world.nowMs : null;
      const isLate = world.nowMs - app.shutdownAtMs > app.drainTimeoutMs + TIMER_SLACK_MS;
      world.require(
        !isLate || app.wasDisturbedSince(shift.startedAtMs),
        "a shutdown was held back for longer than drainTimeoutMs",
      );
    };
    // A job whose functions obey the leader's signal must take its own, or it is not told to stop.
    if (owner !== undefined || world.random.chance(700)) held.signal.addEventListener("abort", onAbort);
    // Only `close` waits for the `once` functions of a job before it stops the job's leader.
    owner?.addEventListener("abort", () => {
      if (codeOf(owner.reason) !== "closed") shift.stops.push({ fromMs: world.nowMs, untilMs: Number.POSITIVE_INFINITY });
    });
    const scope = { ...reach, shift };
    if (this.#hasStops && world.random.chance(300)) await this.#loseLock(shift);
    for (const _round of [1, 2]) await (world.random.chance(400) ? this.#guarded(scope) : this.#pool(scope));
    if (world.random.chance(250)) await this.#abandonOnStop(scope, held.signal);
    if (abortedAtMs !== null && world.random.chance(500)) await saveCheckpoint(shift, held, abortedAtMs);
  }

  /** Bills in a lock function, but does not wait for it after a stop. */
  async #abandonOnStop(scope: Scope, signal: AbortSignal): Promise<void> {
    const bill = (): Promise<void> => this.#pool({ ...scope, abandoned: signal });
    const billed = settle(scope.shift.app.store.lock(`desk-${++this.#count}`, bill));
    await Promise.race([billed, whenAborted(signal)]);
  }

  /** Loses a nested lock, catches the error, and carries on. */
  async #loseLock({ app, stops }: Shift): Promise<void> {
    const stop: Stop = { fromMs: app.world.nowMs, untilMs: Number.POSITIVE_INFINITY };
    const evicted = async ({ name, token, signal }: Lock): Promise<void> => {
      stops.push(stop);
      await app.store.unlock(name, token);
      await sleep(300, undefined, { signal });
    };
    await settle(app.store.lock(`account-${++this.#count}`, { timeoutMs: 0 }, evicted));
    stop.untilMs = app.world.nowMs;
    app.world.reach("nested lock lost and forgiven");
  }

  /** Bills under a lock without a function, which an operator sometimes evicts. */
  async #guarded(scope: Scope): Promise<void> {
    const { app, stops } = scope.shift;
    const acquired = await settle(app.store.lock(`guard-${++this.#count}`, { timeoutMs: 0 }));
    if ("error" in acquired) return codeOf(acquired.error) === "closed" ? scope.cutShort() : undefined;
    await using guard = acquired.result;
    const stop: Stop = { fromMs: app.world.nowMs + app.world.random.between(1, 600), untilMs: Number.POSITIVE_INFINITY };
    if (this.#hasStops && app.world.random.chance(400)) {
      stops.push(stop);
      setTimeout(() => void settle(app.store.unlock(guard.name, guard.token)), stop.fromMs - app.world.nowMs);
    }
    await this.#pool({ ...scope, guard });
    stop.untilMs = app.world.nowMs;
  }

  async #pool(scope: Scope): Promise<void> {
    const { app, concurrency } = scope.shift;
    const catches = app.world.random.chance(500);
    const worker = async (): Promise<void> => {
      for (let left = app.world.random.between(1, 4); left > 0; left -= 1) {
        if (!catches && scope.held?.signal.aborted === true) return scope.cutShort();
        if (app.world.random.chance(300)) await app.sleep(1, 200);
        if (app.world.random.chance(100)) await this.#readInbox(scope);
        const settled = await this.#billNext(scope);
        if ("error" in settled && codeOf(settled.error) === "closed") scope.cutShort();
        if ("error" in settled && !catches) return;
      }
    };
    await Promise.all(Array.from({ length: concurrency }, worker));
  }

  /** Calls that `close` refuses or ends, beside the `once` calls of the other workers. */
  async #readInbox({ shift: { app }, cutShort }: Scope): Promise<void> {
    let hasYielded = false;
    setImmediate(() => {
      hasYielded = true;
    });
    const read = ({ signal }: Lock): Promise<boolean> => sleep(200, true, { signal });
    const call = app.world.random.chance(500) ? watchBriefly(app) : app.store.lock(`inbox-${++this.#count}`, read);
    const settled = await settle(call);
    app.world.require(hasYielded, `a call ${describe(settled)} without yielding to the event loop`);
    if ("result" in settled ? !settled.result : codeOf(settled.error) === "closed") cutShort();
  }

  async #billNext(scope: Scope): Promise<Settled<boolean>> {
    const { shift, held, batch } = scope;
    const { world, store } = shift.app;
    const kind = batch === undefined && world.random.chance(150) ? "batch" : "customer";
    const open = this.#open[kind];
    const isFree = (each: string): boolean => this.#inProgress.get(each)?.process.isAlive !== true;
    const name = [...open].find(isFree) ?? `bill/${kind}-${++this.#count}`;
    const keepMs = world.pick([undefined, KEEP_MS]);
    const entry = this.#ledger.call(name, shift, keepMs !== undefined);
    const options = { ttlMs: world.pick(TTLS_MS), keepMs, signal: world.random.chance(200) ? held?.signal : undefined };
    const work = async (own: Lock): Promise<void> => {
      this.#ledger.start(entry);
      const ended = await settle(kind === "batch" ? this.#billBatch(scope, entry, own) : billCustomer(scope, entry, own));
      this.#ledger.end(entry, "result" in ended);
      if ("error" in ended) throw ended.error;
    };
    // Random times would seldom hit the few milliseconds in which the call acquires its lock, after its first read.
    if (world.random.chance(400)) void shift.app.sleep(3, 7).then(() => shift.app.habits.ambushes.shift()?.(shift.app));
    open.add(name);
    this.#inProgress.set(name, shift.app);
    const settled = await settle(store.once(name, shift.app.counted(work), options));
    this.#ledger.settle(entry, settled);
    this.#inProgress.delete(name);
    if ("result" in settled) open.delete(name);
    if (batch !== undefined) batch.listens ||= entry.listens;
    return settled;
  }

  /** A `once` around others, which may last longer than a shutdown waits. */
  async #billBatch(scope: Scope, batch: Entry, own: Lock): Promise<void> {
    const { world } = this.#cluster;
    batch.listens = world.random.chance(300);
    batch.hasEffect = true;
    for (let left = world.random.between(1, 5); left > 0; left -= 1) {
      if (batch.listens && world.random.chance(500) && own.signal.aborted) return;
      const settled = await this.#billNext({ ...scope, batch });
      if ("error" in settled) throw settled.error;
    }
    batch.isComplete = true;
  }
}

function shiftOf(app: App, concurrency: number): Shift {
  return { app, startedAtMs: app.world.nowMs, stops: [], concurrency, discarded: 0 };
}

async function billCustomer(scope: Scope, entry: Entry, own: Lock): Promise<void> {
  const { app } = scope.shift;
  const { world, habits } = app;
  if (scope.abandoned?.aborted === true) return;
  // Random times would seldom hit the moments just before and after a function.
  if (world.random.chance(300)) habits.ambushes.shift()?.(app);
  await app.sleep(1, world.random.chance(50) ? 4000 : 400);
  if (scope.owner?.aborted === true) return;
  if (!(await world.pick(STEPS)(scope, entry, own))) return;
  entry.hasEffect = true;
  await app.sleep(1, 100);
  if (world.random.chance(400) && !(await world.pick(STEPS)(scope, entry, own))) return;
  entry.isComplete = true;
  if (world.random.chance(100)) {
    own.markFinished();
    entry.listens = false;
  }
  if (world.random.chance(300)) habits.ambushes.shift()?.(app);
}

/** However long a function was kept from learning of `close`, it then has the whole drain timeout. */
async function saveCheckpoint(shift: Shift, held: Leadership, abortedAtMs: number): Promise<void> {
  const { app } = shift;
  const ms = Math.floor(abortedAtMs + app.drainTimeoutMs - 20 - app.world.nowMs);
  if (ms <= 0) return;
  await app.sleep(ms, ms);
  if (app.wasDisturbedSince(shift.startedAtMs - Math.max(...TTLS_MS))) return;
  app.world.require(!held.lost.aborted, "a function had less than drainTimeoutMs to stop");
  if (abortedAtMs > app.closedAtMs) app.world.reach("drain extended");
}
