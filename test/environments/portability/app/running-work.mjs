// A black-box test of how running work ends (docs/guides/shutdown.md), which needs no test runner. It covers every combination of
// a kind of work, a style of function and a way of stopping. `app.mjs work` runs it.
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { createServer } from "node:http";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { runInNewContext } from "node:vm";
import { openStore } from "quorate";
import { collectGarbage } from "./helpers.mjs";

/**
 * @typedef {import("quorate").Store} Store
 * @typedef {Pick<import("quorate").Lock, "signal" | "lost" | "check" | "markFinished">} Held
 * @typedef {"close" | "timeout" | "loss"} Stop
 * @typedef {{ store: Store, name: string, url: string, ttlMs: number, stopped: () => Promise<unknown> }} Scene `stopped` waits for the stop.
 * @typedef {{ told: Stop[], throws?: true, run: (held: Held, scene: Scene) => Promise<unknown> }} Style
 */

/** @type {Stop[]} */
const STOPS = ["close", "timeout", "loss"];
/** Only catches hangs. */
const TIMEOUT_MS = 60_000;
const LONG_TTL = { ttlMs: TIMEOUT_MS };
const SHORT_TTL_MS = 2000;
const NEVER = "0 0 29 2 *";

const ignore = () => undefined;
/** Follows an `AbortError` to its reason. @param {unknown} error @returns {string} */
const codeOf = (error) => {
  const { name, cause, code = "failed" } = /** @type {Error & { code?: string }} */ (error);
  return name === "AbortError" ? codeOf(cause) : code;
};
const aborted = (/** @type {AbortSignal} */ signal) => signal.aborted || once(signal, "abort");

/** `told` lists the stops that tell such a function to stop. @type {Record<string, Style>} */
const STYLES = {
  "ignores its signal": { told: [], run: (_, { stopped }) => stopped() },
  "takes its signal": { told: STOPS, run: ({ signal }, { stopped }) => Promise.all([aborted(signal), stopped()]) },
  "uses AbortSignal.any": {
    told: STOPS,
    run: ({ signal }, { stopped }) => Promise.all([aborted(AbortSignal.any([signal])), stopped()]),
  },
  "reads signal.reason": { told: STOPS, run: (held, { stopped }) => stopped().then(() => assert.ok(held.signal.reason)) },
  "throws an AbortError": {
    told: STOPS,
    run: ({ signal }, { stopped }) => stopped().then(() => sleep(TIMEOUT_MS, null, { signal })),
  },
  "has fetched with its signal": {
    told: STOPS,
    async run(held, { url, stopped }) {
      await fetch(url, { signal: held.signal }).then((response) => response.text(), ignore);
      await collectGarbage();
      await stopped();
    },
  },
  "takes only lost": { told: ["loss"], run: ({ lost }, { stopped }) => stopped().then(() => lost.aborted) },
  "catches check()": { told: STOPS, run: (held, { stopped }) => stopped().then(() => assert.throws(() => held.check())) },
  "calls markFinished()": {
    told: [],
    run: (held, { stopped }) => Promise.all([aborted(held.signal), stopped()]).then(() => held.markFinished()),
  },
  "swallows the refusal of a nested lock": {
    told: ["close"],
    run: (_, { store, name, stopped }) => stopped().then(() => store.lock(`${name}-inner`, LONG_TTL, ignore).catch(ignore)),
  },
  "swallows the interruption of a nested function": {
    told: ["close", "loss"],
    run: (_, { store, name, ttlMs, stopped }) =>
      store.lock(`${name}-inner`, { ttlMs }, ({ signal }) => stopped().then(() => sleep(0, null, { signal }))).catch(ignore),
  },
  "takes the signal of a nested lock": {
    told: ["close", "loss"],
    async run(_, { store, name, ttlMs, stopped }) {
      const lock = await store.lock(`${name}-inner`, { ttlMs });
      await stopped().then(() => lock.signal.aborted);
      await lock.release();
    },
  },
  "takes the signal of a lease": {
    told: ["loss"],
    async run(_, { store, ttlMs, stopped }) {
      const lease = await store.lease({ ttlMs });
      await stopped().then(() => lease.signal.aborted);
      await lease.release();
    },
  },
  "lends its signal to a nested once": {
    told: STOPS,
    run: ({ signal }, { store, name, stopped }) =>
      assert.rejects(store.once(`${name}-inner`, () => Promise.all([aborted(signal), stopped()]), LONG_TTL)),
  },
  "watches a key": {
    told: ["close"],
    async run(_, { store, name, stopped }) {
      const change = store.watch(`${name}-key`, { after: await store.revision() }).next();
      await stopped();
      await store.put(`${name}-key`, "changed");
      await change;
    },
  },
  "throws an error of another realm": {
    told: [],
    throws: true,
    run: (_, { stopped }) => stopped().then(() => void runInNewContext('throw new Error("out of paper")')),
  },
};

/**
 * `start` resolves with what the caller sees. For a job, the history counts instead.
 * `results` has the expected value after a function that finished and one that was
 * told to stop.
 * @type {Record<string, { results: Partial<Record<Stop, [string, string]>>,
 *   start: (store: Store, name: string, work: (held: Held) => unknown, options: { ttlMs: number }) => Promise<unknown> }>}
 */
const KINDS = {
  job: {
    results: { close: ["succeeded", "interrupted"], timeout: ["succeeded", "timedOut"], loss: ["succeeded", "interrupted"] },
    start: (store, name, work, options) =>
      store.schedule(name, NEVER, work, options).then(() => store.runJob(name, { timeoutMs: TIMEOUT_MS })),
  },
  once: {
    results: { close: ["true", "closed"], loss: ["true", "lost"] },
    start: (store, name, work, options) => store.once(name, work, options),
  },
  lock: {
    results: { close: ["done", "closed"], loss: ["lost", "lost"] },
    start: (store, name, work, options) => store.lock(name, options, work),
  },
  semaphore: {
    results: { close: ["done", "closed"], loss: ["lost", "lost"] },
    start: (store, name, work, options) => store.semaphore(name, 2, options, work),
  },
  lead: {
    results: { close: ["done", "undefined"], loss: ["again", "again"] },
    start: (store, name, work, options) => store.lead(name, options, work),
  },
};

/** @param {string} directory @param {string[]} [warnings] */
function open(directory, warnings = []) {
  const warn = (/** @type {object} */ _, /** @type {string} */ message) => void warnings.push(message);
  const logger = { debug: ignore, info: ignore, warn, error: ignore };
  return openStore({ directory, logger, drainTimeoutMs: TIMEOUT_MS, segmentBytes: 1024 * 1024 });
}

/** Blocks the event loop, as `execSync` does, until every lease with the short TTL has expired. */
function blockPastTtl() {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, SHORT_TTL_MS + 200);
}

/** `close` serves these nested calls of a running `once` function, which is therefore not told to stop. */
const SERVED_IN_ONCE = /^once that (swallows|takes the signal of a nested lock|watches)/;

/**
 * Starts every kind in every style on one store, and stops them together. A running `once` delays `close` for all other work, so
 * the cases with one get a store of their own.
 * @param {Stop} stop @param {boolean} withOnce @param {string} directory @param {string} url
 */
async function checkStop(stop, withOnce, directory, url) {
  const store = await open(directory);
  // A watch that belongs to no function must not affect any result.
  const unrelated = store.watch("unrelated").next();
  const options = { ...LONG_TTL, ...{ close: {}, timeout: { runTimeoutMs: 50 }, loss: { ttlMs: SHORT_TTL_MS } }[stop] };
  const isTold = (/** @type {string} */ name, /** @type {readonly Stop[]} */ told) =>
    told.includes(stop) && !(stop === "close" && SERVED_IN_ONCE.test(name));
  const allCases = Object.entries(KINDS).flatMap(([kind, { start, results }]) =>
    Object.entries(results[stop] === undefined ? {} : STYLES).map(([label, { told, throws, run }]) => ({
      name: `${kind} that ${label}`,
      kind,
      start,
      run,
      // `lead` takes an error during a stop as the end of its term.
      expected: throws && kind !== "lead" ? "failed" : results[stop]?.[Number(throws ?? isTold(`${kind} that ${label}`, told))],
    })),
  );
  const cases = allCases.filter(({ name }) => name.includes("once") === withOnce);
  const events = new EventEmitter().setMaxListeners(0);
  const isStopped = once(events, "stopped");
  const [arrivals, ends] = ["arrived", "ended"].map((event) =>
    Promise.all(cases.map(({ name }) => once(events, `${event} ${name}`))),
  );
  const outcomes = cases.map(({ name, start, run }) => {
    let calls = 0;
    const stopped = () => {
      events.emit(`arrived ${name}`);
      return isStopped;
    };
    const work = (/** @type {Held} */ held) =>
      ++calls > 1
        ? "again"
        : run(held, { store, name, url, ttlMs: options.ttlMs, stopped })
            .then(() => "done")
            .finally(() => events.emit(`ended ${name}`));
    return start(store, name, work, options).then(String, codeOf);
  });
  await arrivals;
  if (stop === "close") void store.close();
  if (stop === "loss") blockPastTtl();
  // Timers fire in order, so every run has timed out after this one.
  await sleep(stop === "timeout" ? 100 : 0);
  events.emit("stopped");
  await ends;
  const seen = await Promise.all(outcomes);
  await sleep(0);
  await Promise.all([store.close(), unrelated]);

  const reader = await open(directory);
  const wrong = [];
  for (const [index, { name, kind, expected }] of cases.entries()) {
    const actual = kind === "job" ? (await reader.jobRuns(name)).map(({ state }) => state).join() : seen[index];
    if (actual !== expected) wrong.push(`${stop}, ${name}: ${actual} instead of ${expected}`);
    if (kind === "once" && (await reader.once(name, ignore)) === (actual === "true"))
      wrong.push(`${stop}, ${name}: wrong marker`);
  }
  await reader.close();
  assert.deepEqual(wrong, []);
}

/** @param {Store} store @param {string[]} warnings */
async function checkSelfDeadlock(store, warnings) {
  const rescue = new AbortController();
  const deadlock = store.lock("account", LONG_TTL, () => store.lock("account", { ...LONG_TTL, signal: rescue.signal }, ignore));
  while (!warnings.some((each) => /"account", which this process holds/.test(each))) await sleep(50);
  rescue.abort();
  await assert.rejects(deadlock, { code: "aborted" });
}

/** An abort listener runs in the async context of the holder, and not in that of the request that ends the lock. @param {Store} store */
async function checkListenerContext(store) {
  const request = new AsyncLocalStorage();
  const lock = await store.lock("context", LONG_TTL);
  const context = new Promise((resolve) => {
    request.run("holder", () => lock.signal.addEventListener("abort", () => resolve(request.getStore())));
  });
  await request.run("another", () => lock.release());
  assert.equal(await context, "holder");
}

/** After a pause, the abort listener runs before an overdue timer, and may clear that timer. @param {Store} store */
async function checkPause(store) {
  const { signal } = await store.lock("paused", { ttlMs: SHORT_TTL_MS });
  let [lastTickAt, longestGapMs] = [performance.now(), 0];
  const interval = setInterval(() => {
    longestGapMs = Math.max(longestGapMs, performance.now() - lastTickAt);
    lastTickAt = performance.now();
  }, 100);
  signal.addEventListener("abort", () => clearInterval(interval));
  const { pid } = process;
  const pauser = spawn("sh", ["-c", `sleep 0.2; kill -STOP ${pid}; sleep ${SHORT_TTL_MS / 1000 + 0.2}; kill -CONT ${pid}`]);
  await Promise.all([once(pauser, "exit"), aborted(signal)]);
  assert.ok(longestGapMs < SHORT_TTL_MS, "a timer ran after the pause, but before the abort listener");
}

/** @param {string} root An empty directory. */
export async function checkRunningWork(root) {
  const server = createServer((_, response) => response.setHeader("connection", "close").end("ok"));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`;
  /** @type {string[]} */
  const warnings = [];
  const store = await open(join(root, "other"), warnings);
  const hasPauseChecks = !("bun" in process.versions || "deno" in process.versions);
  // These run one at a time, because blocking or pausing the process would make the requests of the others time out.
  const checkStops = async () => {
    for (const stop of STOPS)
      for (const withOnce of [false, true]) await checkStop(stop, withOnce, join(root, `${stop}-${withOnce}`), url);
    if (hasPauseChecks) await checkPause(store);
  };
  await Promise.all([checkStops(), checkSelfDeadlock(store, warnings), checkListenerContext(store)]);
  server.close();
  await store.close();
}
