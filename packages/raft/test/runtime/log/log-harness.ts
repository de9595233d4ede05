/** A test harness that opens, writes and reopens a write-ahead log synchronously, on an in-memory disk. */
import { expect } from "vitest";
import type { Entry, HardState, LogPosition } from "../../../src/core/index.js";
import type { GroupLog, RecoveredGroup } from "../../../src/runtime/log/group-log.js";
import { openLog } from "../../../src/runtime/log/open-log.js";
import type { Owner } from "../../../src/runtime/log/owner-block.js";
import { LogDamage } from "../../../src/runtime/log/recovery.js";
import { segmentPath } from "../../../src/runtime/log/segment.js";
import type { WriteAheadLog } from "../../../src/runtime/log/write-ahead-log.js";
import type { Clock, Disk } from "../../../src/runtime/ports.js";
import { runTask } from "../../../src/runtime/task.js";
import { BytesDisk } from "./bytes-disk.js";

export const OWNER: Owner = { clusterId: new Uint8Array(16).fill(7), name: "a", incarnation: 42n };
export const SEGMENT_BYTES = 64 * 1024;
export const EMPTY: RecoveredGroup = {
  hardState: { currentTerm: 0, votedFor: null, commitIndex: 0 },
  start: { index: 0, term: 0 },
  entries: [],
};

/** A clock that never advances. The test fires its timers. */
export class StillClock implements Clock {
  readonly timers: (() => void)[] = [];
  now(): number {
    return 0;
  }
  setTimer(_at: number, callback: () => void): { timer: unknown } {
    this.timers.push(callback);
    return { timer: callback };
  }
  clearTimer(): void {}
  setImmediate(callback: () => void): void {
    callback();
  }
}

export class Opened {
  readonly log: WriteAheadLog;
  readonly found: RecoveredGroup;
  readonly torn: boolean;
  readonly clock: StillClock;
  readonly durable: number[] = [];
  readonly errors: string[] = [];
  readonly group: GroupLog;
  #ticket = 0;

  constructor(log: WriteAheadLog, found: RecoveredGroup, torn: boolean, clock: StillClock) {
    this.log = log;
    this.found = found;
    this.torn = torn;
    this.clock = clock;
    this.group = log.forGroup(0, {
      onDurable: (ticket) => this.durable.push(ticket),
      onError: (error, fatal) => this.errors.push(`${error.code}${fatal ? " fatal" : ""}`),
    });
  }

  append(
    hardState: HardState,
    entries: readonly Entry[],
    logStart: { position: LogPosition; keepSuffix: boolean } | null = null,
  ): void {
    this.#ticket += 1;
    this.group.append({ ticket: this.#ticket, hardState, hardStateChanged: true, logStart, entries });
  }
}

/** Propagates the log's errors. */
export function open(
  disk: Disk,
  owner = OWNER,
  segmentBytes = SEGMENT_BYTES,
  clock = new StillClock(),
  passes?: { atEnd(callback: () => void): void },
): Opened {
  let opened: Opened | null = null;
  let failure: Error | null = null;
  runTask(
    () => openLog({ disk, clock, owner, segmentBytes, passes }),
    (error, result) => {
      failure = error;
      if (result !== null) opened = new Opened(result.log, result.groups.get(0) ?? EMPTY, result.torn, clock);
    },
  );
  if (failure !== null) throw failure as Error;
  if (opened === null) throw new Error("the log did not open at once");
  return opened;
}

export function entry(index: number, term: number, data: Uint8Array | string = `entry ${index} of term ${term}`): Entry {
  const bytes = typeof data === "string" ? Uint8Array.from(data, (letter) => letter.charCodeAt(0)) : data;
  return { index, term, type: "command", data: bytes };
}

export function state(currentTerm: number, votedFor: string | null = "a#0", commitIndex = 0): HardState {
  return { currentTerm, votedFor, commitIndex };
}

export const SECTOR = 512;

/** Three batches in one segment, and where each begins and ends. */
export function threeBatches(last: readonly Entry[] = [entry(4, 2), entry(5, 2, new Uint8Array(1500).fill(9))]): {
  disk: BytesDisk;
  path: string;
  ends: number[];
  log: Opened;
} {
  const disk = new BytesDisk();
  const log = open(disk);
  const path = segmentPath(1);
  const ends: number[] = [4096];
  const end = (): void => {
    const bytes = disk.bytesOf(path);
    let at = bytes.length;
    while (at > 0 && bytes[at - 1] === 0) at -= 1;
    ends.push(Math.ceil(at / SECTOR) * SECTOR);
  };
  log.append(state(1), [entry(1, 1), entry(2, 1)]);
  end();
  log.append(state(1, "a#0", 1), [entry(3, 1)]);
  end();
  log.append(state(2, "b#1", 2), last);
  end();
  expect(log.durable).toEqual([1, 2, 3]);
  return { disk, path, ends, log };
}

export const terms = (entries: readonly Entry[]): string => entries.map(({ index, term }) => `${index}:${term}`).join(" ");

export type Verdict = "refused" | "recovering" | "whole";

/**
 * A damaged log never returns wrong data or hides a loss. Either it is refused and left unchanged, or every item is correct or
 * marked as lost, and an incomplete log is reported as such. The hard state is always the newest. A second start gives the same
 * result.
 */
export function honest(disk: BytesDisk, expected: RecoveredGroup, label: string): Verdict {
  const before = new Map([...disk.files].map(([path, bytes]) => [path, bytes.slice()]));
  let found: RecoveredGroup;
  try {
    ({ found } = open(disk));
  } catch (error) {
    expect(error, label).toBeInstanceOf(LogDamage);
    for (const [path, bytes] of before) expect(Buffer.compare(bytes, disk.bytesOf(path)), `${label}: ${path}`).toBe(0);
    return "refused";
  }
  const { recovering, ...hardState } = found.hardState;
  const commitIndex = Math.min(expected.hardState.commitIndex, found.start.index + found.entries.length);
  expect(hardState, label).toEqual({ ...expected.hardState, commitIndex });
  expect(recovering === true, label).toBe(found.recovering !== undefined);
  expect(found.start, label).toEqual(expected.start);
  const items = [...found.entries, ...(found.recovering?.remaining ?? [])];
  for (const [position, item] of items.entries()) {
    const expectedEntry = expected.entries[position];
    expect([item.index, item.term], label).toEqual([expectedEntry?.index, expectedEntry?.term]);
    if (item.type !== "lost") expect(item, label).toEqual(expectedEntry);
  }
  expect(found.recovering?.remaining?.[0]?.type ?? "lost", label).toBe("lost");
  if (found.recovering?.remaining !== null) expect(items.length, label).toBe(expected.entries.length);
  expect(open(disk.copy()).found, label).toEqual(found);
  return found.recovering === undefined ? "whole" : "recovering";
}

/** The contents of the log that `threeBatches` writes. */
export const THREE: RecoveredGroup = {
  hardState: state(2, "b#1", 2),
  start: { index: 0, term: 0 },
  entries: [entry(1, 1), entry(2, 1), entry(3, 1), entry(4, 2), entry(5, 2, new Uint8Array(1500).fill(9))],
};

/** The log is reported as damaged, and left unchanged. */
export function refused(disk: BytesDisk, label: string): void {
  const before = new Map([...disk.files].map(([path, bytes]) => [path, bytes.slice()]));
  expect(() => open(disk), label).toThrow(LogDamage);
  expect([...disk.files.keys()], label).toEqual([...before.keys()]);
  for (const [path, bytes] of disk.files)
    expect(Buffer.compare(bytes, before.get(path) ?? new Uint8Array(0)), `${label}: ${path}`).toBe(0);
}
