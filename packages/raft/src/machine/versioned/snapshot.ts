/**
 * The snapshot of a versioned machine, and the whole states that its log carries in parts. Both are a stream of small records, so
 * writing or reading them never blocks for long. A record is its kind u8, its length u32 and its bytes.
 */

import { ByteReader, ByteWriter } from "../../core/bytes.js";
import type { PathRecord } from "../../runtime/api/executor.js";
import { SNAPSHOT_PREFIX } from "../../runtime/api/versioned-data.js";
import { StreamParser } from "../../runtime/group/snapshots/snapshot-body.js";
import { type Capture, emptyLike, TOO_LARGE } from "../values/capture.js";
import type { MachineCodec } from "../values/codec.js";
import { checkSlice, decode, roundTrip } from "../values/round-trip.js";
import { StateTree } from "../values/state-tree.js";
import { type Kind, kindOfCopy, pathTo } from "../values/values.js";
import { Backlog, type Item } from "./backlog.js";
import {
  decodeChanges,
  decodeEffects,
  encodeChanges,
  encodeEffects,
  readPathRecord,
  type Step,
  writePathRecord,
} from "./entries.js";
import { KeyTable, readKey, writeKey } from "./key-table.js";

/** The entry format in which commands share an entry. */
export const BATCH_FORMAT = 3;
/** The entry format in which a state records its key paths, and can hold Temporal values. */
export const PATHS_FORMAT = 4;

/** The replicated fields of a versioned machine, besides its state, timers, events and keys. */
export interface Header {
  /** 0 until the initial or converted state has been logged. */
  version: number;
  /** The stamp of the last entry, or 0. */
  stamp: number;
  /** The index at which a classic state was converted, or 0. */
  convertedAt: number;
  /** The newest format of an applied entry: 2 for moves, 3 for batches, and 4 for key paths. A leader continues in it. */
  entryFormat: number;
  /** Present from entry format 4 on. It can be of an earlier version than the state. */
  record?: PathRecord | undefined;
}

export interface SnapshotContents {
  readonly header: Header;
  /** Null while the state is still the definition's `initial`, which is not replicated. */
  readonly state: Capture | null;
  readonly timers: Backlog;
  readonly events: Backlog;
  readonly keys: KeyTable;
  /** The parts of a new state that have been applied so far. */
  readonly parts: readonly Uint8Array[];
}

const FORMAT = 1;
const CHUNK_BYTES = 1024 * 1024;
const RECORD = { header: 1, root: 2, slice: 3, timers: 4, events: 5, part: 6, end: 7, steps: 8, keys: 9, paths: 10 } as const;
const RECORD_HEADER_BYTES = 5;
const ITEM_RECORD_BYTES = 128 * 1024;
const STEPS_PER_RECORD = 1024;
const EMPTY = new Uint8Array(0);

/** Cuts bytes into chunks of the size that a snapshot should have. */
export function cut(bytes: Uint8Array, size = CHUNK_BYTES): Uint8Array[] {
  const chunks: Uint8Array[] = [];
  for (let at = 0; at < bytes.length; at += size) chunks.push(new Uint8Array(bytes.subarray(at, at + size)));
  return chunks;
}

function record(kind: number, bytes: Uint8Array): Uint8Array {
  const writer = new ByteWriter(RECORD_HEADER_BYTES + bytes.length);
  writer.u8(kind);
  writer.blob(bytes);
  return writer.finish();
}

/** Captures everything that can change before it returns. */
export function writeSnapshot(
  codec: MachineCodec,
  { header, state, timers, events, keys, parts }: SnapshotContents,
): Iterable<Uint8Array> {
  const fields = new ByteWriter();
  for (const value of [header.version, header.stamp, header.convertedAt, timers.nextId, events.nextId]) fields.u64(value);
  // Without this byte, a classic member of 0.13.0 would take an unconverted state for an empty one. With it, that member stops. Any
  // member of that release stops if the byte is above 1.
  if (header.entryFormat > 1 || (header.version === 0 && state !== null)) fields.u8(header.entryFormat - 1);
  if (keys.time > 0) fields.u64(keys.time);
  const records = [
    [Uint8Array.of(...SNAPSHOT_PREFIX, FORMAT, ...record(RECORD.header, fields.finish()))],
    pathRecords(header.record),
    listRecords(RECORD.timers, Array.from(timers.items.values()), writeItem),
    listRecords(RECORD.events, Array.from(events.items.values()), writeItem),
    listRecords(RECORD.keys, keys.all(), writeKey),
    [...parts].values().map((part) => record(RECORD.part, part)),
    state === null ? [record(RECORD.end, EMPTY)] : stateRecords(codec, state, false),
  ];
  return (function* () {
    for (const some of records) for (const each of some) yield* each.length > CHUNK_BYTES ? cut(each) : [each];
  })();
}

function writeItem(writer: ByteWriter, { id, at, stamp, message }: Item): void {
  writer.u64(id);
  writer.u64(at);
  writer.u64(stamp);
  writer.blob(message);
}

function* listRecords<Each>(
  kind: number,
  items: readonly Each[],
  write: (writer: ByteWriter, item: Each) => void,
): Generator<Uint8Array, void> {
  let writer = new ByteWriter();
  for (const item of items) {
    write(writer, item);
    if (writer.length < ITEM_RECORD_BYTES) continue;
    yield record(kind, writer.finish());
    writer = new ByteWriter();
  }
  if (writer.length > 0) yield record(kind, writer.finish());
}

/** In the parts of a state, this record comes first. */
export function pathRecords(paths: PathRecord | undefined): Uint8Array[] {
  return [...listRecords(RECORD.paths, paths === undefined ? [] : [paths], writePathRecord)];
}

/** The key paths in the first part of a state, if it has any. */
export function leadingRecordOf(part: Uint8Array): PathRecord | undefined {
  return part[0] === RECORD.paths ? readPathRecord(new ByteReader(part, RECORD_HEADER_BYTES)) : undefined;
}

/** The records of a large migration's changes to timers and events, which precede its state. They need entry format 2. */
export function* stepRecords(steps: readonly Step[]): Generator<Uint8Array, void> {
  for (let first = 0; first < steps.length; first += STEPS_PER_RECORD) {
    const effects = { name: EMPTY, result: EMPTY, changes: EMPTY, steps: steps.slice(first, first + STEPS_PER_RECORD) };
    yield record(RECORD.steps, encodeEffects({ base: 0, stamp: 0 }, effects));
  }
}

/** The records of a state, followed by the end. With `isChecked`, throws InvalidValue for a value that the codec would change. */
export function* stateRecords(codec: MachineCodec, capture: Capture, isChecked: boolean): Generator<Uint8Array, void> {
  function* sliceRecords(container: object, path: readonly unknown[], name: string): Generator<Uint8Array, void> {
    const kind = kindOfCopy(container) as Kind;
    let length = 0;
    for (const slice of capture.slices(container, path.length)) {
      const members = "members" in slice ? slice.members : [[slice.key, emptyLike(slice.large)] as const];
      if (isChecked) checkSlice(codec, kind, members, () => name, path.length);
      if (kind === "array") length += members.length;
      yield record(RECORD.slice, encodeChanges(codec, [{ path, deleted: [], members, length }], isChecked));
      if ("large" in slice) yield* sliceRecords(slice.large, [...path, slice.key], pathTo(name, kind, slice.key));
    }
  }
  const copy = capture.copy(capture.root);
  const root = copy === TOO_LARGE ? emptyLike(capture.root) : copy;
  yield record(RECORD.root, isChecked ? roundTrip(codec, root, "state").bytes : codec.encode(root));
  if (copy === TOO_LARGE) yield* sliceRecords(capture.root, [], "state");
  capture.release();
  yield record(RECORD.end, EMPTY);
}

/** Reads a snapshot or a state, from chunks of any size. */
export class RecordReader {
  readonly header: Header = { version: 0, stamp: 0, convertedAt: 0, entryFormat: 1 };
  readonly timers = new Backlog();
  readonly events = new Backlog();
  readonly keys = new KeyTable();
  readonly steps: Step[] = [];
  tree: StateTree | null = null;
  /** The new state that was being logged when the snapshot was taken. */
  incoming: IncomingState | null = null;
  readonly #codec: MachineCodec;
  readonly #parser: StreamParser;

  constructor(codec: MachineCodec, source: "snapshot" | "state") {
    this.#codec = codec;
    this.#parser = new StreamParser(this.#read(source === "snapshot"));
  }

  /** The chunk must not be modified afterwards. */
  push(chunk: Uint8Array, isLast: boolean): void {
    this.#parser.push(chunk);
    if (isLast) this.#parser.finish();
  }

  *#read(isSnapshot: boolean): Generator<number, void, Uint8Array> {
    const format = isSnapshot ? (yield SNAPSHOT_PREFIX.length + 1).at(-1) : FORMAT;
    if (format !== FORMAT) throw new Error(`the machine's snapshot has format ${format}: upgrade Quorate on this member`);
    for (;;) {
      const head = new ByteReader(yield RECORD_HEADER_BYTES);
      const kind = head.u8();
      if (kind === RECORD.end) return;
      this.#take(kind, yield head.u32());
    }
  }

  #take(kind: number, bytes: Uint8Array): void {
    const { header, tree } = this;
    const reader = new ByteReader(bytes);
    if (kind === RECORD.header) {
      Object.assign(header, { version: reader.u64(), stamp: reader.u64(), convertedAt: reader.u64() });
      this.timers.nextId = reader.u64();
      this.events.nextId = reader.u64();
      if (reader.remaining > 0) header.entryFormat = reader.u8() + 1;
      if (header.entryFormat > PATHS_FORMAT)
        throw new Error(`the machine's log has entry format ${header.entryFormat}: upgrade Quorate on this member`);
      if (reader.remaining > 0) this.keys.time = reader.u64();
    } else if (kind === RECORD.paths) {
      header.record = readPathRecord(reader);
    } else if (kind === RECORD.keys) {
      while (reader.remaining > 0) this.keys.add(readKey(reader));
    } else if (kind === RECORD.root) {
      this.tree = new StateTree(decode(this.#codec, bytes) as object, true);
    } else if (kind === RECORD.slice && tree !== null) {
      for (const change of decodeChanges(this.#codec, bytes)) tree.apply(change, true);
    } else if (kind === RECORD.timers || kind === RECORD.events) {
      const backlog = kind === RECORD.timers ? this.timers : this.events;
      while (reader.remaining > 0)
        backlog.add({ id: reader.u64(), at: reader.u64(), stamp: reader.u64(), message: reader.blob().slice() });
    } else if (kind === RECORD.steps) {
      this.steps.push(...(decodeEffects(bytes.slice())?.steps ?? []));
    } else if (kind === RECORD.part) {
      this.incoming ??= new IncomingState(this.#codec);
      this.incoming.push(bytes, false);
    } else {
      throw new Error(`the machine's data has an unexpected record of kind ${kind}`);
    }
  }
}

/** A new state whose parts are being applied. It keeps the parts, because a snapshot that is taken meanwhile must contain them. */
export class IncomingState {
  readonly parts: Uint8Array[] = [];
  readonly #reader: RecordReader;

  constructor(codec: MachineCodec) {
    this.#reader = new RecordReader(codec, "state");
  }

  /** The changes to timers and events, and the key paths, that take effect together with the state. */
  get steps(): readonly Step[] {
    const { steps, header } = this.#reader;
    return header.record === undefined ? steps : [...steps, { kind: "paths", record: header.record }];
  }

  /** Returns the state after its last part. The part must not be modified afterwards. */
  push(part: Uint8Array, isLast: boolean): StateTree | null {
    this.parts.push(part);
    this.#reader.push(part, isLast);
    return isLast ? this.#reader.tree : null;
  }
}
