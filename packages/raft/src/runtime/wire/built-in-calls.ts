/**
 * The commands and queries that every `defineMachine` machine has besides the program's own. They travel like those, and need peer
 * protocol 16. A leader replaces each command with its effects, so no log stores these bytes.
 *
 * A call is the byte 0xc5, its number u8 and its fields. Its result has the format of a program's, in the default codec.
 */
import { ByteReader, ByteWriter, decoding } from "../../core/bytes.js";
import { decodeUtf8, encodeUtf8Lossy } from "../../core/utf8.js";
import { EVENT_KEY_LENGTH } from "../api/event-keys.js";
import { MAX_NAME_PART_LENGTH } from "../api/node-call-options.js";
import { type Field, listOf, type NotesIn, note, oneOf, struct, text, u32, u64 } from "./fields.js";

const BUILT_IN = 0xc5;
export const MAX_ASKED_KEYS = 8192;
/** A hold lapses after this time without a renewal. */
export const HOLD_MS = 25_000;

const backlog = oneOf(["timers", "events"]);
const name = text(3 * MAX_NAME_PART_LENGTH);

const COMMANDS = {
  /** Holds the group's events for a backup (machine/versioned/holds.ts). The result is the hold's ID. */
  hold: note(1, {}),
  /** The result of these two is whether the hold was still in force. */
  renewHold: note(2, { id: u64 }),
  releaseHold: note(3, { id: u64 }),
  /** Cancels a timer or drops an event. The result is whether it was pending. */
  discard: note(4, { backlog, id: u64 }),
  /** Removes handled events from an object in a shard. The keys keep it from removing those of a successor, which has the same IDs. */
  acknowledge: note(5, { events: listOf(struct({ id: u64, key: text(64) }), 255, "events") }),
  /** Deletes an object in a shard, with its events and keys. */
  remove: note(6, {}),
  /** Does nothing, but like any command it makes the leader migrate its object. */
  migrate: note(7, {}),
  /** Stores the object that the leader has received under this token. */
  restore: note(8, { token: u32 }),
};

const QUERIES = {
  /** A page of timers or events. Only machine/api/admin.ts reads its result, which is binary. */
  items: note(32, { backlog, after: u64, limit: u32 }),
  /** The result lists those of the keys whose events are pending. */
  pendingEvents: note(33, { keys: listOf(text(EVENT_KEY_LENGTH), MAX_ASKED_KEYS, "keys") }),
  /** The result lists the names of a shard's objects, in order. */
  names: note(34, { prefix: name, after: name, limit: u32 }),
  /** Has no result, but fails like any other query if its object is missing. */
  exists: note(35, {}),
};

export type BuiltInCommand = NotesIn<typeof COMMANDS>;
export type BuiltInQuery = NotesIn<typeof QUERIES>;

type Table = Readonly<Record<string, { readonly number: number; readonly body: Field<object> }>>;
const ALL: Table = { ...COMMANDS, ...QUERIES };

export function encodeBuiltIn(call: BuiltInCommand | BuiltInQuery): Uint8Array {
  const { number, body } = ALL[call.kind] as Table[string];
  const writer = new ByteWriter(64);
  writer.u8(BUILT_IN);
  writer.u8(number);
  body.write(writer, call);
  return writer.finish();
}

function decoderOf<Call>(table: Table): (bytes: Uint8Array) => Call | null {
  const rows = new Map(Object.entries(table).map(([kind, { number, body }]) => [number, { kind, body }]));
  const decode = (bytes: Uint8Array): Call | null => {
    const row = rows.get(bytes[1] ?? 0);
    const call = decoding(() => row && { kind: row.kind, ...row.body.read(new ByteReader(bytes, 2)) });
    return call.ok ? ((call.value ?? null) as Call | null) : null;
  };
  return (bytes) => (bytes[0] === BUILT_IN ? decode(bytes) : null);
}

/** These two return null for any other bytes. */
export const decodeBuiltInCommand: (bytes: Uint8Array) => BuiltInCommand | null = decoderOf(COMMANDS);
export const decodeBuiltInQuery: (bytes: Uint8Array) => BuiltInQuery | null = decoderOf(QUERIES);

/** For a call that a host serves itself. */
export function encodeBuiltInResult(result: readonly string[]): Uint8Array {
  return encodeUtf8Lossy(`\0${JSON.stringify({ result })}`);
}

/** The value in the result of a built-in call. Throws if the call has failed, as it does on release 0.14.0. */
export function builtInResult(bytes: Uint8Array): unknown {
  const body = decodeUtf8(bytes.subarray(1)) ?? "";
  if (bytes[0] !== 0) throw new Error(body);
  return body === "" ? undefined : (JSON.parse(body) as { readonly result: unknown }).result;
}
