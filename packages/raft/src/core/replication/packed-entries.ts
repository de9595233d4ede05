/**
 * Stores rarely accessed entries in typed arrays. A log retains a hundred thousand entries or more for lagging followers. At two
 * objects per entry, they would dominate garbage collection time.
 */
import type { Entry, EntryType, Index, Term } from "../types.js";

const CHUNK_ENTRIES = 512;
const NO_BUFFER = new ArrayBuffer(0);
const TYPES: readonly EntryType[] = ["noop", "command", "configuration", "session"];

interface Chunk {
  /** The location of each entry's data: buffer, offset and length. */
  readonly buffers: ArrayBufferLike[];
  readonly bufferOf: Uint16Array;
  readonly starts: Uint32Array;
  readonly lengths: Uint32Array;
  readonly terms: Float64Array;
  readonly types: Uint8Array;
}

/** All arrays share one buffer, because making a buffer costs as much as packing dozens of entries. */
function newChunk(): Chunk {
  const memory = new ArrayBuffer(19 * CHUNK_ENTRIES);
  return {
    buffers: [],
    terms: new Float64Array(memory, 0, CHUNK_ENTRIES),
    starts: new Uint32Array(memory, 8 * CHUNK_ENTRIES, CHUNK_ENTRIES),
    lengths: new Uint32Array(memory, 12 * CHUNK_ENTRIES, CHUNK_ENTRIES),
    bufferOf: new Uint16Array(memory, 16 * CHUNK_ENTRIES, CHUNK_ENTRIES),
    types: new Uint8Array(memory, 18 * CHUNK_ENTRIES, CHUNK_ENTRIES),
  };
}

/** A FIFO queue of entries. Position 0 is the oldest entry still in the queue. */
export class PackedEntries {
  readonly #chunks: Chunk[] = [];
  /** The number of entries already removed from the first chunk. */
  #removed = 0;
  #length = 0;

  get length(): number {
    return this.#length;
  }

  push({ term, type, data }: Entry): void {
    const slot = (this.#removed + this.#length) % CHUNK_ENTRIES;
    if (slot === 0) this.#chunks.push(newChunk());
    const chunk = this.#chunks.at(-1) as Chunk;
    const { buffer } = data;
    if (slot === 0 || chunk.buffers[chunk.buffers.length - 1] !== buffer) chunk.buffers.push(buffer);
    chunk.bufferOf[slot] = chunk.buffers.length - 1;
    chunk.starts[slot] = data.byteOffset;
    chunk.lengths[slot] = data.length;
    chunk.terms[slot] = term;
    chunk.types[slot] = TYPES.indexOf(type);
    this.#length += 1;
  }

  /** Rebuilds an entry with the given index. Its data is a new view of the original bytes. */
  at(position: number, index: Index): Entry {
    const chunk = this.#chunkOf(position);
    const at = (this.#removed + position) % CHUNK_ENTRIES;
    const buffer = chunk.buffers[chunk.bufferOf[at] ?? 0] as ArrayBufferLike;
    return {
      index,
      term: chunk.terms[at] as Term,
      type: TYPES[chunk.types[at] ?? 0] as EntryType,
      data: new Uint8Array(buffer, chunk.starts[at], chunk.lengths[at]),
      checksum: undefined,
    };
  }

  termAt(position: number): Term {
    return this.#chunkOf(position).terms[(this.#removed + position) % CHUNK_ENTRIES] as Term;
  }

  bytesAt(position: number): number {
    return this.#chunkOf(position).lengths[(this.#removed + position) % CHUNK_ENTRIES] as number;
  }

  #chunkOf(position: number): Chunk {
    return this.#chunks[Math.floor((this.#removed + position) / CHUNK_ENTRIES)] as Chunk;
  }

  /** Removes the oldest `count` entries. */
  drop(count: number): void {
    this.#length -= count;
    this.#removed += count;
    const chunks = this.#length === 0 ? this.#chunks.length : Math.floor(this.#removed / CHUNK_ENTRIES);
    this.#chunks.splice(0, chunks);
    this.#removed = this.#length === 0 ? 0 : this.#removed % CHUNK_ENTRIES;
    // The first chunk would otherwise keep the data of up to 511 removed entries alive.
    const [first] = this.#chunks;
    first?.buffers.fill(NO_BUFFER, 0, first.bufferOf[this.#removed]);
  }
}
