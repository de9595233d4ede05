/**
 * A minimal transactional key-value store in one file, for an on-disk state machine.
 *
 * Each transaction is appended as one record (length u32, crc32 u32, changes). A record that was torn by a crash is discarded at
 * startup. Only the keys and their file offsets are kept in memory. To compact the file or replace its contents, a new file is
 * written, synced and renamed over the old one.
 *
 * In production, use a real database. It only needs to store your data and the node's records in one transaction.
 */
import { closeSync, fdatasync, fstatSync, fsyncSync, openSync, readSync, renameSync, writeSync } from "node:fs";
import { dirname } from "node:path";
import { crc32 } from "node:zlib";

const HEADER_BYTES = 8;
const CHANGE_BYTES = 8;
const REMOVED = 0xffffffff;
const REWRITE_BYTES = 1024 * 1024;

interface Extent {
  readonly at: number;
  readonly length: number;
}

/** A key and its new value. A null value deletes the key. */
export type Change = readonly [key: string, value: Uint8Array | null];

function readAt(file: number, { at, length }: Extent): Buffer {
  const bytes = Buffer.alloc(length);
  if (readSync(file, bytes, 0, length, at) !== length) throw new Error("the file is shorter than it was");
  return bytes;
}

function encode(changes: readonly Change[]): Buffer {
  const parts: Buffer[] = [Buffer.alloc(HEADER_BYTES)];
  for (const [key, value] of changes) {
    const name = Buffer.from(key);
    const head = Buffer.alloc(CHANGE_BYTES);
    head.writeUInt32LE(name.length, 0);
    head.writeUInt32LE(value === null ? REMOVED : value.length, 4);
    parts.push(head, name, Buffer.from(value ?? []));
  }
  const record = Buffer.concat(parts);
  record.writeUInt32LE(record.length - HEADER_BYTES, 0);
  record.writeUInt32LE(crc32(record.subarray(HEADER_BYTES)), 4);
  return record;
}

export class TransactionFile {
  readonly #path: string;
  #file: number;
  #end = 0;
  readonly #extents = new Map<string, Extent>();

  constructor(path: string) {
    this.#path = path;
    this.#file = openSync(path, "a+");
    const { size } = fstatSync(this.#file);
    for (;;) {
      const header = size - this.#end < HEADER_BYTES ? null : readAt(this.#file, { at: this.#end, length: HEADER_BYTES });
      const length = header?.readUInt32LE(0) ?? 0;
      if (header === null || length > size - this.#end - HEADER_BYTES) break;
      const record = readAt(this.#file, { at: this.#end + HEADER_BYTES, length });
      if (crc32(record) !== header.readUInt32LE(4)) break;
      this.#index(record, this.#end + HEADER_BYTES);
      this.#end += HEADER_BYTES + length;
    }
    // The rest of the file is a torn record. Remove it, so that new records are not appended after it.
    if (this.#end < size) this.#rewrite(this.frozen());
  }

  #index(record: Buffer, start: number): void {
    for (let at = 0; at < record.length; ) {
      const keyLength = record.readUInt32LE(at);
      const valueLength = record.readUInt32LE(at + 4);
      const key = record.toString("utf8", at + CHANGE_BYTES, at + CHANGE_BYTES + keyLength);
      at += CHANGE_BYTES + keyLength;
      if (valueLength === REMOVED) this.#extents.delete(key);
      else this.#extents.set(key, { at: start + at, length: valueLength });
      if (valueLength !== REMOVED) at += valueLength;
    }
  }

  get(key: string): Buffer | null {
    const extent = this.#extents.get(key);
    return extent === undefined ? null : readAt(this.#file, extent);
  }

  /** Returns a point-in-time view of all entries, which later writes do not affect. */
  frozen(): Iterable<readonly [string, Buffer]> {
    const extents = [...this.#extents];
    // A separate descriptor keeps this version readable even if the file is replaced.
    const file = openSync(this.#path, "r");
    return (function* () {
      try {
        for (const [key, extent] of extents) yield [key, readAt(file, extent)] as const;
      } finally {
        closeSync(file);
      }
    })();
  }

  /** Applies the changes atomically. */
  write(changes: readonly Change[]): void {
    const record = encode(changes);
    if (writeSync(this.#file, record) !== record.length) throw new Error("the file took a part of a transaction only");
    this.#index(record.subarray(HEADER_BYTES), this.#end + HEADER_BYTES);
    this.#end += record.length;
  }

  /** Atomically replaces all entries. */
  replace(entries: Iterable<Change>): void {
    this.#rewrite(entries);
  }

  #rewrite(entries: Iterable<Change>): void {
    const aside = `${this.#path}.new`;
    const file = openSync(aside, "w+");
    // The new contents take effect atomically with the rename.
    const record = encode([...entries]);
    writeSync(file, record);
    fsyncSync(file);
    closeSync(file);
    renameSync(aside, this.#path);
    const folder = openSync(dirname(this.#path), "r");
    fsyncSync(folder);
    closeSync(folder);
    closeSync(this.#file);
    this.#file = openSync(this.#path, "a+");
    this.#extents.clear();
    this.#index(record.subarray(HEADER_BYTES), HEADER_BYTES);
    this.#end = record.length;
  }

  /** Makes all earlier writes durable, and compacts the file if most of it is obsolete. */
  sync(done: (error: Error | null) => void): void {
    const live = [...this.#extents.values()].reduce((sum, { length }) => sum + length, 0);
    if (this.#end > REWRITE_BYTES && this.#end > 4 * live) {
      this.#rewrite(this.frozen());
      return done(null);
    }
    fdatasync(this.#file, done);
  }

  close(): void {
    closeSync(this.#file);
  }
}
