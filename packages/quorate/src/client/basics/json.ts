/**
 * The JSON codec. It stores the value that the caller wrote, and validates a write by reading those bytes back. Storing the
 * schema's output instead would apply its transforms twice, and validating the value itself would miss what JSON changes.
 */
import { types } from "node:util";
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
 * Without a schema, the type of values is not checked. A `parse` function validates reads by throwing. A write that it rejects
 * is still stored, with a warning.
 *
 * ```ts
 * const flags = store.as(json<{ readonly isOn: boolean }>());
 * ```
 */
export function json<Value>(parse?: (value: unknown) => Value): Codec<Value>;
export function json(validator?: StandardSchema | ((value: unknown) => unknown)): Codec<unknown> {
  if (validator === undefined) return { encode: serialize, decode: deserialize };
  if (isStandardSchema(validator)) return schemaCodec(validator);
  const decode = (bytes: Uint8Array): unknown => validator(deserialize(bytes));
  const decodeBoxed = (bytes: Uint8Array): { readonly value: unknown } => ({ value: decode(bytes) });
  const check = (bytes: Uint8Array): unknown => {
    const value = decode(bytes);
    return isPending(value) ? Promise.resolve(value) : value;
  };
  return withValidation({ encode: serialize, decode }, { isEnforced: false, serialize, check, decode: decodeBoxed });
}

function serialize(value: unknown): Uint8Array {
  return serializeWith(undefined, value);
}

function serializeWith(replacer: Replacer | undefined, value: unknown): Uint8Array {
  const written = JSON.stringify(value, replacer) as string | undefined;
  if (written === undefined) throw new TypeError(`${typeof value} cannot be represented as JSON`);
  return text.encode(written);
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
    isEnforced: true,
    serialize: (value) => serializeWith(rejectingLosses(), value),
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

type Replacer = (this: Record<string, unknown>, key: string, value: unknown) => unknown;

/** Rejects what JSON would silently turn into null or {}. A schema that allows those would otherwise hide the loss. */
function rejectingLosses(): Replacer {
  const paths = new Map<unknown, readonly string[]>();
  return function (key, converted) {
    const pathHere = (): readonly string[] => (paths.has(this) ? [...(paths.get(this) ?? []), key] : []);
    if (isLost(this[key], converted, Array.isArray(this))) {
      const message = `${describeValue(this[key])} cannot be represented as JSON`;
      throw new TypeError(describeIssues([{ message, path: pathHere() }]));
    }
    if (typeof converted === "object" && converted !== null) paths.set(converted, pathHere());
    return converted;
  };
}

/** `converted` is the result of the value's `toJSON` method, if it has one. */
function isLost(value: unknown, converted: unknown, isInArray: boolean): boolean {
  if (typeof converted === "number") return !Number.isFinite(converted);
  if (converted === undefined) return isInArray;
  if (converted === null) return types.isDate(value);
  return typeof converted === "bigint" || types.isMap(converted) || types.isSet(converted);
}
