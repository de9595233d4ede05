/** bbolt files in memory. */
import type { BoltEntry } from "../../../src/store/etcd-snapshot/bolt-format.js";
import { planningBoltFile } from "../../../src/store/etcd-snapshot/bolt-writer.js";
import { type BoltFile, BoltReader } from "../../../src/store/etcd-snapshot/index.js";
import { inOneGo } from "../../../src/store/index.js";

export type Contents = Record<string, readonly BoltEntry[]>;

export function bytesOf(file: BoltFile): Buffer {
  return Buffer.concat([...file.chunks()]);
}

export function write(contents: Contents): Buffer {
  const buckets = Object.fromEntries(Object.entries(contents).map(([name, entries]) => [name, () => entries]));
  return bytesOf(inOneGo(planningBoltFile(buckets)));
}

/** A read beyond the end throws a RangeError, which no test expects. */
export function readerOf(file: Buffer): BoltReader {
  const read = (position: number, length: number): Uint8Array => {
    if (position + length > file.length) throw new RangeError(`a read of ${length} bytes at ${position}`);
    return new Uint8Array(file.buffer, file.byteOffset + position, length);
  };
  return new BoltReader({ size: file.length, read });
}

export function read(file: Buffer): Contents {
  const reader = readerOf(file);
  return Object.fromEntries(reader.bucketNames.map((name) => [name, [...reader.entries(name)]]));
}
