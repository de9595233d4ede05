/**
 * Records: what a segment of the log is made of. Each can be verified alone, because damage before it must not make it
 * unreadable; each carries the checksum of the one before it, because a record that is whole may still stand in the wrong
 * place; and each names its segment, so that bytes of another file are never taken for its own (rule: a record can be checked by itself).
 *
 * Header, 64 bytes, little endian, 8-byte aligned:
 *
 *   0  magic u32              16  sequence u64       48  group u32
 *   4  headerCrc u32          24  segment id u64     52  prevChecksum u32
 *   8  type u8                32  index u64          56  payloadCrc u32
 *   9  entry type u8          40  term u64           60  place in the batch u32
 *  10  mask, two bytes: the first, and the second XORed with it
 *  12  payload length u32
 *
 * headerCrc covers bytes 8 to 63. The sequence counts records without a gap over all segments. A payload of which a 512-byte
 * sector would hold nothing but zeros, be it only its last bytes, is stored XORed with two bytes in turn, the mask, that leave none: so
 * a sector of zeros under a record always means that the disk never got it, and a torn write can be told from damage (rule: torn or damaged).
 */
import type { EntryType, Index, Term } from "../../core/types.js";
import { crc32c, crc32cOfView } from "../crc32c.js";

export const RECORD_HEADER_BYTES = 64;
export const SECTOR_BYTES = 512;
export const BLOCK_BYTES = 4096;
const MAGIC = 0x4c455251;
const ROOM_BYTES = 65_536;

export const RecordType = { batchStart: 1, entry: 2, logStart: 3, batchEnd: 4, lost: 5 } as const;

export const ENTRY_TYPES: readonly EntryType[] = ["noop", "command", "configuration", "session"];
const HIGH = 2 ** 32;

/** What is the same for all records of a batch. */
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
  /** How many records of the same batch stand before it: the batch began with sequence `sequence - place`. */
  readonly place: number;
  /** The checksum of the header itself, which stands for the whole record in the chain. */
  readonly checksum: number;
  /** What its even bytes were XORed with, and 256 times that of the odd ones. */
  readonly mask: number;
}

export function aligned(length: number, to: number): number {
  return Math.ceil(length / to) * to;
}

export function recordBytes(payloadLength: number): number {
  return RECORD_HEADER_BYTES + payloadLength + ((8 - (payloadLength & 7)) & 7);
}

export function setU64(view: DataView, at: number, value: number): void {
  // It keeps the lowest 32 bits, as a remainder would, in a tenth of the time.
  view.setUint32(at, value, true);
  view.setUint32(at + 4, value < HIGH ? 0 : Math.floor(value / HIGH), true);
}

function getU64(view: DataView, at: number): number {
  return view.getUint32(at + 4, true) * HIGH + view.getUint32(at, true);
}

/** Writes the records of one batch, one after the other: what is the same for all of them, and the chain. */
export class RecordWriter {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  readonly #segment: number;
  readonly #first: number;
  #place = 0;
  /** Signed, because V8 would box half of the unsigned ones. */
  #checksum = 0;

  /** `bytes` begins at a sector of the file and is zero. */
  constructor(bytes: Uint8Array, segment: number, sequence: number, prevChecksum: number) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.#segment = segment;
    this.#first = sequence;
    this.#checksum = prevChecksum | 0;
  }

  get nextSequence(): number {
    return this.#first + this.#place;
  }

  /** Of the last record: what the next one must name. */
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
    /** Of the payload, if it is known already. */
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
    setU64(view, at + 16, this.#first + this.#place);
    setU64(view, at + 24, this.#segment);
    setU64(view, at + 32, index);
    setU64(view, at + 40, term);
    view.setUint32(at + 48, group, true);
    view.setUint32(at + 52, this.#checksum, true);
    view.setInt32(at + 56, (mask === 0 && checksum !== undefined ? checksum : crc32cOfView(view, start, end)) | 0, true);
    view.setUint32(at + 60, this.#place, true);
    this.#checksum = crc32cOfView(view, at + 8, start);
    view.setUint32(at + 4, this.#checksum, true);
    this.#place += 1;
    return at + recordBytes(payload.length);
  }
}

/**
 * Masks the bytes if all that a sector holds of them is zero: what stands behind them may be zero too. The sector where they
 * begin is none of these, as the header's last bytes stand in it. Returns the mask, 0 for none.
 */
function maskZeroSectors(bytes: Uint8Array, start: number, end: number): number {
  if (!hasZeroSector(bytes, start, end)) return 0;
  /** Masks that would turn a sector into zeros: the two bytes of which it is made entirely. */
  const taken = new Set<number>();
  for (let sector = aligned(start, SECTOR_BYTES); sector < end; sector += SECTOR_BYTES) {
    const only = repeatedPair(bytes, sector, Math.min(sector + SECTOR_BYTES, end));
    if (only !== null) taken.add(only);
    // A single byte, and whatever the odd ones would be XORed with.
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

/** One byte for all where there is one; a command can be made of sectors that take every one of them. */
function freeMask(taken: ReadonlySet<number>): number {
  for (let byte = 1; byte < 256; byte += 1) if (!taken.has(byte * 257)) return byte * 257;
  // Of 32 MiB and more, even all pairs can be taken.
  for (let mask = 1; mask < 65_535; mask += 1) if (!taken.has(mask)) return mask;
  return 65_535;
}

function applyMask(bytes: Uint8Array, start: number, end: number, mask: number): void {
  const odd = mask >>> 8;
  for (let at = start; at < end; at += 2) bytes[at] = (bytes[at] ?? 0) ^ mask;
  for (let at = start + 1; at < end; at += 2) bytes[at] = (bytes[at] ?? 0) ^ odd;
}

/** The two bytes that are repeated from `start`, an even place, to `end`, as a mask has them; null: there are more. */
function repeatedPair(bytes: Uint8Array, start: number, end: number): number | null {
  const first = bytes[start] ?? 0;
  const second = start + 1 < end ? (bytes[start + 1] ?? 0) : first;
  for (let at = start + 2; at < end; at += 1) if (bytes[at] !== bytes[at - 2]) return null;
  return first + 256 * second;
}

/** The header at `at`, if its own checksum holds and its numbers can be. Says nothing about the payload. */
export function readHeader(bytes: Uint8Array, view: DataView, at: number): RecordHeader | null {
  if (at + RECORD_HEADER_BYTES > bytes.length || view.getUint32(at, true) !== MAGIC) return null;
  const checksum = view.getUint32(at + 4, true);
  if (crc32c(bytes, at + 8, at + RECORD_HEADER_BYTES) !== checksum) return null;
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
    place: view.getUint32(at + 60, true),
    checksum,
  };
}

/**
 * Copies payloads into shared buffers while the log is read. Allocation dominates startup time: with one buffer per entry, loading half a
 * million entries takes two and a half times as long. The buffers are small, because a single retained entry keeps its whole buffer alive.
 */
export class PayloadRoom {
  #buffer = new ArrayBuffer(0);
  #size = 0;
  #at = 0;

  copy(from: Uint8Array, start: number, end: number): Uint8Array {
    const length = end - start;
    // No `slice`, which gives a view of a Buffer.
    if (length > ROOM_BYTES / 4) return new Uint8Array(from.subarray(start, end));
    if (this.#at + length > this.#size) {
      this.#buffer = new ArrayBuffer(ROOM_BYTES);
      this.#size = ROOM_BYTES;
      this.#at = 0;
    }
    const copy = new Uint8Array(this.#buffer, this.#at, length);
    copy.set(length === from.length ? from : from.subarray(start, end));
    this.#at += length;
    return copy;
  }
}

/** The payload, unmasked, as a copy: in `room`, or by itself. Null when it is cut off or its checksum does not hold. */
export function readPayload(
  bytes: Uint8Array,
  at: number,
  header: RecordHeader,
  room: PayloadRoom | null = null,
): Uint8Array | null {
  const start = at + RECORD_HEADER_BYTES;
  const end = start + header.payloadLength;
  if (end > bytes.length || crc32c(bytes, start, end) !== header.payloadCrc) return null;
  const payload = room === null ? bytes.slice(start, end) : room.copy(bytes, start, end);
  if (header.mask !== 0) applyMask(payload, 0, payload.length, header.mask);
  return payload;
}

export function isZero(bytes: Uint8Array, start: number, end: number): boolean {
  let at = start;
  // Word by word where it is long: every start looks at what is free in the newest segment.
  if (end - start >= SECTOR_BYTES) {
    for (; (bytes.byteOffset + at) % 4 !== 0; at += 1) if (bytes[at] !== 0) return false;
    const words = new Uint32Array(bytes.buffer, bytes.byteOffset + at, (end - at) >>> 2);
    for (let place = 0; place < words.length; place += 1) if (words[place] !== 0) return false;
    at += words.length * 4;
  }
  for (; at < end; at += 1) if (bytes[at] !== 0) return false;
  return true;
}
