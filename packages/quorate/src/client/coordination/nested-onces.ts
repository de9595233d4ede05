/**
 * Which stops of a function the `once` calls inside it inherit. A `once` function may have read any signal that its callers can
 * reach, and its record is permanent, so it counts as told to stop whenever they are.
 */
import type { Grace } from "./grace.js";

/** A nested lock, function or lease. After its release, correct code no longer reads its signals. */
export interface Holder {
  readonly isReleased: boolean;
}

/** One reason with which a function was told to stop. */
export interface Stop {
  readonly reason: unknown;
  /** Names the function that was told. */
  readonly label: string;
  /** The nested work whose loss this is. Null if the stop holds for as long as the function runs. */
  readonly holder: Holder | null;
  /** Further `once` calls are refused while it holds, because they would run their functions only to discard the results. */
  refusesOnce: boolean;
}

export interface RunningOnce {
  readonly grace: Grace;
  readonly inherited: Stop[];
}

/** The `once` functions that run inside one function, at any depth. */
export class NestedOnces {
  readonly #running = new Set<RunningOnce>();
  #stops: Stop[] = [];

  /** The stops that a `once` inherits if it starts now. The loss of nested work that has since ended is forgiven. */
  get stops(): readonly Stop[] {
    this.#stops = this.#stops.filter(({ holder }) => holder?.isReleased !== true);
    return this.#stops;
  }

  get graces(): Grace[] {
    return Array.from(this.#running, ({ grace }) => grace).filter(({ isActive }) => isActive);
  }

  add(once: RunningOnce): void {
    this.#running.add(once);
    once.inherited.push(...this.stops);
  }

  delete(once: RunningOnce): void {
    this.#running.delete(once);
  }

  /** A function that is running inherits every stop that arrives, even one that is forgiven before it ends. */
  notify(stop: Stop): void {
    this.#stops = [...this.stops, stop];
    for (const { inherited } of this.#running) inherited.push(stop);
  }
}
