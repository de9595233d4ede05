/** The bbolt reader and writer. test/compatibility/migration checks both against etcd's own programs. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { type BoltEntry, Meta, metaChecksum, PageFlag } from "../../../src/store/etcd-snapshot/bolt-format.js";
import { EtcdSnapshotError } from "../../../src/store/etcd-snapshot/index.js";
import { type Contents, read, readerOf, write } from "./files.js";

const PAGE = 4096;

function entry(number: number, keyBytes: number, valueBytes: number): BoltEntry {
  const key = Buffer.alloc(keyBytes, "k");
  key.writeUInt32BE(number);
  return { key, value: Buffer.alloc(valueBytes, `${number},`) };
}

function entries(count: number, keyBytes: number, valueBytes: number): BoltEntry[] {
  return Array.from({ length: count }, (_, number) => entry(number, keyBytes, valueBytes));
}

function flat(contents: Contents): readonly string[] {
  const latin1 = (bytes: Uint8Array): string => Buffer.from(bytes).toString("latin1");
  return Object.entries(contents)
    .flatMap(([name, all]) => [name, ...all.map(({ key, value }, index) => `${name}/${index}/${latin1(key)}=${latin1(value)}`)])
    .sort();
}

/** The offsets of the nodes with a flag. */
function nodes(file: Buffer, flag: number): number[] {
  const found: number[] = [];
  for (let at = 3 * PAGE; at < file.length; at += (1 + file.readUInt32LE(at + 12)) * PAGE)
    if (file.readUInt16LE(at + 8) === flag) found.push(at);
  return found;
}

function changeMeta(file: Buffer, page: number, field: number, value: bigint): void {
  file.writeBigUInt64LE(value, page * PAGE + field);
  file.writeBigUInt64LE(metaChecksum(file.subarray(page * PAGE)), page * PAGE + Meta.checksum);
}

describe("a file that was written", () => {
  test("is read back, with any sizes of keys and values", async () => {
    const size = fc.oneof(fc.nat(40), fc.integer({ min: PAGE - 100, max: PAGE + 20 }), fc.nat(5 * PAGE));
    const bucket = fc
      .array(fc.tuple(size, size), { maxLength: 40, size: "max" })
      .map((sizes) => sizes.map(([key, value], number) => entry(number, 4 + key, value)));
    const property = fc.property(fc.dictionary(fc.stringMatching(/^[a-zA-Z]{1,9}$/), bucket, { maxKeys: 3 }), (contents) => {
      expect(flat(read(write(contents))).join()).toBe(flat(contents).join());
    });
    await fc.assert(property, { seed: 1, numRuns: 40 });
  });

  test("has no branch with a single child, on which bbolt would panic after a deletion", () => {
    for (let count = 5; count < 100; count += 1) {
      const file = write({ key: entries(count, 1000, 0) });
      const children = nodes(file, PageFlag.branch).map((at) => file.readUInt16LE(at + 10));
      expect(Math.min(...children)).toBeGreaterThan(1);
      expect(read(file)["key"]).toHaveLength(count);
    }
  });
});

describe("a corrupt file", () => {
  const intact = write({ key: entries(60, 500, 200), meta: entries(2, 8, 8) });
  const [branch = 0] = nodes(intact, PageFlag.branch);
  const [leaf = 0] = nodes(intact, PageFlag.leaf);
  const child = (index: number): number => branch + 16 + 16 * index + 8;

  test.each<[string, (file: Buffer) => unknown, string]>([
    ["a branch that contains itself", (file) => file.writeUInt32LE(branch / PAGE, child(0)), "is referenced twice"],
    ["a leaf with two parents", (file) => file.writeUInt32LE(leaf / PAGE, child(1)), "is referenced twice"],
    ["a child beyond the end", (file) => file.writeBigUInt64LE(2n ** 63n, child(0)), "but has only"],
    ["a meta page as a child", (file) => file.writeUInt32LE(1, child(0)), "it refers to page 1"],
    ["the freelist as a child", (file) => file.writeUInt32LE(2, child(0)), "neither a branch nor a leaf"],
    ["children in the wrong order", (file) => file.writeUInt32LE(0xff, leaf + 16 + file.readUInt32LE(leaf + 20)), "out of order"],
    ["a branch that lost a child", (file) => file.writeUInt16LE(1, branch + 10), "claims 1 elements"],
    ["a leaf that lost an element", (file) => file.writeUInt16LE(1, leaf + 10), "impossible position"],
    ["a leaf that lost all elements", (file) => file.writeUInt16LE(0, leaf + 10), "is an empty leaf"],
    ["too many elements", (file) => file.writeUInt16LE(0xffff, leaf + 10), "claims 65535 elements"],
    ["an absurd page length", (file) => file.writeUInt32LE(0xffff_ffff, leaf + 12), "claims a length of 17592186044416"],
    ["an absurd value length", (file) => file.writeUInt32LE(0xffff_ffff, leaf + 28), "impossible position or length"],
    ["a zeroed page", (file) => file.fill(0, leaf, leaf + PAGE), "has the header of another page"],
    ["an absurd number of pages", (file) => changeMeta(file, 1, Meta.pages, 2n ** 60n), "is truncated"],
    [
      "two bad meta checksums",
      (file) => [0, PAGE].map((at) => file.writeUInt8(9, at + Meta.root + 1)),
      "neither of its two meta",
    ],
    ["the other byte order", (file) => [0, PAGE].map((at) => file.subarray(at + 16, at + 20).reverse()), "big-endian"],
  ])("is refused with %s", (_name, damage, message) => {
    const file = Buffer.from(intact);
    damage(file);
    expect(() => read(file)).toThrow(message);
  });

  test("is refused wherever it is truncated", () => {
    for (let length = 0; length < intact.length; length += length < 100 ? 1 : 1021)
      expect(() => read(intact.subarray(0, length))).toThrow(EtcdSnapshotError);
  });

  test("is read through the other meta page if one is damaged", () => {
    for (const page of [0, 1]) {
      const file = Buffer.from(intact).fill(0, page * PAGE, (page + 1) * PAGE);
      expect(readerOf(file).hasDamagedMeta).toBe(true);
      expect(flat(read(file))).toEqual(flat(read(intact)));
    }
  });

  test("never causes another error, and never loses an entry unnoticed", async () => {
    const starts = [...nodes(intact, PageFlag.branch), ...nodes(intact, PageFlag.leaf)];
    const change = fc.tuple(fc.constantFrom(...starts), fc.nat(100), fc.nat(255));
    const property = fc.property(fc.array(change, { minLength: 1, maxLength: 3 }), (changes) => {
      const file = Buffer.from(intact);
      for (const [start, offset, byte] of changes) file[start + offset] = byte;
      let count: number;
      try {
        count = Object.values(read(file)).flat().length;
      } catch (error) {
        if (error instanceof EtcdSnapshotError) return;
        throw error;
      }
      expect(count).toBe(62);
    });
    await fc.assert(property, { seed: 1, numRuns: 1500 });
  });
});

test("the meta page with the higher transaction ID is the current one", () => {
  const file = write({ key: entries(1, 8, 8) });
  changeMeta(file, 0, Meta.root, 2n);
  expect(readerOf(file).bucketNames).toEqual(["key"]);
  changeMeta(file, 0, Meta.transaction, 2n);
  expect(() => readerOf(file)).toThrow("page 2 is neither a branch nor a leaf");
});
