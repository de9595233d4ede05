/**
 * The bytes of a defined machine's commands and results. Logs and session tables store them, so the format must not change.
 *
 * - A command is a marker byte, the length of the name in one byte, the name in UTF-8, and the encoded array of arguments.
 * - A command with a key is another marker byte, the length of the key u16, the key in UTF-8, and the command. No log stores it.
 * - A result is a type byte and a body. The body is empty for undefined, the encoded `{ result }`, the encoded
 *   `{ message, details }` of a Rejection, or the UTF-8 message of a CommandError. A versioned machine can also refuse a command
 *   without running it. The body is then the code or reason of a RaftError, a space and its message. runtime/wire/object-calls.ts
 *   has the result for a missing object.
 */
import { RaftError, type RaftErrorCode } from "../../runtime/api/errors.js";
import { migrationFailed } from "../../runtime/api/executor.js";
import type { Command } from "../../runtime/api/typed-call.js";
import { PayloadArena } from "../../runtime/log/record.js";
import { addressOf, MISSING } from "../../runtime/wire/object-calls.js";
import type { MachineCodec } from "./codec.js";
import type { Inspector } from "./copier.js";
import { CommandError, Rejection } from "./errors.js";
import { writeIfUsual } from "./json-writer.js";
import { decode, encodeChecked } from "./round-trip.js";
import { decodeText } from "./text.js";
import type { Meter } from "./values.js";

export const MAX_NAME_BYTES = 255;
/** Not a valid first byte of UTF-8 text, so JSON that is proposed by mistake is never taken for a command. */
export const COMMAND = 0xc1;
const KEYED = 0xc4;
const RESULT = 0;
const REJECTION = 1;
const FAILURE = 2;
const REFUSAL = 3;
/** Keeps a failure small enough for a session to store it. */
const MAX_FAILURE_LENGTH = 2000;

const encoder = new TextEncoder();
/** A buffer for each command would take longer to allocate than the command takes to encode. */
const arena = new PayloadArena();
let lastName = { text: "", bytes: new Uint8Array() };

export function encodeCommand(codec: MachineCodec, name: string, args: readonly unknown[], meter?: Meter): Uint8Array {
  return commandOf(name, encodeChecked(codec, withoutOmitted(args), "arguments", meter));
}

/** The bytes share a buffer with other commands, so copy them before a program gets them, or before they are kept for long. */
export function commandOf(name: string, body: Uint8Array): Uint8Array {
  if (name !== lastName.text) lastName = { text: name, bytes: Buffer.from(name) };
  const nameBytes = lastName.bytes;
  const bytes = arena.allocate(2 + nameBytes.length + body.length);
  bytes[0] = COMMAND;
  bytes[1] = nameBytes.length;
  bytes.set(nameBytes, 2);
  bytes.set(body, 2 + nameBytes.length);
  return bytes;
}

/** Returns null if the bytes were not produced by `encodeCommand`. */
export function splitCommand(bytes: Uint8Array): { readonly name: string; readonly args: Uint8Array } | null {
  const end = 2 + (bytes[1] ?? 0);
  if (bytes[0] !== COMMAND || bytes.length < end) return null;
  return { name: decodeText(bytes, 2, end), args: bytes.subarray(end) };
}

export interface KeyedCommand {
  readonly key: string;
  readonly command: Uint8Array;
}

export function withKey(key: string, command: Uint8Array): Uint8Array {
  const keyBytes = Buffer.from(key);
  const bytes = arena.allocate(3 + keyBytes.length + command.length);
  [bytes[0], bytes[1], bytes[2]] = [KEYED, keyBytes.length, keyBytes.length >>> 8];
  bytes.set(keyBytes, 3);
  bytes.set(command, 3 + keyBytes.length);
  return bytes;
}

/** Returns null if the bytes were not produced by `withKey`. */
export function splitKey(bytes: Uint8Array): KeyedCommand | null {
  if (bytes[0] !== KEYED) return null;
  const end = 3 + ((bytes[1] ?? 0) | ((bytes[2] ?? 0) << 8));
  if (bytes[end] !== COMMAND) return null;
  // A TextDecoder would drop a leading byte order mark, and so confuse two keys.
  return { key: Buffer.from(bytes.buffer, bytes.byteOffset + 3, end - 3).toString(), command: bytes.subarray(end) };
}

/** Undefined for bytes that are not a command. */
export function nameOfCommand(command: Command): string | undefined {
  if (!(command instanceof Uint8Array)) return command.name;
  const message = addressOf(command)?.message ?? command;
  return splitCommand(splitKey(message)?.command ?? message)?.name;
}

export function encodeResult(codec: MachineCodec, result: unknown, meter?: Meter, inspector?: Inspector): Uint8Array {
  return joined(RESULT, result === undefined ? new Uint8Array() : encodeChecked(codec, { result }, "", meter, inspector));
}

/** Like `encodeResult` for the default codec, with the parameters and the outcomes of `writeIfUsual`. */
export function encodeResultInPlace(
  result: unknown,
  limit: number,
  stored: (value: object) => object | undefined,
): Uint8Array | null {
  const body = result === undefined ? null : writeIfUsual({ result }, limit, stored);
  return body && joined(RESULT, body);
}

export function encodeRejection(codec: MachineCodec, { message, details }: Rejection, meter?: Meter): Uint8Array {
  return joined(REJECTION, encodeChecked(codec, { message, ...(details !== undefined && { details }) }, "rejection", meter));
}

export function encodeFailure(message: string): Uint8Array {
  return joined(FAILURE, encoder.encode(message.slice(0, MAX_FAILURE_LENGTH)));
}

export function isSuccess(result: Uint8Array): boolean {
  return result[0] === RESULT;
}

export function isFailure(result: Uint8Array): boolean {
  return result[0] === FAILURE;
}

export function isRejection(result: Uint8Array): boolean {
  return result[0] === REJECTION;
}

/** `rejection` is the result of a command with a key that has declined to create the object. */
export function encodeMissing(rejection: Uint8Array = new Uint8Array()): Uint8Array {
  return joined(MISSING, rejection);
}

/** Only an object that is its own machine gets here. A host reports the others with their names. */
export function objectDestroyed(cause?: Error): RaftError {
  const detail = { outcome: "not-executed", retry: "never", reason: "groupNotFound", cause } as const;
  return new RaftError("closed", "the object has destroyed itself: a command that succeeds creates it again", detail);
}

const REASONS = {
  keyReused: ["invalidArgument", "never"],
  keysFull: ["overloaded", "now"],
  clusterFull: ["overloaded", "never"],
  groupExists: ["invalidArgument", "never"],
  upgradePending: ["outdated", "now"],
} as const;

export type RefusalCode = "notLeader" | "overloaded" | "outdated" | "migrationFailed" | keyof typeof REASONS;

export function encodeRefusal(code: RefusalCode, message: string): Uint8Array {
  return joined(REFUSAL, encoder.encode(`${code} ${message}`));
}

/** Returns null for any other result. */
export function decodeRefusal(bytes: Uint8Array): RaftError | null {
  if (bytes[0] !== REFUSAL) return null;
  const [code, ...words] = decodeText(bytes.slice(1)).split(" ");
  if (code === "migrationFailed") return migrationFailed(words.join(" "));
  if (code !== undefined && Object.hasOwn(REASONS, code)) {
    const reason = code as keyof typeof REASONS;
    const [errorCode, retry] = REASONS[reason];
    return new RaftError(errorCode, words.join(" "), { outcome: "not-executed", retry, reason });
  }
  const retry = code === "outdated" ? "elsewhere" : "now";
  return new RaftError(code as RaftErrorCode, words.join(" "), { outcome: "not-executed", retry });
}

/** Returns the command's result, or throws its Rejection, CommandError or RaftError. */
export function decodeResult(codec: MachineCodec, bytes: Uint8Array): unknown {
  if (bytes[0] === RESULT && bytes.length === 1) return undefined;
  // A view of a short array would make V8 allocate a buffer for it.
  const body = bytes.slice(1);
  if (bytes[0] === RESULT) return (decode(codec, body) as { readonly result: unknown }).result;
  if (bytes[0] === FAILURE) throw new CommandError(decodeText(body));
  if (bytes[0] === MISSING) throw objectDestroyed(decodeRejection(codec, body) ?? undefined);
  const refusal = decodeRefusal(bytes);
  if (refusal !== null) throw refusal;
  throw (
    decodeRejection(codec, bytes) ?? new CommandError("the result is not from a defined machine: check the node's stateMachine")
  );
}

/** Returns null for any other result. */
export function decodeRejection(codec: MachineCodec, bytes: Uint8Array): Rejection | null {
  if (bytes[0] !== REJECTION) return null;
  const { message, details } = decode(codec, bytes.slice(1)) as Rejection;
  return new Rejection(message, details);
}

/** Omits trailing undefined values, so that optional arguments work with codecs that lack undefined. */
export function withoutOmitted(args: readonly unknown[]): readonly unknown[] {
  return args.at(-1) === undefined ? args.slice(0, args.findLastIndex((value) => value !== undefined) + 1) : args;
}

function joined(type: number, body: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(1 + body.length);
  bytes[0] = type;
  bytes.set(body, 1);
  return bytes;
}
