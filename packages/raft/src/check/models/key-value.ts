/**
 * A key-value store. Keys are independent of one another.
 *
 * - `get`: the output is the value, or null if there is none.
 * - `put`: the input is the value. The output is ignored.
 * - `delete`: removes the value. Input and output are ignored.
 * - `append`: the input is a text that is added to the end of the value, or becomes the value if there is none. The output is
 *   ignored. Other values of such a key must be texts too.
 * - `cas`: the input is `[expected, value]`, where null expects no value. The output `false` means that the value was different
 *   and nothing changed; any other output means that the value was replaced.
 *
 * Values are plain data, compared by content. By default a key has no initial value. The initial value is also what `delete`
 * leaves. (For a store whose missing keys read as "", the initial value is "".)
 */

import type { Operation } from "../history.js";
import { canonicalText } from "../values.js";
import { type SeenAppend, simplifyAppends } from "./appends.js";
import { initialOf, type Model, type ModelOptions, type Simplified, unknownFunction } from "./model.js";
import { type Footprint, simplifyByObservation, UNSEEN } from "./observation.js";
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

/** The value of one key. */
export type KeyValueState = OneValue;

const FUNCTIONS = ["get", "put", "delete", "append", "cas"];

/** A key-value store with a custom initial value for its keys. */
export function keyValueModel(options: ModelOptions = {}): Model<KeyValueState> {
  const initial = initialOf(options);
  return {
    name: "key-value",
    init: () => ({ value: initial }),
    step: (state, operation) => step(state, operation, initial),
    identity: (state) => canonicalText(state.value),
    describe: (state) => canonicalText(state.value),
    validate,
    simplify: (operations) => simplify(operations, initial),
    alike,
  };
}

/** A key-value store whose keys have no initial value. */
export const keyValue: Model<KeyValueState> = keyValueModel();

function step(state: KeyValueState, operation: Operation, initial: unknown): KeyValueState | null {
  switch (operation.f) {
    case "get":
      return afterRead(state, operation);
    case "put":
      return { value: operation.input };
    case "delete":
      return { value: initial };
    case "append":
      return append(state, operation.input as string | SeenAppend);
    default:
      return compareAndSwap(state, operation);
  }
}

function append({ value }: KeyValueState, input: string | SeenAppend): KeyValueState | null {
  if (value === UNSEEN) return { value };
  if (value !== null && typeof value !== "string") return null;
  if (typeof input === "string") return { value: (value ?? "") + input };
  const longer = (value ?? "") + input.text;
  return { value: input.isSeenSoFar(longer) ? longer : UNSEEN };
}

function alike(operation: Operation): string {
  const { f, input } = operation;
  if (f === "delete") return f;
  return f === "append" && typeof input !== "string" ? `append ${(input as SeenAppend).text}` : sameRequest(operation);
}

function validate({ f, input, output, return: end }: Operation): string | null {
  if (!FUNCTIONS.includes(f)) return unknownFunction(f, "key-value", FUNCTIONS);
  if (f === "put" && input === undefined) return "the input of a put is missing: set it to the value written";
  if (f === "append" && typeof input !== "string") return "the input of an append must be a string";
  if (f === "cas") return wrongSwap(input);
  if (f === "get" && end !== null && output === undefined) {
    return "the output of a get is missing: set it to the value read, or null if there was none";
  }
  return null;
}

function simplify(operations: readonly Operation[], initial: unknown): readonly Simplified[] {
  if (operations.some(({ f }) => f === "append")) return simplifyAppends(operations, initial);
  const nothing = canonicalText(initial);
  return simplifyByObservation(operations, {
    isInitial: (value) => value === nothing,
    footprint: (operation) => footprint(operation, initial),
    close: closeUnknown,
    blur: (operation, isSeen) => {
      return operation.f === "put" || operation.f === "cas" ? blurWritten(operation, isSeen) : operation;
    },
  });
}

function footprint(operation: Operation, initial: unknown): Footprint {
  if (operation.f === "get") return readFootprint(operation);
  if (operation.f === "put") return writeFootprint(operation.input);
  return operation.f === "delete" ? writeFootprint(initial) : swapFootprint(operation);
}
