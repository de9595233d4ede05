/** The size of this thread's JavaScript heap, and the defaults that follow from it. */
import { totalmem } from "node:os";
import v8 from "node:v8";
import { resourceLimits } from "node:worker_threads";
import type { RaftNodeOptions } from "../../runtime/api/node-options.js";
import { NUMERIC_OPTIONS } from "../../runtime/api/options.js";

const MIB = 2 ** 20;
/** The largest young generation that Node.js chooses by itself, and its largest share of a heap whose size no flag sets. */
const MAX_YOUNG_MIB = 192;
const MAX_YOUNG_SHARE = 0.09;
/**
 * The heap that a pending call takes, with its promises and its caller's frames. A host admits twice its limit over all groups, and
 * a routed call takes up to 8 KiB.
 */
const CALL_BYTES = { node: 4096, host: 2 * 8192 };

/** The memory of the machine, or the limit of its container, in bytes. */
export const MEMORY_LIMIT: number = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);

/** In bytes. It is infinite on Bun and Deno, which imitate node:v8 with figures that do not say when the process runs out of memory. */
export const HEAP_LIMIT =
  "bun" in process.versions || "deno" in process.versions
    ? Number.POSITIVE_INFINITY
    : oldGenerationLimit({
        totalMib: v8.getHeapStatistics().heap_size_limit / MIB,
        flags: [process.env["NODE_OPTIONS"] ?? "", ...process.execArgv].join(" "),
        youngMib: resourceLimits.maxYoungGenerationSizeMb,
        memoryMib: MEMORY_LIMIT / MIB,
      });

/** Fills in limits on pending calls that keep those calls within a quarter of the heap. */
export function withPendingLimits<Options extends Pick<RaftNodeOptions, "maxPendingProposals" | "maxPendingReads">>(
  options: Options,
  member: keyof typeof CALL_BYTES,
): Options {
  const calls = Math.ceil(HEAP_LIMIT / 4 / CALL_BYTES[member]);
  return {
    ...options,
    maxPendingProposals: options.maxPendingProposals ?? Math.min(calls, NUMERIC_OPTIONS.maxPendingProposals[0]),
    maxPendingReads: options.maxPendingReads ?? Math.min(calls, NUMERIC_OPTIONS.maxPendingReads[0]),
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
