/** Intact records in the wrong position, log resets, and batches that arrive during a write. */
import { describe, expect, test } from "vitest";
import { LogDamage } from "../../../src/runtime/log/recovery.js";
import { segmentPath } from "../../../src/runtime/log/segment.js";
import { BytesDisk } from "./bytes-disk.js";
import { entry, honest, type Opened, open, refused, state, THREE, type Verdict } from "./log-harness.js";

/** The offset of the first batch in a segment whose header takes one block. */
const FIRST_BATCH = 4096;
const SECTOR = 512;

/** A disk with one entry on it. */
function written(): BytesDisk {
  const disk = new BytesDisk();
  open(disk).append(state(1), [entry(1, 1)]);
  return disk;
}

describe("an intact record is valid only at its own position in its own log", () => {
  test("a record after the wrong predecessor is corruption (D8, D10)", () => {
    const disk = written();
    const [one, other] = [disk.copy(), disk];
    const segment = segmentPath(2);
    const ends = [one, other].map((fork, index) => {
      const log = open(fork);
      log.append(state(2 + index), [entry(2, 2 + index, `history ${index}`)]);
      const end = lastByte(fork.bytesOf(segment));
      log.append(state(2 + index), [entry(3, 2 + index, `history ${index}`)]);
      return Math.ceil(end / SECTOR) * SECTOR;
    });
    expect(ends[0]).toBe(ends[1]);
    one.bytesOf(segment).set(other.bytesOf(segment).subarray(ends[1]), ends[0]);
    // Either history could be a leftover of the other, so the third entry is not trusted, and no later record has the vote.
    refused(one, "the third batch of another history");
  });

  test("a record in another segment is corruption, even if everything else matches", () => {
    const disk = written();
    open(disk);
    const here = disk.copy();
    open(here).append(state(2), [entry(2, 2, "in segment 3")]);
    open(disk);
    open(disk).append(state(2), [entry(2, 2, "in segment 4")]);
    const stray = here.bytesOf(segmentPath(3)).slice(FIRST_BATCH);
    expect(open(disk.copy()).found.entries.length).toBe(2);
    disk.bytesOf(segmentPath(4)).set(stray, FIRST_BATCH);
    expect(() => open(disk)).toThrow(LogDamage);
  });

  test("a missing record that a later header reports as synced is corruption, not a torn tail", () => {
    const disk = written();
    // The second start rewrites the entry, after a header that counts it as synced.
    open(disk);
    const bytes = disk.bytesOf(segmentPath(2));
    expect(lastByte(bytes)).toBeGreaterThan(FIRST_BATCH);
    bytes.fill(0, FIRST_BATCH);
    refused(disk, "a batch that a header counts as synced");
  });

  test("a corrupt record next to a legitimate sector of zeros is corruption, not a torn write", () => {
    const disk = written();
    const log = open(disk);
    const path = segmentPath(2);
    const start = Math.ceil(lastByte(disk.bytesOf(path)) / SECTOR) * SECTOR;
    const data = new Uint8Array(4 * SECTOR);
    data.fill(0xa5, 3 * SECTOR);
    log.append(state(1), [entry(2, 1, data)]);
    const whole = disk.bytesOf(path);
    let flips = 0;
    const verdicts = new Set<Verdict>();
    for (let at = start; at < lastByte(whole); at += 5) {
      // Zeros between records are padding.
      if (whole[at] === 0) continue;
      const damaged = disk.copy();
      damaged.bytesOf(path)[at] = (whole[at] ?? 0) ^ 1;
      const truth = { ...THREE, hardState: state(1), entries: [entry(1, 1), entry(2, 1, data)] };
      verdicts.add(honest(damaged, truth, `byte ${at - start}`));
      flips += 1;
    }
    expect(flips).toBeGreaterThan(400);
    expect([...verdicts].sort()).toEqual(["recovering", "whole"]);
  });
});

describe("a log that is reset", () => {
  /** Five entries of term 1, which are all discarded when the log is reset to index 3, term 2. */
  function restarted(): { readonly disk: BytesDisk; readonly log: Opened } {
    const disk = new BytesDisk();
    const log = open(disk);
    log.append(
      state(1),
      [1, 2, 3, 4, 5].map((index) => entry(index, 1)),
    );
    log.append(state(2), [], { position: { index: 3, term: 2 }, keepSuffix: false });
    return { disk, log };
  }

  test("drops the entries after its new start if a snapshot conflicts with them", () => {
    const { disk, log } = restarted();
    expect(open(disk.copy()).found).toEqual({ hardState: state(2), start: { index: 3, term: 2 }, entries: [] });
    log.append(state(2), [entry(4, 2)]);
    expect(open(disk).found.entries).toEqual([entry(4, 2)]);
  });

  test("records its new end in the header of the next segment", () => {
    const { disk, log } = restarted();
    const large = new Uint8Array(61 * 1024).fill(1);
    log.append(state(2), [entry(4, 2, large)]);
    expect(disk.files.has(segmentPath(2))).toBe(true);
    expect(open(disk).found).toEqual({
      hardState: state(2),
      start: { index: 3, term: 2 },
      entries: [entry(4, 2, large)],
    });
  });
});

describe("batches that arrive during a write", () => {
  test("are written together, with the hard state of the last", () => {
    const disk = new BytesDisk();
    const log = open(disk);
    disk.before = ({ kind }) => {
      if (kind !== "write") return null;
      disk.before = () => null;
      log.append(state(2, "b#1"), [entry(2, 2)]);
      log.append(state(3, null), []);
      log.append(state(3, "c#1"), [entry(3, 3)]);
      return null;
    };
    const syncs = (): number => disk.operations.filter(({ kind }) => kind === "sync").length;
    const before = syncs();
    log.append(state(1), [entry(1, 1)]);
    expect(syncs() - before).toBe(2);
    // The last ticket covers the earlier ones.
    expect(log.durable).toEqual([4]);
    expect(open(disk).found).toEqual({
      hardState: state(3, "c#1"),
      start: { index: 0, term: 0 },
      entries: [entry(1, 1), entry(2, 2), entry(3, 3)],
    });
  });

  test("the write in progress counts toward the disk's stall time (D27)", () => {
    const disk = new BytesDisk();
    const log = open(disk);
    const since: (number | null)[] = [log.group.oldestUnfinishedSince];
    disk.before = ({ kind }) => {
      if (kind === "write" || kind === "sync") since.push(log.group.oldestUnfinishedSince);
      return null;
    };
    log.append(state(1), [entry(1, 1)]);
    since.push(log.group.oldestUnfinishedSince);
    expect(since).toEqual([null, 0, 0, null]);
  });
});

/** The offset after the last nonzero byte. */
function lastByte(bytes: Uint8Array): number {
  let at = bytes.length;
  while (at > 0 && bytes[at - 1] === 0) at -= 1;
  return at;
}
