/** The buffered data of one stream: not yet sent, or not yet read by the layer above. */

const NO_BYTES = new Uint8Array(0);
/** How many consumed slots may be at the front of the queue before it is compacted. */
const MAX_EMPTY_SLOTS = 64;

/** A queue of data to send, from which any number of bytes can be taken. Chunks are not copied, and are released once sent. */
export class UnsentData {
  #chunks: Uint8Array[] = [];
  /** The first chunk that is not completely sent, and how many of its bytes are. */
  #first = 0;
  #sentOfFirst = 0;

  add(chunk: Uint8Array): void {
    this.#chunks.push(chunk);
  }

  /** The number of slots that the queue occupies. */
  get slots(): number {
    return this.#chunks.length;
  }

  /** Writes the next `length` bytes, which must exist. */
  take(into: Buffer, start: number, length: number): void {
    const end = start + length;
    for (let at = start; at < end;) {
      const chunk = this.#chunks[this.#first] as Uint8Array;
      const bytes = Math.min(chunk.length - this.#sentOfFirst, end - at);
      into.set(bytes === chunk.length ? chunk : chunk.subarray(this.#sentOfFirst, this.#sentOfFirst + bytes), at);
      at += bytes;
      this.#sentOfFirst += bytes;
      if (this.#sentOfFirst < chunk.length) break;
      this.#chunks[this.#first] = NO_BYTES;
      this.#first += 1;
      this.#sentOfFirst = 0;
    }
    if (this.#first === this.#chunks.length) this.#chunks = [];
    // Without this, the queue of a stream that always has data would grow without end.
    else if (this.#first >= MAX_EMPTY_SLOTS && this.#first * 2 >= this.#chunks.length) this.#chunks.splice(0, this.#first);
    else return;
    this.#first = 0;
  }
}

const MIN_BLOCK_BYTES = 256;
const MAX_BLOCK_BYTES = 16 * 1024;

/**
 * Data that arrived while the stream was paused. It is copied into blocks, because a client may send one byte per frame, and
 * keeping each chunk would take far more memory.
 */
export class HeldData {
  readonly #blocks: Uint8Array[] = [];
  /** In the last block. */
  #usedBytes = 0;
  bytes = 0;

  add(chunk: Uint8Array): void {
    for (let at = 0; at < chunk.length;) {
      const last = this.#blocks.at(-1);
      if (last === undefined || this.#usedBytes === last.length) {
        const wanted = Math.max(chunk.length - at, this.bytes, MIN_BLOCK_BYTES);
        this.#blocks.push(new Uint8Array(Math.min(wanted, MAX_BLOCK_BYTES)));
        this.#usedBytes = 0;
        continue;
      }
      const part = chunk.subarray(at, at + last.length - this.#usedBytes);
      last.set(part, this.#usedBytes);
      this.#usedBytes += part.length;
      this.bytes += part.length;
      at += part.length;
    }
  }

  /** Returns the next bytes and releases them. There must be some. */
  next(): Uint8Array {
    const block = this.#blocks.shift() as Uint8Array;
    const bytes = this.#blocks.length === 0 ? block.subarray(0, this.#usedBytes) : block;
    this.bytes -= bytes.length;
    return bytes;
  }
}
