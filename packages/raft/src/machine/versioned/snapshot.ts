/**
 * The snapshot of a versioned machine, and the whole states that its log carries in parts. Both are a stream of small records, so
 * writing or reading them never blocks for long. A record is its kind u8, its length u32 and its bytes.
 */

import { ByteReader, ByteWriter } from "../../core/bytes.js";
import type { PathRecord } from "../../runtime/api/executor.js";
import { SNAPSHOT_PREFIX } from "../../runtime/api/versioned-data.js";
import { StreamParser } from "../../runtime/group/snapshots/snapshot-body.js";
import { type Capture, emptyLike, TOO_LARGE } from "../values/capture.js";
import { defaultCodec, type MachineCodec } from "../values/codec.js";
import { writeJsonSlice } from "../values/json-writer.js";
import { checkSlice, decode, roundTrip } from "../values/round-trip.js";
import { StateTree } from "../values/state-tree.js";
import { type Kind, kindOfCopy, pathTo } from "../values/values.js";
import type { Item } from "./backlog.js";
import { Cell, type CellContents } from "./cell.js";
import { decodeChanges, decodeEffects, encodeChanges, encodeEffects } from "./entries.js";
import { readKey, textOf, writeKey } from "./key-table.js";
import {
  decodeSteps,
  encodeSteps,
  type Hold,
  PATHS_FORMAT,
  type Put,
  readPathRecord,
  type Step,
  writePathRecord,
} from "./steps.js";

/** The cutoff of the next sweep, and the time of the key clock at which it was logged (key-expiry.ts). */
export interface PlannedSweep {
  readonly at: number;
  readonly cutoff: number;
}

/** The replicated fields of a versioned machine, besides its cells. */
export interface Header {
  /** 0 until the initial or converted state has been logged. In a shard, no object has a higher version. */
  version: number;
  /** The stamp of the last entry, or 0. */
  stamp: number;
  /** The index at which a classic state was converted, or 0. */
  convertedAt: number;
  /** The newest format of an applied entry: 2 for moves, 3 for batches, and 4 for key paths. A leader continues in it. */
  entryFormat: number;
  /** The key clock, in milliseconds. */
  keyTime: number;
  /** Present from entry format 4 on. It can be of an earlier version than the state. */
  record?: PathRecord | undefined;
  planned?: PlannedSweep | undefined;
  hold?: Hold | undefined;
}

export function newHeader(): Header {
  return { version: 0, stamp: 0, convertedAt: 0, entryFormat: 1, keyTime: 0 };
}

/** What every versioned machine has besides its cells. */
export interface MachineContents {
  readonly header: Header;
  /** The state that a missing object starts with. */
  readonly initial: Uint8Array | null;
  /** The parts that have been applied so far, of an object or of that state. */
  readonly puts: readonly Put[];
}

/** The number after a snapshot's prefix. */
export const SNAPSHOT_FORMATS = { snapshot: 1, shard: 2 } as const;
const CHUNK_BYTES = 1024 * 1024;
export const RECORD = {
  header: 1,
  root: 2,
  slice: 3,
  timers: 4,
  events: 5,
  part: 6,
  end: 7,
  steps: 8,
  keys: 9,
  paths: 10,
  /** The others need entry format 4. */
  ownSteps: 11,
  keyedEvents: 12,
  object: 13,
  shard: 14,
  packed: 15,
} as const;
const RECORD_HEADER_BYTES = 5;
const ITEM_RECORD_BYTES = 128 * 1024;
const STEPS_PER_RECORD = 1024;
const EMPTY = new Uint8Array(0);
export const END: Uint8Array = record(RECORD.end, EMPTY);

/** Cuts bytes into chunks of the size that a snapshot should have. */
export function cut(bytes: Uint8Array, size = CHUNK_BYTES): Uint8Array[] {
  const chunks: Uint8Array[] = [];
  for (let at = 0; at < bytes.length; at += size) chunks.push(new Uint8Array(bytes.subarray(at, at + size)));
  return chunks;
}

export function record(kind: number, bytes: Uint8Array): Uint8Array {
  const writer = new ByteWriter(RECORD_HEADER_BYTES + bytes.length);
  writer.u8(kind);
  writer.blob(bytes);
  return writer.finish();
}

/** The snapshot of a machine with one cell, whose state is null while it is still the definition's `initial`. */
export function writeSnapshot(
  codec: MachineCodec,
  machine: MachineContents,
  cell: CellContents,
  parts: readonly Uint8Array[],
): Iterable<Uint8Array> {
  return chunksOf([
    machineRecords("snapshot", machine, cell),
    cell.id === 0 && !cell.isDestroyed ? [] : [objectRecord(cell)],
    itemRecords(cell),
    [...parts].values().map((part) => record(RECORD.part, part)),
    cell.state === null ? [] : treeRecords(codec, cell.state, false),
    [END],
  ]);
}

export function* chunksOf(records: readonly Iterable<Uint8Array>[]): Generator<Uint8Array, void> {
  for (const some of records) for (const each of some) yield* each.length > CHUNK_BYTES ? cut(each) : [each];
}

/** The start of a snapshot. It captures everything that can change before it returns. */
export function machineRecords(
  source: keyof typeof SNAPSHOT_FORMATS,
  { header, initial, puts }: MachineContents,
  { nextTimerId = 1, nextEventId = 1, state = null }: Partial<CellContents> = {},
): Iterable<Uint8Array> {
  const fields = new ByteWriter();
  for (const value of [header.version, header.stamp, header.convertedAt, nextTimerId, nextEventId]) fields.u64(value);
  // Without this byte, a classic member of 0.13.0 would take an unconverted state for an empty one. With it, that member stops. Any
  // member of that release stops if the byte is above 1.
  if (header.entryFormat > 1 || (header.version === 0 && state !== null)) fields.u8(header.entryFormat - 1);
  if (header.keyTime > 0) fields.u64(header.keyTime);
  const { hold, planned } = header;
  const steps: Step[] = [];
  if (hold !== undefined) steps.push({ kind: "hold", hold });
  if (planned !== undefined) steps.push({ kind: "sweep", time: planned.at, cutoff: 0, next: planned.cutoff });
  if (initial !== null) steps.push({ kind: "put", form: "initial", isFirst: true, isLast: true, bytes: initial });
  const start = Uint8Array.of(...SNAPSHOT_PREFIX, SNAPSHOT_FORMATS[source], ...record(RECORD.header, fields.finish()));
  const stepRecords = [...steps, ...puts].values().map((step) => record(RECORD.ownSteps, encodeSteps([step])));
  return chunksOf([[start], pathRecords(header.record), stepRecords]);
}

/** The records of an object that precede its state. */
export function* objectRecords(cell: CellContents): Generator<Uint8Array, void> {
  yield objectRecord(cell);
  yield* itemRecords(cell);
}

function objectRecord({ name = "", id, isDestroyed, version, nextTimerId, nextEventId }: CellContents): Uint8Array {
  const writer = new ByteWriter();
  writer.text(name);
  writer.u8(Number(isDestroyed));
  for (const value of [id, version, nextTimerId, nextEventId]) writer.u64(value);
  return record(RECORD.object, writer.finish());
}

function* itemRecords({ timers, events, keys }: CellContents): Generator<Uint8Array, void> {
  yield* listRecords(RECORD.timers, timers, writeItem);
  if (events.some(({ key }) => key !== undefined)) yield* listRecords(RECORD.keyedEvents, events, writeKeyedItem);
  else yield* listRecords(RECORD.events, events, writeItem);
  yield* listRecords(RECORD.keys, keys, writeKey);
}

function writeItem(writer: ByteWriter, { id, at, stamp, message }: Item): void {
  writer.u64(id);
  writer.u64(at);
  writer.u64(stamp);
  writer.blob(message);
}

export function writeKeyedItem(writer: ByteWriter, item: Item): void {
  writeItem(writer, item);
  writer.blob(Buffer.from(item.key ?? ""));
}

export function readItem(reader: ByteReader, hasKey: boolean): Item {
  const [id, at, stamp, message] = [reader.u64(), reader.u64(), reader.u64(), reader.blob().slice()];
  return { id, at, stamp, message, key: (hasKey && textOf(reader.blob(), "latin1")) || undefined };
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

/** The records of a state. With `isChecked`, throws InvalidValue for a value that the codec would change. */
export function* treeRecords(
  codec: MachineCodec,
  capture: Capture,
  isChecked: boolean,
  rootName = "state",
): Generator<Uint8Array, void> {
  // Only a state that needs no check has been decoded and frozen by us, and only our own codec accepts read-only values.
  const sharesFrozen = codec === defaultCodec && !isChecked;
  function* sliceRecords(container: object, path: readonly unknown[], name: string): Generator<Uint8Array, void> {
    const kind = kindOfCopy(container) as Kind;
    let length = 0;
    for (const slice of capture.slices(container, path.length, sharesFrozen)) {
      const members = "members" in slice ? slice.members : [[slice.key, emptyLike(slice.large)] as const];
      if (isChecked) checkSlice(codec, kind, members, () => name, path.length);
      if (kind === "array") length += members.length;
      const change = { path, deleted: [], members, length };
      const isJson = sharesFrozen && "members" in slice && slice.isJson;
      yield record(RECORD.slice, isJson ? writeJsonSlice(change) : encodeChanges(codec, [change], isChecked));
      if ("large" in slice) yield* sliceRecords(slice.large, [...path, slice.key], pathTo(name, kind, slice.key));
    }
  }
  const copy = capture.copy(capture.root);
  const root = copy === TOO_LARGE ? emptyLike(capture.root) : copy;
  yield record(RECORD.root, isChecked ? roundTrip(codec, root, rootName).bytes : codec.encode(root));
  if (copy === TOO_LARGE) yield* sliceRecords(capture.root, [], rootName);
  capture.release();
}

/** Like `treeRecords`, followed by the end. */
export function* stateRecords(
  codec: MachineCodec,
  capture: Capture,
  isChecked: boolean,
  rootName?: string,
): Generator<Uint8Array, void> {
  yield* treeRecords(codec, capture, isChecked, rootName);
  yield END;
}

export interface ReaderOptions {
  /** If present, it replaces the name in the records, because a group can be restored under another one. */
  readonly name?: string | undefined;
  /** Receives the records that only a shard has. It also sees the start of each object, after `cell` has been replaced. */
  readonly onShardRecord?: (kind: number, bytes: Uint8Array) => void;
}

/** Reads a snapshot, a state or an object, from chunks of any size. */
export class RecordReader {
  readonly header = newHeader();
  /** The cell that is being read. */
  cell: Cell;
  hasState = false;
  /** The steps to apply once everything has been read. */
  readonly steps: Step[] = [];
  /** The new state that was being logged when the snapshot was taken. */
  incoming: IncomingState | null = null;
  readonly #codec: MachineCodec;
  readonly #options: ReaderOptions;
  readonly #parser: StreamParser;

  constructor(codec: MachineCodec, source: keyof typeof SNAPSHOT_FORMATS | "state", options: ReaderOptions = {}) {
    this.#codec = codec;
    this.#options = options;
    this.cell = new Cell(options.name);
    this.#parser = new StreamParser(this.#read(source));
  }

  /** The chunk must not be modified afterwards. */
  push(chunk: Uint8Array, isLast: boolean): void {
    this.#parser.push(chunk);
    if (isLast) this.#parser.finish();
  }

  *#read(source: keyof typeof SNAPSHOT_FORMATS | "state"): Generator<number, void, Uint8Array> {
    if (source !== "state") checkFormat((yield SNAPSHOT_PREFIX.length + 1).at(-1), SNAPSHOT_FORMATS[source]);
    for (;;) {
      const head = new ByteReader(yield RECORD_HEADER_BYTES);
      const kind = head.u8();
      if (kind === RECORD.end) return;
      this.#take(kind, yield head.u32());
    }
  }

  #take(kind: number, bytes: Uint8Array): void {
    const { header, cell } = this;
    const reader = new ByteReader(bytes);
    if (kind === RECORD.header) {
      Object.assign(header, { version: reader.u64(), stamp: reader.u64(), convertedAt: reader.u64() });
      cell.timers.nextId = reader.u64();
      cell.events.nextId = reader.u64();
      if (reader.remaining > 0) header.entryFormat = reader.u8() + 1;
      if (header.entryFormat > PATHS_FORMAT)
        throw new Error(`the machine's log has entry format ${header.entryFormat}: upgrade Quorate on this member`);
      if (reader.remaining > 0) header.keyTime = reader.u64();
    } else if (kind === RECORD.paths) {
      header.record = readPathRecord(reader);
    } else if (kind === RECORD.keys) {
      while (reader.remaining > 0) cell.keys.add(readKey(reader));
    } else if (kind === RECORD.root) {
      cell.tree = new StateTree(decode(this.#codec, bytes) as object, true);
      this.hasState = true;
    } else if (kind === RECORD.slice && this.hasState) {
      for (const change of decodeChanges(this.#codec, bytes)) cell.tree.apply(change, true);
    } else if (kind === RECORD.timers || kind === RECORD.events || kind === RECORD.keyedEvents) {
      const backlog = kind === RECORD.timers ? cell.timers : cell.events;
      while (reader.remaining > 0) backlog.add(readItem(reader, kind === RECORD.keyedEvents));
    } else if (kind === RECORD.steps) {
      this.steps.push(...(decodeEffects(bytes.slice())?.steps ?? []));
    } else if (kind === RECORD.ownSteps) {
      this.steps.push(...decodeSteps(bytes));
    } else if (kind === RECORD.part) {
      this.incoming ??= new IncomingState(this.#codec);
      this.incoming.push(bytes, false);
    } else if (kind === RECORD.object) {
      this.#beginObject(reader);
      this.#options.onShardRecord?.(kind, bytes);
    } else if ((kind === RECORD.shard || kind === RECORD.packed) && this.#options.onShardRecord !== undefined) {
      this.#options.onShardRecord(kind, bytes);
    } else {
      throw new Error(`the machine's data has an unexpected record of kind ${kind}`);
    }
  }

  #beginObject(reader: ByteReader): void {
    const name = reader.text(0xffff);
    const cell = new Cell("name" in this.#options ? this.#options.name : name);
    Object.assign(cell, { isDestroyed: reader.flag(), id: reader.u64(), version: reader.u64() });
    cell.timers.nextId = reader.u64();
    cell.events.nextId = reader.u64();
    this.cell = cell;
    this.hasState = false;
  }
}

function checkFormat(format: number | undefined, expected: number): void {
  if (format === expected) return;
  if (format === SNAPSHOT_FORMATS.shard)
    throw new Error(
      "the snapshot is that of a shard, which holds many objects: restore it on a host that has their kind in objects",
    );
  if (format === SNAPSHOT_FORMATS.snapshot) throw new Error("the snapshot is that of a single machine, not of a shard");
  throw new Error(`the machine's snapshot has format ${format}: upgrade Quorate on this member`);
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
    return isLast && this.#reader.hasState ? this.#reader.cell.tree : null;
  }
}
