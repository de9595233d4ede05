/**
 * The results of the commands that had a `key`. They are replicated and saved like the state, but user code cannot see them.
 * key-expiry.ts decides how long they stay.
 */
import type { ByteReader, ByteWriter } from "../../core/bytes.js";

export interface StoredKey {
  /** The key and the name of its command. */
  readonly id: string;
  /** The key clock when the command ran, or the key was last stored again, in milliseconds. */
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
  bytes = 0;
  #byId: Map<string, StoredKey> | null = null;
  /** Oldest first, from `#head` on. A key that was stored again is here twice, and only its later record counts. */
  #queue: (StoredKey | undefined)[] = [];
  #head = 0;

  get size(): number {
    return this.#byId?.size ?? 0;
  }

  /** No key is older. Infinity if there is none. */
  get oldestAt(): number {
    return this.#queue[this.#head]?.at ?? Number.POSITIVE_INFINITY;
  }

  get newest(): StoredKey | undefined {
    return this.#queue.at(-1);
  }

  get(id: string): StoredKey | undefined {
    return this.#byId?.get(id);
  }

  /** Oldest first. */
  all(): StoredKey[] {
    return this.before(Number.POSITIVE_INFINITY);
  }

  before(cutoff: number): StoredKey[] {
    const queue = this.#queue as StoredKey[];
    let end = this.#head;
    while (end < queue.length && (queue[end] as StoredKey).at < cutoff) end += 1;
    const keys = queue.slice(this.#head, end);
    return queue.length - this.#head === this.size ? keys : keys.filter((key) => this.get(key.id) === key);
  }

  /** No key may be newer than this one. */
  add(key: StoredKey): void {
    this.#byId ??= new Map();
    const earlier = this.#byId.get(key.id);
    this.#byId.set(key.id, key);
    this.#queue.push(key);
    this.bytes += bytesOfKey(key) - (earlier === undefined ? 0 : bytesOfKey(earlier));
  }

  dropOldest(): void {
    const key = this.#queue[this.#head];
    if (key === undefined) return;
    if (this.#byId?.get(key.id) === key) {
      this.#byId.delete(key.id);
      this.bytes -= bytesOfKey(key);
    }
    this.#queue[this.#head++] = undefined;
    if (2 * this.#head < this.#queue.length) return;
    this.#queue = this.#queue.slice(this.#head);
    this.#head = 0;
  }

  /** Drops the keys from before `cutoff`. */
  sweep(cutoff: number): void {
    while (this.oldestAt < cutoff) this.dropOldest();
  }
}
