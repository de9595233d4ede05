/**
 * The JSON codec. It stores the value that the caller wrote, and validates a write by reading those bytes back. Storing the
 * schema's output instead would apply its transforms twice, and validating the value itself would miss what JSON changes.
 */
import { types } from "node:util";
import { invalidArgument } from "./arguments.js";
import { type Codec, isPending, text, type Validation, withValidation } from "./codec.js";
import { describeValue } from "./errors.js";
import { describeIssues, isStandardSchema, type StandardSchema } from "./standard-schema.js";

/**
 * Encodes values as JSON. Pass a Standard Schema, such as one of Zod, Valibot or ArkType, to validate reads and writes. Writes
 * take the schema's input type, and reads return its output type.
 *
 * ```ts
 * const flags = store.as(json(z.object({ isOn: z.boolean() })));
 * ```
 */
export function json<Input, Output>(schema: StandardSchema<Input, Output>): Codec<Output, Input>;
/**
 * Without a schema, the type of values is not checked. A `parse` function validates reads and writes by throwing. With or without
 * either, a write fails with code `badValue` if JSON would lose part of the value, such as a Map or NaN.
 *
 * ```ts
 * const flags = store.as(json<{ readonly isOn: boolean }>());
 * ```
 */
export function json<Value>(parse?: (value: unknown) => Value): Codec<Value>;
export function json(validator?: StandardSchema | ((value: unknown) => unknown)): Codec<unknown> {
  if (validator === undefined) return { encode: serialize, decode: deserialize };
  if (isStandardSchema(validator)) return schemaCodec(validator);
  if (typeof validator !== "function")
    throw invalidArgument("json", "validator", validator, "pass a Standard Schema or a function");
  const decode = (bytes: Uint8Array): unknown => validator(deserialize(bytes));
  const encode = (value: unknown): Uint8Array => {
    const bytes = serialize(value);
    const parsed = decode(bytes);
    // Only the store can await an asynchronous function, and it does not call `encode`.
    if (isPending(parsed)) Promise.resolve(parsed).catch(() => undefined);
    return bytes;
  };
  return withValidation({ encode, decode }, { serialize, check: decode, decode: (bytes) => ({ value: decode(bytes) }) });
}

function serialize(value: unknown): Uint8Array {
  const loss = findLoss(value, "", 0);
  if (loss !== null) {
    const message = `${describeValue(loss.value)} cannot be represented as JSON. Convert it to plain objects, arrays, strings or finite numbers`;
    throw new TypeError(describeIssues([{ message, path: loss.path }]));
  }
  return text.encode(JSON.stringify(value));
}

function deserialize(bytes: Uint8Array): unknown {
  return JSON.parse(text.decode(bytes));
}

function schemaCodec(schema: StandardSchema): Codec<unknown> {
  const validate = (bytes: Uint8Array, note = (): string => ""): ReturnType<Validation<unknown>["decode"]> => {
    const unwrap = (result: Awaited<typeof outcome>): { readonly value: unknown } => {
      if (!result.issues) return result;
      throw Object.assign(new TypeError(describeIssues(result.issues) + note()), { issues: result.issues });
    };
    const outcome = schema["~standard"].validate(deserialize(bytes));
    return isPending(outcome) ? Promise.resolve(outcome).then(unwrap) : unwrap(outcome);
  };
  const validation: Validation<unknown> = {
    serialize,
    check: (bytes, value) => validate(bytes, () => (containsDate(value) ? DATE_NOTE : "")),
    decode: (bytes) => validate(bytes),
  };
  const codec: Codec<unknown> = {
    encode(value) {
      const bytes = validation.serialize(value);
      synchronous(validation.check(bytes, value));
      return bytes;
    },
    decode: (bytes) => synchronous(validate(bytes)).value,
  };
  return withValidation(codec, validation);
}

const DATE_NOTE = " (JSON stores a Date as a string, so the schema must accept a string there, and may convert it to a Date)";

function containsDate(value: unknown): boolean {
  let isFound = false;
  JSON.stringify(value, function (this: Record<string, unknown>, key, converted: unknown) {
    isFound ||= types.isDate(this[key]);
    return converted;
  });
  return isFound;
}

/** The store awaits a schema, but `encode` and `decode` cannot. */
function synchronous<T>(result: T | Promise<T>): T {
  if (!isPending(result)) return result;
  result.catch(() => undefined);
  throw new TypeError("the schema is asynchronous: pass the result of json(schema) directly to the store, without wrapping it");
}

interface Loss {
  readonly value: unknown;
  readonly path: (string | number)[];
}

/** A value that is nested this deeply is probably circular. */
const CYCLE_DEPTH = 100;

/**
 * Finds a part of the value that JSON would omit, or turn into null or {}. An undefined property is no loss, because it is read
 * back as undefined. A replacer could do the same, but makes `JSON.stringify` several times slower.
 */
function findLoss(value: unknown, key: string | number, depth: number): Loss | null {
  if (typeof value === "string" || typeof value === "boolean" || value === null || Number.isFinite(value)) return null;
  const { toJSON }: { readonly toJSON?: unknown } = value ?? {};
  const json: unknown = typeof toJSON === "function" ? toJSON.call(value, String(key)) : value;
  if (typeof json !== "object" || json === null) {
    const isOmittedProperty = json === undefined && depth > 0 && typeof key === "string";
    const isKept =
      typeof json === "string" || typeof json === "boolean" || Number.isFinite(json) || (json === null && !types.isDate(value));
    return isKept || isOmittedProperty ? null : { value, path: [] };
  }
  // It throws for a cycle, which would otherwise overflow the stack.
  if (depth === CYCLE_DEPTH) JSON.stringify(json);
  if (!Array.isArray(json) && hasInternalState(json)) return { value, path: [] };
  for (const name of Array.isArray(json) ? json.keys() : Object.keys(json)) {
    const loss = findLoss((json as Record<string, unknown>)[name], name, depth + 1);
    if (loss !== null) return { value: loss.value, path: [name, ...loss.path] };
  }
  return null;
}

/** The tag identifies a Map, a RegExp, an Error, a Promise and every other built-in class, in any realm. */
function hasInternalState(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype !== Object.prototype && prototype !== null && Object.prototype.toString.call(value) !== "[object Object]";
}
