/**
 * A batch is the unit that one write and one sync make durable. Its start record holds its length, a marker of what was already
 * durable, and the complete hard state of each group that it touches. The entries follow. The end record lists their indexes and
 * terms, and repeats the hard state. It lies in a different 4 KiB block from the start record, so one bad block cannot destroy
 * both an entry and its identifier, or both copies of a vote (rule: a lost entry keeps its name).
 *
 * A batch starts on a sector boundary, so writing it never touches a sector of an earlier batch.
 */
import { ByteReader, ByteWriter, DecodeError, decoding } from "../../core/bytes.js";
import type { PersistBatch } from "../../core/output.js";
import { EMPTY_BYTES, type HardState, type Index, type LogItem, type Term } from "../../core/types.js";
import { type EntryRun, noteEntry } from "./entry-runs.js";
import {
  aligned,
  BLOCK_BYTES,
  type PayloadArena,
  RECORD_HEADER_BYTES,
  type RecordHeader,
  RecordType,
  RecordWriter,
  readHeader,
  readPayload,
  recordBytes,
  SECTOR_BYTES,
  setU64,
} from "./record.js";

/** One group's contribution to a batch. */
export interface GroupWrite {
  readonly group: number;
  readonly batch: Pick<PersistBatch, "hardState" | "logStart"> & { readonly entries: readonly LogItem[] };
}

/** Whether a write discards everything that its group has written before, including the position of its snapshot. */
export function isFromScratch({ position, keepSuffix }: NonNullable<PersistBatch["logStart"]>): boolean {
  return position.index === 0 && !keepSuffix;
}

/** A batch's position in the sequence of records. */
interface BatchSlot {
  readonly segment: number;
  readonly sequence: number;
  /** Everything up to this sequence was synced before the batch was written. */
  readonly durableThrough: number;
  readonly prevChecksum: number;
}

export interface WrittenBatch {
  /** From the first byte of the batch to the last of its records. */
  readonly length: number;
  readonly nextSequence: number;
  readonly checksum: number;
  readonly runs: readonly EntryRun[];
}

/** The effect of one record on a group's log: it appends an entry, whose content may be lost, or resets the log. */
export type BatchStep =
  | { readonly group: number; readonly item: LogItem; readonly logStart?: undefined }
  | { readonly group: number; readonly item?: undefined; readonly logStart: NonNullable<PersistBatch["logStart"]> };

export interface ReadBatch extends WrittenBatch {
  readonly durableThrough: number;
  readonly hardStates: ReadonlyMap<number, HardState>;
  /** In order. */
  readonly steps: readonly BatchStep[];
}

/** The batch expected at a position. `prevChecksum` is null if the previous record is unreadable. */
export interface ExpectedBatch {
  readonly segment: number;
  readonly sequence: number;
  readonly prevChecksum: number | null;
}

/** The size of a start record's payload without the hard states: sync marker, record count and length. */
const START_BYTES = 8 + 4 + 4;
const NAME_BYTES = 21;
/** The last byte of a batch. It is nonzero, so a batch that ends in zeros was never completely written (recovery.ts). */
const END = 0x7f;
const MAX_VOTED_FOR_BYTES = 128;
/**
 * The highest bit of the commit index marks lost entries. Versions that do not know this flag refuse to open the directory, as
 * they must.
 */
const RECOVERING = 2 ** 31;

function writeHardStates(writer: ByteWriter, writes: readonly GroupWrite[]): void {
  // A group's last write determines its hard state after the batch.
  const newest = new Map(writes.map(({ group, batch }) => [group, batch.hardState]));
  writer.u16(newest.size);
  for (const [group, hardState] of newest) {
    writer.u32(group);
    writeHardState(writer, hardState);
  }
}

export function writeHardState(writer: ByteWriter, { currentTerm, votedFor, commitIndex, recovering }: HardState): void {
  writer.u64(currentTerm);
  writer.u32(commitIndex % 2 ** 32);
  writer.u32(Math.floor(commitIndex / 2 ** 32) + (recovering === true ? RECOVERING : 0));
  writer.text(votedFor ?? "");
}

export function readHardState(reader: ByteReader): HardState {
  const currentTerm = reader.u64();
  const low = reader.u32();
  const high = reader.u32();
  const recovering = high >= RECOVERING;
  const commitIndex = (high % RECOVERING) * 2 ** 32 + low;
  if (!Number.isSafeInteger(commitIndex)) throw new DecodeError("contains an index above 2^53");
  const votedFor = reader.text(MAX_VOTED_FOR_BYTES);
  const state = { currentTerm, commitIndex, votedFor: votedFor === "" ? null : votedFor };
  return recovering ? { ...state, recovering } : state;
}

function readHardStates(reader: ByteReader): ReadonlyMap<number, HardState> {
  const count = reader.u16();
  const states = new Map<number, HardState>();
  for (let index = 0; index < count; index += 1) states.set(reader.u32(), readHardState(reader));
  return states;
}

function recordsOf(writes: readonly GroupWrite[]): number {
  return writes.reduce((sum, { batch }) => sum + batch.entries.length + (batch.logStart === null ? 0 : 1), 0);
}

/** An upper bound on the encoded size of a batch. */
export function batchBytes(writes: readonly GroupWrite[]): number {
  const states = 2 + writes.length * (4 + 18 + MAX_VOTED_FOR_BYTES);
  const bytes = recordBytes(START_BYTES + states) + BLOCK_BYTES + recordsLength(writes);
  return aligned(bytes + recordBytes(4 + states + recordsOf(writes) * NAME_BYTES + 1), SECTOR_BYTES);
}

/** The position of a batch's end record, which must be in a different block from the start record. */
function endPosition(batchStart: number, at: number): number {
  const nextBlock = (Math.floor(batchStart / BLOCK_BYTES) + 1) * BLOCK_BYTES;
  return Math.max(at, nextBlock);
}

/**
 * Encodes a batch into `bytes`, which must be zeroed and `batchBytes` long. `position` is its sector-aligned offset in the
 * segment.
 */
export function encodeBatch(bytes: Uint8Array, position: number, slot: BatchSlot, writes: readonly GroupWrite[]): WrittenBatch {
  const states = new ByteWriter(64);
  writeHardStates(states, writes);
  const hardStates = states.finish();
  const count = recordsOf(writes);
  const startLength = recordBytes(START_BYTES + hardStates.length);
  const end = endPosition(position, position + startLength + recordsLength(writes)) - position;
  const endLength = 4 + hardStates.length + count * NAME_BYTES + 1;
  const length = end + recordBytes(endLength);

  const start = new ByteWriter(START_BYTES + hardStates.length);
  start.u64(slot.durableThrough);
  start.u32(count);
  start.u32(length);
  start.raw(hardStates);
  // Write the record identifiers directly to their final position, to avoid a separate buffer.
  const names = new NameWriter(
    bytes.subarray(end + RECORD_HEADER_BYTES, end + RECORD_HEADER_BYTES + endLength),
    count,
    hardStates,
  );

  const records = new RecordWriter(bytes, slot.segment, slot.sequence, slot.prevChecksum);
  const runs: EntryRun[] = [];
  let at = records.write(0, RecordType.batchStart, 0, 0, 0, "noop", start.finish());
  for (const { group, batch } of writes) {
    if (batch.logStart !== null) {
      const { position: from, keepSuffix } = batch.logStart;
      at = records.write(at, RecordType.logStart, group, from.index, from.term, "noop", Uint8Array.of(keepSuffix ? 1 : 0));
      names.add(RecordType.logStart, group, from.index, from.term);
    }
    for (const entry of batch.entries) {
      const { index, term } = entry;
      const from = position + at;
      if (entry.type === "lost") {
        at = records.write(at, RecordType.lost, group, index, term, "noop", EMPTY_BYTES);
        names.add(RecordType.lost, group, index, term);
      } else {
        at = records.write(at, RecordType.entry, group, index, term, entry.type, entry.data, entry.checksum ?? undefined);
        names.add(RecordType.entry, group, index, term);
      }
      noteEntry(runs, group, index, from, position + at);
    }
  }
  records.write(end, RecordType.batchEnd, 0, 0, 0, "noop", names.finish());
  return { length, nextSequence: records.nextSequence, checksum: records.checksum, runs };
}

/** The total size of the records between a batch's start and end records. */
function recordsLength(writes: readonly GroupWrite[]): number {
  let bytes = 0;
  for (const { batch } of writes) {
    if (batch.logStart !== null) bytes += recordBytes(1);
    for (const entry of batch.entries) bytes += recordBytes(entry.type === "lost" ? 0 : entry.data.length);
  }
  return bytes;
}

/** Writes the content of a batch's last record. */
class NameWriter {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  #at = 0;

  constructor(bytes: Uint8Array, count: number, hardStates: Uint8Array) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#view.setUint32(0, count, true);
    bytes.set(hardStates, 4);
    this.#at = 4 + hardStates.length;
  }

  add(type: number, group: number, index: Index, term: Term): void {
    const view = this.#view;
    const at = this.#at;
    view.setUint8(at, type);
    view.setUint32(at + 1, group, true);
    setU64(view, at + 5, index);
    setU64(view, at + 13, term);
    this.#at = at + NAME_BYTES;
  }

  finish(): Uint8Array {
    this.#view.setUint8(this.#at, END);
    return this.#bytes;
  }
}

/** A record that is missing, truncated or not the expected one. */
export interface BadRecord {
  readonly at: number;
  /** The end of the record, or of its header if the header is unreadable. */
  readonly end: number;
  readonly what: string;
}

export type BatchReading = { readonly ok: true; readonly batch: ReadBatch } | { readonly ok: false; readonly bad: BadRecord };

/** Reads the batch that must begin at `position` of a segment's bytes. */
export function readBatch(
  bytes: Uint8Array,
  position: number,
  expected: ExpectedBatch,
  /** The buffer into which entry payloads are copied. */
  space: PayloadArena | null = null,
): BatchReading {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  let at = position;
  let sequence = expected.sequence;
  let checksum: number | null = expected.prevChecksum;
  let bad: BadRecord | null = null;

  const next = (types: readonly number[]): { readonly header: RecordHeader; readonly payload: Uint8Array } | null => {
    const header = readHeader(bytes, view, at);
    const wrong = (what: string, length = 0): null => {
      bad = { at, end: Math.min(bytes.length, at + RECORD_HEADER_BYTES + length), what };
      return null;
    };
    if (header === null) return wrong("its header cannot be read");
    if (header.segment !== expected.segment) return wrong(`it belongs to segment ${header.segment}`);
    if (header.sequence !== sequence || header.ordinal !== sequence - expected.sequence)
      return wrong(`it has sequence number ${header.sequence}, but ${sequence} was expected`);
    if (checksum !== null && header.prevChecksum !== checksum)
      return wrong("it does not chain to the previous record", header.payloadLength);
    if (!types.includes(header.type)) return wrong(`it has the unexpected type ${header.type}`);
    const payload = readPayload(bytes, at, header, header.type === RecordType.entry ? space : null);
    if (payload === null) return wrong("its content cannot be read", header.payloadLength);
    sequence += 1;
    checksum = header.checksum;
    at += recordBytes(header.payloadLength);
    return { header, payload };
  };
  const refuse = (what: string): BatchReading => ({
    ok: false,
    bad: bad ?? { at: position, end: Math.min(bytes.length, at), what },
  });

  const first = next([RecordType.batchStart]);
  if (first === null) return refuse("");
  const start = decoding(() => readStart(first.payload));
  if (!start.ok) return refuse(`its start record ${start.reason}`);
  const { durableThrough, count, length, hardStates } = start.value;
  const steps: BatchStep[] = [];
  const runs: EntryRun[] = [];
  for (let index = 0; index < count; index += 1) {
    const from = at;
    const record = next([RecordType.entry, RecordType.logStart, RecordType.lost]);
    if (record === null) return refuse("");
    const step = stepOf(record.header, record.payload);
    steps.push(step);
    if (step.item !== undefined) noteEntry(runs, step.group, step.item.index, from, at);
  }
  at = endPosition(position, at);
  const last = next([RecordType.batchEnd]);
  if (last === null) return refuse("");
  const named = decoding(() => checkNames(last.payload, steps));
  if (!named.ok) return refuse(`its end record ${named.reason}`);
  if (at - position !== length) return refuse(`it is ${at - position} bytes long, but declares ${length}`);
  return {
    ok: true,
    batch: { durableThrough, hardStates, steps, length, nextSequence: sequence, checksum: checksum ?? 0, runs },
  };
}

/** Decodes the start record of a batch. */
export function readStart(payload: Uint8Array): {
  readonly durableThrough: number;
  readonly count: number;
  readonly length: number;
  readonly hardStates: ReadonlyMap<number, HardState>;
} {
  const reader = new ByteReader(payload);
  const read = { durableThrough: reader.u64(), count: reader.u32(), length: reader.u32(), hardStates: readHardStates(reader) };
  reader.end();
  return read;
}

/** A record's identifier, as listed in the end record of its batch. */
export type RecordName = Pick<RecordHeader, "type" | "group" | "index" | "term">;

export function isSameName(one: RecordName, other: RecordName): boolean {
  return one.type === other.type && one.group === other.group && one.index === other.index && one.term === other.term;
}

/** Decodes the end record of a batch. */
export function readEnd(payload: Uint8Array): {
  readonly hardStates: ReadonlyMap<number, HardState>;
  readonly names: readonly RecordName[];
} {
  const reader = new ByteReader(payload);
  const count = reader.count(NAME_BYTES, payload.length);
  const hardStates = readHardStates(reader);
  const names: RecordName[] = [];
  for (let position = 0; position < count; position += 1)
    names.push({ type: reader.u8(), group: reader.u32(), index: reader.u64(), term: reader.u64() });
  if (reader.u8() !== END) throw new DecodeError("has no end marker");
  reader.end();
  return { hardStates, names };
}

export function stepOf({ type, group, index, term, entryType }: RecordHeader, payload: Uint8Array): BatchStep {
  if (type === RecordType.logStart) return { group, logStart: { position: { index, term }, keepSuffix: payload[0] === 1 } };
  if (type === RecordType.lost) return { group, item: { index, term, type: "lost" } };
  return {
    group,
    item: { index, term, type: entryType, data: payload.length === 0 ? EMPTY_BYTES : payload, checksum: undefined },
  };
}

function nameOf(step: BatchStep): RecordName {
  const { index, term } = step.item ?? step.logStart.position;
  const kind = step.item === undefined ? "logStart" : step.item.type === "lost" ? "lost" : "entry";
  return { type: RecordType[kind], group: step.group, index, term };
}

function checkNames(payload: Uint8Array, steps: readonly BatchStep[]): void {
  const { names } = readEnd(payload);
  if (names.length !== steps.length) throw new DecodeError("has a record count that does not match the batch");
  for (const [index, name] of names.entries()) {
    const step = steps[index];
    if (step === undefined || !isSameName(nameOf(step), name))
      throw new DecodeError("has a record list that does not match the batch");
  }
}
