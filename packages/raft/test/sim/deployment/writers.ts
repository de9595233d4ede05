/** Writes continuously through the ready replicas, and records what was acknowledged. */
import type { Micros } from "../../../src/core/types.js";
import { submitProposal } from "../../../src/runtime/group/requests.js";
import type { SeededRandom } from "../../../src/sim/ports/random.js";
import type { Scheduler } from "../../../src/sim/ports/scheduler.js";
import { type Fleet, SECOND } from "./fleet.js";
import { appendCommand } from "./number-list.js";

const MAX_INTERVAL: Micros = SECOND / 2;

export class Writers {
  readonly #scheduler: Scheduler;
  readonly #random: SeededRandom;
  readonly #fleet: Fleet;
  /** The number of the latest write that was submitted. */
  submitted = 0;
  isPaused = false;
  readonly acknowledged: number[] = [];
  #acknowledgedAt: Micros = 0;
  #longestPause: Micros = 0;

  constructor(scheduler: Scheduler, random: SeededRandom, fleet: Fleet) {
    this.#scheduler = scheduler;
    this.#random = random;
    this.#fleet = fleet;
    this.#write();
  }

  /** Returns the longest time without an acknowledgment since the previous call. */
  takeLongestPause(): Micros {
    this.#notePause();
    const longest = this.#longestPause;
    this.#longestPause = 0;
    return longest;
  }

  #notePause(): void {
    const now = this.#scheduler.now();
    this.#longestPause = Math.max(this.#longestPause, now - this.#acknowledgedAt);
    this.#acknowledgedAt = now;
  }

  #write(): void {
    this.#scheduler.schedule(this.#random.below(MAX_INTERVAL), () => this.#write());
    const serving = this.#fleet.pods.flatMap(({ instance }) =>
      instance?.wasReady === true && !instance.isTerminating ? [instance] : [],
    );
    const instance = this.#random.pick(serving);
    const node = instance?.host.node ?? null;
    if (instance === undefined || node === null || this.isPaused) return;
    this.submitted += 1;
    const number = this.submitted;
    instance.clock.asNode(() =>
      submitProposal(node, appendCommand(number), 3000, (_error, result) => {
        if (result === null) return;
        this.acknowledged.push(number);
        this.#notePause();
      }),
    );
  }
}
