/**
 * Estimates the cost of an entry from recent *periods* of work. Estimates do not decay while commands wait, so they outlast an
 * election. Each user takes the view whose error does the least harm:
 *
 *   lowest      proves an overload
 *   likely      limits the commands in flight until then
 *   highest     limits them during an overload
 *   suspected   sizes the batches that are applied
 */
import type { Micros } from "../../../core/types.js";

/** A batch with less work than this is not split. */
export const MIN_SPLIT_MICROS = 100_000;
/** The moving averages follow a change of the load within one default timeout. */
const HALF_LIFE_MICROS = 2_000_000;
/** Long enough to average out minor collections, and short enough to notice a spike early. */
const PERIOD_MICROS = 100_000;
/** Longer than an election, after which the same load usually continues. */
const IDLE_MICROS = 10_000_000;
/** A period with so few entries is more likely a pause or a fixed cost than a costly load. */
const FEW_ENTRIES = 4;

/** The weight that a sample has after this time. It only approximates a power of two, whose last digit depends on the engine. */
export function weightAfter(micros: Micros): number {
  const root = 1 / (1 + (Math.LN2 * micros) / (4 * HALF_LIFE_MICROS));
  return root * root * root * root;
}

/** The time that one more entry takes. */
export interface Cost {
  /** The exponentially weighted moving average. */
  readonly mean: number;
  /** What each of the last two periods has shown at least. One pause or one slow command cannot raise it. */
  readonly proven: number;
}

export const ZERO_COST: Cost = { mean: 0, proven: 0 };

/** Costs vary within a load. A change by more than this factor means that the load has changed. */
const MAX_VARIATION = 4;

/** The mean lags behind a change of the load, so the last two periods bound it from both sides. */
export function likely({ mean, proven }: Cost): number {
  return Math.min(Math.max(mean, proven), MAX_VARIATION * proven);
}

export const lowest = ({ mean, proven }: Cost): number => Math.min(mean, proven);
export const highest = ({ mean, proven }: Cost): number => Math.max(mean, proven);

export class CostEstimate {
  cost = ZERO_COST;
  #entries = 0;
  #micros = 0;
  #period = { entries: 0, micros: 0, expected: 0, start: Number.NEGATIVE_INFINITY };
  #previousMean = 0;
  #previousEntries = 0;
  #activeAt: Micros = 0;

  /** Counts the last period even without proof. Batches are sized by this, so that the next one soon confirms or refutes it. */
  get suspected(): number {
    return Math.max(likely(this.cost), this.#previousEntries > FEW_ENTRIES ? this.#previousMean : 0);
  }

  /** Called while there is work. The load that follows an idle period may be another one, so its cost must be proven again. */
  active(now: Micros): void {
    if (now - this.#activeAt > IDLE_MICROS) this.adopt({ mean: this.cost.mean, proven: 0 });
    this.#activeAt = now;
  }

  /** Replaces the estimate, until the next period ends. */
  adopt(cost: Cost): void {
    this.cost = cost;
    this.#previousMean = cost.proven;
  }

  /**
   * A period ends after 100 ms of work, or by age. Cheap entries end it once they were expected to take several times as long as
   * the previous period, because a shorter run of them may be only the interval between two slow commands.
   */
  add(entries: number, micros: Micros, now: Micros): void {
    const period = this.#period;
    period.entries += entries;
    period.micros += micros;
    const isFull = period.micros >= PERIOD_MICROS || period.entries * highest(this.cost) >= period.expected;
    if (period.entries === 0 || (!isFull && now - period.start < HALF_LIFE_MICROS)) return;
    const weight = weightAfter(now - period.start);
    this.#entries = weight * this.#entries + period.entries;
    this.#micros = weight * this.#micros + period.micros;
    const [mean, periodMean] = [this.#micros / this.#entries, period.micros / period.entries];
    this.cost = { mean, proven: Math.min(periodMean, this.#previousMean) };
    this.#previousMean = periodMean;
    this.#previousEntries = period.entries;
    this.#period = { entries: 0, micros: 0, expected: Math.max(PERIOD_MICROS, MAX_VARIATION * period.micros), start: now };
  }
}

/** Batches of nearly one size say nothing about the slope. This is the least variance of their sizes, relative to the squared mean. */
const MIN_VARIANCE = 0.05;

/** The time that a batch takes whatever its size: the intercept of a least-squares line through the recent batches. */
export class FixedCostEstimate {
  micros: Micros = 0;
  #at: Micros = 0;
  /** Weighted sums over the batches, where `n` is a batch's number of entries and `t` is its time. */
  readonly #sums = { batches: 0, n: 0, nn: 0, t: 0, nt: 0 };

  add(entries: number, micros: Micros, now: Micros): void {
    const sums = this.#sums;
    // A batch that neither a fixed cost nor a cost per entry explains starts a new line, because no line fits across two loads.
    const isNewLoad = sums.n > 0 && micros > MAX_VARIATION * sums.t * Math.max(1 / sums.batches, entries / sums.n);
    const weight = isNewLoad ? 0 : weightAfter(now - this.#at);
    this.#at = now;
    sums.batches = weight * sums.batches + 1;
    sums.n = weight * sums.n + entries;
    sums.nn = weight * sums.nn + entries * entries;
    sums.t = weight * sums.t + micros;
    sums.nt = weight * sums.nt + entries * micros;
    const { batches, n, nn, t, nt } = sums;
    const spread = batches * nn - n * n;
    if (spread <= MIN_VARIANCE * n * n) return;
    const slope = Math.max(0, (batches * nt - n * t) / spread);
    this.micros = Math.max(0, (t - slope * n) / batches);
  }
}
