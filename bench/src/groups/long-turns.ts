/** Finds the longest block of the event loop. It counts the main thread's CPU time, because the hosts share their cores. */
import { PerformanceObserver } from "node:perf_hooks";

const SAMPLE_MS = 5;
const WORTH_KEEPING_MS = 10;

interface Span {
  readonly start: number;
  readonly end: number;
}

function cpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

export class LongTurns {
  #turns: (Span & { readonly ms: number })[] = [];
  #collections: Span[] = [];

  constructor() {
    let [start, used] = [performance.now(), cpuMs()];
    setInterval(() => {
      const [end, total] = [performance.now(), cpuMs()];
      if (total - used > WORTH_KEEPING_MS) this.#turns.push({ start, end, ms: total - used });
      [start, used] = [end, total];
    }, SAMPLE_MS).unref();
    new PerformanceObserver((list) => {
      for (const { startTime, duration } of list.getEntries())
        this.#collections.push({ start: startTime, end: startTime + duration });
    }).observe({ entryTypes: ["gc"] });
  }

  /** The longest since the last call, less the share of it that garbage collection took, in milliseconds. */
  take(): number {
    let longest = 0;
    for (const { start, end, ms } of this.#turns) {
      if (ms <= longest) continue;
      const collecting = this.#collections.reduce(
        (sum, each) => sum + Math.max(0, Math.min(end, each.end) - Math.max(start, each.start)),
        0,
      );
      longest = Math.max(longest, ms * (1 - collecting / (end - start)));
    }
    [this.#turns, this.#collections] = [[], []];
    return longest;
  }
}
