// What the application measures about its own process. Importing this file starts counting timers.
import { getEventListeners } from "node:events";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import timersModule from "node:timers";
import { setImmediate as nextTurn } from "node:timers/promises";
import { getHeapCodeStatistics } from "node:v8";

const MIB = 2 ** 20;

/** Node.js lists only the timers that keep a process alive. @type {Set<unknown>} */
const timers = new Set();
const original = { setTimeout, setInterval, clearTimeout };
/** @param {NodeJS.Timeout} timer */
const clear = (timer) => {
  timers.delete(timer);
  original.clearTimeout(timer);
};
const counting = {
  /** @param {(...args: unknown[]) => void} body @param {number} ms @param {unknown[]} args */
  setTimeout(body, ms, ...args) {
    const timer = original.setTimeout(() => {
      timers.delete(timer);
      body(...args);
    }, ms);
    timers.add(timer);
    return timer;
  },
  /** @param {(...args: unknown[]) => void} body @param {number} ms @param {unknown[]} args */
  setInterval(body, ms, ...args) {
    const timer = original.setInterval(body, ms, ...args);
    timers.add(timer);
    return timer;
  },
  clearTimeout: clear,
  clearInterval: clear,
};
for (const target of [globalThis, timersModule]) Object.assign(target, counting);
syncBuiltinESMExports();

/** The application passes this signal to every call, as it would its shutdown signal. */
export const { signal } = new AbortController();

function cpuMs() {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

/** The second field of this file is the main thread's total wait for a core, in nanoseconds. Some kernels lack the file. */
const SCHEDSTAT = "/proc/self/schedstat";
const hasSchedstat = existsSync(SCHEDSTAT);

function readClocks() {
  const queuedMs = hasSchedstat ? Number(readFileSync(SCHEDSTAT, "utf8").split(" ")[1]) / 1e6 : 0;
  return { at: performance.now(), cpuMs: cpuMs(), queuedMs };
}

// Other processes compete for the cores, so each gap between ticks is capped at this process's CPU time. That time includes V8's
// background threads, which keep running while the main thread waits for a core, so the wait is subtracted from the gap.
let longestBlockMs = 0;
let tick = readClocks();
original
  .setInterval(() => {
    const next = readClocks();
    const gapMs = next.at - tick.at - (next.queuedMs - tick.queuedMs);
    longestBlockMs = Math.max(longestBlockMs, Math.min(gapMs, next.cpuMs - tick.cpuMs));
    tick = next;
  }, 20)
  .unref();

/** Forces no collection, which would hide memory that only a major collection frees. */
export function sample() {
  const blockMs = longestBlockMs;
  longestBlockMs = 0;
  const listeners = process.eventNames().reduce((sum, name) => sum + process.listenerCount(name), 0);
  return {
    at: performance.now(),
    cpuMs: cpuMs(),
    blockMs,
    residentMib: process.memoryUsage.rss() / MIB,
    descriptors: readdirSync("/proc/self/fd").length,
    timers: timers.size,
    listeners: listeners + getEventListeners(signal, "abort").length,
  };
}

/** The memory that is still referenced. */
export async function retained() {
  // Buffers are freed after the collection that finds them unused. No request may run between the last one and the reading.
  for (let round = 0; round < 4; round += 1) {
    await nextTurn();
    globalThis.gc?.();
  }
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  const code = getHeapCodeStatistics();
  const dataBytes = heapUsed - code.code_and_metadata_size - code.bytecode_and_metadata_size;
  tick = readClocks();
  longestBlockMs = 0;
  return { heapMib: heapUsed / MIB, heapDataMib: dataBytes / MIB, buffersMib: arrayBuffers / MIB };
}
