/**
 * Encodes a JSON request as a protobuf message, by its descriptor. Unknown fields are ignored, as in etcd. The protobuf runtime's
 * `fromJson` is not used, because it would then also ignore misspelled enum values, and it parses integers of any length.
 *
 * Source: "ProtoJSON Format" in the documentation of Protocol Buffers.
 */
import { type DescEnum, type DescField, type DescMessage, ScalarType } from "@bufbuild/protobuf";
import { LENGTH_DELIMITED, VARINT } from "../../protocol/index.js";
import type { GrpcError } from "../../transport/grpc/status.js";
import { malformed } from "./json-reader.js";

const MAX_QUOTED = 60;
const MAX_NUMBER_LENGTH = 40;
const JSON_NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?$/i;
const EMPTY = new Uint8Array(0);

/** The lowest value of each integer type, and the first one that is too high. */
const RANGES: ReadonlyMap<ScalarType, readonly [bigint, bigint]> = new Map([
  [ScalarType.INT32, [-(2n ** 31n), 2n ** 31n]],
  [ScalarType.UINT32, [0n, 2n ** 32n]],
  [ScalarType.INT64, [-(2n ** 63n), 2n ** 63n]],
  [ScalarType.UINT64, [0n, 2n ** 64n]],
]);

/** Throws a GrpcError if a value does not fit its field. */
export function fromJson(schema: DescMessage, json: unknown): Uint8Array {
  const parts: Uint8Array[] = [];
  return Buffer.concat(parts, addMessage(parts, schema, json as Record<string, unknown>));
}

/** Like the other `add` functions, appends to `parts` and returns the number of bytes added. */
function addMessage(parts: Uint8Array[], schema: DescMessage, json: Record<string, unknown>): number {
  const given = new Map<object, DescField>();
  let length = 0;
  for (const field of schema.fields) {
    const value = json[field.name] ?? json[field.jsonName] ?? null;
    if (value === null) continue;
    const rival = given.get(field.oneof ?? field);
    if (rival !== undefined) throw malformed(`"${rival.name}" and "${field.name}" are both given: remove one of them`);
    given.set(field.oneof ?? field, field);
    if (field.fieldKind !== "list") length += addValue(parts, field, value);
    else if (Array.isArray(value)) for (const item of value) length += addValue(parts, field, item);
    else throw wrongValue(field, value, "an array");
  }
  return length;
}

function addValue(parts: Uint8Array[], field: DescField, value: unknown): number {
  if (field.message !== undefined) {
    if (typeof value !== "object" || value === null || Array.isArray(value)) throw wrongValue(field, value, "an object");
    const slot = parts.push(EMPTY) - 1;
    const length = addMessage(parts, field.message, value as Record<string, unknown>);
    const prefix = prefixOf(field, LENGTH_DELIMITED, BigInt(length));
    parts[slot] = prefix;
    return prefix.length + length;
  }
  const scalar = scalarOf(field, value);
  // Writes are logged as they arrive, and their size is limited, so they must not be longer than those of a gRPC client.
  const isDefault = typeof scalar === "bigint" ? scalar === 0n : scalar.length === 0;
  if (isDefault && field.oneof === undefined && field.fieldKind !== "list") return 0;
  const added =
    typeof scalar === "bigint"
      ? [prefixOf(field, VARINT, scalar)]
      : [prefixOf(field, LENGTH_DELIMITED, BigInt(scalar.length)), scalar];
  parts.push(...added);
  return added.reduce((sum, part) => sum + part.length, 0);
}

function scalarOf(field: DescField, value: unknown): bigint | Uint8Array {
  if (field.enum !== undefined) return enumOf(field, field.enum, value);
  if (field.scalar === ScalarType.BYTES) return bytesOf(field, value);
  if (field.scalar === ScalarType.STRING) {
    if (typeof value !== "string") throw wrongValue(field, value, "a string");
    return Buffer.from(value);
  }
  if (field.scalar === ScalarType.BOOL) {
    if (typeof value !== "boolean") throw wrongValue(field, value, "true or false");
    return value ? 1n : 0n;
  }
  const range = field.scalar === undefined ? undefined : RANGES.get(field.scalar);
  if (range === undefined) throw new Error(`the gateway does not support the type of ${field.toString()}`);
  const integer = integerOf(value);
  if (integer === null || integer < range[0] || integer >= range[1])
    throw wrongValue(field, value, `an integer from ${range[0]} to ${range[1] - 1n}`);
  return integer;
}

function enumOf(field: DescField, { values }: DescEnum, value: unknown): bigint {
  const number = values.find(({ name }) => name === value)?.number ?? value;
  if (typeof number === "number" && number === (number | 0)) return BigInt(number);
  throw wrongValue(field, value, `one of ${values.map(({ name }) => name).join(", ")}`);
}

function integerOf(value: unknown): bigint | null {
  if (typeof value === "number") return Number.isSafeInteger(value) ? BigInt(value) : null;
  if (typeof value !== "string" || value.length > MAX_NUMBER_LENGTH) return null;
  if (/^-?\d+$/.test(value)) return BigInt(value);
  return JSON_NUMBER.test(value) ? integerOf(Number(value)) : null;
}

/** Accepts both alphabets, optional padding, and the line breaks that the base64 command inserts. */
function bytesOf(field: DescField, value: unknown): Uint8Array {
  if (typeof value === "string" && !/[^\w+/=\r\n-]/.test(value)) {
    const padded = value.replaceAll(/[\r\n]/g, "");
    const digits =
      padded.length % 4 === 0 ? padded.length - (padded.endsWith("==") ? 2 : Number(padded.endsWith("="))) : padded.length;
    if (digits % 4 !== 1 && !padded.slice(0, digits).includes("=")) return Buffer.from(padded, "base64");
  }
  throw wrongValue(field, value, "a base64 string");
}

/** The tag of a field, followed by its value or length. */
function prefixOf(field: DescField, wireType: number, value: bigint): Uint8Array {
  const bytes: number[] = [];
  for (let rest of [BigInt(field.number * 8 + wireType), BigInt.asUintN(64, value)]) {
    for (; rest >= 128n; rest >>= 7n) bytes.push(Number(rest & 127n) | 128);
    bytes.push(Number(rest));
  }
  return Uint8Array.from(bytes);
}

function wrongValue({ name }: DescField, value: unknown, expected: string): GrpcError {
  const text = JSON.stringify(value);
  const shown = text.length > MAX_QUOTED ? `${text.slice(0, MAX_QUOTED)}…` : text;
  // Clients log their errors.
  return malformed(/password/i.test(name) ? `"${name}" must be ${expected}` : `"${name}" is ${shown}: it must be ${expected}`);
}
