/** What a start makes of the batches on disk: which histories it accepts, and what it keeps of a damaged one. */
import { describe, expect, test } from "vitest";
import type { LogPosition } from "../../../src/core/index.js";
import { type OpenOptions, openLog } from "../../../src/runtime/log/open-log.js";
import { decodeSegmentHeader, encodeSegmentHeader, segmentPath } from "../../../src/runtime/log/segment.js";
import { runSync } from "../../sim/crash-points/run-sync.js";
import { BytesDisk, flipEntry } from "./bytes-disk.js";
import { entry, OWNER, open, SEGMENT_BYTES, StillClock, state, threeBatches } from "./log-harness.js";

function positionOf(text = ""): LogPosition {
  const [index = 0, term = 0] = text.split("/").map(Number);
  return { index, term };
}

/** Writes a batch of term 3 for each step: entries as `index/term`, or a new start that does (`keep`) or does not (`reset`) keep the suffix. */
function written(history: string, disk = new BytesDisk(), opened = open(disk)): BytesDisk {
  let log = opened;
  for (const step of history.split(", ")) {
    const words = step.split(" ");
    const [verb, position] = [words[0], positionOf(words[1])];
    if (verb === "restart") log = open(disk);
    else if (verb === "keep" || verb === "reset") log.append(state(3), [], { position, keepSuffix: verb === "keep" });
    else
      log.append(
        state(3),
        words.map(positionOf).map(({ index, term }) => entry(index, term)),
      );
  }
  return disk;
}

function start(disk: BytesDisk, options: Partial<OpenOptions> = {}) {
  return runSync(() => openLog({ disk, clock: new StillClock(), owner: OWNER, segmentBytes: SEGMENT_BYTES, ...options }));
}

/** Starts twice, and describes the log, which must be the same both times. */
function found(disk: BytesDisk, options: Partial<OpenOptions> = {}): string {
  const group = start(disk, options).groups.get(0);
  const again = open(disk).found;
  expect(again).toEqual(group);
  const [first, ...entries] = [again.start, ...again.entries].map(({ index, term }) => `${index}/${term}`);
  return [`after ${first}:`, ...entries, ...(again.recovering === undefined ? [] : ["recovering"])].join(" ");
}

test.each([
  ["1/1 2/2 3/2, 2/1", "after 0/0: 1/1 2/1"],
  ["1/1 2/1, 2/2, 3/2", "after 0/0: 1/1 2/2 3/2"],
  ["1/1 2/1 3/1, keep 1/1, 3/2", "after 1/1: 2/1 3/2"],
  ["1/1 2/1 3/1, keep 2/1, 4/1", "after 2/1: 3/1 4/1"],
  ["1/1 2/1, keep 2/1, 3/2", "after 2/1: 3/2"],
  ["1/1, keep 4/2, 5/2", "after 4/2: 5/2"],
  ["1/1 2/1 3/1, reset 2/2", "after 2/2:"],
])("the batches %s give the log %s, with or without restarts between them", (history, log) => {
  expect(found(written(history))).toBe(log);
  expect(found(written(history.replaceAll(", ", ", restart, ")))).toBe(log);
});

test("a replay lets the event loop run after each slice, also within a segment", () => {
  const disk = written("1/1, 2/1, 3/1, 4/1, 5/1, 6/1");
  const clock = new StillClock();
  let [time, turns] = [0, 0];
  clock.now = () => (time += 6000);
  clock.setImmediate = (callback) => {
    turns += 1;
    callback();
  };
  expect(found(disk, { clock })).toBe("after 0/0: 1/1 2/1 3/1 4/1 5/1 6/1");
  expect(turns).toBeGreaterThanOrEqual(3);
});

describe("a log with valid checksums is refused if", () => {
  test.each([
    ["an entry leaves a gap", "1/1, 3/1", "entry 3 is out of sequence"],
    ["an entry overwrites the snapshot", "reset 2/1, 2/1", "entry 2 is out of sequence"],
    ["the terms of its entries decrease", "1/1 2/2, 3/1", "the previous entry has term 2"],
    ["an entry is older than the snapshot", "reset 2/2, 3/1", "the previous entry has term 2"],
    ["an entry is newer than the current term", "1/4", "higher than the current term 3"],
  ])("%s", (_what, history, reason) => {
    const disk = written(history);
    expect(() => open(disk)).toThrow(reason);
  });

  test("the current term decreases", () => {
    const disk = written("1/1");
    open(disk).append(state(2), []);
    expect(() => open(disk)).toThrow("the term decreases from 3 to 2");
  });

  test.each([{ last: positionOf("2/1") }, { last: positionOf("1/2") }, { hardState: state(2) }])(
    "a segment does not continue the previous one: %j",
    (change) => {
      const disk = written("1/1, 2/1, restart");
      const bytes = disk.bytesOf(segmentPath(2));
      const decoded = decodeSegmentHeader(bytes);
      if (!decoded.ok) throw new Error(decoded.reason);
      const { header } = decoded.value;
      const groups = new Map([...header.groups].map(([group, bounds]) => [group, { ...bounds, ...change }]));
      bytes.set(encodeSegmentHeader({ ...header, groups }));
      expect(() => open(disk)).toThrow("but the log before it ends with 1 of term 1");
    },
  );
});

describe("after a batch was destroyed", () => {
  function destroyed(later: string, batch = 1): BytesDisk {
    const { disk, path, ends, log } = threeBatches();
    written(later, disk, log)
      .bytesOf(path)
      .fill(0, ends[batch], ends[batch + 1]);
    return disk;
  }

  test.each([
    ["6/3", "after 0/0: recovering"],
    ["6/3, restart, 7/3", "after 0/0: recovering"],
    ["keep 4/2, 6/3", "after 4/2: recovering"],
    ["reset 9/3, 10/3", "after 9/3: 10/3"],
    ["6/3, restart, keep 5/2", "after 5/2: 6/3"],
  ])("the later batches %s give the log %s", (later, log) => {
    for (const batch of [0, 1]) expect(found(destroyed(later, batch))).toBe(log);
  });

  test("a host refuses the log, unless a later segment lists its groups", () => {
    expect(() => start(destroyed("6/3"), { manyGroups: true })).toThrow("may have created a group");
    expect(found(destroyed("6/3, restart"), { manyGroups: true })).toBe("after 0/0: recovering");
  });

  test("the log is refused if only another group has written since, because the batch may have held a vote", () => {
    const { disk, path, ends, log } = threeBatches();
    const other = log.log.forGroup(1, { onDurable: () => undefined, onError: () => undefined });
    other.append({ ticket: 1, hardState: state(1), hardStateChanged: true, logStart: null, entries: [] });
    disk.bytesOf(path).fill(0x77, ends[2], ends[3]);
    expect(() => open(disk)).toThrow("the latest vote of group 0");
  });
});

test("a last batch that is torn is dropped, but one that is overwritten may have held a vote", () => {
  const { disk, path, ends } = threeBatches();
  const [torn, overwritten] = [disk.copy(), disk.copy()];
  torn.bytesOf(path).fill(0, (ends[2] ?? 0) + 512);
  overwritten.bytesOf(path).fill(0x77, ends[2], ends[3]);
  expect([open(disk).torn, open(torn).torn, found(torn)]).toEqual([false, true, "after 0/0: 1/1 2/1 3/1"]);
  expect(() => open(overwritten)).toThrow("no other copy of the vote is readable");
});

test.each([
  ["5/1", "after 0/0: recovering"],
  ["keep 3/1", "after 3/1: 4/1"],
  ["keep 1/1, 2/2", "after 1/1: 2/2"],
])("without the segment of the entries 1 to 3, the later batches %s give the log %s", (later, log) => {
  const disk = written(`1/1 2/1 3/1, 4/1, restart, ${later}`);
  disk.bytesOf(segmentPath(1)).fill(0);
  expect(start(disk.copy()).damage[0]).toContain(segmentPath(1));
  expect(found(disk)).toBe(log);
});

describe("if entry 2 of 4 is corrupt", () => {
  function corrupt(): BytesDisk {
    const disk = written("1/1 2/1 3/1, 4/2");
    flipEntry(disk, 1);
    return disk;
  }

  test.each([
    ["0/0", "after 0/0: 1/1 recovering"],
    ["1/1", "after 1/1: recovering"],
    ["3/1", "after 3/1: 4/2"],
    ["3/2", "after 3/2:"],
    ["9/3", "after 9/3:"],
  ])("a snapshot at %s gives the log %s", (snapshot, log) => {
    expect(found(corrupt(), { snapshotOf: () => positionOf(snapshot) })).toBe(log);
  });

  test("a snapshot that arrives after the first start replaces the entry on disk too", () => {
    const disk = corrupt();
    open(disk);
    expect(found(disk, { snapshotOf: () => positionOf("3/1") })).toBe("after 3/1: 4/2 recovering");
  });

  test("a group that is given up keeps only its vote", () => {
    const disk = corrupt();
    open(disk);
    start(disk, { accept: () => new Set([0]) });
    expect([found(disk), open(disk).found.hardState.votedFor]).toEqual(["after 0/0: recovering", "a#0"]);
  });
});

test("an intact log keeps the entries that a snapshot covers", () => {
  expect(found(written("1/1 2/1"), { snapshotOf: () => positionOf("2/1") })).toBe("after 0/0: 1/1 2/1");
});

test("a replayed segment is kept while it has a needed entry", () => {
  const disk = written("1/1 2/1 3/1, 4/1, restart");
  const log = open(disk);
  log.group.release(positionOf("1/1"));
  for (const index of [5, 6]) log.append(state(3), [entry(index, 1, new Uint8Array(SEGMENT_BYTES).fill(1))]);
  const { start: first, entries } = open(disk).found;
  expect([first.index, entries.map(({ index }) => index)]).toEqual([1, [2, 3, 4, 5, 6]]);
});

test("the log of another member is refused", () => {
  expect(() => open(written("1/1"), { ...OWNER, name: "b" })).toThrow("check which directory belongs to which node");
});

test("a missing segment is reported, and the member recovers", () => {
  const disk = written("1/1, 2/1, restart, 3/1");
  disk.files.delete(segmentPath(1));
  expect(start(disk).damage).toEqual(["group 0 needs the entries from index 1, but the log has only 2 to 3"]);
  expect(found(disk)).toBe("after 0/0: recovering");
});

test("a group that is given up recovers even if it had no entries after its snapshot", () => {
  const disk = written("reset 3/1");
  start(disk, { accept: () => new Set([0]) });
  expect(found(disk)).toBe("after 3/1: recovering");
});
