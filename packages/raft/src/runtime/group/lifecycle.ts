/**
 * The phases of a group's replica:
 *
 *     starting <-> running -> handingOver
 *         |           |            |
 *         +-----------+------------+--> stopping -> stopped
 *
 * - `starting`: the state is being loaded, or the initial members are finding each other. There is no core yet. A host
 *   also returns a former member to this phase, in which its node waits like that of any other host without a replica.
 * - `running`: the core runs, and requests are served.
 * - `handingOver`: `close` was called. New requests are refused, but the core runs until hand-over.ts is done or aborted.
 * - `stopping`: the core has stopped, and pending requests are settled. The address and the directory are being released.
 * - `stopped`: both are released.
 */
import { invariant } from "../../core/invariants.js";

type Phase = "starting" | "running" | "handingOver" | "stopping" | "stopped";
export type StopCode = "closed" | "failed" | "removed";
export type OpenCallback = (error: Error | null) => void;

const NEXT_PHASES: Readonly<Record<Phase, readonly Phase[]>> = {
  starting: ["running", "stopping"],
  running: ["starting", "handingOver", "stopping"],
  handingOver: ["stopping"],
  stopping: ["stopped"],
  stopped: [],
};

export class Lifecycle {
  #phase: Phase = "starting";
  /** What `status().state` reports once a shutdown has begun. Closing a failed or removed group changes it to `closed`. */
  stopCode: StopCode | null = null;
  /** The callback of `open`, until the group listens. That can be before or after its core starts. */
  onOpened: OpenCallback | null = null;
  readonly #onStopped: (() => void)[] = [];

  get phase(): Phase {
    return this.#phase;
  }

  get hasStopped(): boolean {
    return this.#phase === "stopping" || this.#phase === "stopped";
  }

  /** Whoever takes the callback must call it. */
  takeOnOpened(): OpenCallback | null {
    const { onOpened } = this;
    this.onOpened = null;
    return onOpened;
  }

  transition(next: Phase): void {
    invariant(NEXT_PHASES[this.#phase].includes(next), "a group follows its lifecycle", `${this.#phase} to ${next}`);
    this.#phase = next;
    if (next === "stopped") for (const callback of this.#onStopped.splice(0)) callback();
  }

  whenStopped(callback: () => void): void {
    if (this.#phase === "stopped") callback();
    else this.#onStopped.push(callback);
  }
}
