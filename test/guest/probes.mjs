// What the application measures about its own process. Importing this file starts counting timers.
import { getEventListeners } from "node:events";
import { readdirSync } from "node:fs";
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

// A gap between two ticks counts only as far as this process has used the CPU, because other processes compete for it.
let longestBlockMs = 0;
let tick = { at: performance.now(), cpuMs: cpuMs() };
original
  .setInterval(() => {
    const next = { at: performance.now(), cpuMs: cpuMs() };
    longestBlockMs = Math.max(longestBlockMs, Math.min(next.at - tick.at, next.cpuMs - tick.cpuMs));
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
  tick = { at: performance.now(), cpuMs: cpuMs() };
  longestBlockMs = 0;
  return { heapMib: heapUsed / MIB, heapDataMib: dataBytes / MIB, buffersMib: arrayBuffers / MIB };
}
