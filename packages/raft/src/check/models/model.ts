/**
 * A model is the sequential specification of an object: its initial state, and the effect of each operation. The checker tests
 * whether such an object could have produced the responses in a concurrent history.
 */

import { refuseUnknownOptions } from "../../core/option-names.js";
import type { Key, Operation } from "../history.js";

/** The sequential specification against which a history is checked. */
export interface Model<State> {
  readonly name: string;

  /** The initial state of the object with this key. */
  init(key: Key): State;

  /**
   * Returns the state after the operation, or null if the operation's result is impossible in `state`. Must be a pure function
   * that does not mutate `state`. If `return` is null, accept any result.
   */
  step(state: State, operation: Operation): State | null;

  /** A key that is equal for two states exactly when the states are equal. It is computed at every step, so keep it short. */
  identity(state: State): string | number;

  /**
   * Returns an error message if the operation is malformed, otherwise null. Called once per operation, before the search starts.
   */
  validate?(operation: Operation): string | null;

  /**
   * Returns the group of an operation; by default, its key. Groups must be independent: a history is linearizable exactly if each
   * group is.
   */
  partition?(operation: Operation): Key;

  /**
   * Speeds up the search by dropping irrelevant operations from a group, and by narrowing open operations using what other
   * operations observed. Must not change the verdict. Open operations make a search expensive, because each may take effect at
   * any time after its call.
   */
  simplify?(operations: readonly Operation[]): readonly Simplified[];

  /**
   * Returns the same key for open operations that have the same effect on every state. The search tries only the earliest of
   * these, because it can do anything that a later one could. Ten retries of a request then cost ten steps instead of a thousand
   * subsets. By default, all operations are distinct.
   */
  alike?(operation: Operation): string;

  /** A state as text, for explanations. Default: JSON. */
  describe?(state: State): string;
}

/** Options for models that have an initial value. */
export interface ModelOptions {
  /** The value before the first write. Default: the model's own. */
  readonly initial?: unknown;
}

export function initialOf(options: ModelOptions, byDefault: unknown = null): unknown {
  refuseUnknownOptions("a model", options, ["initial"]);
  return options.initial === undefined ? byDefault : options.initial;
}

export function unknownFunction(f: string, model: string, known: readonly string[]): string {
  if (f === "txn")
    return `f is "txn", which the model ${model} does not support: use the model multi-register for transactions on registers`;
  return `f is ${JSON.stringify(f)}; the model ${model} supports ${known.join(", ")}`;
}

/** An operation as the search sees it. */
export interface Simplified {
  /** The operation that is searched. */
  readonly operation: Operation;
  /** The operation as it is in the history, for reports. */
  readonly original: Operation;
  /** Operations that must precede this one in every legal order, beyond those implied by the timestamps. */
  readonly after?: readonly Operation[];
}
