/**
 * Reads the segments of a log, however damaged, and reports what it finds. This is the only place that decides whether an
 * unreadable batch was synced, and what can be salvaged. Startup acts on the findings (recovery.ts), and the offline tools print
 * them (offline/scan-log.ts).
 *
 * Only the last batch can be unsynced. If any valid record or later segment follows a bad record, the disk has therefore lost
 * durable data, which is *damage*. If nothing follows, the batch may be unfinished. It is *torn* if it visibly never reached the
 * disk in full: it has an all-zero sector, or ends in zeros. Otherwise it is *doubtful* and is treated as damage, because it may
 * have been acknowledged (CTRL, FAST'18).
 *
 * After a bad batch, reading resumes at the end of that batch if it is known. Otherwise it resumes at the next intact batch, or
 * in the next segment.
 */
import { decoding } from "../../core/bytes.js";
import { type BadRecord, type ExpectedBatch, type ReadBatch, readBatch, readStart } from "./batch.js";
import type { Finding } from "./finding.js";
import {
  aligned,
  isZero,
  type PayloadArena,
  RECORD_HEADER_BYTES,
  type RecordHeader,
  RecordType,
  readHeader,
  readPayload,
  SECTOR_BYTES,
} from "./record.js";
import { NOTHING_LEFT, type Salvaged, salvageBatch } from "./salvage.js";
import type { SegmentHeader } from "./segment.js";

/** A segment whose header has been read. Contents are loaded one segment at a time. */
export interface SegmentToRead {
  readonly path: string;
  readonly header: SegmentHeader;
  readonly headerLength: number;
}

export type Reading =
  | { readonly kind: "batch"; readonly at: number; readonly batch: ReadBatch; readonly follows: ExpectedBatch }
  /** The last write was never finished, and so never acknowledged. */
  | { readonly kind: "torn"; readonly finding: Finding }
  | Damaged
  /** Intact batches that cannot belong to the same history. */
  | { readonly kind: "contradiction"; readonly finding: Finding };

/** Data that was, or may have been, reported as durable is unreadable. */
export interface Damaged {
  readonly kind: "damaged";
  /** Where the batch begins in the file. */
  readonly at: number;
  /** The finding's message, without the supporting evidence. */
  readonly what: string;
  readonly finding: Finding;
  readonly left: Salvaged;
  /** True if a later batch or segment is readable. */
  readonly isFollowed: boolean;
}

export class LogReader {
  readonly #arena: PayloadArena | null;
  /** The highest sequence number that any marker so far reports as synced. That record may not have been read yet. */
  durableThrough = 0;
  /** The expected sequence number of the next batch. */
  nextSequence = 1;
  /** The checksum that the next batch must chain from, or null if it is unknown. */
  checksum: number | null = 0;
  /** The ID of the current segment. */
  #id = 0;
  #bytes: Uint8Array = new Uint8Array(0);
  #view: DataView = new DataView(new ArrayBuffer(0));
  #position = 0;
  #next: SegmentHeader | null = null;
  #isLast = true;
  /** The first sequence number of the next segment. Records in this segment from that number on are ignored. */
  #end = 0;

  /** `room` receives the copies of entry payloads. */
  constructor(space: PayloadArena | null = null) {
    this.#arena = space;
  }

  /**
   * Reads a segment, once the previous one has been read to its end. `next` is the following segment's header, or null if it is
   * unreadable.
   */
  read(segment: SegmentToRead, bytes: Uint8Array, next: SegmentHeader | null, isLast = next === null): Generator<Reading, void> {
    const { header, headerLength } = segment;
    this.#id = header.id;
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.#next = next;
    this.#isLast = isLast;
    this.#end = next?.firstSequence ?? Number.MAX_SAFE_INTEGER;
    this.#advance(headerLength, header.firstSequence, header.prevChecksum);
    // A segment is renamed only after it has been fully synced.
    this.durableThrough = Math.max(this.durableThrough, header.durableThrough);
    return this.#readings(segment);
  }

  *#readings(segment: SegmentToRead): Generator<Reading, void> {
    while (this.nextSequence < this.#end && this.#position < this.#bytes.length) {
      const reading = this.#readNext(segment.path);
      if (reading !== null) yield reading;
      if (reading?.kind === "contradiction") return;
    }
    const wrong = this.#checkEnd(segment);
    if (wrong !== null) yield wrong;
  }

  /** Returns null at the end of the log. */
  #readNext(path: string): Reading | null {
    const at = this.#position;
    const follows = this.#expected;
    const reading = readBatch(this.#bytes, at, follows, this.#arena);
    if (!reading.ok) return this.#classify(path, reading.bad);
    const { batch } = reading;
    if (batch.nextSequence > this.#end) return contradiction(path, `a batch at byte ${at} extends into the next segment`);
    this.durableThrough = Math.max(this.durableThrough, batch.durableThrough);
    this.#advance(aligned(at + batch.length, SECTOR_BYTES), batch.nextSequence, batch.checksum);
    return { kind: "batch", at, batch, follows };
  }

  get #expected(): ExpectedBatch {
    return { segment: this.#id, sequence: this.nextSequence, prevChecksum: this.checksum };
  }

  #advance(position: number, sequence: number, checksum: number | null): void {
    this.#position = position;
    this.nextSequence = sequence;
    this.checksum = checksum;
  }

  /** After the last valid batch, checks that the file is not truncated and that the next segment continues this one. */
  #checkEnd({ path, header }: SegmentToRead): Reading | null {
    const next = this.#next;
    const size = this.#bytes.length;
    const isMissing = next !== null && this.nextSequence < next.firstSequence;
    // A segment has its full size before it is renamed, so this cannot be a torn write.
    if (isMissing || size < header.size) {
      const what =
        size < header.size
          ? `it has ${size} bytes, but was created with ${header.size}: the file was truncated`
          : `it ends with record ${this.nextSequence - 1}, but the next segment begins with record ${this.#end}: the records in between are missing`;
      const finding: Finding = { degree: "damage", place: path, what };
      const left = { ...NOTHING_LEFT, isComplete: next !== null && !isMissing };
      return { kind: "damaged", at: size, what, finding, left, isFollowed: !this.#isLast };
    }
    if (next !== null && this.checksum !== null && this.checksum !== next.prevChecksum)
      return contradiction(path, "the next segment does not chain to it");
    return null;
  }

  /** Classifies a position that does not hold the expected batch. Returns null if it is simply the end of the log. */
  #classify(path: string, bad: BadRecord): Reading | null {
    const bytes = this.#bytes;
    const at = this.#position;
    const mayEndHere = this.#next === null && (!this.#isLast || this.nextSequence > this.durableThrough);
    if (mayEndHere && isZero(bytes, at, bytes.length)) {
      this.#position = bytes.length;
      return null;
    }
    const place = `${path} at byte ${bad.at}`;
    const sign = this.#syncEvidence();
    if (sign === null && looksUnwritten(bytes, bad)) {
      this.#position = bytes.length;
      const why =
        "this is a torn write: the last write did not reach the disk completely. It was never acknowledged, and is discarded at startup";
      return { kind: "torn", finding: { degree: "torn", place, what: `${bad.what}; ${why}` } };
    }
    const left = this.#salvage();
    const isFollowed = left.extent !== null || this.#skip();
    const why =
      sign === null
        ? "it is the last write, but shows no sign of being torn, so it may have been acknowledged"
        : `${sign}, so it was synced: this is corruption, not a torn write`;
    const lost = left.steps.flatMap(({ item }) => (item?.type === "lost" ? [{ index: item.index, term: item.term }] : []));
    const finding: Finding = { degree: sign === null ? "doubtful" : "damage", place, what: `${bad.what}; ${why}`, lost };
    return { kind: "damaged", at, what: bad.what, finding, left, isFollowed };
  }

  /** The evidence that the batch at this position was synced, or null if there is none. */
  #syncEvidence(): string | null {
    if (!this.#isLast) return "a later segment follows";
    if (this.nextSequence <= this.durableThrough) return "a later record marks it as durable";
    const own = this.#ownExtent();
    for (let at = this.#position; at + RECORD_HEADER_BYTES <= this.#bytes.length; at += 8) {
      const header = this.#headerAt(at);
      // Inside the batch, command data may look like a later record. The only real record that can be misplaced there belongs to
      // the next batch.
      if (header !== null && at < own.end && header.sequence - header.ordinal !== own.nextSequence) continue;
      if (header !== null && header.sequence - header.ordinal > this.nextSequence) return "later batches have intact records";
    }
    return null;
  }

  /**
   * The end of the batch at this position, according to its start record. If that record is unreadable, the batch is taken to be
   * empty.
   */
  #ownExtent(): { readonly end: number; readonly nextSequence: number } {
    const at = this.#position;
    const sequence = this.nextSequence;
    const first = this.#headerAt(at);
    const isFirst = first?.type === RecordType.batchStart && first.sequence === sequence;
    const payload =
      isFirst && first.prevChecksum === (this.checksum ?? first.prevChecksum) ? readPayload(this.#bytes, at, first) : null;
    const start = payload === null ? null : decoding(() => readStart(payload));
    if (start?.ok !== true) return { end: at, nextSequence: sequence };
    return { end: at + start.value.length, nextSequence: sequence + start.value.count + 2 };
  }

  /** Salvages the batch at this position, and advances past it if its end is known. */
  #salvage(): Salvaged {
    const at = this.#position;
    const left = salvageBatch(this.#bytes, at, this.#expected);
    const { extent } = left;
    if (extent === null) return left;
    if (extent.nextSequence > this.#end) return NOTHING_LEFT;
    this.durableThrough = Math.max(this.durableThrough, left.durableThrough);
    this.#advance(aligned(at + extent.length, SECTOR_BYTES), extent.nextSequence, extent.checksum);
    return left;
  }

  /** Advances to the next intact batch, or to the end of the segment. Returns false if nothing follows. */
  #skip(): boolean {
    for (let at = aligned(this.#position + 1, SECTOR_BYTES); at < this.#bytes.length; at += SECTOR_BYTES) {
      const header = this.#headerAt(at);
      if (header === null || header.type !== RecordType.batchStart) continue;
      const { sequence } = header;
      if (sequence <= this.nextSequence || sequence >= this.#end) continue;
      if (!readBatch(this.#bytes, at, { segment: this.#id, sequence, prevChecksum: null }).ok) continue;
      this.#advance(at, sequence, null);
      return true;
    }
    this.#advance(this.#bytes.length, this.#end, null);
    return !this.#isLast;
  }

  /** Also returns null if the sequence number is implausibly far ahead for a segment of this size. */
  #headerAt(at: number): RecordHeader | null {
    const header = readHeader(this.#bytes, this.#view, at);
    if (header?.segment !== this.#id) return null;
    return (header.sequence - this.nextSequence) * RECORD_HEADER_BYTES <= this.#bytes.length ? header : null;
  }
}

function contradiction(place: string, what: string): Reading {
  return { kind: "contradiction", finding: { degree: "damage", place, what } };
}

/**
 * Whether a record never fully reached the disk: it ends in zeros, or contains an all-zero sector. A completed record never does,
 * because of the mask (record.ts).
 */
function looksUnwritten(bytes: Uint8Array, bad: BadRecord): boolean {
  if (isZero(bytes, Math.max(bad.at, bad.end - 1), bytes.length)) return true;
  for (let sector = Math.floor(bad.at / SECTOR_BYTES) * SECTOR_BYTES; sector < bad.end; sector += SECTOR_BYTES) {
    if (isZero(bytes, sector, Math.min(bytes.length, sector + SECTOR_BYTES))) return true;
  }
  return false;
}
