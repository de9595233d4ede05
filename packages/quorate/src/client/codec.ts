/** Converts values to bytes and back. */

export interface Codec<Value> {
  encode(value: Value): Uint8Array;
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

/**
 * Encodes values as JSON. Pass `parse`, such as a schema's `parse` method, to validate the values that are read. Without it,
 * their type is not checked.
 *
 * ```ts
 * const flags = store.as(json<{ readonly isOn: boolean }>());
 * ```
 */
export function json<Value>(parse?: (value: unknown) => Value): Codec<Value> {
  return {
    encode(value) {
      const written = JSON.stringify(value) as string | undefined;
      if (written === undefined) throw new TypeError(`${typeof value} cannot be represented as JSON`);
      return encoder.encode(written);
    },
    decode(value) {
      const read: unknown = JSON.parse(decoder.decode(value));
      return parse === undefined ? (read as Value) : parse(read);
    },
  };
}
