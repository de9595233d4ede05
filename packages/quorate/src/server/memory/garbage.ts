/** When Node.js collects garbage: early where memory is short, and later than it would by itself where there is enough. */
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

const LOOK_EVERY_MS = 25;

/**
 * Collects garbage whenever there are `bytes` more in buffers than after the last collection. Returns how to stop.
 *
 * Node.js does that late: it starts when there are 64 MB more, and allocates more until it has finished. If memory is short, the process
 * could be killed because of buffers that nobody uses.
 */
export function collectEarly(bytes: number): () => void {
  setFlagsFromString("--expose-gc");
  const collect: unknown = runInNewContext("gc");
  if (!isCallable(collect)) return () => undefined;
  let left = getHeapStatistics().external_memory;
  const timer = setInterval(() => {
    const now = getHeapStatistics().external_memory;
    left = Math.min(left, now);
    if (now < left + bytes) return;
    collect();
    left = getHeapStatistics().external_memory;
  }, LOOK_EVERY_MS);
  timer.unref();
  return () => clearInterval(timer);
}

function isCallable(value: unknown): value is () => void {
  return typeof value === "function";
}

const ADJUST_EVERY_MS = 1000;
/** In percent. With less, Node.js may as well decide. */
const GROWTH_STEPS = [200, 100, 50] as const;

/** The flag is the same for the whole process, so all servers in it share this. */
const growth = { percent: 0, servers: 0 };

/**
 * Lets the heap grow by about `bytes` before all of it is looked through again. Returns how to stop.
 *
 * Node.js lets it grow by a part of what is in use. Where that is little, it looks through all of it once or twice a second under load,
 * and requests wait for 10 to 30 ms each time: with 64 clients, every hundredth put took twice as long.
 */
export function collectLate(bytes: number, setFlag: (flag: string) => void = setFlagsFromString): () => void {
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

/** By how many percent a heap may grow, so that it is not much more than `bytes`. 0: as Node.js decides. */
export function heapGrowth(used: number, bytes: number): number {
  return GROWTH_STEPS.find((step) => (used * step) / 100 <= bytes) ?? 0;
}
