/** The last few minutes of a member's samples. */
import type { Sample } from "./wire.js";

export const HISTORY_SECONDS = 300;

export class SampleHistory {
  readonly #samples: Sample[] = [];

  /** Replaces samples that are not older, so the times stay in order even if the clock is set back. */
  add(sample: Sample): void {
    while ((this.#samples.at(-1)?.time ?? Number.NEGATIVE_INFINITY) >= sample.time) this.#samples.pop();
    this.#samples.push(sample);
    if (this.#samples.length > HISTORY_SECONDS) this.#samples.shift();
  }

  latest(seconds: number): Sample[] {
    const since = Date.now() / 1000 - seconds;
    return this.#samples.filter(({ time }) => time >= since);
  }
}
