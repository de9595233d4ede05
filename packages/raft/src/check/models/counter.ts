/**
 * A counter.
 *
 * - `add`: the input is the amount, an integer that may be negative. The output is ignored.
 * - `increment`: adds one. The output is the new count, or null if the client was not told.
 * - `read`: the output is the count.
 *
 * The initial value is 0 by default.
 */

import { HistoryError, type Operation } from "../history.js";
import { initialOf, type Model, type ModelOptions, type Simplified, unknownFunction } from "./model.js";

/** The state of a counter. */
export interface CounterState {
  readonly count: number;
}

const FUNCTIONS = ["add", "increment", "read"];

/** A counter with a custom initial value. */
export function counterModel(options: ModelOptions = {}): Model<CounterState> {
  const initial = initialOf(options, 0);
  if (!isCount(initial))
    throw new HistoryError(`the initial value of a counter must be an integer, not ${JSON.stringify(initial)}`);
  return {
    name: "counter",
    init: () => ({ count: initial }),
    step,
    identity: ({ count }) => count,
    describe: ({ count }) => String(count),
    validate,
    simplify,
    // All increments are interchangeable, including an `add` of 1.
    alike: (operation) => (operation.f === "read" ? "read" : String(amountOf(operation))),
  };
}

/** A counter with the initial value 0. */
export const counter: Model<CounterState> = counterModel();

function step(state: CounterState, operation: Operation): CounterState | null {
  const response = responseOf(operation);
  const count = operation.f === "read" ? state.count : state.count + amountOf(operation);
  if (response !== null && response !== count) return null;
  return operation.f === "read" ? state : { count };
}

function amountOf({ f, input }: Operation): number {
  return f === "increment" ? 1 : (input as number);
}

/** The count that was returned to the client. */
function responseOf({ f, output, return: end }: Operation): number | null {
  return end === null || f === "add" ? null : (output as number | null);
}

function validate({ f, input, output, return: end }: Operation): string | null {
  if (!FUNCTIONS.includes(f)) return unknownFunction(f, "counter", FUNCTIONS);
  if (f === "add") return isCount(input) ? null : "the input of an add must be an integer";
  if (end === null || isCount(output)) return null;
  if (f === "read") return "the output of a read must be an integer";
  return output === null ? null : "the output of an increment must be an integer, or null if it is unknown";
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value);
}

/** An open operation matters only if it changes the count and somebody read the count. */
function simplify(operations: readonly Operation[]): readonly Simplified[] {
  const response = operations.some((operation) => responseOf(operation) !== null);
  const matters = (operation: Operation): boolean => response && operation.f !== "read" && amountOf(operation) !== 0;
  return operations
    .filter((operation) => operation.return !== null || matters(operation))
    .map((operation) => ({ operation, original: operation }));
}
