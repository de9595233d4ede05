/**
 * Records are the units of a log segment (rule: a record can be checked by itself). Each can be verified independently, so that earlier
 * corruption does not make it unreadable. It carries the previous record's checksum, to detect a valid record in the wrong place, and
 * its segment's ID, so that stale bytes from another file are never accepted.
 *
 * Header, 64 bytes, little endian, 8-byte aligned:
 *
 *   0  magic u32              16  sequence u64       48  group u32
 *   4  headerCrc u32          24  segment id u64     52  prevChecksum u32
 *   8  type u8                32  index u64          56  payloadCrc u32
 *   9  entry type u8          40  term u64           60  ordinal in the batch u32
 *  10  mask, two bytes: its first byte, then its two bytes XORed together
 *  12  payload length u32
 *
 * headerCrc covers bytes 8 to 63. Sequence numbers are consecutive across all segments.
 *
 * If a payload's part of any 512-byte sector would be all zeros, the payload is XORed with a two-byte mask that prevents this. An
 * all-zero sector inside a record therefore always means that the write did not reach the disk, which distinguishes a torn write from
 * corruption (rule: torn or damaged).
 */
import type { EntryType, Index, Term } from "../../core/types.js";
import { crc32c, crc32cOfView } from "../crc32c.js";

export const RECORD_HEADER_BYTES = 64;
export const SECTOR_BYTES = 512;
export const BLOCK_BYTES = 4096;
const MAGIC = 0x4c455251;
const ARENA_BYTES = 65_536;
const NO_BUFFER = new ArrayBuffer(0);

export const RecordType = { batchStart: 1, entry: 2, logStart: 3, batchEnd: 4, lost: 5 } as const;

export const ENTRY_TYPES: readonly EntryType[] = ["noop", "command", "configuration", "session"];
const HIGH = 2 ** 32;

/** The decoded header of a record. */
export interface RecordHeader {
  readonly type: number;
  readonly entryType: EntryType;
  readonly payloadLength: number;
  readonly sequence: number;
  readonly segment: number;
  readonly index: Index;
  readonly term: Term;
  readonly group: number;
  readonly prevChecksum: number;
  readonly payloadCrc: number;
  /** The number of earlier records in the same batch, which therefore started at `sequence - ordinal`. */
  readonly ordinal: number;
  /** The header's own checksum, which the next record chains from. */
  readonly checksum: number;
  /** The XOR mask. Its low byte applies to even offsets, and its high byte to odd offsets. */
  readonly mask: number;
}

export function aligned(length: number, to: number): number {
  return Math.ceil(length / to) * to;
}

export function recordBytes(payloadLength: number): number {
  return RECORD_HEADER_BYTES + payloadLength + ((8 - (payloadLength & 7)) & 7);
}

export function setU64(view: DataView, at: number, value: number): void {
  // setUint32 keeps the low 32 bits, and is ten times faster than computing a remainder.
  view.setUint32(at, value, true);
  view.setUint32(at + 4, value < HIGH ? 0 : Math.floor(value / HIGH), true);
}

function getU64(view: DataView, at: number): number {
  return view.getUint32(at + 4, true) * HIGH + view.getUint32(at, true);
}

/** Writes the records of one batch in sequence, and maintains their shared fields and the checksum chain. */
export class RecordWriter {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  readonly #segment: number;
  readonly #first: number;
  #ordinal = 0;
  /** Signed, because V8 would box half of the unsigned ones. */
  #checksum = 0;

  /** `bytes` must be zeroed, and must start on a sector boundary of the file. */
  constructor(bytes: Uint8Array, segment: number, sequence: number, prevChecksum: number) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.#segment = segment;
    this.#first = sequence;
    this.#checksum = prevChecksum | 0;
  }

  get nextSequence(): number {
    return this.#first + this.#ordinal;
  }

  /** The checksum of the last record, which the next record must chain from. */
  get checksum(): number {
    return this.#checksum >>> 0;
  }

  /** Returns where the next record may begin. */
  write(
    at: number,
    type: number,
    group: number,
    index: Index,
    term: Term,
    entryType: EntryType,
    payload: Uint8Array,
    /** The payload's checksum, if it is already known. */
    checksum?: number,
  ): number {
    const bytes = this.#bytes;
    const view = this.#view;
    const start = at + RECORD_HEADER_BYTES;
    const end = start + payload.length;
    bytes.set(payload, start);
    const mask = maskZeroSectors(bytes, start, end);
    view.setUint32(at, MAGIC, true);
    bytes[at + 8] = type;
    bytes[at + 9] = ENTRY_TYPES.indexOf(entryType);
    bytes[at + 10] = mask;
    bytes[at + 11] = mask ^ (mask >>> 8);
    view.setUint32(at + 12, payload.length, true);
    setU64(view, at + 16, this.#first + this.#ordinal);
    setU64(view, at + 24, this.#segment);
    setU64(view, at + 32, index);
    setU64(view, at + 40, term);
    view.setUint32(at + 48, group, true);
    view.setUint32(at + 52, this.#checksum, true);
    view.setInt32(at + 56, (mask === 0 && checksum !== undefined ? checksum : crc32cOfView(view, start, end)) | 0, true);
    view.setUint32(at + 60, this.#ordinal, true);
    this.#checksum = crc32cOfView(view, at + 8, start);
    view.setUint32(at + 4, this.#checksum, true);
    this.#ordinal += 1;
    return at + recordBytes(payload.length);
  }
}

/**
 * Masks the payload if its part of any sector is all zeros, because the rest of that sector may be zeros too. The first sector is
 * exempt, because it also holds the end of the header. Returns the mask, or 0 if none was needed.
 */
function maskZeroSectors(bytes: Uint8Array, start: number, end: number): number {
  if (!hasZeroSector(bytes, start, end)) return 0;
  /** The masks that would turn some sector into zeros, because the sector consists entirely of that two-byte pattern. */
  const taken = new Set<number>();
  for (let sector = aligned(start, SECTOR_BYTES); sector < end; sector += SECTOR_BYTES) {
    const only = repeatedPair(bytes, sector, Math.min(sector + SECTOR_BYTES, end));
    if (only !== null) taken.add(only);
    // A one-byte remainder rules out every mask with that even byte.
    if (end - sector === 1) for (let odd = 0; odd < 256; odd += 1) taken.add((bytes[sector] ?? 0) + 256 * odd);
  }
  const mask = freeMask(taken);
  applyMask(bytes, start, end, mask);
  return mask;
}

function hasZeroSector(bytes: Uint8Array, start: number, end: number): boolean {
  for (let sector = aligned(start, SECTOR_BYTES); sector < end; sector += SECTOR_BYTES) {
    const sectorEnd = Math.min(sector + SECTOR_BYTES, end);
    let at = sector;
    while (at < sectorEnd && bytes[at] === 0) at += 1;
    if (at === sectorEnd) return true;
  }
  return false;
}

/** Prefers a mask of two equal bytes. A command can rule out all of those, so other pairs are the fallback. */
function freeMask(taken: ReadonlySet<number>): number {
  for (let byte = 1; byte < 256; byte += 1) if (!taken.has(byte * 257)) return byte * 257;
  // A payload of 32 MiB or more can rule out every pair.
  for (let mask = 1; mask < 65_535; mask += 1) if (!taken.has(mask)) return mask;
  return 65_535;
}

function applyMask(bytes: Uint8Array, start: number, end: number, mask: number): void {
  const odd = mask >>> 8;
  for (let at = start; at < end; at += 2) bytes[at] = (bytes[at] ?? 0) ^ mask;
  for (let at = start + 1; at < end; at += 2) bytes[at] = (bytes[at] ?? 0) ^ odd;
}

/**
 * The two-byte pattern that fills the range from the even offset `start` to `end`, as a mask. Null if there is no such pattern.
 */
function repeatedPair(bytes: Uint8Array, start: number, end: number): number | null {
  const first = bytes[start] ?? 0;
  const second = start + 1 < end ? (bytes[start + 1] ?? 0) : first;
  for (let at = start + 2; at < end; at += 1) if (bytes[at] !== bytes[at - 2]) return null;
  return first + 256 * second;
}

/** Decodes the header at `at`, if its checksum is valid and its fields are in range. Does not check the payload. */
export function readHeader(bytes: Uint8Array, view: DataView, at: number): RecordHeader | null {
  if (at + RECORD_HEADER_BYTES > bytes.length || view.getUint32(at, true) !== MAGIC) return null;
  const checksum = view.getUint32(at + 4, true);
  if (crc32cOfView(view, at + 8, at + RECORD_HEADER_BYTES) >>> 0 !== checksum) return null;
  const entryType = ENTRY_TYPES[bytes[at + 9] ?? 255];
  const even = bytes[at + 10] ?? 0;
  const sequence = getU64(view, at + 16);
  const index = getU64(view, at + 32);
  const term = getU64(view, at + 40);
  if (entryType === undefined || !Number.isSafeInteger(sequence) || !Number.isSafeInteger(index) || !Number.isSafeInteger(term))
    return null;
  return {
    type: bytes[at + 8] ?? 0,
    entryType,
    mask: even + 256 * (even ^ (bytes[at + 11] ?? 0)),
    payloadLength: view.getUint32(at + 12, true),
    sequence,
    segment: getU64(view, at + 24),
    index,
    term,
    group: view.getUint32(at + 48, true),
    prevChecksum: view.getUint32(at + 52, true),
    payloadCrc: view.getUint32(at + 56, true),
    ordinal: view.getUint32(at + 60, true),
    checksum,
  };
}

/**
 * Copies payloads into shared buffers. Allocation dominates startup time: with one buffer per entry, loading half a million entries
 * takes two and a half times as long. A single retained entry keeps its whole buffer alive, so the buffers start as small as the first
 * payload, and double only while more payloads follow.
 */
export class PayloadArena {
  #buffer = NO_BUFFER;
  #size = 0;
  #at = 0;

  /** `isBusy` says that many payloads will follow, so that even the first buffer is large. */
  constructor(isBusy = false) {
    if (isBusy) [this.#buffer, this.#size] = [new ArrayBuffer(ARENA_BYTES), ARENA_BYTES];
  }

  copy(from: Uint8Array, start: number, end: number): Uint8Array {
    const length = end - start;
    // Avoid `slice`, which returns a view if `from` is a Buffer.
    if (length > ARENA_BYTES / 4) return new Uint8Array(from.subarray(start, end));
    const copy = this.allocate(length);
    copy.set(length === from.length ? from : from.subarray(start, end));
    return copy;
  }

  allocate(length: number): Uint8Array {
    if (length > ARENA_BYTES / 4) return new Uint8Array(length);
    if (this.#at + length > this.#size) {
      this.#size = Math.min(ARENA_BYTES, 2 * this.#size + length);
      this.#buffer = new ArrayBuffer(this.#size);
      this.#at = 0;
    }
    this.#at += length;
    return new Uint8Array(this.#buffer, this.#at - length, length);
  }

  /** Called when the owner becomes idle, because a host has thousands of idle groups. */
  release(): void {
    this.#buffer = NO_BUFFER;
    this.#size = 0;
    this.#at = 0;
  }
}

/** Returns an unmasked copy of the payload, allocated from `room` if given. Null if it is truncated or fails its checksum. */
export function readPayload(
  bytes: Uint8Array,
  at: number,
  header: RecordHeader,
  space: PayloadArena | null = null,
): Uint8Array | null {
  const start = at + RECORD_HEADER_BYTES;
  const end = start + header.payloadLength;
  if (end > bytes.length || crc32c(bytes, start, end) !== header.payloadCrc) return null;
  const payload = space === null ? bytes.slice(start, end) : space.copy(bytes, start, end);
  if (header.mask !== 0) applyMask(payload, 0, payload.length, header.mask);
  return payload;
}

export function isZero(bytes: Uint8Array, start: number, end: number): boolean {
  let at = start;
  // Scan long ranges word by word, because every startup checks the free space of the newest segment.
  if (end - start >= SECTOR_BYTES) {
    for (; (bytes.byteOffset + at) % 4 !== 0; at += 1) if (bytes[at] !== 0) return false;
    const words = new Uint32Array(bytes.buffer, bytes.byteOffset + at, (end - at) >>> 2);
    for (let index = 0; index < words.length; index += 1) if (words[index] !== 0) return false;
    at += words.length * 4;
  }
  for (; at < end; at += 1) if (bytes[at] !== 0) return false;
  return true;
}
