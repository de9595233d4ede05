/** The interface of codecs, and those for text and bytes. */
import { hasLoneSurrogate, LONE_SURROGATE } from "./lone-surrogates.js";

/** Converts values to bytes and back. Reads return `Value`, and writes take `Input`, which differs if a schema transforms it. */
export interface Codec<Value, Input = Value> {
  encode(value: Input): Uint8Array;
  /** Throws if the bytes are not a valid value. */
  decode(bytes: Uint8Array): Value;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Encodes strings as UTF-8. This is the default codec. */
export const text: Codec<string> = {
  encode(value) {
    // Reject other types, because an object would be stored as "[object Object]".
    if (typeof value !== "string")
      throw new TypeError(`expected a string, but got ${typeof value}; use the json() codec for other values`);
    if (hasLoneSurrogate(value)) throw new TypeError(`the text ${LONE_SURROGATE}`);
    return encoder.encode(value);
  },
  decode: (value) => decoder.decode(value),
};

/** Stores raw bytes. Reads return copies, which the caller may keep and modify. */
export const bytes: Codec<Uint8Array> = {
  encode(value) {
    if (!(value instanceof Uint8Array)) throw new TypeError(`expected a Uint8Array, but got ${typeof value}`);
    return value;
  },
  decode: (value) => Uint8Array.from(value),
};

/** Validation that the store runs itself, because it may be asynchronous. */
export interface Validation<Value> {
  /** Like `encode`, but without the check. */
  serialize(value: unknown): Uint8Array;
  /** Throws or rejects if the serialized value could not be read back. */
  check(bytes: Uint8Array, value: unknown): unknown;
  /** The value is boxed, because it may itself be a promise. */
  decode(bytes: Uint8Array): { readonly value: Value } | Promise<{ readonly value: Value }>;
}

/** A registered symbol, because a program may load both module formats. */
const VALIDATION = Symbol.for("quorate.codec.validation");

/** A codec that is derived from this one, as by `{ ...codec, encode }`, does not inherit the validation, so its own methods run. */
export function withValidation<Value>(codec: Codec<Value>, validation: Validation<Value>): Codec<Value> {
  return Object.defineProperty(codec, VALIDATION, { value: validation });
}

export function validationOf<Value>(codec: Codec<Value, never>): Validation<Value> | undefined {
  return Object.hasOwn(codec, VALIDATION) ? (Reflect.get(codec, VALIDATION) as Validation<Value>) : undefined;
}

/**
 * Recognizes a promise as `await` does, by its `then` method. That includes the promises of Bluebird and zone.js, and those from
 * outside Jest's sandbox. Pass a user's promise through `Promise.resolve` before chaining, because it may have no other method.
 */
export function isPending<T>(result: T | Promise<T>): result is Promise<T> {
  return typeof (result as Partial<PromiseLike<T>> | null | undefined)?.then === "function";
}
