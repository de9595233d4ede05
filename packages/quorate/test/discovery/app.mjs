// One replica of an application. It writes, takes a lock and watches, and prints what it observes as JSON lines.
import { setTimeout } from "node:timers/promises";
import { openStore } from "quorate";

/** @type {unknown} */
const given = JSON.parse(process.argv[2] ?? "{}");
const { id, hasLoad, options } = /** @type {{ id: number, hasLoad: boolean, options: import("quorate").StoreOptions }} */ (given);
/** @param {string} type @param {object} [fields] */
const say = (type, fields) => console.log(JSON.stringify({ type, at: Number(process.hrtime.bigint()) / 1e6, ...fields }));
/** @param {object} _fields @param {string} message */
const log = (_fields, message) => say("log", { message });

const stopping = new AbortController();
const { signal } = stopping;
process.once("SIGTERM", () => stopping.abort());
const store = await openStore({ ...options, waitUntilReady: false, logger: { debug() {}, info: log, warn: log, error: log } });

async function report() {
  for (; !signal.aborted; await setTimeout(100)) {
    const { ready, reason } = store.readiness();
    const { id: name, voters, learners, leader, configuration } = ready ? store.node.status() : {};
    const isSettled = configuration?.committed && !configuration.joint && configuration.staged === null;
    say("status", { ready, reason, name, voters, learners, leader: leader?.name, isSettled });
  }
}

/** Retries each key until it is acknowledged, so that one writer's keys have no gaps. */
async function write() {
  for (let count = 1; !signal.aborted; await setTimeout(30)) {
    const written = await store.put(`load/${id}/${count}`, "", { signal }).catch(() => null);
    if (written === null) continue;
    say("wrote", { count });
    count += 1;
  }
}

async function lock() {
  /** @param {{ token: number, signal: AbortSignal }} held */
  const hold = async (held) => {
    const from = Number(process.hrtime.bigint()) / 1e6;
    await setTimeout(10);
    const until = Number(process.hrtime.bigint()) / 1e6;
    if (!held.signal.aborted) say("held", { token: held.token, from, until });
  };
  for (; !signal.aborted; await setTimeout(50)) await store.lock("shared", hold, { ttlMs: 3000, signal }).catch(() => undefined);
}

async function watch() {
  const seen = new Set();
  let latest = 0;
  for await (const { key, revision, resumeAfter } of store.watch("load/", { signal })) {
    seen.add(key);
    // The current entries come first, in key order. Every change after them must arrive in order and without gaps.
    const previous = key.replace(/\d+$/, (count) => String(Math.max(1, Number(count) - 1)));
    if (latest > 0 && (revision <= latest || !seen.has(previous))) say("violation", { message: `${key} arrived out of order` });
    if (latest > 0 && seen.size % 10 === 0) say("watched");
    if (resumeAfter !== undefined) latest = Math.max(revision, resumeAfter);
  }
}

const aborted = new Promise((resolve) => (signal.aborted ? resolve(null) : signal.addEventListener("abort", resolve)));
void report();
const work = store.ready.then(() => (hasLoad ? Promise.all([write(), lock(), watch()]) : null));
work.catch((error) => signal.aborted || say("violation", { message: String(error) }));
await aborted;
await store.close();
