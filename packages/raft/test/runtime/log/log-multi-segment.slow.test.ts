/** No log file exceeds the segment size, however large a write is. A write that spans several segments is atomic. */
import { expect, test } from "vitest";
import type { Entry } from "../../../src/core/index.js";
import { crc32c } from "../../../src/runtime/crc32c.js";
import type { RecoveredGroup } from "../../../src/runtime/log/group-log.js";
import { openLog } from "../../../src/runtime/log/open-log.js";
import { decodeSegmentHeader } from "../../../src/runtime/log/segment.js";
import { scanLog } from "../../../src/runtime/offline/scan-log.js";
import type { Disk } from "../../../src/runtime/ports.js";
import { applyEffect, copyOf, type DiskImage, describeEffect, stateOf } from "../../sim/crash-points/disk-state.js";
import { imagesOf } from "../../sim/crash-points/images.js";
import { RecordingDisk } from "../../sim/crash-points/recording-disk.js";
import { runSync, STOPPED_CLOCK } from "../../sim/crash-points/run-sync.js";
import { BytesDisk, flipEntry } from "./bytes-disk.js";
import { entry, OWNER, open, SEGMENT_BYTES, state } from "./log-harness.js";

const COMMIT_FILE = "log/001fffffffffffff.segment";
const COUNT = 14;
const all: readonly Entry[] = Array.from({ length: COUNT }, (_, index) =>
  entry(index + 1, 1, new Uint8Array(8000).fill(index + 1)),
);
const ANEW = { position: { index: 0, term: 0 }, keepSuffix: false };

const sizes = (disk: BytesDisk): readonly number[] => [...disk.files.values()].map(({ length }) => length);

/** Two segments of entries, one by one. */
function long(): BytesDisk {
  const disk = new BytesDisk();
  const log = open(disk);
  for (const each of all) log.append(state(1), [each]);
  return disk;
}

/** Every disk image that a power loss may leave while the log is being opened. */
function* losses(disk: BytesDisk): Generator<{ readonly when: string; readonly image: DiskImage }> {
  const recording = new RecordingDisk<never>(stateOf({ files: disk.files, folders: new Set(["", "log"]) }));
  find(recording.mount());
  const current = copyOf(recording.beginning);
  for (const effect of recording.effects) {
    const when = describeEffect(current, effect);
    applyEffect(current, effect);
    for (const { keeps, image } of imagesOf(current, { tears: 0, unread: (path) => path.endsWith(".tmp") }))
      if (!/sector|sizes/.test(keeps)) yield { when: `${when}: ${keeps}`, image };
  }
}

/** A digest, which is quick to compare. */
const digest = (found: RecoveredGroup | undefined): string =>
  JSON.stringify(found, (_, value: unknown) => (value instanceof Uint8Array ? [value.length, crc32c(value)] : value));

const find = (disk: Disk): string =>
  digest(runSync(() => openLog({ disk, clock: STOPPED_CLOCK, owner: OWNER, segmentBytes: SEGMENT_BYTES })).groups.get(0));

test("a corrupt log is rewritten within the segment size, and reopens with the same entries", () => {
  const disk = long();
  flipEntry(disk, 1);
  const { found } = open(disk);
  expect(found.recovering?.remaining?.length).toBeGreaterThan(0);
  expect(found.entries.length + (found.recovering?.remaining?.length ?? 0)).toBe(COUNT);
  expect(Math.max(...sizes(disk))).toBeLessThanOrEqual(SEGMENT_BYTES);
  expect(digest(open(disk).found)).toBe(digest(found));
});

test("a power loss at any step of rewriting a corrupt log leaves the same entries", () => {
  const disk = long();
  flipEntry(disk, 1);
  const truth = find(disk.copy());
  let between = 0;
  let count = 0;
  for (const { when, image } of losses(disk)) {
    count += 1;
    const left = new RecordingDisk<never>(stateOf(image));
    const commit = image.files.get(COMMIT_FILE);
    if (commit !== undefined) {
      between += 1;
      // A release that does not know this file must not read a partly renamed set of segments.
      expect(decodeSegmentHeader(commit), when).toMatchObject({
        ok: false,
        reason: expect.stringContaining("upgrade this node"),
      });
    }
    const scanned = runSync(() => scanLog(left.mount(), OWNER, () => true));
    expect(scanned.log.entries.length, when).toBe(COUNT);
    expect(find(left.mount()), when).toBe(truth);
    expect(find(left.mount()), `${when}; the start after that`).toBe(truth);
  }
  expect(between).toBeGreaterThan(5);
  expect(count).toBeGreaterThan(30);
});

test("old segments are removed when a group rewrites its log in one batch", () => {
  const disk = long();
  const before = [...disk.files.keys()].filter((path) => path.endsWith(".segment"));
  const log = open(disk);
  log.append(state(2), all, ANEW);
  expect(log.durable).toEqual([1]);
  expect(Math.max(...sizes(disk))).toBeLessThanOrEqual(SEGMENT_BYTES);
  expect(before.filter((path) => disk.files.has(path))).toEqual([]);
  log.append(state(3), [entry(COUNT + 1, 3)]);
  const { found } = open(disk);
  expect(found.hardState).toEqual(state(3));
  expect(JSON.stringify(found.entries.map(({ data }) => crc32c(data)))).toBe(
    JSON.stringify([...all, entry(COUNT + 1, 3)].map(({ data }) => crc32c(data))),
  );
});

test("a rewrite syncs the new segments' names before its commit marker, and the marker before renaming them", () => {
  const disk = long();
  const log = open(disk);
  const before = disk.operations.length;
  log.append(state(2), all, ANEW);
  const steps = disk.operations
    .slice(before)
    .map(({ kind, path }) => (kind === "rename" && path.includes("1fffff") ? "commit" : kind));
  const commit = steps.indexOf("commit");
  expect(steps.lastIndexOf("open", commit)).toBeLessThan(steps.lastIndexOf("syncDirectory", commit));
  expect(steps.indexOf("syncDirectory", commit)).toBeLessThan(steps.indexOf("rename", commit));
});

test("a rewrite on a full disk completes once there is space, and the old log stays valid until then", () => {
  for (let room = 0; ; room += 1) {
    const disk = long();
    const log = open(disk);
    let left = room;
    disk.before = ({ kind }) => {
      if (kind === "write") left -= 1;
      return kind === "write" && left < 0 ? "ENOSPC" : null;
    };
    log.append(state(2), all, ANEW);
    if (log.durable.length > 0) return expect(room).toBeGreaterThan(4);
    disk.before = () => null;
    expect(log.errors).toEqual(["ENOSPC"]);
    expect(open(disk.copy()).found).toMatchObject({ hardState: state(1), entries: { length: COUNT } });
    log.clock.timers.shift()?.();
    expect(log.durable).toEqual([1]);
    expect(open(disk).found).toMatchObject({ hardState: state(2), entries: { length: COUNT } });
  }
});
