/**
 * Detects that a host is short of CPU time, from how long its work has been late. One long pause is not a shortage, and a shortage is
 * still reported while the calls that it has delayed time out.
 */
import type { Micros } from "../../../core/types.js";

/** In election timeouts: the lateness at which a shortage begins, and the most that has to drain before it ends. */
const SHORTAGE_TIMEOUTS = 2;
const MAX_TIMEOUTS = 5;

const SHORT_OF_CPU =
  "this host is short of CPU time, and is running behind. Unless it is still opening its groups, raise its CPU limit, move other work off its event loop, or give it fewer groups or calls (docs/guides/hosts.md)";

export class CpuWatch {
  readonly #electionMicros: Micros;
  /** Grows with the time in which the host is late, and drains with the time in which it is not. */
  #lateness: Micros = 0;
  #isShort = false;

  constructor(electionMicros: Micros) {
    this.#electionMicros = electionMicros;
  }

  get warning(): string | null {
    return this.#isShort ? SHORT_OF_CPU : null;
  }

  /** Takes the time since the previous sample. */
  sample(elapsed: Micros, isLate: boolean): void {
    const timeout = this.#electionMicros;
    const change = isLate ? Math.min(elapsed, timeout) : -elapsed;
    this.#lateness = Math.max(0, Math.min(this.#lateness + change, MAX_TIMEOUTS * timeout));
    this.#isShort = this.#lateness >= SHORTAGE_TIMEOUTS * timeout || (this.#isShort && this.#lateness > 0);
  }
}
