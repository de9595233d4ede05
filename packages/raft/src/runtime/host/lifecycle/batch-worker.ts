/**
 * Runs batches of disk work one at a time, and repeats a batch that fails. The owner keeps what is pending, and each batch takes
 * all of it, so any number of requests share one batch and its syncs. Every step of a batch must therefore be safe to repeat.
 */
import type { Clock } from "../../ports.js";
import { OneByOne, perform, type Task } from "../../task.js";
import { type Timer, Timers } from "../../timers.js";
import { RETRY_MICROS, type Root } from "../common/host-view.js";

export interface WorkerParts {
  readonly clock: Clock;
  readonly root: Pick<Root, "warning">;
  readonly local: { readonly isStopped: boolean };
}

export class BatchWorker {
  readonly #parts: WorkerParts;
  readonly #batch: () => Task<void>;
  readonly #explain: (cause: string) => string;
  readonly #queue = new OneByOne();
  /** True while a batch has yet to begin. Further requests join that batch. */
  #isRequested = false;
  readonly #timers: Timers;
  readonly #retry: Timer;

  /** `explain` formats the warning about a batch that has thrown. */
  constructor(parts: WorkerParts, batch: () => Task<void>, explain = (cause: string): string => cause) {
    this.#parts = parts;
    this.#batch = batch;
    this.#explain = explain;
    this.#timers = new Timers(parts.clock);
    this.#retry = this.#timers.create();
  }

  get willRetry(): boolean {
    return this.#retry.isPending;
  }

  /** A batch that waits for the `nextTurn` includes all requests of this turn. */
  request(when: "now" | "nextTurn"): void {
    if (this.#isRequested) return;
    this.#isRequested = true;
    const { root, local } = this.#parts;
    const ended = (error: Error | null): void => {
      if (error === null || local.isStopped) return;
      root.warning(`${this.#explain(error.message)}; retrying`);
      this.#retry.startIfIdle(RETRY_MICROS, () => this.request(when));
    };
    this.#queue.run(() => this.#run(when), ended);
  }

  /** Runs other work on the same files between two batches. It is not repeated. */
  between(body: () => Task<void>): Task<void> {
    return perform((done) => this.#queue.run(body, done));
  }

  /** Stops retrying, and returns once the batches that were requested have ended. */
  *close(): Task<void> {
    this.#timers.stop();
    yield* perform((done) => this.#queue.whenIdle(() => done(null)));
  }

  *#run(when: "now" | "nextTurn"): Task<void> {
    if (when === "nextTurn") yield* nextTurn(this.#parts.clock);
    this.#isRequested = false;
    yield* this.#batch();
  }
}

export function nextTurn(clock: Clock): Task<void> {
  return perform((done) => clock.setImmediate(() => done(null)));
}
