// Runs an embedded store under steady `once` calls, in real time, and requires its memory and its directory to stop growing:
// `npm run suite -- memory`. The defaults are ten times the rate of a light application, and the retention that the embedding guide
// recommends for coordination.
import { spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { openStore } from "quorate";

const PERIOD_MS = 300_000;
const MINUTE_MS = 60_000;
const TICK_MS = 100;
const SAMPLE_MS = 10_000;
/** The history is complete after one period, and the log and the snapshots after two. */
const WARM_UP_MINUTES = 10;
/** Between two windows, the peaks differ by the timing of snapshots. History that was never freed would add more. */
const MAX_GROWTH = 1.15;
const NAMES = /** @type {const} */ (["data", "memory", "disk"]);

/** @typedef {{ data: number, memory: number, disk: number, retainedCalls: number }} Sizes */

/** @param {string} directory */
function bytesIn(directory) {
  const names = readdirSync(directory, { recursive: true, encoding: "utf8" });
  return names.reduce((sum, name) => sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0), 0);
}

/** @param {readonly Sizes[]} samples @returns {Sizes} */
function peakOf(samples) {
  const peak = (/** @type {keyof Sizes} */ name) => Math.max(...samples.map((sample) => sample[name]));
  return { data: peak("data"), memory: peak("memory"), disk: peak("disk"), retainedCalls: peak("retainedCalls") };
}

/** Prints the peak of each minute, and returns them. @param {number} minutes @param {number} rate @param {NodeJS.GCFunction} collect */
async function measure(minutes, rate, collect) {
  const directory = mkdtempSync(join(tmpdir(), "quorate-memory-"));
  const store = await openStore({
    directory,
    singleNode: true,
    metrics: true,
    autoCompaction: { mode: "periodic", periodMs: PERIOD_MS },
  });
  const startMs = performance.now();
  let calls = 0;
  /** @param {number} endMs */
  async function workUntil(endMs) {
    while (performance.now() < startMs + endMs) {
      const due = Math.min(rate, Math.floor(((performance.now() - startMs) * rate) / 1000) - calls);
      const batch = Array.from({ length: due }, (_, at) => store.once(`hook/${calls + at}`, () => {}, { keepMs: 10_000 }));
      calls += due;
      await Promise.all([...batch, sleep(TICK_MS)]);
    }
  }
  /** @type {Sizes[]} */
  const peaks = [];
  /** @type {number[]} */
  const callsAtSamples = [];
  try {
    for (let minute = 0; minute < minutes; minute += 1) {
      /** @type {Sizes[]} */
      const samples = [];
      for (let ms = SAMPLE_MS; ms <= MINUTE_MS; ms += SAMPLE_MS) {
        await workUntil(minute * MINUTE_MS + ms);
        // Buffers are freed after the collection that finds them unreachable.
        collect();
        collect();
        const { heapUsed, external } = process.memoryUsage();
        const data = Number(/^etcd_mvcc_db_total_size_in_bytes (.+)$/m.exec(await store.metrics())?.[1]);
        const retainedCalls = calls - (callsAtSamples.at(-PERIOD_MS / SAMPLE_MS) ?? 0);
        callsAtSamples.push(calls);
        samples.push({ data, memory: heapUsed + external, disk: bytesIn(directory), retainedCalls });
      }
      peaks.push(peakOf(samples));
      const sizes = NAMES.map((name) => `${name} ${(peakOf(samples)[name] / 1e6).toFixed(1)} MB`);
      console.log(`minute ${minute + 1}: ${calls} calls, ${sizes.join(", ")}`);
    }
  } finally {
    await store.close();
    rmSync(directory, { recursive: true });
  }
  return peaks;
}

const { values } = parseArgs({
  options: { minutes: { type: "string", default: "20" }, rate: { type: "string", default: "150" } },
});
const [minutes, rate] = [Number(values.minutes), Number(values.rate)];
if (!(Number.isInteger(minutes) && minutes >= 2 * WARM_UP_MINUTES && Number.isInteger(rate) && rate > 0)) {
  console.error(
    `suite memory: --minutes is ${values.minutes} and --rate is ${values.rate}: give at least ${2 * WARM_UP_MINUTES} minutes, and a positive number of calls per second`,
  );
  process.exit(2);
}
if (globalThis.gc === undefined)
  process.exit(spawnSync(process.execPath, ["--expose-gc", ...process.argv.slice(1)], { stdio: "inherit" }).status ?? 1);

const steady = (await measure(minutes, rate, globalThis.gc)).slice(WARM_UP_MINUTES);
const [early, late] = [peakOf(steady.slice(0, steady.length / 2)), peakOf(steady.slice(steady.length / 2))];
// A busy machine falls behind the rate and then catches up, so that a later period may hold more calls.
const allowed = MAX_GROWTH * Math.max(1, late.retainedCalls / early.retainedCalls);
const growing = NAMES.filter((name) => !(late[name] <= early[name] * allowed));
for (const name of growing) console.log(`${name} has grown from ${early[name]} to ${late[name]} bytes`);
console.log(`${NAMES.length - growing.length} passed, ${growing.length} failed`);
process.exitCode = growing.length === 0 ? 0 : 1;
