/**
 * The results of the commands that had a `key`. They are replicated and saved like the state, but user code cannot see them.
 *
 * The table has a clock of its own, which only entries advance. A leader continues it from the latest entry by its monotonic clock, so
 * it pauses without a leader and across a restore, and no wall clock can make a key expire early.
 */
import type { ByteReader, ByteWriter } from "../../core/bytes.js";

export interface StoredKey {
  /** The key and the name of its command. */
  readonly id: string;
  /** The table's time when the command ran, in milliseconds. */
  readonly at: number;
  readonly digest: number;
  /** The encoded result, with one character per byte. An array of bytes would take several times as much memory. */
  readonly result: string;
}

/** Roughly what a key costs in memory besides its text and its result. */
const OVERHEAD_BYTES = 232;
const FIELD_BYTES = 24;

export function bytesOfKey({ id, result }: Pick<StoredKey, "id" | "result">): number {
  return OVERHEAD_BYTES + id.length + result.length;
}

export function encodedLengthOf({ id, result }: StoredKey): number {
  return FIELD_BYTES + Buffer.byteLength(id) + result.length;
}

export function writeKey(writer: ByteWriter, { id, at, digest, result }: StoredKey): void {
  writer.u64(at);
  writer.u64(digest);
  writer.blob(Buffer.from(id));
  writer.blob(Buffer.from(result, "latin1"));
}

export function readKey(reader: ByteReader): StoredKey {
  const [at, digest] = [reader.u64(), reader.u64()];
  return { id: textOf(reader.blob(), "utf8"), at, digest, result: textOf(reader.blob(), "latin1") };
}

export function textOf({ buffer, byteOffset, length }: Uint8Array, encoding: "utf8" | "latin1"): string {
  return Buffer.from(buffer, byteOffset, length).toString(encoding);
}

export class KeyTable {
  time = 0;
  bytes = 0;
  /** How many keys this instance has ever added. */
  added = 0;
  #byId: Map<string, StoredKey> | null = null;
  /** Oldest first, from `#head` on. A key that has expired and was used again is here twice. */
  #queue: (StoredKey | undefined)[] = [];
  #head = 0;

  get oldest(): StoredKey | undefined {
    return this.#queue[this.#head];
  }

  get newest(): StoredKey | undefined {
    return this.#queue.at(-1);
  }

  get(id: string): StoredKey | undefined {
    return this.#byId?.get(id);
  }

  all(): StoredKey[] {
    return this.#queue.slice(this.#head) as StoredKey[];
  }

  add(key: StoredKey): void {
    this.#byId ??= new Map();
    this.#byId.set(key.id, key);
    this.#queue.push(key);
    this.added += 1;
    this.bytes += bytesOfKey(key);
    this.time = Math.max(this.time, key.at);
  }

  dropOldest(): void {
    const key = this.oldest;
    if (key === undefined) return;
    if (this.#byId?.get(key.id) === key) this.#byId.delete(key.id);
    this.bytes -= bytesOfKey(key);
    this.#queue[this.#head++] = undefined;
    if (2 * this.#head < this.#queue.length) return;
    this.#queue = this.#queue.slice(this.#head);
    this.#head = 0;
  }

  /** Advances the clock, and drops the keys from before `cutoff`. */
  sweep(time: number, cutoff: number): void {
    this.time = Math.max(this.time, time);
    while ((this.oldest?.at ?? cutoff) < cutoff) this.dropOldest();
  }
}
