/**
 * Segments are the files of the log. A segment is filled with zeros and synced before it is renamed, its ID is never reused, and
 * it is written strictly sequentially. It can therefore contain only its own batches, zeros, or corruption.
 *
 * The header records the owner and the first sequence number. It also repeats everything for which an older segment might be
 * needed: each group's hard state and log bounds. Records in older segments from `firstSequence` on are ignored, which is how a
 * torn tail is discarded.
 *
 * The header is an owner block (owner-block.ts) followed by the fields below.
 */
import { ByteReader, DecodeError, decoding } from "../../core/bytes.js";
import { type HardState, type LogPosition, NO_POSITION } from "../../core/types.js";
import { crc32c } from "../crc32c.js";
import { readHardState, writeHardState } from "./batch.js";
import { PREFIX_BYTES } from "./checked-fields.js";
import { encodeOwnerBlock, FORMAT_VERSION, type Owner, readOwner } from "./owner-block.js";
import { aligned, BLOCK_BYTES } from "./record.js";

export const LOG_FOLDER = "log";
export const SEGMENT_MAGIC = 0x47455351;
/** Each group takes up to 135 bytes. A host keeps every group that it has run: up to 100,000, plus some that were just removed. */
export const MAX_HEADER_BYTES = 32 * 1024 * 1024;

/** A group's hard state and log bounds at the start of the segment. */
export interface GroupBounds {
  readonly hardState: HardState;
  /** The position before the first entry that is still needed. */
  readonly start: LogPosition;
  readonly last: LogPosition;
}

export interface SegmentHeader extends Owner {
  readonly id: number;
  /** The file size in bytes. A shorter file has been truncated. */
  readonly size: number;
  readonly firstSequence: number;
  /** Everything up to this record is durable, here and in older segments. */
  readonly durableThrough: number;
  readonly prevChecksum: number;
  readonly groups: ReadonlyMap<number, GroupBounds>;
}

export const EMPTY_BOUNDS: GroupBounds = {
  hardState: { currentTerm: 0, votedFor: null, commitIndex: 0 },
  start: NO_POSITION,
  last: NO_POSITION,
};

export function segmentPath(id: number): string {
  return `${LOG_FOLDER}/${id.toString(16).padStart(16, "0")}.segment`;
}

/** The ID in a segment's file name, or null for any other file. */
export function segmentId(name: string): number | null {
  const match = /^([0-9a-f]{16})\.segment$/.exec(name);
  const id = match === null ? Number.NaN : Number.parseInt(match[1] ?? "", 16);
  return Number.isSafeInteger(id) ? id : null;
}

export function encodeSegmentHeader(header: SegmentHeader): Uint8Array {
  return encodeOwnerBlock(SEGMENT_MAGIC, header, (fields) => {
    fields.u64(header.id);
    fields.u64(header.size);
    fields.u64(header.firstSequence);
    fields.u64(header.durableThrough);
    fields.u32(header.prevChecksum);
    fields.u32(header.groups.size);
    for (const [group, { hardState, start, last }] of header.groups) {
      fields.u32(group);
      writeHardState(fields, hardState);
      for (const { index, term } of [start, last]) {
        fields.u64(index);
        fields.u64(term);
      }
    }
  });
}

/** The header and its length in the file, or what is wrong with it. */
export function decodeSegmentHeader(
  bytes: Uint8Array,
):
  | { readonly ok: true; readonly value: { readonly header: SegmentHeader; readonly length: number } }
  | { readonly ok: false; readonly reason: string } {
  return decoding(() => {
    const prefix = new ByteReader(bytes);
    if (prefix.u32() !== SEGMENT_MAGIC) throw new DecodeError("is not a log segment");
    const format = prefix.u16();
    if (format > FORMAT_VERSION)
      throw new DecodeError(`has format ${format}, but this version supports formats up to ${FORMAT_VERSION}: upgrade this node`);
    const length = prefix.u32();
    const crc = prefix.u32();
    if (length > MAX_HEADER_BYTES || length > prefix.remaining) throw new DecodeError("has a truncated header");
    if (crc32c(bytes, PREFIX_BYTES, PREFIX_BYTES + length) !== crc) throw new DecodeError("has a damaged header");
    const reader = new ByteReader(bytes, PREFIX_BYTES, PREFIX_BYTES + length);
    const owner = readOwner(reader);
    const location = {
      id: reader.u64(),
      size: reader.u64(),
      firstSequence: reader.u64(),
      durableThrough: reader.u64(),
      prevChecksum: reader.u32(),
    };
    const groups = new Map<number, GroupBounds>();
    const count = reader.count(40, 1_000_000);
    for (let at = 0; at < count; at += 1) {
      const group = reader.u32();
      const hardState = readHardState(reader);
      groups.set(group, {
        hardState,
        start: { index: reader.u64(), term: reader.u64() },
        last: { index: reader.u64(), term: reader.u64() },
      });
    }
    reader.end();
    return { header: { ...owner, ...location, groups }, length: aligned(PREFIX_BYTES + length, BLOCK_BYTES) };
  });
}
