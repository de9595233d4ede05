/** Counts how a node's commands end, and how long the successful ones take. Each attempt of a session request counts as one. */
import type { Micros } from "../../../core/types.js";
import type { RaftError } from "../../api/errors.js";
import { Histogram } from "../../prometheus.js";

const BOUNDS_SECONDS = [0.001, 0.005, 0.025, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

export class CommandMeters {
  readonly outcomes = { executed: 0, "not-executed": 0, unknown: 0 };
  shed = 0;
  readonly seconds = new Histogram(BOUNDS_SECONDS);
  /** The commands that have succeeded in this turn, by start time. Reading the clock for each would be too expensive. */
  readonly #untimed: { readonly start: Micros; count: number }[] = [];

  succeeded(start: Micros): void {
    this.outcomes.executed += 1;
    const last = this.#untimed.at(-1);
    if (last?.start === start) last.count += 1;
    else this.#untimed.push({ start, count: 1 });
  }

  failed({ outcome, reason }: RaftError): void {
    this.outcomes[outcome] += 1;
    if (reason === "shed") this.shed += 1;
  }

  endTurn(now: Micros): void {
    if (this.#untimed.length === 0) return;
    for (const { start, count } of this.#untimed.splice(0)) this.seconds.observe((now - start) / 1e6, count);
  }
}
