/**
 * The backup format: one self-contained, verifiable file with a state of the cluster. It is a sequence of frames. Each frame's
 * checksum is seeded with the previous one, so the last checksum verifies the content and order of the whole file.
 *
 * A frame is type u8, length u32, crc32c u32 (over the type and the content), content. The first frame starts with
 * `QuorateBackup` and identifies the source. Chunks of a snapshot's portable body (snapshot-body.ts) follow, and then the entries
 * after the snapshot. The last frame holds the frame count and the final log position. It is padded with zeros to make the file
 * size 32 modulo 512, because etcdctl refuses to save a file of any other size.
 */

import { ByteReader, ByteWriter, DecodeError } from "../../../core/bytes.js";
import { EMPTY_BYTES, type Entry, type LogPosition, NO_POSITION, type Term } from "../../../core/types.js";
import { crc32c } from "../../crc32c.js";
import { ENTRY_TYPES } from "../../log/record.js";
import type { Task } from "../../task.js";
import { big64, raw, struct, text, u64 } from "../../wire/fields.js";
import { BodyReader, StreamParser } from "./snapshot-body.js";

const BACKUP_FORMAT = 1;
/** The header ends with the kind. Only objects use it. */
const OBJECT_FORMAT = 2;
/** The header ends with the kind, which may be empty, and the group's name. Only states that release 0.14.0 cannot read use it. */
const GROUP_FORMAT = 3;
const MAGIC = "QuorateBackup";
const HEADER_BYTES = 9;
const FrameType = { head: 1, snapshot: 2, entry: 3, end: 4 } as const;
/** Larger than any entry or snapshot chunk. */
const MAX_FRAME_BYTES = 80 * 1024 * 1024;

/** The header of a backup, which records its source and time. */
export interface BackupHead {
  /** The 16-byte ID of the source cluster. */
  readonly clusterId: Uint8Array;
  /** The name of the source member. */
  readonly name: string;
  readonly incarnation: bigint;
  /** A human-readable timestamp, supplied by the program that took the backup. */
  readonly takenAt: string;
  /** The last position of the included snapshot. Index 0 means that there is no snapshot, and the entries start at index 1. */
  readonly snapshot: LogPosition;
  /** The highest known term. */
  readonly term: Term;
  /** Present only if the source is an object or a shard. */
  readonly kind?: string | undefined;
  /** The name of the source group. Every shard's backup has it, and other backups may. */
  readonly group?: string | undefined;
}

const position = struct<LogPosition>({ index: u64, term: u64 });
const backupHead = struct<Omit<BackupHead, "group" | "kind">>({
  clusterId: raw(16),
  name: text(64),
  incarnation: big64,
  takenAt: text(64),
  snapshot: position,
  term: u64,
});

const LENGTH_UNIT = 512;
const LENGTH_REMAINDER = 32;

/** Encodes a backup. */
export class BackupWriter {
  #checksum = 0;
  #frames = 0;
  #bytes = 0;
  #space: Uint8Array | null;

  /** With `reusesMemory`, each frame is valid only until the next call, as in `BodyWriter`. */
  constructor(reusesMemory = false) {
    this.#space = reusesMemory ? EMPTY_BYTES : null;
  }

  head(head: BackupHead): Uint8Array {
    const writer = new ByteWriter();
    writer.text(MAGIC);
    const format = head.group !== undefined ? GROUP_FORMAT : head.kind !== undefined ? OBJECT_FORMAT : BACKUP_FORMAT;
    writer.u16(format);
    backupHead.write(writer, head);
    if (format >= OBJECT_FORMAT) writer.text(head.kind ?? "");
    if (head.group !== undefined) writer.text(head.group);
    return this.#frame(FrameType.head, writer.finish());
  }

  snapshot(chunk: Uint8Array): Uint8Array {
    return this.#frame(FrameType.snapshot, chunk);
  }

  entry({ index, term, type, data }: Entry): Uint8Array {
    const writer = new ByteWriter(17 + data.length);
    writer.u64(index);
    writer.u64(term);
    writer.u8(ENTRY_TYPES.indexOf(type));
    writer.raw(data);
    return this.#frame(FrameType.entry, writer.finish());
  }

  end(last: LogPosition): Uint8Array {
    const writer = new ByteWriter();
    writer.u64(this.#frames);
    position.write(writer, last);
    const length = this.#bytes + HEADER_BYTES + writer.length;
    writer.raw(new Uint8Array((LENGTH_UNIT + LENGTH_REMAINDER - (length % LENGTH_UNIT)) % LENGTH_UNIT));
    return this.#frame(FrameType.end, writer.finish());
  }

  #frame(type: number, content: Uint8Array): Uint8Array {
    const length = HEADER_BYTES + content.length;
    if (this.#space !== null && this.#space.length < length) this.#space = new Uint8Array(length);
    const writer = new ByteWriter(this.#space ?? length);
    writer.u8(type);
    writer.u32(content.length);
    this.#checksum = checksumOf(this.#checksum, type, content);
    writer.u32(this.#checksum);
    writer.raw(content);
    this.#frames += 1;
    this.#bytes += length;
    return writer.finish();
  }
}

function checksumOf(before: number, type: number, content: Uint8Array): number {
  return crc32c(content, 0, content.length, crc32c(Uint8Array.of(type), 0, 1, before));
}

/** A summary of a backup's contents. */
export interface BackupSummary {
  readonly head: BackupHead;
  readonly last: LogPosition;
  /** The size of the snapshot's body. */
  readonly snapshotBytes: number;
  readonly entries: number;
  /** The size of the whole file. */
  readonly bytes: number;
  /** The checksum of the last frame, which covers the whole file. */
  readonly checksum: number;
}

/** The state in a backup, or in the directory of a stopped node. */
export interface SavedState {
  /** The snapshot, whose `body` streams its portable encoding in chunks. If it is null, the entries start at index 1. */
  readonly snapshot: {
    readonly position: LogPosition;
    readonly body: (each: (bytes: Uint8Array) => Task<void>) => Task<void>;
  } | null;
  /** The entries that directly follow the snapshot. */
  readonly entries: readonly Entry[];
  /** The position of the last entry, or of the snapshot if there are no entries. */
  readonly last: LogPosition;
  /** The highest known term. */
  readonly term: Term;
}

/** Callbacks that receive a backup's content as it is read. */
export interface BackupContent {
  /** A chunk is valid only during the call. */
  readonly snapshot?: (chunk: Uint8Array) => void;
  readonly entry?: (entry: Entry) => void;
}

/** Reads and validates a backup from chunks of any size. Throws a DecodeError at the first problem. */
export class BackupReader {
  readonly #content: BackupContent;
  readonly #body = new BodyReader(false);
  readonly #parser = new StreamParser(this.#read());
  #frames = 0;
  #head: BackupHead | null = null;
  #last = NO_POSITION;
  #snapshotBytes = 0;
  #entries = 0;
  #checksum = 0;
  #bytes = 0;
  #space: Uint8Array = EMPTY_BYTES;

  constructor(content: BackupContent = {}) {
    this.#content = content;
  }

  get head(): BackupHead | null {
    return this.#head;
  }

  /** The caller may reuse the input. */
  push(input: Uint8Array): void {
    this.#bytes += input.length;
    this.#parser.push(input);
    this.#parser.copyRest();
  }

  *#read(): Generator<number, void, Uint8Array> {
    for (let type: number = FrameType.head; type !== FrameType.end; this.#frames += 1) {
      const header = new ByteReader(yield HEADER_BYTES);
      type = header.u8();
      const length = header.u32();
      if (this.#frames === 0 && type !== FrameType.head) throw new DecodeError("does not start with a backup header");
      if (length > MAX_FRAME_BYTES) throw new DecodeError(`has a frame with an invalid length of ${length} bytes`);
      const content = type === FrameType.snapshot ? yield* this.#readInPlace(length) : yield length;
      this.#checksum = checksumOf(this.#checksum, type, content);
      if (this.#checksum !== header.u32())
        throw new DecodeError(`is damaged: the ${HEADER_BYTES + length} bytes of frame ${this.#frames} fail their checksum`);
      this.#take(type, content);
    }
  }

  /** A buffer for each frame would cause full garbage collections, whose cost grows with the state. */
  *#readInPlace(length: number): Generator<number, Uint8Array, Uint8Array> {
    if (this.#space.length < length) this.#space = new Uint8Array(length);
    for (let at = 0; at < length;) {
      const some = yield at - length;
      this.#space.set(some, at);
      at += some.length;
    }
    return this.#space.subarray(0, length);
  }

  /** To be called after the last chunk. */
  finish(): BackupSummary {
    if (this.#bytes === 0) throw new DecodeError("is empty");
    this.#parser.finish();
    if (this.#head === null) throw new DecodeError("is truncated");
    return {
      head: this.#head,
      last: this.#last,
      snapshotBytes: this.#snapshotBytes,
      entries: this.#entries,
      bytes: this.#bytes,
      checksum: this.#checksum,
    };
  }

  #take(type: number, content: Uint8Array): void {
    const reader = new ByteReader(content);
    if (type === FrameType.head && this.#head === null) return this.#takeHead(reader);
    if (type === FrameType.snapshot && this.#entries === 0) return this.#takeSnapshot(content);
    if (type === FrameType.entry) return this.#takeEntry(reader);
    if (type === FrameType.end) return this.#takeEnd(reader);
    throw new DecodeError(`has an unexpected frame of type ${type}`);
  }

  #takeHead(reader: ByteReader): void {
    if (reader.text(64) !== MAGIC) throw new DecodeError("does not start with a backup header");
    const format = reader.u16();
    if (format < BACKUP_FORMAT || format > GROUP_FORMAT)
      throw new DecodeError(
        `has format ${format}, but this version supports formats up to ${GROUP_FORMAT}: use the version that wrote it, or a newer one`,
      );
    const [head, kind] = [backupHead.read(reader), format >= OBJECT_FORMAT ? reader.text(255) : ""];
    this.#head = { ...head, ...(kind !== "" && { kind }), ...(format === GROUP_FORMAT && { group: reader.text(255) }) };
    reader.end();
    this.#last = this.#head.snapshot;
  }

  #takeSnapshot(chunk: Uint8Array): void {
    this.#snapshotBytes += chunk.length;
    this.#body.push(chunk);
    this.#content.snapshot?.(chunk);
  }

  /** Checks that the snapshot is complete, and matches the header. */
  #endBody(): void {
    const { index, term } = this.#last;
    if (this.#entries > 0 || (index === 0 && this.#snapshotBytes === 0)) return;
    const { lastIncludedIndex, lastIncludedTerm } = this.#body.finish();
    if (lastIncludedIndex !== index || lastIncludedTerm !== term)
      throw new DecodeError(`contains a snapshot at index ${lastIncludedIndex}, but its header says ${index}`);
  }

  #takeEntry(reader: ByteReader): void {
    this.#endBody();
    const index = reader.u64();
    const term = reader.u64();
    const type = ENTRY_TYPES[reader.u8()];
    const data = reader.raw(reader.remaining).slice();
    if (type === undefined || index !== this.#last.index + 1 || term < this.#last.term)
      throw new DecodeError(`has entry ${index} of term ${term} after ${this.#last.index} of term ${this.#last.term}`);
    this.#last = { index, term };
    this.#entries += 1;
    this.#content.entry?.({ index, term, type, data });
  }

  #takeEnd(reader: ByteReader): void {
    this.#endBody();
    const frames = reader.u64();
    const last = position.read(reader);
    if (reader.raw(reader.remaining).some((byte) => byte !== 0)) throw new DecodeError("has a malformed trailer");
    if (frames !== this.#frames || last.index !== this.#last.index || last.term !== this.#last.term)
      throw new DecodeError("has a trailer that does not match its contents");
    if (this.#last.term > (this.#head?.term ?? 0))
      throw new DecodeError("contains an entry whose term is higher than the backup's current term");
  }
}
