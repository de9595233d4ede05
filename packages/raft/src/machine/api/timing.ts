/** The time and randomness of watches and event handlers. They run outside a node, so they cannot use its ports. */
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";

/** What a program is waiting for. A test cluster decides from this whether its time passes, and how fast. */
export type Activity = "call" | "subscription" | "handler";

export interface Timing {
  /** Monotonic milliseconds. */
  now(): number;
  /** From 0 up to 1. */
  random(): number;
  nextTurn(): Promise<void>;
  sleep(ms: number): Promise<void>;
  /** Returns a function that clears the timer. With `ref: false`, the timer does not keep the process alive. */
  setTimer(ms: number, callback: () => void, options?: { readonly ref: boolean }): () => void;
  /** Returns a function that ends the activity, and may be called more than once. */
  begin(activity: Activity): () => void;
  /** Runs an event handler, so that its calls can be attributed to it. `activity` is the result of its `begin`. */
  asHandler<Result>(activity: unknown, body: () => Result): Result;
}

const REAL: Timing = {
  now: () => performance.now(),
  random: () => Math.random(),
  nextTurn: () => nextTurn(),
  sleep: (ms) => sleep(ms),
  setTimer(ms, callback, options) {
    const timer = setTimeout(callback, ms);
    if (options?.ref === false) timer.unref();
    return () => clearTimeout(timer);
  },
  begin: () => () => undefined,
  asHandler: (_activity, body) => body(),
};

/** The key under which a test cluster's node has its `Background`. */
export const BACKGROUND: unique symbol = Symbol.for("quorate.background");

/** The access to a node for work that never ends by itself, such as waiting for events. */
export interface Background<Node> {
  readonly timing: Timing;
  /** The same node, but its calls do not make virtual time pass. */
  readonly node: Node;
}

export function backgroundOf<Node extends object>(node: Node): Background<Node> {
  return (node as { readonly [BACKGROUND]?: Background<Node> })[BACKGROUND] ?? { timing: REAL, node };
}
