/** A log that many groups share: when its segments are removed, and what a removed group leaves behind. */
import { describe, expect, test } from "vitest";
import type { Entry } from "../../../src/core/index.js";
import type { RecoveredGroup } from "../../../src/runtime/log/group-log.js";
import { openLog } from "../../../src/runtime/log/open-log.js";
import { segmentPath } from "../../../src/runtime/log/segment.js";
import type { WriteAheadLog } from "../../../src/runtime/log/write-ahead-log.js";
import { type Disk, DiskError } from "../../../src/runtime/ports.js";
import { runTask } from "../../../src/runtime/task.js";
import { BytesDisk, HeldDisk } from "./bytes-disk.js";
import { entry, OWNER, SEGMENT_BYTES, StillClock, state, terms } from "./log-harness.js";

const NOTHING = { onDurable: () => undefined, onError: () => undefined };

function open(
  disk: Disk,
  clock = new StillClock(),
): { readonly log: WriteAheadLog; readonly groups: ReadonlyMap<number, RecoveredGroup> } {
  const results: { log: WriteAheadLog; groups: ReadonlyMap<number, RecoveredGroup> }[] = [];
  let failure: Error | null = null;
  runTask(
    () => openLog({ disk, clock, owner: OWNER, segmentBytes: SEGMENT_BYTES, manyGroups: true }),
    (error, result) => {
      failure = error;
      if (result !== null) results.push(result);
    },
  );
  if (failure !== null) throw failure as Error;
  return results[0] ?? expect.fail("the log did not open at once");
}

const batch = (ticket: number, entries: ReturnType<typeof entry>[], logStart: { index: number; term: number } | null = null) => ({
  ticket,
  hardState: state(1),
  hardStateChanged: true,
  logStart: logStart === null ? null : { position: logStart, keepSuffix: false },
  entries,
});

const large = (index: number) => entry(index, 1, new Uint8Array(40_000).fill(7));

test("a removed group stays removed after a restart, although older segments hold its entries", () => {
  const disk = new BytesDisk();
  const { log } = open(disk);
  const [kept, removed] = [log.forGroup(1, NOTHING), log.forGroup(2, NOTHING)];
  kept.append(batch(1, [entry(1, 1)]));
  removed.append(batch(1, [entry(1, 1)]));
  log.forget(2);
  for (let index = 2; index < 6; index += 1) kept.append(batch(index, [large(index)]));
  const { groups } = open(disk.copy());
  expect([...groups.keys()]).toEqual([1]);
  expect(groups.get(1)?.entries).toHaveLength(5);
});

test.each(["named", "begun"])("a batch that waits for a segment (not %s) is not written if its group is removed", (stage) => {
  const disk = new HeldDisk();
  const { log } = open(disk);
  const [kept, removed] = [log.forGroup(1, NOTHING), log.forGroup(2, NOTHING)];
  const hold = (): void => {
    disk.holds = (path) => path.endsWith(".tmp");
  };
  // The first write preallocates the next segment.
  if (stage === "begun") hold();
  removed.append(batch(1, [large(1)]));
  hold();
  removed.append(batch(2, [large(2)]));
  expect(disk.held).toHaveLength(1);
  log.forget(2);
  disk.letGo();
  kept.append(batch(1, [entry(1, 1)]));
  expect(terms(open(disk.copy()).groups.get(1)?.entries ?? [])).toBe("1:1");
  // Later segments do not list the removed group either.
  for (let index = 2; index < 6; index += 1) kept.append(batch(index, [large(index)]));
  expect([...open(disk.copy()).groups.keys()]).toEqual([1]);
});

test("a group's rewritten log replaces old segments only once it is durable", () => {
  const disk = new HeldDisk();
  const { log } = open(disk);
  let isPinning = false;
  const still = log.forGroup(1, {
    ...NOTHING,
    onPinning: () => {
      isPinning = true;
      // This write does not fit, so it starts a new segment, which triggers the purge of old ones.
      still.append(batch(2, [entry(1, 1, new Uint8Array(50_000).fill(1))], { index: 0, term: 0 }));
    },
  });
  const busy = log.forGroup(2, NOTHING);
  disk.before = ({ kind }) => {
    // Writes to the new segment are delayed once it has been renamed.
    if (kind === "rename" && isPinning) disk.holds = (path) => path.endsWith(".tmp");
    return null;
  };
  still.append(batch(1, [entry(1, 1, new Uint8Array(50_000).fill(1))]));
  const first = segmentPath(1);
  let index = 0;
  while (index < 40 && disk.held.length === 0) {
    index += 1;
    busy.append(batch(index, [large(index)]));
    busy.release({ index, term: 1 });
  }
  expect(disk.held.length).toBeGreaterThan(0);
  expect(disk.files.has(first)).toBe(true);
  disk.before = () => null;
  disk.letGo();
  for (const more of [1, 2, 3, 4]) busy.append(batch(index + more, [large(index + more)]));
  expect(disk.files.has(first)).toBe(false);
  expect(open(disk.copy()).groups.get(1)?.entries).toHaveLength(1);
});

test("old segments are still removed after one removal could not be synced", () => {
  const disk = new BytesDisk();
  const { log } = open(disk);
  const group = log.forGroup(1, NOTHING);
  let failures = 0;
  disk.before = ({ kind }) => {
    // The process briefly runs out of descriptors when it opens the folder to sync it.
    if (kind !== "syncDirectory" || failures > 0 || disk.operations.at(-2)?.path !== "log/used.tmp") return null;
    failures += 1;
    return "OTHER";
  };
  for (let index = 1; index <= 20; index += 1) {
    group.append(batch(index, [large(index)]));
    group.release({ index, term: 1 });
  }
  expect(failures).toBe(1);
  expect([...disk.files.keys()].filter((path) => path.endsWith(".segment")).length).toBeLessThan(5);
});

test("a group that is opened again learns of its first durable batch, although its tickets start over", () => {
  const { log } = open(new BytesDisk());
  const durable: number[] = [];
  for (const index of [1, 2])
    log.forGroup(1, { ...NOTHING, onDurable: (ticket) => durable.push(ticket) }).append(batch(1, [entry(index, 1)]));
  expect(durable).toEqual([1, 1]);
});

describe("a stopped group's entries", () => {
  const FIRST = segmentPath(1);

  /** The last batch of the first segment overwrites entry 2 of group 1. Group 2 fills one segment with each write. */
  function start() {
    const [disk, clock] = [new HeldDisk(), new StillClock()];
    const { log } = open(disk, clock);
    const [group, busy] = [log.forGroup(1, NOTHING), log.forGroup(2, NOTHING)];
    let index = 0;
    const fill = (segments: number): void => {
      for (const end = index + segments; index < end;) {
        index += 1;
        busy.append(batch(index, [large(index)]));
        busy.release({ index, term: 1 });
      }
    };
    group.append(batch(1, [entry(1, 1), entry(2, 1), entry(3, 1)]));
    fill(1);
    const beforeOverwrite = disk.bytesOf(FIRST).slice();
    group.append({ ...batch(2, [entry(2, 2)]), hardState: state(2) });
    /** Stops the group, and pauses the log while it reads the entries back. Returns a function that resumes it. */
    const pauseReadBack = (): (() => void) => {
      const paused: (() => void)[] = [];
      clock.setImmediate = (callback) => void paused.push(callback);
      log.leave(1);
      fill(12);
      expect(paused).toHaveLength(1);
      clock.setImmediate = (callback) => callback();
      return () => {
        for (const resume of paused) resume();
      };
    };
    const afterTrimming = (): string => {
      fill(15);
      expect(disk.files.has(FIRST)).toBe(false);
      return terms(open(disk.copy()).groups.get(1)?.entries ?? []);
    };
    return { disk, log, group, fill, beforeOverwrite, pauseReadBack, afterTrimming };
  }

  test("are carried forward with its vote, and without those that were overwritten", () => {
    const { disk, log, afterTrimming } = start();
    log.leave(1);
    afterTrimming();
    const { hardState, entries } = open(disk.copy()).groups.get(1) ?? expect.unreachable();
    expect([hardState, entries]).toEqual([state(2), [entry(1, 1), entry(2, 2)]]);
  });

  test("are carried forward with the placeholder of one that is lost, and awaits repair", () => {
    const { disk, log, group, fill } = start();
    const lost = { ...entry(3, 2, ""), type: "lost" } as unknown as Entry;
    group.append({ ...batch(3, [lost]), hardState: { ...state(2), recovering: true } });
    log.leave(1);
    fill(30);
    expect(disk.files.has(FIRST)).toBe(false);
    expect(open(disk.copy()).groups.get(1)?.recovering).toEqual({ remaining: [{ index: 3, term: 2, type: "lost" }] });
  });

  test("stay in place if the disk has lost a batch, which may have overwritten some of them", () => {
    const { disk, log, fill, beforeOverwrite } = start();
    log.leave(1);
    fill(1);
    disk.bytesOf(FIRST).set(beforeOverwrite);
    fill(15);
    expect(disk.files.has(FIRST)).toBe(true);
  });

  test("are not carried forward over what the group wrote while they were read", () => {
    const { log, fill, pauseReadBack, afterTrimming } = start();
    const resume = pauseReadBack();
    log.forGroup(1, NOTHING).append({ ...batch(1, [entry(3, 2)]), hardState: state(2) });
    log.leave(1);
    fill(1);
    resume();
    expect(afterTrimming()).toBe("1:1 2:2 3:2");
  });

  test("include a last write that is in the active segment", () => {
    const { log, fill, afterTrimming } = start();
    fill(12);
    const group = log.forGroup(1, { ...NOTHING, onDurable: () => log.leave(1) });
    group.append({ ...batch(1, [{ ...large(2), term: 3 }]), hardState: state(3) });
    expect(afterTrimming()).toBe("1:1 2:3");
  });

  test("include a last write that was still queued", () => {
    const { disk, log, group, fill, afterTrimming } = start();
    fill(12);
    disk.holds = () => true;
    fill(1);
    group.append({ ...batch(3, [entry(2, 3)]), hardState: state(3) });
    log.leave(1);
    while (disk.held.length > 0) disk.held.shift()?.();
    disk.letGo();
    expect(afterTrimming()).toBe("1:1 2:3");
  });

  test("are no longer being read when the log reports that it is closed", () => {
    const { log, pauseReadBack } = start();
    const resume = pauseReadBack();
    const steps: string[] = [];
    log.close(() => steps.push("closed"));
    steps.push("resumed");
    resume();
    expect(steps).toEqual(["resumed", "closed"]);
  });
});

describe("the final commit index", () => {
  function start(hardState = state(1)) {
    const disk = new BytesDisk();
    const { log } = open(disk);
    const group = log.forGroup(1, NOTHING);
    group.append({ ...batch(1, [entry(1, 1)]), hardState });
    group.commitAtClose?.(1);
    /** Returns the disk operations of closing. */
    const close = () => {
      const before = disk.operations.length;
      let isClosed = false;
      log.close(() => (isClosed = true));
      expect(isClosed).toBe(true);
      return disk.operations.slice(before);
    };
    return { disk, log, group, close };
  }

  test("is stored with the term and the vote", () => {
    const { disk, close } = start(state(4, "b#1"));
    close();
    expect(open(disk).groups.get(1)?.hardState).toEqual(state(4, "b#1", 1));
  });

  test.each([
    ["write", "ENOSPC"],
    ["sync", "EIO"],
  ] as const)("is not written after a %s has failed with %s", (failing, code) => {
    const { disk, group, close } = start();
    disk.before = ({ kind }) => (kind === failing ? code : null);
    group.append(batch(2, [entry(2, 1)]));
    disk.before = () => null;
    expect(close()).toEqual([]);
  });

  test("is not written after a write that finds the disk full while the log is closing", () => {
    const { disk, log, group } = start();
    disk.before = () => {
      disk.before = () => null;
      log.close(() => undefined);
      return "ENOSPC";
    };
    disk.operations.length = 0;
    group.append(batch(2, [entry(2, 1)]));
    expect(disk.operations.map(({ kind }) => kind)).toEqual(["write"]);
  });

  test("never lowers the stored one", () => {
    const { disk, group, close } = start(state(1, "a#0", 1));
    group.commitAtClose?.(0);
    close();
    expect(open(disk).groups.get(1)?.hardState.commitIndex).toBe(1);
  });

  test("is not written to a log that awaits repair", () => {
    expect(start({ ...state(1), recovering: true }).close()).toEqual([]);
  });

  test("is not written once the directory's lock is lost", () => {
    const { disk, close } = start();
    Object.assign(disk, { checkLock: () => new DiskError("OTHER", "lock", disk.location, "the directory was replaced") });
    expect(close()).toEqual([]);
  });
});
