/** An exponential backoff from another host. It is reset when that host reconnects or ends a silence. */
import type { MemberId, Micros } from "../../../core/types.js";
import type { ProcessResources } from "../../process/process-resources.js";

export interface Backoff {
  /** Since when the target's host had been up. The backoff applies only while that time is unchanged. */
  readonly upSince: Micros | null;
  readonly factor: number;
  readonly until: Micros;
}

export class BackoffPolicy {
  readonly #process: ProcessResources;
  readonly #firstMicros: Micros;
  readonly #maxFactor: number;

  /** A backoff starts at `firstMicros`, and doubles up to `maxFactor` times that. */
  constructor(hostProcess: ProcessResources, firstMicros: Micros, maxFactor: number) {
    this.#process = hostProcess;
    this.#firstMicros = firstMicros;
    this.#maxFactor = maxFactor;
  }

  applies(backoff: Backoff | undefined, target: MemberId): boolean {
    return backoff?.upSince === this.#process.upSince(target) && this.#process.clock.now() < backoff.until;
  }

  extended(previous: Backoff | undefined, target: MemberId): Backoff {
    const upSince = this.#process.upSince(target);
    const factor = previous?.upSince === upSince ? Math.min(2 * previous.factor, this.#maxFactor) : 1;
    return { upSince, factor, until: this.#process.clock.now() + factor * this.#firstMicros };
  }
}
