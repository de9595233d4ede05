/**
 * Crashes a recorded workload at every point. For each effect, and each disk image that a crash after it can leave, a new process
 * opens the image and its state is checked against the guarantees made so far. Some of these recoveries are in turn crashed at
 * each of their own effects.
 *
 * Everything runs in one thread without clocks or randomness. The first error names the effect and what the disk kept, so that it
 * can be reproduced.
 */
import { errorMessage } from "../../../src/core/error-message.js";
import type { Disk } from "../../../src/runtime/ports.js";
import { applyEffect, copyOf, type DiskState, describeEffect, stateOf } from "./disk-state.js";
import { imagesOf } from "./images.js";
import { type Expectation, type Recording, RecordingDisk } from "./recording-disk.js";

/** A recorded workload, and what must hold after a crash at any point of it. */
export interface CrashCase<Expected, Found> {
  readonly name: string;
  readonly recording: Recording<Expected>;
  /** The expected state before anything has been guaranteed. */
  readonly nothing: Expected;
  /** Opens the disk synchronously, as a new process would. Throws if that fails. */
  readonly recover: (disk: Disk) => Found;
  /** Compares what was found with what was expected. Returns what is wrong, or null. */
  readonly judge: (found: Found, expected: Expected) => string | null;
  /** What the next process may expect if this recovery is crashed. */
  readonly whileRecovering: (expected: Expected, found: Found) => Expected;
  /** What the next process may expect once this recovery has completed, because others may have acted on it. */
  readonly afterRecovery: (expected: Expected, found: Found) => Expected;
  /** Files whose content nobody reads; see ImageOptions. */
  readonly unread?: (path: string) => boolean;
}

/** How thoroughly the crash points are tried. */
export interface CrashPlan {
  /** The number of points at which each write is torn. Infinity tears it at every byte that makes a difference. */
  readonly tears: number;
  /** Every n-th image is also crashed during its recovery. 1: every image. */
  readonly secondCrashEvery: number;
  /**
   * The process is also killed after every nth effect and after each rename. The next process starts with the page cache intact,
   * and loses power during startup.
   */
  readonly killEvery: number;
  /** The same as `tears`, for writes during a recovery. */
  readonly secondTears: number;
}

/** Statistics of a crash-point run. */
export interface CrashReport {
  readonly name: string;
  /** Disk operations of the workload, of every kind. */
  readonly operations: number;
  /** The number of operations that modified the disk. A crash is simulated after each. */
  readonly effects: number;
  /** How many disks were checked. */
  readonly images: number;
  /** How many recoveries were crashed too, and how many disks were checked after that. */
  readonly secondCrashes: number;
  readonly secondImages: number;
  /** The first error, or null. */
  readonly complaint: string | null;
}

class Complaint extends Error {}

/** Crashes a workload after each effect on the disk, and checks every disk that the crash may leave. */
export function runCrashPoints<Expected, Found>(of: CrashCase<Expected, Found>, plan: CrashPlan): CrashReport {
  const { name, recording } = of;
  const { operations } = recording;
  const counts = { images: 0, secondCrashes: 0, secondImages: 0 };
  const report = (complaint: string | null): CrashReport => ({
    name,
    operations,
    effects: recording.effects.length,
    ...counts,
    complaint,
  });
  try {
    walk(of, recording, plan, counts);
    return report(null);
  } catch (error) {
    if (error instanceof Complaint) return report(error.message);
    throw error;
  }
}

function walk<Expected, Found>(
  of: CrashCase<Expected, Found>,
  recording: Recording<Expected>,
  plan: CrashPlan,
  counts: { images: number; secondCrashes: number; secondImages: number },
): void {
  const state = copyOf(recording.beginning);
  const expectedAt = expectationFinder(recording.expectations, of.nothing);
  for (let at = 0; at <= recording.effects.length; at += 1) {
    const effect = recording.effects[at - 1];
    const where = effect === undefined ? "at the beginning" : `after effect ${at} (${describeEffect(state, effect)})`;
    if (effect !== undefined) applyEffect(state, effect, true);
    const expected = expectedAt(at);
    for (const { keeps, image } of imagesOf(state, { tears: plan.tears, ...unreadOf(of) })) {
      const words = `${of.name}: a crash ${where} that keeps ${keeps}`;
      const deep = counts.images % plan.secondCrashEvery === 0;
      counts.images += 1;
      const disk = new RecordingDisk<Expected>(stateOf(image), undefined, deep);
      const found = checkDisk(of, disk, expected, words);
      if (!deep) continue;
      counts.secondCrashes += 1;
      crashAgain(of, disk, found, expected, plan, words, counts);
    }
    // A killed process leaves the cache as it was, and the next one continues with it.
    if ((at % plan.killEvery !== 0 && effect?.kind !== "rename") || !hasUnsynced(state)) continue;
    const words = `${of.name}: a kill ${where}`;
    const disk = new RecordingDisk<Expected>(state);
    const found = checkDisk(of, disk, expected, words);
    counts.secondCrashes += 1;
    crashAgain(of, disk, found, expected, plan, words, counts);
  }
}

function hasUnsynced(state: DiskState): boolean {
  return state.changes.length > 0 || [...state.contents.values()].some(({ dirty }) => dirty.size > 0);
}

function unreadOf<Expected, Found>({ unread }: CrashCase<Expected, Found>): { unread?: (path: string) => boolean } {
  return unread === undefined ? {} : { unread };
}

/** Opens the disk and checks what is found. */
function checkDisk<Expected, Found>(
  { recover, judge }: CrashCase<Expected, Found>,
  disk: RecordingDisk<Expected>,
  expected: Expected,
  words: string,
): Found {
  let found: Found;
  try {
    found = recover(disk.mount());
  } catch (error) {
    throw new Complaint(`${words}: it fails to open: ${errorMessage(error)}`);
  }
  const complaint = judge(found, expected);
  if (complaint !== null) throw new Complaint(`${words}: ${complaint}`);
  return found;
}

/** Crashes the recorded recovery at each of its effects. */
function crashAgain<Expected, Found>(
  of: CrashCase<Expected, Found>,
  recovery: RecordingDisk<Expected>,
  found: Found,
  expected: Expected,
  plan: CrashPlan,
  words: string,
  counts: { secondImages: number },
): void {
  const state = copyOf(recovery.beginning);
  const during = of.whileRecovering(expected, found);
  const { effects } = recovery;
  for (let at = 0; at <= effects.length; at += 1) {
    const effect = effects[at - 1];
    const where = effect === undefined ? "before its first effect" : `after its effect ${at} (${describeEffect(state, effect)})`;
    if (effect !== undefined) applyEffect(state, effect, true);
    const expectedNow = at === effects.length ? of.afterRecovery(expected, found) : during;
    for (const { keeps, image } of imagesOf(state, { tears: plan.secondTears, ...unreadOf(of) })) {
      counts.secondImages += 1;
      checkDisk(
        of,
        new RecordingDisk<Expected>(stateOf(image), undefined, false),
        expectedNow,
        `${words}; then a crash of the recovery ${where} that keeps ${keeps}`,
      );
    }
  }
}

/** Returns what was expected at this point. Must be called with rising numbers. */
function expectationFinder<Expected>(
  expectations: readonly Expectation<Expected>[],
  nothing: Expected,
): (at: number) => Expected {
  let next = 0;
  let expected = nothing;
  return (at) => {
    for (
      let expectation = expectations[next];
      expectation !== undefined && expectation.at <= at;
      expectation = expectations[next]
    ) {
      expected = expectation.expected;
      next += 1;
    }
    return expected;
  };
}
