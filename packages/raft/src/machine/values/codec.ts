/** How a defined machine turns arguments, results and its state into bytes. */
import { isTemporalType, temporalFrom, temporalText, temporalTypeOf } from "./temporal.js";
import { decodeText } from "./text.js";
import { isOwnInLoop, kindOf } from "./values.js";

/**
 * Converts values to bytes and back. Both functions must be deterministic, and all members must use the same codec. A codec must
 * support at least arrays, strings and plain objects, and must keep the order of keys.
 */
export interface MachineCodec {
  encode(value: unknown): Uint8Array;
  decode(bytes: Uint8Array): unknown;
}

/**
 * JSON, in which a value that JSON lacks is written as `{ "$": type, "v": contents }`. Logs and snapshots store this format, so it
 * must not change. The types of Temporal values need entry format 4 (temporal.ts).
 */
export const defaultCodec: MachineCodec = {
  // For short texts, Buffer.from is several times faster than TextEncoder, because it allocates from a pool.
  encode: (value) => Buffer.from(JSON.stringify(toJson(value))),
  decode(bytes): unknown {
    const text = decodeText(bytes);
    // JSON is full of quotes, which makes the second search slow.
    return text.includes("$") && text.includes('"$"') ? fromJson(JSON.parse(text)) : JSON.parse(text);
  },
};

interface Tagged {
  readonly $: string;
  readonly v: unknown;
}

function tagged(type: string, contents: unknown): Tagged {
  return { $: type, v: contents };
}

/** An unsupported value is left to JSON.stringify. The round trip check then reports where it is. */
export function toJson(value: unknown): unknown {
  if (value === undefined) return tagged("undefined", 0);
  if (typeof value === "bigint") return tagged("bigint", String(value));
  if (Object.is(value, -0)) return tagged("number", "-0");
  if (typeof value === "number") return Number.isFinite(value) ? value : tagged("number", String(value));
  if (typeof value !== "object" || value === null) return value;
  const kind = kindOf(value);
  if (kind === "array") return (value as unknown[]).map(toJson);
  if (kind === "map" || kind === "set")
    return tagged(kind === "map" ? "Map" : "Set", Array.from(value as Iterable<unknown>, toJson));
  if (value instanceof Date) return tagged("Date", toJson(value.getTime()));
  if (value instanceof Uint8Array)
    return tagged(Buffer.isBuffer(value) ? "Buffer" : "Uint8Array", Buffer.from(value).toString("base64"));
  if (kind === null) {
    const type = temporalTypeOf(value);
    return type === null ? value : tagged(type, temporalText(value));
  }
  if (Object.getPrototypeOf(value) === null) return tagged("dictionary", toJson(Object.entries(value)));
  if (Object.hasOwn(value, "$")) return tagged("object", toJson(Object.entries(value)));
  // Spreading makes even `__proto__` an own property, so the assignments below cannot change the prototype.
  const object: Record<string, unknown> = { ...value };
  for (const key of Object.keys(object)) object[key] = toJson(object[key]);
  return object;
}

/** Converts parsed JSON in place. */
function fromJson(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map(fromJson);
  if ("$" in value && Object.hasOwn(value, "$")) return fromContents((value as Tagged).$, fromJson((value as Tagged).v));
  const object = value as Record<string, unknown>;
  for (const key in object) {
    const member = object[key];
    if (typeof member === "object" && isOwnInLoop(object, key)) object[key] = fromJson(member);
  }
  return object;
}

/** Builds a tagged value from its decoded contents. Those of a container may be any iterable. */
export function fromContents(type: string, contents: unknown): unknown {
  switch (type) {
    case "undefined":
      return undefined;
    case "bigint":
      return BigInt(contents as string);
    case "number":
      return Number(contents);
    case "Date":
      return new Date(contents as number);
    case "Map":
      return new Map(contents as [unknown, unknown][]);
    case "Set":
      return new Set(contents as unknown[]);
    case "Buffer":
      // A short Buffer would be part of a pool, through which any other Buffer in the process could change it.
      return Buffer.from(new Uint8Array(Buffer.from(contents as string, "base64")).buffer);
    case "Uint8Array":
      return new Uint8Array(Buffer.from(contents as string, "base64"));
    case "object":
      return Object.fromEntries(contents as [string, unknown][]);
    case "dictionary":
      return Object.setPrototypeOf(Object.fromEntries(contents as [string, unknown][]), null);
    default:
      if (isTemporalType(type)) return temporalFrom(type, contents as string);
      throw new Error(`the data contains a value of the unknown type "${type}"`);
  }
}
