/**
 * Reads this thread's JavaScript heap. It only observes V8: it sets no flag, and forces no collection.
 *
 * `v8.GCProfiler` would report exact figures, but only when it stops, and a stopped profiler keeps recording outside the heap until
 * it is itself collected. The gauge therefore reads the old generation when it is notified of a major collection.
 */
import { constants, type PerformanceEntry, PerformanceObserver, performance } from "node:perf_hooks";
import v8 from "node:v8";
import { isAmple } from "../../runtime/api/heap-policy.js";
import type { HeapGauge } from "../../runtime/ports.js";
import { HEAP_LIMIT, MEMORY_LIMIT } from "./heap-limit.js";

/**
 * Notifications wait for the event loop, and the old generation gathers new garbage meanwhile. A collection is ignored if the thread
 * may have been busy for longer than this since it ended.
 */
const MAX_DELAY_MS = 50;
/**
 * Every minor collection is reported too, which costs time and makes V8 enlarge the young generation. The gauge therefore observes
 * only for this long after it has started, which is when a state is loaded, and after it has found the heap not to be ample.
 */
const OBSERVE_MS = 5000;

export function createHeapGauge(): HeapGauge {
  if (HEAP_LIMIT === Number.POSITIVE_INFINITY) return { memoryLimit: MEMORY_LIMIT, read: () => null, close: () => undefined };
  let observer: PerformanceObserver | null = null;
  let observesUntil: number | null = null;
  let live = 0;
  let collections = 0;
  let loop = loopTimes();
  const measure = (entries: readonly PerformanceEntry[]): void => {
    const before = loop;
    loop = loopTimes();
    const major = entries.findLast(isMajor);
    if (major === undefined) return;
    const bytes = oldGenerationBytes();
    const isPrompt = busyMsSince(major, before, loop) <= MAX_DELAY_MS;
    // Even a late figure is an upper bound.
    live = isPrompt ? bytes : Math.min(live, bytes);
    if (isPrompt) collections += 1;
  };
  const setObserving = (isObserving: boolean): void => {
    if (isObserving === (observer !== null)) return;
    observer?.disconnect();
    observer = isObserving ? new PerformanceObserver((list) => measure(list.getEntries())) : null;
    observer?.observe({ entryTypes: ["gc"] });
  };
  return {
    memoryLimit: MEMORY_LIMIT,
    read() {
      measure(observer?.takeRecords() ?? []);
      const used = v8.getHeapStatistics().used_heap_size;
      live = Math.min(live, used);
      const reading = { limit: HEAP_LIMIT, used, live, collections };
      const now = performance.now();
      if (observesUntil === null || !isAmple(reading)) observesUntil = now + OBSERVE_MS;
      setObserving(now < observesUntil);
      return reading;
    },
    close: () => setObserving(false),
  };
}

interface LoopTimes {
  readonly at: number;
  /** The total time that the event loop has spent waiting. */
  readonly idle: number;
}

function loopTimes(): LoopTimes {
  return { at: performance.now(), idle: performance.eventLoopUtilization().idle };
}

/**
 * An upper bound on the time that the thread has worked since a collection. A notification does not wake the event loop, so in a
 * quiet process it is usually late, but no garbage has been made meanwhile.
 */
function busyMsSince({ startTime, duration }: PerformanceEntry, before: LoopTimes, now: LoopTimes): number {
  const idleSince = now.idle - before.idle - Math.max(0, startTime - before.at);
  return now.at - (startTime + duration) - Math.max(0, idleSince);
}

function isMajor({ detail }: PerformanceEntry & { readonly detail?: { readonly kind: number } }): boolean {
  return detail?.kind === constants.NODE_PERFORMANCE_GC_MAJOR;
}

/** A major collection moves every survivor out of the young generation, whose spaces are named `new_…`. */
function oldGenerationBytes(): number {
  const spaces = v8.getHeapSpaceStatistics().filter(({ space_name }) => !space_name.startsWith("new_"));
  return spaces.reduce((sum, { space_used_size }) => sum + space_used_size, 0);
}
