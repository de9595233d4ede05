/**
 * Disk faults in the log: the rows of docs/internals/disk-faults.md that log.slow.test.ts does not cover. Each title starts with
 * the ID of its row.
 */
import { describe, expect, test } from "vitest";
import { crc32c } from "../../../src/runtime/crc32c.js";
import { LogDamage } from "../../../src/runtime/log/recovery.js";
import { segmentPath } from "../../../src/runtime/log/segment.js";
import type { Disk, DiskErrorCode } from "../../../src/runtime/ports.js";
import { RecordingDisk } from "../../sim/crash-points/recording-disk.js";
import { BytesDisk, methodsOf } from "./bytes-disk.js";
import {
  entry,
  honest,
  type Opened,
  open,
  refused,
  SECTOR,
  SEGMENT_BYTES,
  state,
  THREE,
  terms,
  threeBatches,
} from "./log-harness.js";

const WHOLE = "1:1 2:1 3:1 4:2 5:2";

const contents = (disk: BytesDisk): Map<string, Uint8Array> =>
  new Map([...disk.files].map(([path, bytes]) => [path, bytes.slice()]));

/** The offsets of a batch's records, found by their magic numbers. */
function records(bytes: Uint8Array, from: number, to: number): number[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const found: number[] = [];
  for (let at = from; at + 64 <= to; at += 8) if (view.getUint32(at, true) === 0x4c455251) found.push(at);
  return found;
}

describe("D3 the end of a segment", () => {
  test("D3 may be zeros without data loss, because the file was preallocated", () => {
    const { disk, path, ends } = threeBatches();
    disk.bytesOf(path).fill(0, ends[2]);
    const log = open(disk);
    expect([terms(log.found.entries), log.torn]).toEqual(["1:1 2:1 3:1", false]);
    log.append(state(2), [entry(4, 2)]);
    expect(terms(open(disk).found.entries)).toBe("1:1 2:1 3:1 4:2");
  });

  test("D3 counts as corrupt if it is missing, because no crash can shorten a preallocated file", () => {
    const { disk, path, ends } = threeBatches();
    for (const length of [
      ends[2] ?? 0,
      (ends[2] ?? 0) + 100,
      (ends[2] ?? 0) + SECTOR,
      (ends[3] ?? 0) - SECTOR,
      (ends[1] ?? 0) + 70,
    ]) {
      const cut = disk.copy();
      cut.files.set(path, disk.bytesOf(path).slice(0, length));
      refused(cut, `cut at ${length}`);
    }
  });
});

test("D6 a flipped bit in a last batch that contains a sector of zeros is not mistaken for a torn write", () => {
  const { disk, path, ends } = threeBatches([entry(4, 2, new Uint8Array(5000)), entry(5, 2, new Uint8Array(700))]);
  expect(terms(open(disk.copy()).found.entries)).toBe(WHOLE);
  for (const at of records(disk.bytesOf(path), ends[2] ?? 0, ends[3] ?? 0).slice(1, 3)) {
    for (const offset of [5, 64, 300, 600]) {
      const damaged = disk.copy();
      const bytes = damaged.bytesOf(path);
      bytes[at + offset] = (bytes[at + offset] ?? 0) ^ 8;
      const truth = {
        ...THREE,
        entries: [...THREE.entries.slice(0, 3), entry(4, 2, new Uint8Array(5000)), entry(5, 2, new Uint8Array(700))],
      };
      expect(honest(damaged, truth, `byte ${offset} of the record at ${at}`)).toBe("recovering");
    }
  }
});

test("D6 a flipped bit is not mistaken for a torn write if the last command ends in a sector of zeros", () => {
  for (let length = 100; length < 700; length += 7) {
    const last = entry(5, 2, new Uint8Array(length).fill(7, 0, 90));
    const { disk, path, ends } = threeBatches([entry(4, 2), last]);
    const at = records(disk.bytesOf(path), ends[2] ?? 0, ends[3] ?? 0)[2] ?? 0;
    disk.bytesOf(path)[at + 64] = (disk.bytesOf(path)[at + 64] ?? 0) ^ 4;
    const truth = { ...THREE, entries: [...THREE.entries.slice(0, 3), entry(4, 2), last] };
    expect(honest(disk, truth, `a command of ${length} bytes`)).toBe("recovering");
  }
});

describe("D7 a corrupt length field", () => {
  test("D7 is detected in any record, in the middle of the log and at its end", () => {
    const { disk, path, ends } = threeBatches();
    const offsets = records(disk.bytesOf(path), ends[0] ?? 0, ends[3] ?? 0);
    expect(offsets.length).toBe(11);
    for (const at of offsets) {
      for (let bit = 0; bit < 32; bit += 1) {
        const damaged = disk.copy();
        const bytes = damaged.bytesOf(path);
        const byte = at + 12 + (bit >> 3);
        bytes[byte] = (bytes[byte] ?? 0) ^ (1 << (bit & 7));
        expect(honest(damaged, THREE, `bit ${bit} of the length at ${at}`)).not.toBe("refused");
      }
    }
  });

  test("D7 of four gigabytes with a valid checksum causes no allocation of that size", () => {
    const { disk, path, ends } = threeBatches();
    const bytes = disk.bytesOf(path);
    const [at = 0] = records(bytes, ends[1] ?? 0, ends[2] ?? 0);
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    view.setUint32(at + 12, 0xffffffff, true);
    view.setUint32(at + 4, crc32c(bytes, at + 8, at + 64), true);
    expect(honest(disk, THREE, "a record")).not.toBe("refused");
  });

  test("D7 is detected in a segment header, as is a corrupt group count", () => {
    const { disk, path } = threeBatches();
    const length = disk.copy();
    new DataView(length.bytesOf(path).buffer).setUint32(6, 0xffffffff, true);
    refused(length, "the length");
    const count = disk.copy();
    const bytes = count.bytesOf(path);
    const view = new DataView(bytes.buffer);
    // The group count follows the cluster ID, the name "a", the incarnation, four numbers and a checksum.
    view.setUint32(14 + 16 + 3 + 8 + 32 + 4, 0xfffffff0, true);
    view.setUint32(10, crc32c(bytes, 14, 14 + view.getUint32(6, true)), true);
    refused(count, "the number of groups");
  });
});

describe("D8 D9 D10 misdirected, lost and duplicated writes", () => {
  test("D8 a batch from another segment is detected", () => {
    const disk = new BytesDisk();
    open(disk).append(state(1), [entry(1, 1)]);
    const log = open(disk);
    log.append(state(1), [entry(2, 1)]);
    log.append(state(1), [entry(3, 1)]);
    const from = disk.bytesOf(segmentPath(1));
    disk.bytesOf(segmentPath(2)).set(from.subarray(4096, 4096 + 2 * 4096), 4096);
    const truth = { ...THREE, hardState: state(1), entries: [entry(1, 1), entry(2, 1), entry(3, 1)] };
    expect(honest(disk, truth, "another segment's batch")).toBe("recovering");
  });

  test("D9 a missing batch is detected if a later batch was written", () => {
    const { disk, path, ends } = threeBatches();
    disk.bytesOf(path).fill(0, ends[0], ends[1]);
    expect(honest(disk, THREE, "the first of three")).toBe("recovering");
  });

  test("D9 a missing last batch is undetectable, and the log ends before it", () => {
    const { disk, path, ends } = threeBatches();
    disk.bytesOf(path).fill(0, ends[2], ends[3]);
    const log = open(disk);
    expect([terms(log.found.entries), log.torn]).toEqual(["1:1 2:1 3:1", false]);
  });

  test("D10 a duplicated batch is detected", () => {
    const { disk, path, ends } = threeBatches();
    const [first = 0, second = 0, third = 0, end = 0] = ends;
    for (const [from, to] of [
      [third, end],
      [first, second],
    ] as const) {
      const twice = disk.copy();
      twice.bytesOf(path).copyWithin(end, from, to);
      refused(twice, `the batch at ${from}`);
    }
  });
});

/** Reads of `path` that touch `position` are one byte short, as long as `isShort` says so. */
function shortReads(disk: BytesDisk, path: string, position: number, isShort: () => boolean): Disk {
  return {
    ...methodsOf(disk),
    open: (name, mode, done) =>
      disk.open(name, mode, (error, file) => {
        if (file === null || name !== path) return done(error, file);
        done(error, {
          ...file,
          read: (at, length, read) =>
            file.read(at, length, (readError, bytes) =>
              read(readError, isShort() && at <= position && position < at + length ? (bytes?.slice(0, -1) ?? null) : bytes),
            ),
        });
      }),
  };
}

test("D11 a transient short read of a header or batch is not treated as corruption, and the next start reads everything", () => {
  const { disk, path, ends } = threeBatches();
  const before = contents(disk);
  for (const position of [10, ends[1] ?? 0, disk.bytesOf(path).length - 1]) {
    let isShort = true;
    const short = shortReads(disk, path, position, () => isShort);
    expect(() => open(short)).toThrow(/bytes at offset \d+, but expected \d+; check the disk and restart/);
    expect(() => open(short)).not.toThrow(LogDamage);
    expect(contents(disk)).toEqual(before);
    isShort = false;
    expect(terms(open(shortReads(disk.copy(), path, position, () => isShort)).found.entries)).toBe(WHOLE);
  }
});

test("D15 data that a restarted process read from the cache after a failed sync survives a power loss", () => {
  const { disk: cache, path, ends } = threeBatches();
  // The third batch is only in the page cache, and is marked clean, so no later sync writes it.
  const onDisk = cache.bytesOf(path).slice();
  onDisk.fill(0, ends[2]);
  const log = open(cache);
  expect(terms(log.found.entries)).toBe(WHOLE);
  log.append(state(3, "c#2", 5), []);
  cache.files.set(path, onDisk);
  const { found } = open(cache);
  expect([terms(found.entries), found.hardState]).toEqual([WHOLE, state(3, "c#2", 5)]);
});

/** Writes batches across two segment switches, with one failing operation. Returns what was reported as durable. */
function throughSwitches(disk: BytesDisk, log: Opened): { readonly written: number; readonly durable: number } {
  let written = 0;
  while (written < 40 && log.errors.length === 0) {
    written += 1;
    log.append(state(1), [entry(written, 1, new Uint8Array(4000).fill(written))]);
  }
  disk.before = () => null;
  // Space is available again, so the pending write is retried.
  for (let timer = log.clock.timers.shift(); timer !== undefined; timer = log.clock.timers.shift()) timer();
  return { written, durable: log.durable.at(-1) ?? 0 };
}

describe("D16 running out of space at any operation of a segment switch", () => {
  test.each([
    ["a single failure", 1],
    ["a failure that also hits the next operation, which may be the cleanup,", 2],
  ])("D16 %s either waits for space or fails the log, and loses no durable data", (_how, times) => {
    const counting = new BytesDisk();
    const first = open(counting);
    counting.operations.length = 0;
    throughSwitches(counting, first);
    const operations = counting.operations.slice();
    expect(operations.filter(({ kind }) => kind === "rename").length).toBeGreaterThan(2);
    const ends: string[] = [];
    for (let fails = 0; fails < operations.length; fails += 1) {
      const disk = new BytesDisk();
      const log = open(disk);
      let left = fails;
      disk.before = () => {
        left -= 1;
        return left < 0 && left >= -times ? "ENOSPC" : null;
      };
      const { written, durable } = throughSwitches(disk, log);
      const { found } = open(disk);
      const at = `${operations[fails]?.kind ?? ""} ${operations[fails]?.path ?? ""}`;
      expect(found.entries.length, at).toBeGreaterThanOrEqual(durable);
      const isFatal = log.errors.some((error) => error.includes("fatal"));
      if (!isFatal) expect([durable, found.entries.length], at).toEqual([written, written]);
      if (isFatal) ends.push(at);
    }
    // Only a failed sync of written data is never retried.
    expect([...new Set(ends.map((end) => end.replace(/[0-9a-f]{16}/, "…")))]).toEqual(["sync log/….segment"]);
  });
});

describe("D30 a file system that became read-only", () => {
  test("D30 fails an open log permanently, without retries", () => {
    const disk = new BytesDisk();
    const log = open(disk);
    log.append(state(1), [entry(1, 1)]);
    disk.before = () => "EROFS";
    log.append(state(1), [entry(2, 1)]);
    disk.before = () => null;
    log.append(state(1), [entry(3, 1)]);
    expect([log.durable, log.errors, log.clock.timers]).toEqual([[1], ["EROFS fatal"], []]);
  });

  test("D30 fails a start, and nothing is changed", () => {
    const { disk } = threeBatches();
    const before = contents(disk);
    const codes: DiskErrorCode[] = ["EROFS", "EACCES"];
    for (const code of codes) {
      disk.before = ({ kind }) => (kind === "makeDirectory" ? null : code);
      expect(() => open(disk)).toThrow(code);
      expect(contents(disk)).toEqual(before);
    }
  });
});

test("starting a segment while the next one is due to be prepared uses one temporary file, not two that conflict", () => {
  // Syncs and opens are delayed, and two pending opens complete in reverse order.
  const waiting: (() => void)[] = [];
  let isSlow = false;
  const disk = new RecordingDisk<never>(undefined, (operation, _path, complete) => {
    if (isSlow && operation === "open") waiting.unshift(complete);
    else if (isSlow && operation === "sync") waiting.push(complete);
    else complete();
  });
  const log = open(disk.mount());
  // The first write fills over half a segment. The second does not fit, and waits while the first is synced.
  const large = (index: number): void => log.append(state(1), [entry(index, 1, new Uint8Array(SEGMENT_BYTES * 0.6).fill(index))]);
  isSlow = true;
  large(1);
  large(2);
  for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) next();
  expect(log.errors).toEqual([]);
  expect(log.durable.at(-1)).toBe(2);
  isSlow = false;
  expect(terms(open(disk.mount()).found.entries)).toBe("1:1 2:1");
});
