/**
 * Recovers what is readable from a corrupt batch. Each record can be verified independently. The end record lists all the others
 * and repeats the hard state, in a different block from the start record. One bad spot therefore cannot destroy both an entry and
 * its identifier, or both copies of a vote (rule: a lost entry keeps its name). The result is either exact or marked as unknown.
 *
 * Records are found by trying every aligned offset. A valid record is ignored if the next record does not chain from it, because
 * it may be command data that looks like a record.
 */
import { decoding } from "../../core/bytes.js";
import type { HardState } from "../../core/types.js";
import { type BatchStep, type ExpectedBatch, isSameName, type RecordName, readEnd, readStart, stepOf } from "./batch.js";
import { type RecordHeader, RecordType, readHeader, readPayload, recordBytes } from "./record.js";

export interface Salvaged {
  /** 0 when it can't be read. */
  readonly durableThrough: number;
  /** Null if neither copy is readable. */
  readonly hardStates: ReadonlyMap<number, HardState> | null;
  /** The batch's known effects on the log, with `lost` placeholders for unreadable entries. */
  readonly steps: readonly BatchStep[];
  /** True if `steps` covers every record of the batch. */
  readonly isComplete: boolean;
  /** Null if the end of the batch is unknown. */
  readonly extent: {
    readonly length: number;
    readonly nextSequence: number;
    /** The checksum of the end record, which the next batch chains from. Null if it is unknown. */
    readonly checksum: number | null;
  } | null;
}

export const NOTHING_LEFT: Salvaged = { durableThrough: 0, hardStates: null, steps: [], isComplete: false, extent: null };

interface Found {
  readonly at: number;
  readonly header: RecordHeader;
  readonly payload: Uint8Array | null;
}

/** A batch that does not chain from the expected record belongs to another history. */
export function salvageBatch(bytes: Uint8Array, position: number, expected: ExpectedBatch): Salvaged {
  const records = findRecords(bytes, position, expected);
  const first = records.get(0);
  if (first !== undefined && expected.prevChecksum !== null && first.header.prevChecksum !== expected.prevChecksum)
    return NOTHING_LEFT;
  const start =
    first?.payload != null && first.at === position && first.header.type === RecordType.batchStart
      ? readable(first.payload, readStart)
      : null;
  const last = records.values().find(({ header }) => header.type === RecordType.batchEnd) ?? null;
  const end = last?.payload == null ? null : readable(last.payload, readEnd);
  const names = end?.names ?? null;
  const count = start?.count ?? names?.length;
  if (count === undefined) return { ...NOTHING_LEFT, ...stepsOf(records, null, null) };
  const length = start?.length ?? (last === null ? 0 : last.at - position + recordBytes(last.header.payloadLength));
  if (length <= 0 || position + length > bytes.length) return NOTHING_LEFT;
  const checksum = last !== null && last.header.ordinal === count + 1 ? last.header.checksum : null;
  return {
    durableThrough: start?.durableThrough ?? 0,
    hardStates: start?.hardStates ?? end?.hardStates ?? null,
    ...stepsOf(records, count, names),
    extent: { length, nextSequence: expected.sequence + count + 2, checksum },
  };
}

function readable<T>(payload: Uint8Array, read: (payload: Uint8Array) => T): T | null {
  const decoded = decoding(() => read(payload));
  return decoded.ok ? decoded.value : null;
}

/** The records of this batch that have valid headers, by their position in the batch. */
function findRecords(bytes: Uint8Array, position: number, { segment, sequence }: ExpectedBatch): Map<number, Found> {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const found = new Map<number, Found>();
  for (let at = position; at + 8 <= bytes.length; at += 8) {
    const header = readHeader(bytes, view, at);
    if (header === null || header.segment !== segment) continue;
    const begins = header.sequence - header.ordinal;
    if (begins > sequence) break;
    if (begins !== sequence || found.has(header.ordinal)) continue;
    const payload = readPayload(bytes, at, header);
    found.set(header.ordinal, { at, header, payload });
    // Skip the payload of an intact record, because it cannot contain real records.
    if (payload !== null) at += recordBytes(header.payloadLength) - 8;
  }
  return found;
}

/** `count` is null if the number of records is unknown. */
function stepsOf(
  records: ReadonlyMap<number, Found>,
  count: number | null,
  names: readonly RecordName[] | null,
): Pick<Salvaged, "steps" | "isComplete"> {
  const steps: BatchStep[] = [];
  let isComplete = count !== null && (names === null || names.length === count);
  for (let ordinal = 1; ordinal <= (count ?? Math.max(0, ...records.keys())); ordinal += 1) {
    const record = records.get(ordinal);
    const name = names?.[ordinal - 1] ?? record?.header;
    const step = record === undefined || name === undefined || !isFollowed(records, record, name) ? null : stepIn(record);
    if (step !== null) steps.push(step);
    // The log may have been reset at an unknown position, so it is also unknown which entries remained.
    else if (name === undefined || name.type === RecordType.logStart) isComplete = false;
    else if (name.type !== RecordType.batchEnd)
      steps.push({ group: name.group, item: { index: name.index, term: name.term, type: "lost" } });
  }
  return { steps, isComplete };
}

function stepIn({ header, payload }: Found): BatchStep | null {
  const types: readonly number[] = [RecordType.entry, RecordType.logStart, RecordType.lost];
  return payload === null || !types.includes(header.type) ? null : stepOf(header, payload);
}

/** Whether the record is the one that the batch lists, and the next record, if readable, chains from it. */
function isFollowed(records: ReadonlyMap<number, Found>, { header }: Found, name: RecordName): boolean {
  const next = records.get(header.ordinal + 1);
  if (next !== undefined && next.header.prevChecksum !== header.checksum) return false;
  return isSameName(header, name);
}
