/**
 * The bytes of a defined machine's commands and results. Logs and session tables store them, so the format must not change.
 *
 * - A command is a marker byte, the length of the name in one byte, the name in UTF-8, and the encoded array of arguments.
 * - A result is a type byte and a body. The body is empty for undefined, the encoded `{ result }`, the encoded
 *   `{ message, details }` of a Rejection, or the UTF-8 message of a CommandError.
 */
import type { MachineCodec } from "./codec.js";
import { CommandError, Rejection } from "./errors.js";
import { decode, roundTrip } from "./round-trip.js";

export const MAX_NAME_BYTES = 255;
/** Not a valid first byte of UTF-8 text, so JSON that is proposed by mistake is never taken for a command. */
const COMMAND = 0xc1;
const RESULT = 0;
const REJECTION = 1;
const FAILURE = 2;
/** Keeps a failure small enough for a session to store it. */
const MAX_FAILURE_LENGTH = 2000;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export function encodeCommand(codec: MachineCodec, name: string, args: readonly unknown[]): Uint8Array {
  const nameBytes = encoder.encode(name);
  return joined([COMMAND, nameBytes.length, ...nameBytes], encodeList(codec, args, "arguments"));
}

/** Returns null if the bytes were not produced by `encodeCommand`. */
export function splitCommand(bytes: Uint8Array): { readonly name: string; readonly args: Uint8Array } | null {
  const end = 2 + (bytes[1] ?? 0);
  if (bytes[0] !== COMMAND || bytes.length < end) return null;
  return { name: decoder.decode(bytes.subarray(2, end)), args: bytes.subarray(end) };
}

/** Names the command in a log entry of a machine from `defineMachine`. Returns null for any other bytes. */
export function describeCommand(bytes: Uint8Array): string | null {
  return splitCommand(bytes)?.name ?? null;
}

export function encodeResult(codec: MachineCodec, result: unknown): Uint8Array {
  return joined([RESULT], result === undefined ? new Uint8Array() : roundTrip(codec, { result }, "").bytes);
}

export function encodeRejection(codec: MachineCodec, { message, details }: Rejection): Uint8Array {
  return joined([REJECTION], roundTrip(codec, { message, ...(details !== undefined && { details }) }, "rejection").bytes);
}

export function encodeFailure(message: string): Uint8Array {
  return joined([FAILURE], encoder.encode(message.slice(0, MAX_FAILURE_LENGTH)));
}

/** Returns the command's result, or throws its Rejection or CommandError. */
export function decodeResult(codec: MachineCodec, bytes: Uint8Array): unknown {
  const body = bytes.subarray(1);
  if (bytes[0] === RESULT) return body.length === 0 ? undefined : (decode(codec, body) as { readonly result: unknown }).result;
  if (bytes[0] === FAILURE) throw new CommandError(decoder.decode(body));
  if (bytes[0] !== REJECTION) throw new CommandError("the result is not from a defined machine: check the node's stateMachine");
  const { message, details } = decode(codec, body) as Rejection;
  throw new Rejection(message, details);
}

/** Omits trailing undefined values, so that optional arguments work with codecs that lack undefined. */
function encodeList(codec: MachineCodec, values: readonly unknown[], path: string): Uint8Array {
  return roundTrip(codec, values.slice(0, values.findLastIndex((value) => value !== undefined) + 1), path).bytes;
}

function joined(head: readonly number[], body: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(head.length + body.length);
  bytes.set(head);
  bytes.set(body, head.length);
  return bytes;
}
