/**
 * Reads this thread's JavaScript heap. It only observes V8: it sets no flag, and forces no collection.
 *
 * `v8.GCProfiler` would report exact figures, but only when it stops, and a stopped profiler keeps recording outside the heap until
 * it is itself collected. The gauge therefore reads the old generation when it is notified of a major collection.
 */
import { totalmem } from "node:os";
import { constants, type PerformanceEntry, PerformanceObserver, performance } from "node:perf_hooks";
import v8 from "node:v8";
import { resourceLimits } from "node:worker_threads";
import { isAmple } from "../../runtime/api/heap-policy.js";
import type { HeapGauge } from "../../runtime/ports.js";

const MIB = 2 ** 20;
/** The largest young generation that Node.js chooses by itself, and its largest share of a heap whose size no flag sets. */
const MAX_YOUNG_MIB = 192;
const MAX_YOUNG_SHARE = 0.09;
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
  // Both imitate node:v8, but their figures do not say when the process will run out of memory.
  if ("bun" in process.versions || "deno" in process.versions) return { read: () => null, close: () => undefined };
  const limit = oldGenerationLimit({
    totalMib: v8.getHeapStatistics().heap_size_limit / MIB,
    flags: [process.env["NODE_OPTIONS"] ?? "", ...process.execArgv].join(" "),
    youngMib: resourceLimits.maxYoungGenerationSizeMb,
    memoryMib: Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY) / MIB,
  });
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
    read() {
      measure(observer?.takeRecords() ?? []);
      const used = v8.getHeapStatistics().used_heap_size;
      live = Math.min(live, used);
      const reading = { limit, used, live, collections };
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

export interface HeapSettings {
  /** The limit that V8 reports, which includes the young generation. */
  readonly totalMib: number;
  readonly flags: string;
  /** Known only in a worker thread. */
  readonly youngMib?: number | undefined;
  readonly memoryMib: number;
}

/** The bytes of live data at which V8 aborts. No API reports them. */
export function oldGenerationLimit({ totalMib, flags, youngMib, memoryMib }: HeapSettings): number {
  const flag = (name: string): number =>
    Number([...flags.replaceAll("_", "-").matchAll(new RegExp(`--${name}[= ]"?([\\d.]+)`, "g"))].at(-1)?.[1] ?? 0);
  // The young generation consists of three semi-spaces, whose size V8 rounds up to a power of two.
  const semiSpace = flag("max-semi-space-size") || (youngMib ?? 0) / 3;
  const young = 3 * 2 ** Math.ceil(Math.log2(semiSpace));
  const old = Math.floor((flag("max-old-space-size-percentage") * memoryMib) / 100) || flag("max-old-space-size");
  // A program may have changed NODE_OPTIONS for its children, so a flag counts only if it explains the total.
  if (old > 0 && old < totalMib && totalMib - old <= Math.max(young, MAX_YOUNG_MIB)) return old * MIB;
  if (young > 0 && young < totalMib) return (totalMib - young) * MIB;
  return Math.round(totalMib - Math.min(MAX_YOUNG_MIB, totalMib * MAX_YOUNG_SHARE)) * MIB;
}
