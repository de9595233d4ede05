/** The effects of an entry other than changes to the user's state. Logs store them (docs/internals/versioned-machines.md). */
import { ByteReader, ByteWriter, DecodeError } from "../../core/bytes.js";
import type { PathRecord } from "../../runtime/api/executor.js";
import { byNumber, oneOf } from "../../runtime/wire/fields.js";
import { isExactDigest } from "./argument-digest.js";
import { encodedLengthOf, readKey, type StoredKey, textOf, writeKey } from "./key-table.js";

/** The entry format in which commands share an entry. */
export const BATCH_FORMAT = 3;
/** The entry format of peer protocol 16: key paths, Temporal values, event keys, holds and shards. */
export const PATHS_FORMAT = 4;

export type BacklogName = "timers" | "events";

/** While a group is held, it starts no event handler and logs no acknowledgement (holds.ts). */
export interface Hold {
  readonly id: number;
  /** Identifies the group that was held, as opposed to one that has been restored from its backup. */
  readonly lineage: number;
  /** When it was last renewed, in milliseconds since the epoch. */
  readonly at: number;
}

/** A part of an object in one of its two encodings, or of the state that new objects start with. `none` discards the earlier parts. */
export interface Put {
  readonly kind: "put";
  readonly form: "packed" | "records" | "initial" | "none";
  readonly isFirst: boolean;
  readonly isLast: boolean;
  readonly bytes: Uint8Array;
}

/** Gives a missing object the recorded initial state. A destroyed one keeps its events and keys. */
export interface Create {
  readonly kind: "create";
  readonly id: number;
  readonly nextTimerId: number;
  readonly nextEventId: number;
}

export type Step =
  /** An event has a `key` from entry format 4 on. */
  | {
      readonly kind: "add";
      readonly backlog: BacklogName;
      readonly at: number;
      readonly message: Uint8Array;
      readonly key?: string | undefined;
    }
  | { readonly kind: "remove"; readonly backlog: BacklogName; readonly id: number }
  | { readonly kind: "version"; readonly version: number }
  /** Allows moves in this entry and all later ones. It also stops an earlier release, which would overlook them. */
  | { readonly kind: "moves" }
  | { readonly kind: "key"; readonly key: StoredKey }
  /** `next` is the cutoff of the following sweep (key-expiry.ts). */
  | { readonly kind: "sweep"; readonly time: number; readonly cutoff: number; readonly next?: number | undefined }
  | { readonly kind: "paths"; readonly record: PathRecord }
  /** Replaces the name and the payload of an event. */
  | { readonly kind: "rewrite"; readonly id: number; readonly message: Uint8Array }
  | { readonly kind: "hold"; readonly hold: Hold | undefined }
  /** Raises all objects of a shard to this version at once, because only null steps lead to it. */
  | { readonly kind: "floor"; readonly version: number }
  | { readonly kind: "destroy" }
  /** Deletes an object from its shard. */
  | { readonly kind: "drop" }
  | Create
  | Put;

/** The rest of the entry is the records of a batch (batch-entry.ts). */
export const BATCH = 6;
const CODES = {
  timer: 0,
  event: 1,
  removeTimer: 2,
  removeEvent: 3,
  version: 4,
  moves: 5,
  key: 7,
  sweep: 8,
  paths: 9,
  keyedEvent: 10,
  rewrite: 11,
  hold: 12,
  plannedSweep: 13,
  create: 14,
  destroy: 15,
  drop: 16,
  put: 17,
  floor: 18,
};
const NAMES = byNumber(CODES);
const putForm = oneOf<Put["form"]>(["packed", "records", "initial", "none"]);
/** The size of a `put` step without its bytes. */
export const PUT_BYTES = 8;

/** The oldest entry format that has the step. */
export function formatOf(step: Step): number {
  const code = codeOf(step);
  if (code >= CODES.paths || (step.kind === "key" && isExactDigest(step.key.digest))) return PATHS_FORMAT;
  // A large command can have an entry of format 2, even if it stores a key before the first batch entry.
  return code === CODES.key ? BATCH_FORMAT : code === CODES.moves ? 2 : 1;
}

function codeOf(step: Step): number {
  if (step.kind === "add")
    return step.backlog === "timers" ? CODES.timer : step.key === undefined ? CODES.event : CODES.keyedEvent;
  if (step.kind === "remove") return step.backlog === "timers" ? CODES.removeTimer : CODES.removeEvent;
  return step.kind === "sweep" && step.next !== undefined ? CODES.plannedSweep : CODES[step.kind];
}

export function bytesOfSteps(steps: readonly Step[]): number {
  let length = 0;
  for (const step of steps) length += bytesOfStep(step);
  return length;
}

function bytesOfStep(step: Step): number {
  switch (step.kind) {
    case "add":
      return 13 + step.message.length + (step.key === undefined ? 0 : 4 + step.key.length);
    case "remove":
      return 9;
    case "key":
      return 1 + encodedLengthOf(step.key);
    case "put":
      return PUT_BYTES + step.bytes.length;
    case "create":
      return 25;
    default:
      return writeSteps(new ByteWriter(), [step]).length;
  }
}

export function encodeSteps(steps: readonly Step[]): Uint8Array {
  return writeSteps(new ByteWriter(bytesOfSteps(steps)), steps).finish();
}

export function writeSteps(writer: ByteWriter, steps: readonly Step[]): ByteWriter {
  for (const step of steps) {
    writer.u8(codeOf(step));
    writeFields(writer, step);
  }
  return writer;
}

function writeFields(writer: ByteWriter, step: Step): void {
  switch (step.kind) {
    case "add":
      writer.u64(step.at);
      writer.blob(step.message);
      if (step.key !== undefined) writer.blob(Buffer.from(step.key));
      return;
    case "remove":
      return writer.u64(step.id);
    case "version":
    case "floor":
      return writer.u32(step.version);
    case "key":
      return writeKey(writer, step.key);
    case "sweep":
      writer.u64(step.time);
      writer.u64(step.cutoff);
      if (step.next !== undefined) writer.u64(step.next);
      return;
    case "paths":
      return writePathRecord(writer, step.record);
    case "rewrite":
      writer.u64(step.id);
      return writer.blob(step.message);
    case "hold":
      return writeHold(writer, step.hold);
    case "create":
      writer.u64(step.id);
      writer.u64(step.nextTimerId);
      return writer.u64(step.nextEventId);
    case "put":
      putForm.write(writer, step.form);
      writer.u8(Number(step.isFirst));
      writer.u8(Number(step.isLast));
      return writer.blob(step.bytes);
    case "moves":
    case "destroy":
    case "drop":
      return;
  }
}

/** The bytes in the result are views into `bytes`. */
export function decodeSteps(bytes: Uint8Array): Step[] {
  const reader = new ByteReader(bytes);
  const steps: Step[] = [];
  while (reader.remaining > 0) steps.push(readStep(reader));
  return steps;
}

function readStep(reader: ByteReader): Step {
  const code = reader.u8();
  const name = NAMES.get(code);
  switch (name) {
    case "timer":
    case "event":
    case "keyedEvent": {
      const [at, message] = [reader.u64(), reader.blob()];
      const key = name === "keyedEvent" ? textOf(reader.blob(), "latin1") : undefined;
      return { kind: "add", backlog: name === "timer" ? "timers" : "events", at, message, key };
    }
    case "removeTimer":
    case "removeEvent":
      return { kind: "remove", backlog: name === "removeTimer" ? "timers" : "events", id: reader.u64() };
    case "version":
    case "floor":
      return { kind: name, version: reader.u32() };
    case "key":
      return { kind: name, key: readKey(reader) };
    case "sweep":
    case "plannedSweep":
      return { kind: "sweep", time: reader.u64(), cutoff: reader.u64(), next: name === "sweep" ? undefined : reader.u64() };
    case "paths":
      return { kind: name, record: readPathRecord(reader) };
    case "rewrite":
      return { kind: name, id: reader.u64(), message: reader.blob() };
    case "hold":
      return { kind: name, hold: readHold(reader) };
    case "create":
      return { kind: name, id: reader.u64(), nextTimerId: reader.u64(), nextEventId: reader.u64() };
    case "put":
      return { kind: name, form: putForm.read(reader), isFirst: reader.flag(), isLast: reader.flag(), bytes: reader.blob() };
    case "moves":
    case "destroy":
    case "drop":
      return { kind: name };
    case undefined:
      throw new DecodeError(`has an effect of the unknown kind ${code}`);
  }
}

export function writePathRecord(writer: ByteWriter, { version, paths }: PathRecord): void {
  writer.u32(version);
  writer.blob(Buffer.from(paths));
}

export function readPathRecord(reader: ByteReader): PathRecord {
  return { version: reader.u32(), paths: Buffer.from(reader.blob()).toString() };
}

export function writeHold(writer: ByteWriter, hold: Hold | undefined): void {
  writer.u64(hold?.id ?? 0);
  writer.u32(hold?.lineage ?? 0);
  writer.u64(hold?.at ?? 0);
}

export function readHold(reader: ByteReader): Hold | undefined {
  const hold = { id: reader.u64(), lineage: reader.u32(), at: reader.u64() };
  return hold.id === 0 ? undefined : hold;
}
