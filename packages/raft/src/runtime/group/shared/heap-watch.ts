/** Follows the heap that a process's groups share, and warns while it is nearly full. api/heap-policy.ts has the rules. */
import type { Micros } from "../../../core/types.js";
import { isAmple, isNearlyFull, mebibytes, mustDropState } from "../../api/heap-policy.js";
import type { Clock, HeapGauge, HeapReading, Ports } from "../../ports.js";
import { Timers } from "../../timers.js";

const CHECK_MICROS: Micros = 1_000_000;
const REPEAT_MICROS: Micros = 600_000_000;
/** A program may ask for the status after every command. */
const REUSE_MICROS: Micros = 10_000;

export class HeapWatch {
  readonly #clock: Clock;
  readonly #timers: Timers;
  #gauge: HeapGauge | null;
  #readAt = Number.NEGATIVE_INFINITY;
  #warnedAt = Number.NEGATIVE_INFINITY;
  #warning: string | null = null;

  constructor({ clock, heap }: Pick<Ports, "clock" | "heap">) {
    this.#clock = clock;
    this.#timers = new Timers(clock);
    this.#gauge = heap ?? null;
  }

  read(): HeapReading | null {
    const reading = this.#gauge?.read() ?? null;
    if (reading === null) return null;
    this.#readAt = this.#clock.now();
    this.#warning = isNearlyFull(reading, this.#warning !== null) ? describe(reading) : null;
    return reading;
  }

  /** The memory that the whole process may use, in bytes. */
  get memoryLimit(): number {
    return this.#gauge?.memoryLimit ?? Number.POSITIVE_INFINITY;
  }

  get warning(): string | null {
    if (this.#gauge !== null && this.#clock.now() - this.#readAt >= REUSE_MICROS) this.read();
    return this.#warning;
  }

  /** Whether optional copies of a state are affordable. They are not if the runtime gives no reading. */
  get isAmple(): boolean {
    const reading = this.read();
    return reading === null ? this.#gauge === null : isAmple(reading);
  }

  /** Returns a function that takes the length of a restore's next chunk, and says whether the old state must go first. */
  followRestore(): (chunkBytes: number) => boolean {
    let [bytes, unmeasured, collections] = [0, 0, 0];
    const liveBefore = this.read()?.live ?? 0;
    return (chunkBytes) => {
      const reading = this.read();
      if (reading === null) return false;
      bytes += chunkBytes;
      unmeasured = chunkBytes + (reading.collections === collections ? unmeasured : 0);
      collections = reading.collections;
      return mustDropState(reading, { liveBefore, bytes, unmeasured });
    };
  }

  /** `warn` returns false if it cannot report the warning yet. */
  begin(warn: (message: string) => boolean): void {
    if (this.read() === null) return;
    this.#timers.after(CHECK_MICROS, () => {
      this.begin(warn);
      if (this.#warning !== null && this.#readAt - this.#warnedAt >= REPEAT_MICROS && warn(this.#warning))
        this.#warnedAt = this.#readAt;
    });
  }

  end(): void {
    this.#timers.stop();
    this.#gauge?.close();
    this.#gauge = null;
  }
}

function describe({ live, limit }: HeapReading): string {
  return (
    `the JavaScript heap is nearly full: ${mebibytes(live)} of ${mebibytes(limit)} were in use after the last major garbage ` +
    "collection, and the process crashes at the limit. Raise --max-old-space-size on every member, or keep less data in memory"
  );
}
