/** Tunes garbage collection: earlier than V8's default when memory is tight, and later when there is plenty. */
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

const CHECK_INTERVAL_MS = 25;

/** Null unless the process is ours. V8 flags are process-wide, so a server inside an application must not change them. */
let setV8Flag: ((flag: string) => void) | null = null;

/** Only commands that own their process may call this: `quorate serve` and `quorate etcd`. */
export function allowV8Flags(): void {
  setV8Flag = setFlagsFromString;
}

/**
 * Forces a collection whenever buffers have grown by `bytes` since the last one. Returns a function that stops this.
 *
 * V8 starts collecting only after external memory has grown by 64 MB, and allocation continues until it has finished. With little
 * memory, the process could be killed because of unreachable buffers. Inside an application, this has an effect only if Node.js
 * was started with --expose-gc.
 */
export function collectEarly(bytes: number): () => void {
  setV8Flag?.("--expose-gc");
  const collect = runInNewContext("globalThis.gc") as (() => void) | undefined;
  if (typeof collect !== "function") return () => undefined;
  let left = getHeapStatistics().external_memory;
  const timer = setInterval(() => {
    const now = getHeapStatistics().external_memory;
    left = Math.min(left, now);
    if (now < left + bytes) return;
    collect();
    left = getHeapStatistics().external_memory;
  }, CHECK_INTERVAL_MS);
  timer.unref();
  return () => clearInterval(timer);
}

const ADJUST_EVERY_MS = 1000;
/** In percent. Below the last step, V8's default applies. */
const GROWTH_STEPS = [200, 100, 50] as const;

/** The flag is the same for the whole process, so all servers in it share this. */
const growth = { percent: 0, servers: 0 };

/**
 * Lets the heap grow by about `bytes` between major collections. Returns a function that stops this.
 *
 * V8 lets the heap grow in proportion to its live size. With a small heap, that means one or two major collections per second
 * under load, each pausing requests for 10 to 30 ms. With 64 clients, this doubled the p99 latency of puts.
 */
export function collectLate(bytes: number, setFlag = setV8Flag): () => void {
  if (setFlag === null) return () => undefined;
  // A value given on the command line is kept.
  if (process.execArgv.some((word) => /heap[-_]growing[-_]percent/.test(word))) return () => undefined;
  const set = (percent: number): void => {
    if (percent !== growth.percent) setFlag(`--heap-growing-percent=${percent}`);
    growth.percent = percent;
  };
  const adjust = (): void => set(heapGrowth(getHeapStatistics().used_heap_size, bytes));
  growth.servers += 1;
  adjust();
  const timer = setInterval(adjust, ADJUST_EVERY_MS);
  timer.unref();
  return () => {
    clearInterval(timer);
    growth.servers -= 1;
    if (growth.servers === 0) set(0);
  };
}

/** The growth percentage that keeps a heap of `used` bytes from growing by much more than `bytes`. 0 selects V8's default. */
export function heapGrowth(used: number, bytes: number): number {
  return GROWTH_STEPS.find((step) => (used * step) / 100 <= bytes) ?? 0;
}
