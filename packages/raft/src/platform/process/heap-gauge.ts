/** Reads this thread's JavaScript heap. It only observes V8: it sets no flag, and forces no collection. */
import { totalmem } from "node:os";
import v8 from "node:v8";
import { resourceLimits } from "node:worker_threads";
import type { HeapGauge } from "../../runtime/ports.js";

const MIB = 2 ** 20;
/** The largest young generation that Node.js chooses by itself, and its largest share of a heap whose size no flag sets. */
const MAX_YOUNG_MIB = 192;
const MAX_YOUNG_SHARE = 0.09;
/** Recording adds to the cost of every collection, so it starts only this far below a third of the limit. */
const RECORDING_MARGIN = 256 * MIB;

export function createHeapGauge(): HeapGauge {
  // Both imitate node:v8, but their figures do not say when the process will run out of memory.
  if ("bun" in process.versions || "deno" in process.versions) return { read: () => null, close: () => undefined };
  const limit = oldGenerationLimit({
    totalMib: v8.getHeapStatistics().heap_size_limit / MIB,
    flags: [process.env["NODE_OPTIONS"] ?? "", ...process.execArgv].join(" "),
    youngMib: resourceLimits.maxYoungGenerationSizeMb,
    memoryMib: Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY) / MIB,
  });
  let profiler: v8.GCProfiler | null = null;
  let live = 0;
  let collections = 0;
  const replaceProfiler = (next: v8.GCProfiler | null): void => {
    const previous = profiler;
    // A profiler reports only when it stops. Its successor starts first, so that no collection falls between them.
    next?.start();
    profiler = next;
    for (const { gcType, afterGC } of previous?.stop().statistics ?? []) {
      if (gcType !== "MarkSweepCompact") continue;
      live = afterGC.heapStatistics.usedHeapSize;
      collections += 1;
    }
  };
  return {
    read() {
      const used = v8.getHeapStatistics().used_heap_size;
      replaceProfiler(used + RECORDING_MARGIN > limit / 3 ? new v8.GCProfiler() : null);
      live = Math.min(live, used);
      return { limit, used, live, collections };
    },
    close: () => replaceProfiler(null),
  };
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
