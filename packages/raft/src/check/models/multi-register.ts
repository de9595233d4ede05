/**
 * Several registers that transactions read and write together.
 *
 * - `txn`, and `read` and `write` in the same form: the input is a list of micro-operations that take effect at one moment, in
 *   order. `["r", key, null]` reads and `["w", key, value]` writes; `"read"` and `"write"` work too. The output is the same list
 *   with the values that were read, or null if the client was not told.
 *
 * Values are plain data, compared by content. A register is null at first, or what `initial` says: a value for each register by
 * name, `{"x": 0}`, or one value for all, which must not be an object. All registers of a history are checked together. If some
 * never occur in the same transaction, give their operations different keys; then they are checked separately.
 */

import type { Operation } from "../history.js";
import { canonicalText, sameContent } from "../values.js";
import { initialOf, type Model, type ModelOptions, unknownFunction } from "./model.js";
import { type Footprint, simplifyByObservation, UNSEEN } from "./observation.js";
import { closeUnknown, sameRequest } from "./one-value.js";

/** Registers whose value differs from the initial one, by the text of their key. */
export type MultiRegisterState = ReadonlyMap<string, unknown>;

type MicroOperation = readonly [f: string, key: unknown, value?: unknown];

const READS = ["r", "read"];
const WRITES = ["w", "write"];

const FUNCTIONS = ["txn", "read", "write"];

/** The initial value of a register, by the text of its key. */
type Beginning = (name: string) => unknown;

/** Registers with custom initial values. */
export function multiRegisterModel(options: ModelOptions = {}): Model<MultiRegisterState> {
  const initial = initialOf(options);
  const begun = beginningOf(initial);
  const initialTexts = new Set([null, ...(isByName(initial) ? Object.values(initial) : [initial])].map(canonicalText));
  return {
    name: "multi-register",
    init: () => new Map(),
    step: (state, operation) => step(state, operation, begun),
    identity: textOf,
    describe: (state) => (state.size === 0 && initial !== null ? `the initial state, ${canonicalText(initial)}` : textOf(state)),
    validate,
    simplify: (operations) =>
      simplifyByObservation(operations, {
        // False positives are harmless here. A value that might be the initial one is just not used to identify its writer.
        isInitial: (value) => [...initialTexts].some((text) => value.endsWith(` ${text}`)),
        footprint,
        close: closeUnknown,
        blur,
      }),
    alike: sameRequest,
  };
}

/** Every register is null at first. */
export const multiRegister: Model<MultiRegisterState> = multiRegisterModel();

function isByName(initial: unknown): initial is Readonly<Record<string, unknown>> {
  return typeof initial === "object" && initial !== null && !Array.isArray(initial);
}

function beginningOf(initial: unknown): Beginning {
  if (!isByName(initial)) return () => initial;
  // JSON keys are texts, even if the history has a number.
  const values = new Map(
    Object.entries(initial).flatMap(
      ([key, value]) =>
        [
          [canonicalText(key), value],
          [key, value],
        ] as const,
    ),
  );
  return (name) => values.get(name) ?? null;
}

function step(state: MultiRegisterState, operation: Operation, begun: Beginning): MultiRegisterState | null {
  let after: Map<string, unknown> | null = null;
  for (const [f, key, value = null] of partsOf(operation)) {
    const name = canonicalText(key);
    if (WRITES.includes(f)) {
      after ??= new Map(state);
      if (sameContent(value, begun(name))) after.delete(name);
      else after.set(name, value);
    } else if (hasResponse(operation)) {
      const now = after ?? state;
      if (!sameContent(now.has(name) ? now.get(name) : begun(name), value)) return null;
    }
  }
  return after ?? state;
}

/** Sorted by key, because equal states may have been written in different orders. */
function textOf(state: MultiRegisterState): string {
  const fields = [...state].map(([name, value]) => `${name}: ${canonicalText(value)}`);
  return fields.length === 0 ? "nothing written" : fields.sort().join(", ");
}

function hasResponse({ output, return: end }: Operation): boolean {
  return end !== null && output !== null;
}

/** The micro-operations, with the values that were read, if known. */
function partsOf(operation: Operation): readonly MicroOperation[] {
  return (hasResponse(operation) ? operation.output : operation.input) as readonly MicroOperation[];
}

function validate(operation: Operation): string | null {
  const { f, input, output } = operation;
  if (!FUNCTIONS.includes(f)) return unknownFunction(f, "multi-register", FUNCTIONS);
  const wrong = wrongParts("input", input);
  if (wrong !== null || !hasResponse(operation)) return wrong;
  return wrongParts("output", output) ?? otherParts(input as readonly MicroOperation[], output as readonly MicroOperation[]);
}

function wrongParts(what: string, value: unknown): string | null {
  const form = `the ${what} of a txn must be a list of ["r", key, value] and ["w", key, value]`;
  if (!Array.isArray(value)) return form;
  const bad = (value as readonly unknown[]).find((part) => {
    if (!Array.isArray(part) || part.length < 2 || part.length > 3) return true;
    const f: unknown = part[0];
    return !(READS.includes(f as string) || (WRITES.includes(f as string) && part.length === 3));
  });
  return bad === undefined ? null : `${form}, but it contains ${JSON.stringify(bad)}`;
}

/** The output must equal the input except for the values that were read. */
function otherParts(input: readonly MicroOperation[], output: readonly MicroOperation[]): string | null {
  const same =
    input.length === output.length &&
    input.every(([f, key, value], at) => {
      const [otherF, otherKey, otherValue] = output[at] ?? [""];
      if (f !== otherF || !sameContent(key, otherKey)) return false;
      return READS.includes(f) || sameContent(value, otherValue);
    });
  return same ? null : "the output of a txn must list the same micro-operations as its input";
}

/** Only a transaction's last write to a register, and its reads before writing that register, involve other transactions. */
function footprint(operation: Operation): Footprint {
  const left = new Map<string, string>();
  const observes: string[] = [];
  const asks: string[] = [];
  for (const [f, key, value = null] of partsOf(operation)) {
    const name = canonicalText(key);
    const found = held(key, value);
    if (WRITES.includes(f)) left.set(name, found);
    else if (hasResponse(operation)) (left.has(name) ? asks : observes).push(found);
  }
  return { observes, writes: [...left.values()], asks, blind: false };
}

/** The text of a value together with its register. */
function held(key: unknown, value: unknown): string {
  return `${canonicalText(key)} ${canonicalText(value)}`;
}

function blur(operation: Operation, isSeen: (value: string) => boolean): Operation {
  const input = partsOf(operation).map(([f, key, value = null]) => {
    return [f, key, READS.includes(f) || isSeen(held(key, value)) ? value : UNSEEN];
  });
  return { ...operation, input };
}
