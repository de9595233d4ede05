// A process that schedules one job, and appends the start and end of each attempt to a file that all processes share.
// Arguments: the URL of quorate's entry point, the file, and the settings as JSON.
import { appendFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

/**
 * @typedef {object} Settings
 * @property {import("quorate").StoreOptions} [open] Opens an embedded store, instead of connecting to `endpoints`.
 * @property {string} endpoints
 * @property {import("quorate").ScheduleOptions} options
 * @property {boolean} [failsFirst] The first attempt of each run throws.
 * @property {number} workMs
 */

const [entry = "", file = "", json = ""] = process.argv.slice(2);
const parsed = /** @type {unknown} */ (JSON.parse(json));
const { open, endpoints, options, failsFirst, workMs } = /** @type {Settings} */ (parsed);
const loaded = /** @type {unknown} */ (await import(entry));
const { connect, openStore } = /** @type {typeof import("quorate")} */ (loaded);

// The process whose clock is ahead claims the next tick, which lets the test choose that process.
const trueNow = Date.now;
let aheadMs = 0;
Date.now = () => trueNow() + aheadMs;
let hangs = false;

/** @param {{ tick: Date, attempt?: number, signal: AbortSignal }} run Older releases pass no attempt. */
async function work({ tick, attempt = 1, signal }) {
  const log = (/** @type {string} */ event) =>
    appendFileSync(file, `${JSON.stringify({ event, pid: process.pid, tick, attempt })}\n`);
  log("started");
  if (hangs) console.log("hanging");
  const fails = failsFirst === true && attempt === 1;
  await sleep(hangs ? 3_600_000 : fails ? 0 : workMs, null, { signal }).catch(() => undefined);
  log(fails ? "failed" : "succeeded");
  if (fails) throw new Error("no paper");
}

const store = open === undefined ? connect({ endpoints }) : await openStore(open);
const job = await store.schedule("report", "* * * * * *", work, options);
console.log("ready");

/** The test starts these with `call <id> <name>`. @type {Record<string, () => Promise<unknown>>} */
const CALLS = {
  runJob: () => store.runJob("report", { tick: new Date(process.pid), wait: true }),
  jobs: () => store.jobs(),
  jobRuns: () => store.jobRuns("report"),
  removeJob: () => store.removeJob("report"),
  close: () => store.close(),
  once: () => Promise.all(Array.from({ length: 100 }, (_, name) => store.once(`n${name}`, () => store.increment(`ran/${name}`)))),
  onceAbandoned: () => store.once("abandoned", () => undefined),
  abandonOnce: () =>
    new Promise((resolve) => void store.once("abandoned", () => new Promise(() => resolve(true)), { ttlMs: 2000 })),
};

for await (const line of createInterface({ input: process.stdin })) {
  const [command, argument, name = ""] = line.split(" ");
  if (command === "ahead") aheadMs = Number(argument);
  if (command === "hang") hangs = true;
  if (command === "stop") await job.stop();
  if (command === "runs") console.log(JSON.stringify(await store.jobRuns("report", { timeoutMs: 60_000 })));
  if (command === "call")
    console.log(argument, JSON.stringify((await CALLS[name]?.().catch((/** @type {unknown} */ error) => String(error))) ?? null));
  console.log(`done ${command}`);
}
