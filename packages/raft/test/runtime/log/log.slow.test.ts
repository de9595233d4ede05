/** The write-ahead log: reading back what was written, and the handling of every kind of damage. */
import { describe, expect, test } from "vitest";
import type { Entry } from "../../../src/core/index.js";
import { crc32c } from "../../../src/runtime/crc32c.js";
import type { RecoveredGroup } from "../../../src/runtime/log/group-log.js";
import {
  isZero,
  RECORD_HEADER_BYTES,
  RecordType,
  RecordWriter,
  readHeader,
  readPayload,
} from "../../../src/runtime/log/record.js";
import { decodeSegmentHeader, encodeSegmentHeader, segmentPath } from "../../../src/runtime/log/segment.js";
import { BytesDisk } from "./bytes-disk.js";
import {
  EMPTY,
  entry,
  honest,
  type Opened,
  OWNER,
  open,
  refused,
  SECTOR,
  SEGMENT_BYTES,
  state,
  THREE,
  terms,
  threeBatches,
  type Verdict,
} from "./log-harness.js";

/** A digest of the whole recovered state, which is quick to compare. */
const digest = ({ hardState, start, entries }: RecoveredGroup): string =>
  JSON.stringify([
    hardState,
    start,
    entries.map(({ index, term, type, data }) => [index, term, type, data.length, crc32c(data)]),
  ]);

test("the zero check finds a nonzero byte at any position, and ignores bytes outside its range", () => {
  for (const offset of [0, 1, 2, 3]) {
    const bytes = new Uint8Array(new ArrayBuffer(1100), offset, 1090);
    bytes[0] = 1;
    bytes[1089] = 1;
    expect(isZero(bytes, 1, 1089)).toBe(true);
    for (let at = 1; at < 1089; at += 1) {
      bytes[at] = 128;
      expect(isZero(bytes, 1, 1089), `byte ${at} at offset ${offset}`).toBe(false);
      bytes[at] = 0;
    }
  }
});

describe("writing and reading back", () => {
  test("a fresh log is empty, and stays empty across restarts", () => {
    const disk = new BytesDisk();
    for (let start = 0; start < 3; start += 1) {
      const log = open(disk);
      expect(log.found).toEqual(EMPTY);
      expect(log.torn).toBe(false);
    }
  });

  test("a crash-looping process does not fill the disk, and one that writes soon gets full-size segments", () => {
    const disk = new BytesDisk();
    const defaultSize = 8 * 1024 * 1024;
    const sizes = (): readonly number[] =>
      [...disk.files].filter(([path]) => path.endsWith(".segment")).map(([, { length }]) => length);
    for (let start = 1; start <= 10; start += 1) open(disk, OWNER, defaultSize).append(state(start), [entry(start, start)]);
    expect(sizes().reduce((sum, size) => sum + size, 0)).toBeLessThan(defaultSize / 2);
    const log = open(disk, OWNER, defaultSize);
    for (let index = 11; index < 30; index += 1) log.append(state(10), [entry(index, 10, new Uint8Array(500_000))]);
    expect(sizes().at(-1)).toBe(defaultSize);
    expect(open(disk, OWNER, defaultSize).found.entries.length).toBe(29);
  });

  test("entries share a few buffers when read, because a buffer per entry more than doubles the startup time", () => {
    const disk = new BytesDisk();
    const log = open(disk);
    const large = new Uint8Array(20_000).fill(7);
    const small = Array.from({ length: 400 }, (_, index) => entry(index + 1, 1));
    log.append(state(1), [...small, entry(401, 1, large)]);
    const { entries } = open(disk).found;
    expect(entries).toEqual([...small, entry(401, 1, large)]);
    expect(new Set(entries.slice(0, 400).map(({ data }) => data.buffer)).size).toBe(1);
    // Retaining a small entry must not retain a large buffer or the segment.
    for (const { data } of entries) expect(data.buffer.byteLength).toBeLessThanOrEqual(65_536);
  });

  test("preserves entries, the hard state, replaced entries and a log reset", () => {
    const disk = new BytesDisk();
    const log = open(disk);
    log.append(state(1), [entry(1, 1), entry(2, 1), entry(3, 1)]);
    log.append(state(2, "b#1", 1), [entry(2, 2)]);
    log.append(state(3, null, 1), []);
    expect(open(disk.copy()).found).toEqual({
      hardState: state(3, null, 1),
      start: { index: 0, term: 0 },
      entries: [entry(1, 1), entry(2, 2)],
    });
    log.append(state(3, null, 9), [], { position: { index: 9, term: 3 }, keepSuffix: false });
    log.append(state(3, null, 9), [entry(10, 3), entry(11, 3)]);
    log.append(state(3, null, 10), [], { position: { index: 10, term: 3 }, keepSuffix: true });
    expect(open(disk).found).toEqual({ hardState: state(3, null, 10), start: { index: 10, term: 3 }, entries: [entry(11, 3)] });
  });

  test("preserves entries across many restarts, segments and sizes", () => {
    const disk = new BytesDisk();
    const written: Entry[] = [];
    for (let start = 0; start < 12; start += 1) {
      const log = open(disk);
      expect(terms(log.found.entries)).toBe(terms(written));
      expect(digest({ ...log.found, entries: written })).toBe(digest(log.found));
      for (let batch = 0; batch < 9; batch += 1) {
        const fresh: Entry[] = [];
        for (let each = 0; each <= (start * 7 + batch * 3) % 5; each += 1)
          fresh.push(
            entry(
              written.length + fresh.length + 1,
              start + 1,
              new Uint8Array((start * 997 + batch * 4099 + each * 31) % 20_000).fill(batch),
            ),
          );
        log.append(state(start + 1, "a#0", written.length), fresh);
        written.push(...fresh);
      }
    }
    expect([...disk.files.keys()].length).toBeGreaterThan(20);
  });

  test("an entry larger than a segment gets a segment of its own", () => {
    const disk = new BytesDisk();
    const log = open(disk);
    const large = entry(2, 1, new Uint8Array(5 * SEGMENT_BYTES).fill(3));
    log.append(state(1), [entry(1, 1)]);
    log.append(state(1), [large]);
    log.append(state(1), [entry(3, 1)]);
    const { found } = open(disk);
    expect(digest(found)).toBe(digest({ ...found, entries: [entry(1, 1), large, entry(3, 1)] }));
  });

  test("one batch is one write and one sync", () => {
    const disk = new BytesDisk();
    const log = open(disk);
    disk.operations.length = 0;
    log.append(state(1), [entry(1, 1), entry(2, 1), entry(3, 1)]);
    expect(disk.operations.map(({ kind }) => kind)).toEqual(["write", "sync"]);
  });
});

describe("a torn write is discarded, and nothing else is", () => {
  const without = "1:1 2:1 3:1";

  test("D1 with the last batch truncated at every byte", () => {
    const { disk, path, ends } = threeBatches();
    const [, , start = 0, end = 0] = ends;
    const whole = disk.bytesOf(path);
    let last = end;
    while (whole[last - 1] === 0) last -= 1;
    for (let at = start; at < last; at += 1) {
      // Truncating inside the padding is the same as truncating at its start.
      if (at > start && whole.subarray(at - 64, at + 64).every((byte) => byte === 0)) continue;
      const damaged = disk.copy();
      damaged.bytesOf(path).fill(0, at);
      const log = open(damaged);
      expect(terms(log.found.entries), `cut at ${at - start}`).toBe(without);
      expect(log.found.hardState).toEqual(state(1, "a#0", 1));
      expect(log.torn).toBe(at > start);
    }
  });

  test("D2 with each sector of the last batch missing, and every set of sectors of a small batch", () => {
    const { disk, path, ends } = threeBatches();
    const [, , start = 0, end = 0] = ends;
    const whole = disk.bytesOf(path);
    const used: number[] = [];
    for (let at = start; at < end; at += SECTOR) if (whole.subarray(at, at + SECTOR).some((byte) => byte !== 0)) used.push(at);
    expect(used.length).toBeGreaterThan(4);
    for (let set = 1; set < 2 ** used.length; set += 1) {
      const damaged = disk.copy();
      used.forEach((at, index) => {
        if ((set >> index) % 2 === 1) damaged.bytesOf(path).fill(0, at, at + SECTOR);
      });
      const log = open(damaged);
      expect(terms(log.found.entries)).toBe(without);
    }
  });

  test("even if a command contains what looks like later records, such as a copy of another log", () => {
    for (const ahead of [20, 1_000_000]) {
      const copied = new Uint8Array(2048);
      const writer = new RecordWriter(copied, 1, ahead, 0);
      for (let at = 0; at < copied.length; at += 64) writer.write(at, RecordType.batchStart, 0, 0, 0, "noop", new Uint8Array(0));
      const { disk, path, ends } = threeBatches([entry(4, 2, copied)]);
      const [, , start = 0, end = 0] = ends;
      const whole = disk.bytesOf(path);
      // Without the first sector, only an impossibly high record number distinguishes these records from later ones.
      for (let at = ahead === 20 ? start + SECTOR : start; at < end; at += SECTOR) {
        if (whole.subarray(at, at + SECTOR).every((byte) => byte === 0)) continue;
        const torn = disk.copy();
        torn.bytesOf(path).fill(0, at, at + SECTOR);
        const log = open(torn);
        expect([log.torn, terms(log.found.entries), log.found.recovering], `${ahead}, ${at}`).toEqual([
          true,
          "1:1 2:1 3:1",
          undefined,
        ]);
      }
    }
  });

  test("even if the entries contain only zeros", () => {
    const zeros = [entry(4, 2, new Uint8Array(5000)), entry(5, 2, new Uint8Array(700).fill(1))];
    const { disk, path, ends } = threeBatches(zeros);
    expect(open(disk.copy()).found.entries.slice(3)).toEqual(zeros);
    const [, , start = 0, end = 0] = ends;
    const whole = disk.bytesOf(path);
    for (let at = start; at < end; at += SECTOR) {
      if (whole.subarray(at, at + SECTOR).every((byte) => byte === 0)) continue;
      const damaged = disk.copy();
      damaged.bytesOf(path).fill(0, at, at + SECTOR);
      expect(terms(open(damaged).found.entries)).toBe(without);
    }
  });

  test("D33 the log continues after the torn write, and a second start finds the same entries", () => {
    const { disk, path, ends } = threeBatches();
    disk.bytesOf(path).fill(0, (ends[2] ?? 0) + SECTOR);
    const log = open(disk);
    log.append(state(3, "c#2", 2), [entry(4, 3)]);
    for (let start = 0; start < 3; start += 1) {
      const again = open(disk);
      expect(again.found).toEqual({
        hardState: state(3, "c#2", 2),
        start: { index: 0, term: 0 },
        entries: [entry(1, 1), entry(2, 1), entry(3, 1), entry(4, 3)],
      });
      expect(again.torn).toBe(false);
    }
  });

  test("D33 a start that is killed at any step leaves the same log for the next start", () => {
    const { disk, path, ends } = threeBatches();
    disk.bytesOf(path).fill(0, (ends[2] ?? 0) + SECTOR);
    for (const base of [disk, threeBatches().disk]) expectSameAfterKills(base);
  });
});

/** Starts on copies of the disk, and kills each start one operation later. Every copy must then open like the original. */
function expectSameAfterKills(base: BytesDisk): void {
  const wanted = open(base.copy()).found;
  for (let kill = 0, finished = false; !finished; kill += 1) {
    const killed = base.copy();
    let left = kill;
    killed.before = () => {
      left -= 1;
      return left < 0 ? "EIO" : null;
    };
    finished = true;
    try {
      open(killed);
    } catch {
      finished = false;
    }
    expect(open(killed.copy()).found, `operation ${kill}`).toEqual(wanted);
    if (finished) expect(kill).toBeGreaterThan(5);
  }
}

/** The offset of this segment's next batch. */
function endOf(disk: BytesDisk, path: string): number {
  let end = disk.bytesOf(path).length;
  while (disk.bytesOf(path)[end - 1] === 0) end -= 1;
  return Math.ceil(end / SECTOR) * SECTOR;
}

describe("corruption is never mistaken for a torn write: lost entries are reported, and the rest are kept", () => {
  /** The verdicts for a bit flip at each byte from `start` to `end`, skipping most of the padding. */
  function flips(of: ReturnType<typeof threeBatches>, start: number, end: number, at: number): Record<Verdict, number> {
    const verdicts = { refused: 0, recovering: 0, whole: 0 };
    const whole = of.disk.bytesOf(of.path);
    for (let byte = start + at; byte < end; byte += 3) {
      if (byte % 97 !== 0 && whole.subarray(Math.max(start, byte - 64), byte + 64).every((each) => each === 0)) continue;
      const damaged = of.disk.copy();
      damaged.bytesOf(of.path)[byte] = (whole[byte] ?? 0) ^ (1 << (byte % 8));
      verdicts[honest(damaged, THREE, `byte ${byte - start}`)] += 1;
    }
    return verdicts;
  }

  test("D5 any flipped bit in a batch before the last", () => {
    const of = threeBatches();
    const [start = 0, end = 0] = of.ends;
    const verdicts = flips(of, start, end, 0);
    expect(verdicts.refused).toBe(0);
    expect(verdicts.recovering).toBeGreaterThan(40);
    expect(verdicts.whole).toBeGreaterThan(60);
  });

  test("D4 a sector of zeros in the middle, and a batch of zeros", () => {
    const { disk, path, ends } = threeBatches();
    const damaged = disk.copy();
    damaged.bytesOf(path).fill(0, ends[0], (ends[0] ?? 0) + SECTOR);
    expect(honest(damaged, THREE, "first sector of the first batch")).toBe("recovering");
    expect(open(damaged).found.recovering?.remaining?.map(({ index, type }) => `${index} ${type}`)).toEqual([
      "1 lost",
      "2 lost",
      "3 command",
      "4 command",
      "5 command",
    ]);
    const middle = disk.copy();
    middle.bytesOf(path).fill(0, ends[1], ends[2]);
    expect(honest(middle, THREE, "the whole second batch")).toBe("recovering");
    expect(open(middle).found.recovering).toEqual({ remaining: null });
  });

  test("D6 any flipped bit in the last batch, which may have been acknowledged", () => {
    const of = threeBatches();
    const [, , start = 0, end = 0] = of.ends;
    const verdicts = flips(of, start, end, 1);
    expect(verdicts.refused).toBe(0);
    expect(verdicts.recovering).toBeGreaterThan(500);
    expect(verdicts.whole).toBeGreaterThan(60);
  });

  test("D6 D24 the log is rejected if both copies of the latest vote are corrupt, wherever the flips are", () => {
    const { disk, path, ends } = threeBatches();
    const [, , start = 0, end = 0] = ends;
    const whole = disk.bytesOf(path);
    const view = new DataView(whole.buffer, whole.byteOffset, whole.byteLength);
    const extents: { readonly at: number; readonly length: number }[] = [];
    for (let at = start; at < end; at += 8)
      if (view.getUint32(at, true) === 0x4c455251 && (whole[at + 8] === 1 || whole[at + 8] === 4))
        extents.push({ at, length: 64 + view.getUint32(at + 12, true) });
    const [first, last] = extents;
    if (first === undefined || last === undefined) throw new Error("there is no vote");
    for (let step = 0; step < 40; step += 1) {
      const damaged = disk.copy();
      const bytes = damaged.bytesOf(path);
      for (const { at, length } of [first, last]) {
        const byte = at + ((step * 31) % length);
        bytes[byte] = (bytes[byte] ?? 0) ^ 32;
      }
      refused(damaged, `step ${step}`);
    }
  });

  test("D6 D24 a group's latest vote in a destroyed batch is not inferred from another group's later writes", () => {
    const { disk, path, ends, log } = threeBatches();
    const other = log.log.forGroup(1, { onDurable: () => undefined, onError: () => undefined });
    other.append({ ticket: 1, hardState: state(1, "x#1"), hardStateChanged: true, logStart: null, entries: [] });
    ends.push(endOf(disk, path));
    other.append({ ticket: 2, hardState: state(2, "y#1"), hardStateChanged: true, logStart: null, entries: [] });
    const end = endOf(disk, path);
    log.append(state(3, "c#1", 2), []);
    expect(open(disk.copy()).found.hardState).toEqual(state(3, "c#1", 2));
    const second = disk.copy();
    second.bytesOf(path).fill(0x77, ends[4], end);
    refused(second, "the other group's second vote");
    // The other group's first vote is lost without a trace, but a later vote supersedes it.
    const first = disk.copy();
    first.bytesOf(path).fill(0x77, ends[3], ends[4]);
    expect(honest(first, { ...THREE, hardState: state(3, "c#1", 2) }, "the other group's first vote")).toBe("recovering");
  });

  test("D8 a last batch that overwrote part of the previous one is not a torn write", () => {
    const { disk, path, ends, log } = threeBatches([entry(4, 2, new Uint8Array(9000).fill(9))]);
    const [, , start = 0, end = 0] = ends;
    log.append(state(2, "b#1", 3), [entry(5, 2)]);
    const bytes = disk.bytesOf(path);
    const last = bytes.slice(end, bytes.findLastIndex((byte) => byte !== 0) + 1);
    bytes.fill(0, end);
    for (let at = start + SECTOR; at + last.length <= end; at += SECTOR) {
      const copy = disk.copy();
      copy.bytesOf(path).set(last, at);
      expect(open(copy).found.recovering, `${at}`).toBeDefined();
    }
  });

  test("D8 command bytes that look like a record are not mistaken for the lost record", () => {
    const disk = new BytesDisk();
    const log = open(disk);
    log.append(state(1), [entry(1, 1)]);
    // A forged second record of the second batch. It is valid, except that the next record does not chain to it.
    const forged = new Uint8Array(1024);
    const writer = new RecordWriter(forged, 1, 4, 0);
    writer.write(0, RecordType.batchStart, 0, 0, 0, "noop", new Uint8Array(0));
    writer.write(512, RecordType.entry, 0, 2, 1, "command", Uint8Array.of(6, 6, 6));
    const truth = { ...THREE, hardState: state(1), entries: [entry(1, 1), entry(2, 1, forged.slice(512, 600)), entry(3, 1)] };
    log.append(state(1), truth.entries.slice(1));
    const bytes = disk.bytesOf(segmentPath(1));
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    const offsets: number[] = [];
    for (let at = 4096; at + 64 <= bytes.length; at += 8)
      if (view.getUint32(at, true) === 0x4c455251 && view.getUint32(at + 60, true) === 1) offsets.push(at);
    // The start records of both batches, and the forged one in the second batch's payload.
    expect(offsets.length).toBe(3);
    bytes[(offsets[1] ?? 0) + 5] = (bytes[(offsets[1] ?? 0) + 5] ?? 0) ^ 1;
    expect(honest(disk, truth, "the header before the false one")).toBe("recovering");
  });

  test("D33 a start on a corrupt log that is killed at any step leaves the same log for the next start", () => {
    const { disk, path, ends } = threeBatches();
    for (const [from = 0, to = 0] of [
      [ends[0], (ends[0] ?? 0) + SECTOR],
      [ends[1], ends[2]],
      [(ends[2] ?? 0) + 100, (ends[2] ?? 0) + 101],
    ]) {
      const base = disk.copy();
      base.bytesOf(path).fill(0x55, from, to);
      expectSameAfterKills(base);
    }
  });

  test("discarding a lost entry takes one batch, and removes the entries after it too", () => {
    const { disk, path, ends } = threeBatches();
    const bytes = disk.bytesOf(path);
    let at = ends[1] ?? 0;
    while (bytes[at + 8] !== RecordType.entry || bytes[at + 32] !== 3) at += 8;
    bytes[at + 64] = (bytes[at + 64] ?? 0) ^ 1;
    const log = open(disk);
    expect(log.found.recovering?.remaining?.map(({ index, type }) => `${index} ${type}`)).toEqual([
      "3 lost",
      "4 command",
      "5 command",
    ]);
    const left = THREE.entries.slice(0, 2);
    expect(log.found.entries).toEqual(left);
    log.append(state(4, null), left, { position: { index: 0, term: 0 }, keepSuffix: false });
    for (let start = 0; start < 2; start += 1)
      expect(open(disk).found).toEqual({ hardState: state(4, null), start: { index: 0, term: 0 }, entries: left });
  });

  test("lost entries stay marked as lost across restarts and segments, until they are replaced", () => {
    const { disk, path, ends } = threeBatches();
    disk.bytesOf(path).fill(0, ends[0], (ends[0] ?? 0) + SECTOR);
    for (let start = 0; start < 3; start += 1) {
      const log = open(disk);
      expect(log.found.recovering?.remaining?.length).toBe(5);
      log.append({ ...state(3 + start, null), recovering: true }, []);
    }
    const log = open(disk);
    log.append({ ...state(5, null), recovering: true }, [entry(1, 1), entry(2, 1)]);
    const led = open(disk).found;
    expect([terms(led.entries), led.recovering]).toEqual(["1:1 2:1", { remaining: null }]);
    open(disk).append(state(5, null), []);
    expect(open(disk).found).toEqual({
      hardState: state(5, null),
      start: { index: 0, term: 0 },
      entries: [entry(1, 1), entry(2, 1)],
    });
  });

  test("D8 D10 a misplaced batch, and an older segment in place of a newer one", () => {
    const { disk, path, ends } = threeBatches();
    const [first = 0, second = 0, third = 0] = ends;
    const moved = disk.copy();
    moved.bytesOf(path).copyWithin(second, first, first + third - second);
    expect(honest(moved, THREE, "a batch written elsewhere")).toBe("recovering");
    open(disk).append(state(4), [entry(6, 4)]);
    const replayed = disk.copy();
    replayed.files.set(segmentPath(2), replayed.bytesOf(segmentPath(1)).slice());
    refused(replayed, "an old segment under a new name");
  });

  test("D9 a lost batch before the start of a later segment", () => {
    const { disk, path, ends } = threeBatches();
    const log = open(disk);
    log.append(state(4), [entry(6, 4)]);
    // The second segment repeats everything after the last sync marker, so the first is needed only through the second batch.
    const lost = disk.copy();
    lost.bytesOf(path).fill(0, ends[1]);
    const truth = { ...THREE, hardState: state(4), entries: [...THREE.entries, entry(6, 4)] };
    expect(honest(lost, truth, "the second batch")).toBe("recovering");
  });

  test("D9 if the very first batch is lost, the vote is recovered from the next segment's header", () => {
    const disk = new BytesDisk();
    const log = open(disk);
    log.append(state(1), [entry(1, 1)]);
    log.append(state(1), [entry(2, 1)]);
    open(disk).append(state(2, "b#1"), [entry(3, 2)]);
    disk.bytesOf(segmentPath(1)).fill(0, 4096, 8704);
    const truth = { ...THREE, hardState: state(2, "b#1"), entries: [entry(1, 1), entry(2, 1), entry(3, 2)] };
    expect(honest(disk, truth, "the first batch")).toBe("recovering");
  });

  test("a segment that is missing in the middle, and one that is missing at the end", () => {
    const disk = new BytesDisk();
    for (let start = 1; start <= 4; start += 1) open(disk).append(state(start), [entry(start, start)]);
    const middle = disk.copy();
    middle.files.delete(segmentPath(2));
    const truth = {
      ...THREE,
      hardState: state(4),
      entries: [1, 2, 3, 4].map((index) => entry(index, index)),
    };
    expect(honest(middle, truth, "the second of four")).toBe("recovering");
  });

  test("a corrupt segment header", () => {
    const { disk, path } = threeBatches();
    for (const at of [0, 5, 20, 60]) {
      const damaged = disk.copy();
      const bytes = damaged.bytesOf(path);
      bytes[at] = (bytes[at] ?? 0) ^ 4;
      expect(() => open(damaged)).toThrow();
    }
  });
});

describe("log ownership and format", () => {
  test("a log of another cluster, node or incarnation is rejected", () => {
    const { disk } = threeBatches();
    expect(() => open(disk.copy(), { ...OWNER, clusterId: new Uint8Array(16) })).toThrow(/belongs to cluster 07070707/);
    expect(() => open(disk.copy(), { ...OWNER, name: "b" })).toThrow(/belongs to node a, but this node is b/);
    expect(() => open(disk.copy(), { ...OWNER, incarnation: 1n })).toThrow(/another incarnation of node a/);
  });

  test("a log in a newer format is rejected", () => {
    const { disk, path } = threeBatches();
    const bytes = disk.bytesOf(path);
    bytes[4] = 3;
    expect(() => open(disk)).toThrow(/format 3, but this version supports formats up to 2: upgrade/);
  });

  test("a segment header round-trips", () => {
    const header = {
      ...OWNER,
      id: 5,
      size: 65_536,
      firstSequence: 77,
      durableThrough: 90,
      prevChecksum: 123,
      groups: new Map([[0, { hardState: state(3, "x#1", 8), start: { index: 4, term: 1 }, last: { index: 9, term: 3 } }]]),
    };
    const decoded = decodeSegmentHeader(encodeSegmentHeader(header));
    expect(decoded.ok && decoded.value.header).toEqual(header);
  });

  test("a header with the maximum number of groups and the longest names can be read back", () => {
    const disk = new BytesDisk();
    // The groups share their writes, as on a host.
    const atEnd = new Set<() => void>();
    const log = open(disk, OWNER, 64 * 1024 * 1024, undefined, { atEnd: (write) => atEnd.add(write) });
    const hardState = state(3, `${"n".repeat(64)}#0123456789abcdef`);
    const handler = { onDurable: () => undefined, onError: () => undefined };
    const batch = { ticket: 1, hardState, hardStateChanged: true, logStart: null, entries: [] };
    for (let group = 0; group < 100_000; group += 1) log.log.forGroup(group, handler).append(batch);
    for (const write of atEnd) write();
    // The first start writes a header that lists all groups, and the second reads it.
    open(disk);
    expect(open(disk).found.hardState).toEqual(hardState);
  });
});

describe("disk errors", () => {
  test("D14 a failed sync is fatal: nothing is reported as durable, and the sync is never retried", () => {
    const disk = new BytesDisk();
    const log = open(disk);
    log.append(state(1), [entry(1, 1)]);
    disk.before = ({ kind }) => (kind === "sync" ? "EIO" : null);
    log.append(state(1), [entry(2, 1)]);
    disk.before = () => null;
    log.append(state(1), [entry(3, 1)]);
    expect(log.durable).toEqual([1]);
    expect(log.errors).toEqual(["EIO fatal"]);
    expect(log.clock.timers).toEqual([]);
  });

  test("D13 a failed write is fatal", () => {
    const log = open(new BytesDisk());
    const disk = new BytesDisk();
    const other = open(disk);
    disk.before = ({ kind }) => (kind === "write" ? "EIO" : null);
    other.append(state(1), [entry(1, 1)]);
    expect(other.errors).toEqual(["EIO fatal"]);
    expect(log.errors).toEqual([]);
  });

  test("D16 on a full disk nothing becomes durable, and everything does once there is space", () => {
    const disk = new BytesDisk();
    const log = open(disk);
    disk.before = ({ kind }) => (kind === "write" ? "ENOSPC" : null);
    log.append(state(1), [entry(1, 1)]);
    log.append(state(1), [entry(2, 1)]);
    expect(log.durable).toEqual([]);
    log.clock.timers.shift()?.();
    expect(log.errors).toEqual(["ENOSPC", "ENOSPC"]);
    disk.before = () => null;
    log.clock.timers.shift()?.();
    expect(log.durable.at(-1)).toBe(2);
    expect(terms(open(disk).found.entries)).toBe("1:1 2:1");
  });

  test("D16 the log waits for space for the next segment", () => {
    const disk = new BytesDisk();
    const log = open(disk);
    disk.before = ({ path }) => (path.endsWith(".tmp") ? "ENOSPC" : null);
    let index = 0;
    while (log.errors.length === 0) {
      index += 1;
      log.append(state(1), [entry(index, 1, new Uint8Array(9000).fill(1))]);
    }
    expect(log.durable.length).toBe(index - 1);
    disk.before = () => null;
    log.clock.timers.shift()?.();
    expect(log.durable.at(-1)).toBe(index);
    expect(open(disk).found.entries.length).toBe(index);
  });

  test("D16 a prepared segment whose header hits a full disk is started again, not mistaken for another node's", () => {
    const disk = new BytesDisk();
    const log = open(disk);
    let index = 0;
    const append = (): void => {
      index += 1;
      log.append(state(1), [entry(index, 1, new Uint8Array(9000).fill(1))]);
    };
    while (!disk.operations.some(({ kind, path }) => kind === "open" && path.endsWith("prepared.tmp") && index > 1)) append();
    for (let more = 0; more < 2; more += 1) append();
    disk.before = ({ kind, path }) => (kind === "write" && path.endsWith(".tmp") ? "ENOSPC" : null);
    while (log.errors.length === 0) append();
    expect(log.errors).toEqual(["ENOSPC"]);
    log.clock.timers.shift()?.();
    expect(log.errors).toEqual(["ENOSPC", "ENOSPC"]);
    disk.before = () => null;
    log.clock.timers.shift()?.();
    expect(log.errors).toEqual(["ENOSPC", "ENOSPC"]);
    expect(log.durable.at(-1)).toBe(index);
    expect(open(disk).found.entries.length).toBe(index);
  });

  test("D11 a short read is not treated as the end of the log", () => {
    const { disk, path } = threeBatches();
    const short = disk.copy();
    const whole = short.bytesOf(path);
    short.open = (name, mode, callback) => {
      BytesDisk.prototype.open.call(short, name, mode, (error, file) => {
        if (error !== null || file === null || name !== path) return callback(error, file);
        callback(null, { ...file, size: (done) => done(null, whole.length + 10) });
      });
    };
    expect(() => open(short)).toThrow(/bytes at offset .* check the disk/);
  });
});

describe("obsolete segments", () => {
  /** A log of many segments, most of which are covered by a release. */
  function released(): { disk: BytesDisk; log: Opened; last: number } {
    const disk = new BytesDisk();
    const log = open(disk);
    let index = 0;
    for (let batch = 0; batch < 60; batch += 1) {
      index += 1;
      log.append(state(1, "a#0", index), [entry(index, 1, new Uint8Array(6000).fill(batch))]);
      if (batch === 40) log.group.release({ index: 35, term: 1 });
    }
    return { disk, log, last: index };
  }

  test("are removed oldest first, and the log starts at the released index", () => {
    const { disk, last } = released();
    const removed = disk.operations
      .filter(({ kind, path }) => kind === "remove" && path.endsWith(".segment"))
      .map(({ path }) => path);
    expect(removed.length).toBeGreaterThan(2);
    expect([...removed].sort()).toEqual(removed);
    const found = open(disk).found;
    expect(found.start).toEqual({ index: 35, term: 1 });
    expect(found.entries.map(({ index }) => index)).toEqual(Array.from({ length: last - 35 }, (_, index) => 36 + index));
  });

  test("D20 may reappear after a crash without harm", () => {
    const disk = new BytesDisk();
    const log = open(disk);
    const before = new Map<string, Uint8Array>();
    disk.before = ({ kind, path }) => {
      if (kind === "remove" && path.endsWith(".segment")) before.set(path, disk.bytesOf(path).slice());
      return null;
    };
    for (let index = 1; index <= 60; index += 1) {
      log.append(state(1, "a#0", index), [entry(index, 1, new Uint8Array(6000).fill(index))]);
      if (index === 41) log.group.release({ index: 35, term: 1 });
    }
    const expected = open(disk.copy()).found;
    const paths = [...before.keys()];
    expect(paths.length).toBeGreaterThan(2);
    for (let set = 0; set < 2 ** Math.min(6, paths.length); set += 1) {
      const crashed = disk.copy();
      paths.forEach((path, index) => {
        if ((set >> index) % 2 === 1) crashed.files.set(path, (before.get(path) ?? new Uint8Array(0)).slice());
      });
      const again = open(crashed);
      expect(digest(again.found)).toBe(digest(expected));
    }
  });
});

test("no stored command produces a sector of zeros, which would look like a torn write", () => {
  const toSector = SECTOR - RECORD_HEADER_BYTES;
  // The last one ends with a single byte in a sector of its own.
  for (const length of [5000, 256 * SECTOR, 400 * SECTOR, toSector + 256 * SECTOR + 1]) {
    const data = new Uint8Array(length);
    for (let byte = 0; byte < 256; byte += 1) data.fill(byte, toSector + SECTOR * byte, toSector + SECTOR * (byte + 1));
    const bytes = new Uint8Array(length + 2 * SECTOR);
    new RecordWriter(bytes, 1, 1, 0).write(0, RecordType.entry, 0, 1, 1, "command", data);
    const end = RECORD_HEADER_BYTES + length;
    const zeros: number[] = [];
    for (let at = 0; at < end; at += SECTOR) if (isZero(bytes, at, Math.min(at + SECTOR, end))) zeros.push(at);
    expect(zeros, `of ${length} bytes`).toEqual([]);
    const header = readHeader(bytes, new DataView(bytes.buffer), 0);
    expect(header !== null && Buffer.compare(readPayload(bytes, 0, header) ?? new Uint8Array(0), data)).toBe(0);
  }
});
