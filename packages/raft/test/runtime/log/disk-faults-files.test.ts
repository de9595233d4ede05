/** Disk faults in the identity file and the snapshots. Each test covers a row of docs/internals/disk-faults.md. */
import { describe, expect, test } from "vitest";
import type { SnapshotMetadata } from "../../../src/core/index.js";
import { openSnapshots, type SnapshotStore } from "../../../src/runtime/group/snapshots/snapshot-store.js";
import type { Disk, DiskFile } from "../../../src/runtime/ports.js";
import { type Identity, readIdentity, writeIdentity } from "../../../src/runtime/process/identity.js";
import { runSync } from "../../sim/crash-points/run-sync.js";
import { BytesDisk, methodsOf } from "./bytes-disk.js";
import { OWNER } from "./log-harness.js";

const IDENTITY: Identity = { ...OWNER, boot: 3, founders: [{ name: "b", incarnation: 5n }], joined: null };
const REMEDY =
  /Remove this member from the cluster, move its directory aside, and add the member again with an empty directory.*join option/;

function withIdentity(): BytesDisk {
  const disk = new BytesDisk();
  runSync(() => writeIdentity(disk, IDENTITY));
  return disk;
}

const read = (disk: Disk): Identity | null => runSync(() => readIdentity(disk));

function flip(bytes: Uint8Array, at: number, bit: number): void {
  bytes[at] = (bytes[at] ?? 0) ^ (1 << bit);
}

/** Wraps a disk so that reads of this file go through `spoil`. */
function withReads(disk: BytesDisk, path: string, spoil: (file: DiskFile) => DiskFile["read"]): Disk {
  return {
    ...methodsOf(disk),
    open: (name, mode, done) =>
      disk.open(name, mode, (error, file) => done(error, file === null || name !== path ? file : { ...file, read: spoil(file) })),
  };
}

const short =
  (file: DiskFile): DiskFile["read"] =>
  (at, length, done) =>
    file.read(at, length, (error, bytes) => done(error, bytes?.slice(0, -1) ?? null));

/** The number of significant bytes in a copy: magic, format, length, checksum and fields. */
function meaningful(bytes: Uint8Array): number {
  return 14 + new DataView(bytes.buffer, bytes.byteOffset).getUint32(6, true);
}

describe("the identity file", () => {
  test("D24 with any bit of one copy flipped is read from the other copy, and both are rewritten at the next start", () => {
    const whole = withIdentity().bytesOf("identity");
    const end = meaningful(whole);
    for (const copy of [0, 4096]) {
      for (let at = 0; at < end; at += 1) {
        const disk = withIdentity();
        flip(disk.bytesOf("identity"), copy + at, at % 8);
        // A flipped bit can make the format version look newer, but the other copy still has the current version.
        expect(read(disk), `byte ${at} of the copy at ${copy}`).toEqual(IDENTITY);
        runSync(() => writeIdentity(disk, IDENTITY));
        expect(Buffer.compare(disk.bytesOf("identity"), whole)).toBe(0);
      }
    }
  });

  test("D25 with both copies corrupt is rejected with a remedy, and left unchanged", () => {
    const end = meaningful(withIdentity().bytesOf("identity"));
    for (let at = 0; at < end; at += 1) {
      if (at === 4 || at === 5) continue;
      const disk = withIdentity();
      for (const copy of [0, 4096]) flip(disk.bytesOf("identity"), copy + at, at % 8);
      const before = disk.bytesOf("identity").slice();
      expect(() => read(disk)).toThrow(/is damaged in both copies/);
      expect(() => read(disk)).toThrow(REMEDY);
      expect(Buffer.compare(disk.bytesOf("identity"), before)).toBe(0);
    }
  });

  test("D7 with four-gigabyte length fields is rejected", () => {
    const disk = withIdentity();
    for (const copy of [0, 4096]) new DataView(disk.bytesOf("identity").buffer).setUint32(copy + 6, 0xffffffff, true);
    expect(() => read(disk)).toThrow(REMEDY);
  });

  test("D18 that exists without its content is never mistaken for a fresh directory", () => {
    for (const content of [new Uint8Array(0), new Uint8Array(8192), withIdentity().bytesOf("identity").slice(0, 20)]) {
      const disk = withIdentity();
      disk.files.set("identity", content);
      expect(() => read(disk)).toThrow(REMEDY);
    }
    // The first block alone holds a complete copy.
    const half = withIdentity();
    half.files.set("identity", half.bytesOf("identity").slice(0, 4096));
    expect(read(half)).toEqual(IDENTITY);
  });

  test("D11 reports a transient short read as a disk error, not as corruption", () => {
    const disk = withIdentity();
    expect(() => read(withReads(disk, "identity", short))).toThrow(/bytes at offset 0, but expected 8192; check the disk/);
    expect(() => read(withReads(disk, "identity", short))).not.toThrow(REMEDY);
    expect(read(disk)).toEqual(IDENTITY);
  });

  test("D17 is used in preference to a leftover temporary file", () => {
    for (const left of [new Uint8Array(0), new Uint8Array(9000).fill(7)]) {
      const disk = withIdentity();
      disk.files.set("identity.tmp", left);
      expect(read(disk)).toEqual(IDENTITY);
      const next = { ...IDENTITY, boot: 4 };
      runSync(() => writeIdentity(disk, next));
      expect(read(disk)).toEqual(next);
      expect([...disk.files.keys()]).toEqual(["identity"]);
    }
  });
});

// ---- Snapshots ----

function metadata(index: number): SnapshotMetadata {
  const members = [{ id: "a#1", name: "a", address: "a:1" }];
  return {
    lastIncludedIndex: index,
    lastIncludedTerm: 2,
    configuration: { voters: ["a#1"], votersOutgoing: [], learners: [], members, leases: false, staged: null },
    configurationIndex: 0,
  };
}

const pathOf = (index: number): string => `snapshots/${index.toString(16).padStart(16, "0")}-0000000000000002.snapshot`;
const CHUNKS = [new Uint8Array(90).fill(1), new Uint8Array(0), new Uint8Array(300).fill(2)];

function take(store: SnapshotStore, index: number): void {
  const outcome: { error: Error | null | undefined } = { error: undefined };
  const writing = store.begin(metadata(index));
  for (const chunk of CHUNKS) writing.add(chunk, () => undefined);
  writing.finish((error) => {
    outcome.error = error;
  });
  expect(outcome.error).toBeNull();
}

/** Two snapshots, at 10 and at 20. */
function withSnapshots(): { readonly disk: BytesDisk; readonly store: SnapshotStore } {
  const disk = new BytesDisk();
  const { store } = runSync(() => openSnapshots(disk, OWNER));
  take(store, 10);
  take(store, 20);
  return { disk, store };
}

interface Found {
  readonly newest: number | null;
  readonly damaged: number;
}

function inspect(disk: BytesDisk): Found {
  const { newest, damaged, cleanUp } = runSync(() => openSnapshots(disk, OWNER));
  const before = [...disk.files.keys()];
  runSync(cleanUp);
  expect(before.filter((path) => path.includes(".damaged"))).toEqual([]);
  return { newest: newest?.lastIncludedIndex ?? null, damaged: damaged.length };
}

describe("snapshot files", () => {
  test("D21 if any bit of the newest is flipped, it is set aside and the older one is used", () => {
    const { disk } = withSnapshots();
    const whole = disk.bytesOf(pathOf(20));
    const end = meaningful(whole);
    for (let at = 0; at < whole.length; at += 1) {
      // The bytes between the owner and the body are padding.
      if (at >= end && at < 4096) continue;
      const damaged = disk.copy();
      flip(damaged.bytesOf(pathOf(20)), at, at % 8);
      expect(inspect(damaged), `byte ${at}`).toEqual({ newest: 10, damaged: 1 });
      expect([...damaged.files.keys()].sort()).toEqual([pathOf(10), `${pathOf(20)}.damaged`]);
      // The next start reports no damage.
      expect(runSync(() => openSnapshots(damaged, OWNER)).damaged).toEqual([]);
    }
  });

  test("D21 the newest is not used if it is truncated anywhere, or has trailing bytes", () => {
    const { disk } = withSnapshots();
    const whole = disk.bytesOf(pathOf(20));
    for (let length = 0; length < whole.length; length += length < 4096 ? 101 : 1) {
      const cut = disk.copy();
      cut.files.set(pathOf(20), whole.slice(0, length));
      expect(inspect(cut), `${length} bytes`).toEqual({ newest: 10, damaged: 1 });
    }
    const longer = disk.copy();
    longer.files.set(pathOf(20), Uint8Array.of(...whole, 0));
    expect(inspect(longer)).toEqual({ newest: 10, damaged: 1 });
  });

  test("D8 a snapshot under another snapshot's name is not used", () => {
    const { disk } = withSnapshots();
    disk.files.set(pathOf(30), disk.bytesOf(pathOf(10)).slice());
    expect(inspect(disk)).toEqual({ newest: 20, damaged: 1 });
  });

  test("D7 a four-gigabyte value in any length field is rejected", () => {
    const { disk } = withSnapshots();
    const metadataLength = 4096 + 6;
    const firstChunk = 4096 + 14 + new DataView(disk.bytesOf(pathOf(20)).buffer).getUint32(metadataLength, true);
    for (const at of [6, metadataLength, firstChunk, firstChunk + 8 + 90]) {
      const damaged = disk.copy();
      // The second largest value, because the largest is the end marker.
      new DataView(damaged.bytesOf(pathOf(20)).buffer).setUint32(at, 0xfffffffe, true);
      expect(inspect(damaged), `the length at ${at}`).toEqual({ newest: 10, damaged: 1 });
    }
  });

  test("D11 a transient short read is a disk error, and the intact snapshot is not set aside", () => {
    const { disk } = withSnapshots();
    const files = [...disk.files.keys()];
    const open = (): unknown => runSync(() => openSnapshots(withReads(disk, pathOf(20), short), OWNER));
    expect(open).toThrow(/bytes at offset \d+, but expected \d+; check the disk and restart/);
    expect([...disk.files.keys()]).toEqual(files);
    expect(inspect(disk)).toEqual({ newest: 20, damaged: 0 });
  });

  test("D17 unfinished files are removed, and nothing else is", () => {
    const { disk } = withSnapshots();
    disk.files.set("snapshots/taking-1.tmp", new Uint8Array(5000));
    disk.files.set("snapshots/receiving-7.tmp", new Uint8Array(0));
    expect(inspect(disk)).toEqual({ newest: 20, damaged: 0 });
    expect([...disk.files.keys()].sort()).toEqual([pathOf(10), pathOf(20)]);
  });

  test("D12 a read error while a chunk is sent to a follower sends nothing, and a later attempt succeeds", () => {
    const { disk } = withSnapshots();
    let fails = true;
    const failing = withReads(disk, pathOf(20), (file) => (at, length, done) => {
      if (fails) return short(file)(at, length, done);
      file.read(at, length, done);
    });
    fails = false;
    const { store } = runSync(() => openSnapshots(failing, OWNER));
    const chunk = (): Uint8Array | null => {
      let given: Uint8Array | null = null;
      store.read({ index: 20, term: 2 }, 0, 64, (read) => {
        given = read?.data ?? null;
      });
      return given;
    };
    fails = true;
    expect(chunk()).toBeNull();
    fails = false;
    expect(chunk()).toEqual(disk.bytesOf(pathOf(20)).slice(4096, 4096 + 64));
    // Bit rot since it was verified.
    flip(disk.bytesOf(pathOf(20)), 4096 + 200, 3);
    expect(chunk()).toBeNull();
  });

  test("D16 running out of space at any step leaves the older snapshots intact, and the next attempt succeeds", () => {
    const counting = withSnapshots();
    counting.disk.operations.length = 0;
    take(counting.store, 30);
    const { length } = counting.disk.operations;
    expect(length).toBeGreaterThan(6);
    for (let fails = 0; fails < length; fails += 1) {
      const { disk, store } = withSnapshots();
      let left = fails;
      disk.before = () => {
        left -= 1;
        return left === -1 ? "ENOSPC" : null;
      };
      const outcome: { error: Error | null } = { error: null };
      const writing = store.begin(metadata(30));
      for (const chunk of CHUNKS) writing.add(chunk, () => undefined);
      writing.finish((error) => {
        outcome.error = error;
      });
      expect(outcome.error?.message).toContain("ENOSPC");
      take(store, 31);
      expect(runSync(() => openSnapshots(disk, OWNER)).newest?.lastIncludedIndex).toBe(31);
      expect([...disk.files.keys()].filter((path) => path.endsWith(".tmp"))).toEqual([]);
    }
  });
});
