/** Counts how a node's commands end, and how long the successful ones take. Each attempt of a session request counts as one. */
import type { Micros } from "../../../core/types.js";
import type { RaftError } from "../../api/errors.js";
import { Histogram } from "../../prometheus.js";

const BOUNDS_SECONDS = [0.001, 0.005, 0.025, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];
/** The warning lasts this long after a command was last shed. */
const WARNING_MICROS = 10_000_000;
const TOO_LATE =
  "the cluster is overloaded, and this member is shedding commands that could not complete within their timeout: reduce the load, or lower maxPendingProposals to refuse the excess sooner";

export class CommandCounts {
  readonly outcomes = { executed: 0, "not-executed": 0, unknown: 0 };
  shed = 0;
}

export class CommandMeters extends CommandCounts {
  /** The totals of the group's host, if it has one. They outlive the group. */
  totals: CommandCounts | null = null;
  readonly seconds = new Histogram(BOUNDS_SECONDS);
  /** The commands that have succeeded in this turn, by start time. Reading the clock for each would be too expensive. */
  readonly #untimed: { readonly start: Micros; count: number }[] = [];
  /** The error of a command that was shed since the last turn. */
  #lastShed: RaftError | null = null;
  #warning = "";
  #warnsUntil: Micros = Number.NEGATIVE_INFINITY;

  succeeded(start: Micros): void {
    this.outcomes.executed += 1;
    if (this.totals !== null) this.totals.outcomes.executed += 1;
    const last = this.#untimed.at(-1);
    if (last?.start === start) last.count += 1;
    else this.#untimed.push({ start, count: 1 });
  }

  failed(error: RaftError): void {
    const isShed = error.reason === "shed" || error.code === "overloaded";
    for (const counts of this.totals === null ? [this] : [this, this.totals]) {
      counts.outcomes[error.outcome] += 1;
      if (isShed) counts.shed += 1;
    }
    if (isShed) this.#lastShed = error;
  }

  warnings(now: Micros): readonly string[] {
    return now < this.#warnsUntil ? [this.#warning] : [];
  }

  /** Calls `warn` if the member has started to shed commands. */
  endTurn(now: Micros, warn: (message: string) => void): void {
    if (this.#lastShed !== null) {
      const { reason, message } = this.#lastShed;
      const isNew = now >= this.#warnsUntil;
      this.#lastShed = null;
      this.#warnsUntil = now + WARNING_MICROS;
      if (isNew) {
        this.#warning = reason === "shed" ? TOO_LATE : `this member is shedding commands at a limit: ${message}`;
        warn(this.#warning);
      }
    }
    if (this.#untimed.length === 0) return;
    for (const { start, count } of this.#untimed.splice(0)) this.seconds.observe((now - start) / 1e6, count);
  }
}
