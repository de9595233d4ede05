/**
 * A register, with and without compare-and-swap.
 *
 * - `read`: the output is the value.
 * - `write`: the input is the value. The output is ignored.
 * - `cas`: the input is `[expected, value]`. The output `false` means that the value was different and nothing changed; any other
 *   output means that the value was replaced.
 *
 * Values are plain data, compared by content. The initial value is null by default.
 */

import type { Operation } from "../history.js";
import { canonicalText } from "../values.js";
import { initialOf, type Model, type ModelOptions, unknownFunction } from "./model.js";
import { type Footprint, simplifyByObservation } from "./observation.js";
import {
  afterRead,
  blurWritten,
  closeUnknown,
  compareAndSwap,
  type OneValue,
  readFootprint,
  sameRequest,
  swapFootprint,
  writeFootprint,
  wrongSwap,
} from "./one-value.js";

/** The value of a register. */
export type RegisterState = OneValue;

/** A register with a custom initial value. */
export function registerModel(options: ModelOptions = {}): Model<RegisterState> {
  return buildModel("register", ["read", "write"], initialOf(options));
}

/** A compare-and-swap register with a custom initial value. */
export function casRegisterModel(options: ModelOptions = {}): Model<RegisterState> {
  return buildModel("cas-register", ["read", "write", "cas"], initialOf(options));
}

/** Reads and writes. The initial value is null. */
export const register: Model<RegisterState> = registerModel();

/** Reads, writes and compare-and-swaps. The initial value is null. */
export const casRegister: Model<RegisterState> = casRegisterModel();

function buildModel(name: string, functions: readonly string[], initial: unknown): Model<RegisterState> {
  const nothing = canonicalText(initial);
  return {
    name,
    init: () => ({ value: initial }),
    step,
    identity: (state) => canonicalText(state.value),
    describe: (state) => canonicalText(state.value),
    validate: (operation) => validate(operation, name, functions),
    simplify: (operations) =>
      simplifyByObservation(operations, {
        isInitial: (value) => value === nothing,
        footprint,
        close: closeUnknown,
        blur: (operation, isSeen) => (operation.f === "read" ? operation : blurWritten(operation, isSeen)),
      }),
    alike: sameRequest,
  };
}

function step(state: RegisterState, operation: Operation): RegisterState | null {
  if (operation.f === "write") return { value: operation.input };
  return operation.f === "read" ? afterRead(state, operation) : compareAndSwap(state, operation);
}

function validate({ f, input, output, return: end }: Operation, name: string, functions: readonly string[]): string | null {
  if (!functions.includes(f)) return unknownFunction(f, name, functions);
  if (f === "write" && input === undefined) return "the input of a write is missing: set it to the value written";
  if (f === "cas") return wrongSwap(input);
  if (f === "read" && end !== null && output === undefined) {
    return "the output of a read is missing: set it to the value read, or null if there was none";
  }
  return null;
}

function footprint(operation: Operation): Footprint {
  if (operation.f === "write") return writeFootprint(operation.input);
  return operation.f === "read" ? readFootprint(operation) : swapFootprint(operation);
}
