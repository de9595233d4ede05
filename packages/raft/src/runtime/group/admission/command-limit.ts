/**
 * Limits the number of commands in flight, because even the smallest byte window can hold a minute's work.
 *
 *   budget = min(commit wait + 30% × remaining fraction × (timeout − commit wait), 3 × the cap on the minimum RTT)
 *   limit  = budget × share × scale / cost
 *
 * For example, with a timeout of 5 s and a commit wait of 100 ms, the budget is 1,570 ms. If a command costs 8 ms, and three members
 * share the load equally, each may have 66 commands in flight.
 *
 * `scale` is the only feedback, and covers work that is not measured. Each round multiplies it by 1.25 × budget / latency,
 * but at most halves or doubles it.
 */
import type { Micros } from "../../../core/types.js";
import { minRttCapOf } from "./byte-window.js";
import { highest, likely } from "./cost.js";
import type { WorkMeter } from "./work-meter.js";

/** The rest of the timeout is for waiting in the queue, and for errors of the estimate. */
const FLIGHT_SHARE = 0.3;
/** A full pipeline takes about the whole budget, so ordinary jitter beyond it must not reduce the limit. */
const TOLERANCE = 1.25;
/** A stall that fewer commands cannot cure must not close the pipeline. From here, the scale recovers in four rounds. */
const MIN_SCALE = 0.1;

export class CommandLimit {
  readonly #meter: Pick<WorkMeter, "commitWait" | "cost" | "share">;
  readonly #maxBudget: Micros;
  #scale = 1;

  constructor(meter: Pick<WorkMeter, "commitWait" | "cost" | "share">, electionMicros: Micros) {
    this.#meter = meter;
    this.#maxBudget = 3 * minRttCapOf(electionMicros);
  }

  /**
   * Until calls fail, doubt about the cost favors sending. `remainingFraction` is the share of the timeout that remains for the next command.
   * It shrinks the budget while a backlog ages, so that the commands sent before shedding starts still finish in time.
   */
  for(timeout: Micros, isOverloaded: boolean, remainingFraction = 1): number {
    const { cost, share } = this.#meter;
    const micros = isOverloaded ? highest(cost) : likely(cost);
    return Math.ceil(Math.max(1, this.#budget(timeout, remainingFraction) * share * this.#scale) / micros);
  }

  /** Called once per round, because only a batch that was sent after the last correction shows its effect. */
  correct(latency: Micros, timeout: Micros): void {
    const ratio = (TOLERANCE * this.#budget(timeout)) / Math.max(1, latency);
    this.#scale = Math.min(Math.max(this.#scale * Math.max(ratio, 0.5), MIN_SCALE), 2 * this.#scale, 1);
  }

  /** Lease renewals and reads wait for the commands in flight, so the budget is capped however patient the callers are. */
  #budget(timeout: Micros, remainingFraction = 1): Micros {
    const commitWait = Math.min(this.#meter.commitWait, timeout);
    return Math.min(commitWait + FLIGHT_SHARE * remainingFraction * (timeout - commitWait), this.#maxBudget);
  }
}
