/**
 * The portable body of a snapshot, which is transferred between nodes unchanged. It preserves the boundaries of the state
 * machine's chunks, and its chained checksums verify both their content and their order.
 *
 * Layout: magic u32, version u16, length u32, crc32c u32, and the metadata (last included index and term, the configuration's
 * index, the configuration). Each chunk follows as length u32, crc32c u32 (seeded with the previous checksum), bytes. The trailer
 * is 0xffffffff u32, the last checksum u32, and the number of chunks u64. A session table chunk has the highest bit of its length
 * set and its checksum seed inverted, so that it cannot be mistaken for state machine data.
 */
import { ByteReader, ByteWriter, DecodeError } from "../../../core/bytes.js";
import { decodeConfiguration, encodeConfiguration } from "../../../core/membership/configuration-codec.js";
import type { SnapshotMetadata } from "../../../core/output.js";
import { EMPTY_BYTES } from "../../../core/types.js";
import { crc32c } from "../../crc32c.js";
import { encodeChecked, PREFIX_BYTES } from "../../log/checked-fields.js";
import type { SnapshotChunk, SnapshotPart } from "../machine/machine-runner.js";

const MAGIC = 0x534e5351;
const VERSION = 1;
const CHUNK_HEADER_BYTES = 8;
const SESSIONS_FLAG = 0x80000000;
const END = 0xffffffff;
const END_BYTES = 16;
const MAX_METADATA_BYTES = 256 * 1024;
/** The largest chunk that is written or accepted. */
const MAX_CHUNK_BYTES = 16 * 1024 * 1024;

/** Writes a body, part by part. */
export class BodyWriter {
  #checksum = 0;
  #chunks = 0;
  readonly #reusesMemory: boolean;
  #buffer = new Uint8Array(0);

  /**
   * With `reusesMemory`, each encoded chunk is valid only until the next call. This avoids much garbage collection for large
   * snapshots, but the caller must write each chunk before requesting the next.
   */
  constructor(reusesMemory = false) {
    this.#reusesMemory = reusesMemory;
  }

  metadata({ lastIncludedIndex, lastIncludedTerm, configuration, configurationIndex }: SnapshotMetadata): Uint8Array {
    const bytes = encodeChecked(MAGIC, VERSION, (fields) => {
      fields.u64(lastIncludedIndex);
      fields.u64(lastIncludedTerm);
      fields.u64(configurationIndex);
      fields.blob(encodeConfiguration(configuration));
    });
    this.#checksum = crc32c(bytes, PREFIX_BYTES);
    return bytes;
  }

  chunk(bytes: Uint8Array, part: SnapshotPart = "machine"): Uint8Array {
    if (bytes.length > MAX_CHUNK_BYTES)
      throw new RangeError(
        `a snapshot chunk has ${bytes.length} bytes: the limit is ${MAX_CHUNK_BYTES}, and 1 MiB is recommended`,
      );
    this.#checksum = crc32c(bytes, 0, bytes.length, seedOf(part, this.#checksum));
    this.#chunks += 1;
    const length = CHUNK_HEADER_BYTES + bytes.length;
    if (!this.#reusesMemory || this.#buffer.length < length) this.#buffer = new Uint8Array(length);
    const header = new DataView(this.#buffer.buffer);
    header.setUint32(0, part === "sessions" ? bytes.length + SESSIONS_FLAG : bytes.length, true);
    header.setUint32(4, this.#checksum, true);
    this.#buffer.set(bytes, CHUNK_HEADER_BYTES);
    return this.#buffer.subarray(0, length);
  }

  end(): Uint8Array {
    const writer = new ByteWriter(END_BYTES);
    writer.u32(END);
    writer.u32(this.#checksum);
    writer.u64(this.#chunks);
    return writer.finish();
  }
}

function seedOf(part: SnapshotPart, checksum: number): number {
  return part === "sessions" ? ~checksum >>> 0 : checksum;
}

/**
 * Regroups chunks of any size into the parts that a generator requests. The generator yields the number of bytes that it needs,
 * and receives a copy. If it yields -n, it receives between 1 and n bytes, as a view that is valid until its next request.
 */
export class StreamParser {
  readonly #reader: Iterator<number, void, Uint8Array>;
  /** The generator's current request, or null once it has finished. */
  #wanted: number | null = 0;
  /** Unconsumed input. A part may span many chunks, which are copied only once it is complete. */
  readonly #pending: Uint8Array[] = [];
  #pendingBytes = 0;

  constructor(reader: Iterator<number, void, Uint8Array>) {
    this.#reader = reader;
  }

  /** The chunk must not be changed afterwards. */
  push(input: Uint8Array): void {
    if (input.length > 0) this.#pending.push(input);
    this.#pendingBytes += input.length;
    while (this.#wanted !== null && (this.#wanted < 0 ? 1 : this.#wanted) <= this.#pendingBytes) {
      const step = this.#reader.next(this.#wanted < 0 ? this.#takeUpTo(-this.#wanted) : this.#take(this.#wanted));
      this.#wanted = step.done === true ? null : step.value;
    }
    if (this.#wanted === null && this.#pendingBytes > 0) throw new DecodeError("has trailing bytes");
  }

  /** Copies the unconsumed rest of the latest chunk, so that the caller may change it. */
  copyRest(): void {
    const rest = this.#pending.pop();
    if (rest !== undefined) this.#pending.push(new Uint8Array(rest));
  }

  /** To be called after the last chunk. */
  finish(): void {
    if (this.#wanted !== null) throw new DecodeError("is truncated");
  }

  #take(length: number): Uint8Array {
    const bytes = new Uint8Array(length);
    for (let filled = 0; filled < length;) {
      const part = this.#takeUpTo(length - filled);
      if (part.length === 0) break;
      bytes.set(part, filled);
      filled += part.length;
    }
    return bytes;
  }

  #takeUpTo(max: number): Uint8Array {
    const input = this.#pending.shift() ?? EMPTY_BYTES;
    const part = input.subarray(0, max);
    if (part.length < input.length) this.#pending.unshift(input.subarray(part.length));
    this.#pendingBytes -= part.length;
    return part;
  }
}

/** Reads a body from consecutive chunks of any size. Throws a DecodeError at the first problem. */
export class BodyReader {
  readonly #returnsChunks: boolean;
  readonly #parser = new StreamParser(this.#read());
  readonly #chunks: SnapshotChunk[] = [];
  #metadata: SnapshotMetadata | null = null;

  /** If `returnsChunks` is false, the reader only validates, and copies nothing. */
  constructor(returnsChunks = true) {
    this.#returnsChunks = returnsChunks;
  }

  /** Returns the snapshot chunks that this input completes. They are copies, so the caller may reuse the input. */
  push(input: Uint8Array): readonly SnapshotChunk[] {
    this.#parser.push(input);
    this.#parser.copyRest();
    return this.#chunks.splice(0);
  }

  /** To be called after the last chunk. */
  finish(): SnapshotMetadata {
    this.#parser.finish();
    if (this.#metadata === null) throw new DecodeError("is truncated");
    return this.#metadata;
  }

  *#read(): Generator<number, void, Uint8Array> {
    const prefix = new ByteReader(yield PREFIX_BYTES);
    if (prefix.u32() !== MAGIC) throw new DecodeError("does not start with a snapshot header");
    const version = prefix.u16();
    if (version !== VERSION) throw new DecodeError(`has version ${version}, but this node supports version ${VERSION}`);
    const metadataBytes = prefix.u32();
    if (metadataBytes > MAX_METADATA_BYTES) throw new DecodeError("has metadata that is too long");
    let checksum = prefix.u32();
    this.#metadata = readMetadata(yield metadataBytes, checksum);
    for (let count = 0; ; count += 1) {
      const header = new ByteReader(yield CHUNK_HEADER_BYTES);
      const first = header.u32();
      const expected = header.u32();
      if (first === END) {
        const end = new ByteReader(yield END_BYTES - CHUNK_HEADER_BYTES);
        if (expected !== checksum || end.u64() !== count) throw new DecodeError("fails its final checksum");
        return;
      }
      const length = first % SESSIONS_FLAG;
      if (length > MAX_CHUNK_BYTES) throw new DecodeError(`has a chunk with an invalid length of ${length} bytes`);
      const part = first >= SESSIONS_FLAG ? "sessions" : "machine";
      checksum = seedOf(part, checksum);
      const bytes = this.#returnsChunks ? new Uint8Array(length) : EMPTY_BYTES;
      for (let at = 0; at < length;) {
        const some = yield at - length;
        checksum = crc32c(some, 0, some.length, checksum);
        if (this.#returnsChunks) bytes.set(some, at);
        at += some.length;
      }
      if (checksum !== expected) throw new DecodeError(`is damaged in chunk ${count}`);
      if (this.#returnsChunks) this.#chunks.push({ part, bytes });
    }
  }
}

function readMetadata(fields: Uint8Array, checksum: number): SnapshotMetadata {
  if (crc32c(fields) !== checksum) throw new DecodeError("has damaged metadata");
  const reader = new ByteReader(fields);
  const position = { lastIncludedIndex: reader.u64(), lastIncludedTerm: reader.u64(), configurationIndex: reader.u64() };
  const configuration = decodeConfiguration(reader.blob());
  reader.end();
  if (configuration === null || position.lastIncludedIndex === 0 || position.configurationIndex > position.lastIncludedIndex)
    throw new DecodeError("has invalid metadata");
  return { ...position, configuration };
}
