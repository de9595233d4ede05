/** Makes calls at a fixed rate until it is stopped, and times each call from when it was due. */
import { setTimeout as pause } from "node:timers/promises";
import { Histogram } from "../statistics.js";

export class RoutedWrites {
  readonly #times = new Histogram();
  readonly #failures: string[] = [];
  readonly #ended: Promise<void>;
  #isStopped = false;

  constructor(perSecond: number, write: () => Promise<unknown>) {
    this.#ended = this.#run(perSecond, write);
  }

  /** Waits for the calls in progress. The times are in milliseconds, and include those of failed calls. */
  async stop() {
    this.#isStopped = true;
    await this.#ended;
    const times = this.#times;
    return { calls: times.count, failures: this.#failures, p50: times.quantile(0.5) / 1000, p99: times.quantile(0.99) / 1000 };
  }

  async #run(perSecond: number, write: () => Promise<unknown>): Promise<void> {
    const calls: Promise<void>[] = [];
    for (let due = performance.now(); !this.#isStopped; due += 1000 / perSecond) {
      if (due > performance.now()) await pause(Math.max(0, due - performance.now()));
      const call = write().catch((error: unknown) => this.#failures.push(String(error)));
      calls.push(call.then(() => this.#times.add((performance.now() - due) * 1000)));
    }
    await Promise.all(calls);
  }
}
