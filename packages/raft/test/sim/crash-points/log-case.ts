/**
 * Tests the write-ahead log in isolation, with every operation that its callers use: all kinds of batches, term and vote changes,
 * entries overwritten by higher and lower terms, log resets after snapshots, compaction and segment rollover. Processes close
 * cleanly, are killed, or are killed while opening.
 *
 * The recovered log must equal the log after one of the batches, and include every batch that was reported as durable.
 */
import type { Entry, EntryType, HardState, Index, PersistBatch } from "../../../src/core/index.js";
import type { GroupLog, RecoveredGroup } from "../../../src/runtime/log/group-log.js";
import { openLog } from "../../../src/runtime/log/open-log.js";
import type { Owner } from "../../../src/runtime/log/owner-block.js";
import type { WriteAheadLog } from "../../../src/runtime/log/write-ahead-log.js";
import type { Disk } from "../../../src/runtime/ports.js";
import { runTask } from "../../../src/runtime/task.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { Scheduler } from "../../../src/sim/ports/scheduler.js";
import { VirtualClock } from "../../../src/sim/ports/virtual-clock.js";
import { describeLog, EMPTY_LOG, type LogState, lastOf, matching, termAt, withBatch } from "./log-model.js";
import { RecordingDisk } from "./recording-disk.js";
import type { CrashCase } from "./run.js";
import { runSync, STOPPED_CLOCK } from "./run-sync.js";

const GROUP = 0;
export const LOG_OWNER: Owner = { clusterId: new Uint8Array(16).fill(9), name: "a", incarnation: 77n };
/** Three or four batches, so that segments change often. */
const SEGMENT_BYTES = 20 * 1024;

/**
 * The log must equal one of `states` from `low` (reported durable) to `high` (appended). It may begin anywhere up to `released`.
 */
export interface ExpectedLog {
  readonly states: readonly LogState[];
  readonly low: number;
  readonly high: number;
  readonly released: Index;
}

export interface LogFound {
  readonly group: RecoveredGroup;
  /** The batch that was appended next, and reported durable. */
  readonly next: PersistBatch;
}

/** Options of `logCase`. */
export interface LogCaseOptions {
  readonly seed: number;
  /** The workload ends after this many disk operations. */
  readonly operations: number;
  /** Wraps the disk, to test the log with a faulty one. */
  readonly wrap?: (disk: Disk) => Disk;
}

/** The result of `logCase`. */
export interface LogCase extends CrashCase<ExpectedLog, LogFound> {
  /** How often each kind of batch and restart occurred. */
  readonly shapes: ReadonlyMap<string, number>;
}

/** A log with batches of every shape, restarts and released segments. */
export function logCase(options: LogCaseOptions): LogCase {
  const workload = new LogWorkload(options);
  workload.run();
  return {
    name: `the log, seed ${options.seed}`,
    recording: workload.disk,
    shapes: workload.shapes,
    nothing: { states: [EMPTY_LOG], low: 0, high: 0, released: 0 },
    recover,
    judge: ({ group }, expected) => findError(group, expected),
    whileRecovering: (expected, found) => ({ ...expected, ...withRecovery(expected, found) }),
    afterRecovery: (expected, found) => {
      const { states, high } = withRecovery(expected, found);
      return { ...expected, states, low: high, high };
    },
    unread: (path) => path.endsWith(".tmp"),
  };
}

/** Opens the log and appends to it, because the first write after a crash may land where a torn write was. */
function recover(disk: Disk): LogFound {
  const { log, groups, damage } = runSync(() =>
    openLog({ disk, clock: STOPPED_CLOCK, owner: LOG_OWNER, segmentBytes: SEGMENT_BYTES }),
  );
  if (damage.length > 0) throw new Error(`a crash alone was reported as damage: ${damage.join("; ")}`);
  const group = groups.get(GROUP) ?? EMPTY_LOG;
  const term = Math.max(1, group.hardState.currentTerm);
  const next: PersistBatch = {
    ticket: 1,
    hardState: { ...group.hardState, currentTerm: term },
    hardStateChanged: false,
    logStart: null,
    entries: [entryOf(lastOf(group).index + 1, term, 24, 250)],
  };
  let isDurable = false;
  const handler = {
    onDurable: (): void => {
      isDurable = true;
    },
    onError: (error: Error): never => {
      throw error;
    },
  };
  log.forGroup(GROUP, handler).append(next);
  if (!isDurable) throw new Error("the first batch after the restart does not become durable");
  return { group, next };
}

/** The states up to the one that was found, and the one that recovery itself has added. */
function withRecovery(
  { states, low, high, released }: ExpectedLog,
  { group, next }: LogFound,
): Pick<ExpectedLog, "states" | "high"> {
  const position = matching(group, states, low, high, released) ?? high;
  const found = states[position] ?? EMPTY_LOG;
  return { states: [...states.slice(0, position + 1), withBatch(found, next)], high: position + 1 };
}

function findError(group: RecoveredGroup, { states, low, high, released }: ExpectedLog): string | null {
  if (matching(group, states, low, high, released) !== null) return null;
  const earlier = matching(group, states, 0, low - 1, released);
  const durable = describeLog(states[low] ?? EMPTY_LOG);
  if (earlier !== null) return `recovered the log as of batch ${earlier}, but batch ${low} was reported durable (${durable})`;
  return `the recovered log never existed (${describeLog(group)}); the log reported durable was ${durable}`;
}

const SHAPES = [
  "hard state",
  "vote",
  "one entry",
  "many entries",
  "large entry",
  "zeros",
  "no-op",
  "higher term replaces",
  "lower term replaces",
  "new start, suffix kept",
  "new start, all gone",
  "written again, and too large for a segment",
  "release",
  "several at once",
  "close",
  "kill",
  "kill while opening",
] as const;
type Shape = (typeof SHAPES)[number];
const WITHIN_A_LIFE: readonly Shape[] = SHAPES.slice(0, -3);
/** Shapes that are a single batch. */
type BatchShape = Exclude<Shape, "close" | "kill" | "kill while opening" | "release" | "several at once">;

class LogWorkload {
  readonly disk: RecordingDisk<ExpectedLog>;
  readonly shapes = new Map<string, number>(SHAPES.map((shape) => [shape, 0]));
  readonly #options: LogCaseOptions;
  readonly #scheduler = new Scheduler();
  readonly #random: SeededRandom;
  #expected: ExpectedLog = { states: [EMPTY_LOG], low: 0, high: 0, released: 0 };
  #life: { readonly clock: VirtualClock; readonly log: WriteAheadLog; readonly group: GroupLog } | null = null;
  #ticket = 0;

  constructor(options: LogCaseOptions) {
    this.#options = options;
    this.#random = new SeededRandom(options.seed, 1);
    const latency = new SeededRandom(options.seed, 2);
    this.disk = new RecordingDisk(undefined, (operation, _path, complete) => {
      const isSync = operation === "sync" || operation === "syncDirectory";
      this.#scheduler.schedule(isSync ? latency.between(50, 900) : latency.between(1, 60), complete);
    });
  }

  run(): void {
    this.#open(false);
    // Every shape once, in the order of the list. After that at random.
    for (const shape of SHAPES) this.#step(shape);
    while (this.disk.operations < this.#options.operations) {
      const shape = this.#random.pick(this.#random.chance(900) ? WITHIN_A_LIFE : SHAPES);
      if (shape !== undefined) this.#step(shape);
    }
    this.#settle();
  }

  #expect(change: Partial<ExpectedLog>): void {
    this.#expected = { ...this.#expected, ...change };
    this.disk.expect(this.#expected);
  }

  /** Runs until no operation is in progress. */
  #settle(): void {
    this.#scheduler.runUntil(() => false, 60_000_000);
  }

  get #newest(): LogState {
    return this.#expected.states[this.#expected.high] ?? EMPTY_LOG;
  }

  // ---- Restarts ----

  /** Opens the log. With `isKilled`, a first attempt is killed partway through. */
  #open(isKilled: boolean): void {
    const { wrap = (disk: Disk) => disk } = this.#options;
    const clock = new VirtualClock(this.#scheduler);
    const disk = wrap(this.disk.mount());
    const opening: { ended: boolean; failure: Error | null; log: WriteAheadLog | null; group: RecoveredGroup } = {
      ended: false,
      failure: null,
      log: null,
      group: EMPTY_LOG,
    };
    runTask(
      () => openLog({ disk, clock, owner: LOG_OWNER, segmentBytes: SEGMENT_BYTES }),
      (error, result) => {
        opening.ended = true;
        opening.failure = error;
        opening.log = result?.log ?? null;
        opening.group = result?.groups.get(GROUP) ?? EMPTY_LOG;
      },
    );
    if (isKilled) {
      this.#scheduler.runUntil(() => opening.ended, this.#random.between(1, 3000));
      clock.kill();
      this.disk.mount();
      this.#scheduler.runUntil(() => false, 10_000);
      return this.#open(false);
    }
    this.#scheduler.runUntil(() => opening.ended, 60_000_000);
    const { failure, log, group } = opening;
    if (log === null) throw failure ?? new Error("the log does not open");
    const { states, low, high, released } = this.#expected;
    const position = matching(group, states, low, high, released);
    // A kill loses no writes, so this is a state that run.ts checks in detail.
    const found = states[position ?? low] ?? EMPTY_LOG;
    this.#expect({ states: [found], low: 0, high: 0 });
    this.#ticket = 0;
    const handler = {
      onDurable: (ticket: number): void => this.#expect({ low: ticket }),
      onError: (error: Error): never => {
        throw error;
      },
    };
    this.#life = { clock, log, group: log.forGroup(GROUP, handler) };
  }

  #restart(shape: "close" | "kill" | "kill while opening"): void {
    const life = this.#life;
    if (life === null) return;
    if (shape === "close") {
      let closed = false;
      life.log.close(() => {
        closed = true;
      });
      this.#scheduler.runUntil(() => closed, 60_000_000);
    } else {
      this.#scheduler.runUntil(() => false, this.#random.below(1500));
    }
    life.clock.kill();
    this.#life = null;
    this.#open(shape === "kill while opening");
  }

  // ---- Batches ----

  #step(shape: Shape): void {
    this.shapes.set(shape, (this.shapes.get(shape) ?? 0) + 1);
    switch (shape) {
      case "close":
      case "kill":
      case "kill while opening":
        this.#restart(shape);
        return;
      case "release":
        this.#release();
        return;
      case "several at once":
        for (let count = this.#random.between(2, 5); count > 0; count -= 1)
          this.#append(this.#random.pick(["one entry", "vote", "many entries", "higher term replaces"] as const) ?? "one entry");
        break;
      default:
        this.#append(shape);
    }
    if (this.#random.chance(700)) this.#settle();
    else this.#scheduler.runUntil(() => false, this.#random.below(1000));
  }

  /** Releases entries that a snapshot covers. They are durable and will never be replaced. */
  #release(): void {
    this.#settle();
    const state = this.#newest;
    const index = this.#random.between(state.start.index, lastOf(state).index);
    const term = termAt(state, index);
    if (term === null || this.#life === null) return;
    this.#expect({ released: Math.max(this.#expected.released, index) });
    this.#life.group.release({ index, term });
  }

  #append(shape: BatchShape): void {
    const batch = this.#batch(shape);
    const { states, high } = this.#expected;
    this.#expect({ states: [...states, withBatch(this.#newest, batch)], high: high + 1 });
    this.#ticket += 1;
    this.#life?.group.append({ ...batch, ticket: this.#ticket });
  }

  #batch(shape: BatchShape): PersistBatch {
    const random = this.#random;
    const state = this.#newest;
    const last = lastOf(state);
    const { currentTerm, commitIndex } = state.hardState;
    const hardState = (term: number, vote: string | null = state.hardState.votedFor): HardState => ({
      currentTerm: term,
      votedFor: vote,
      commitIndex: Math.min(last.index, commitIndex + random.below(2)),
    });
    const batch = (hard: HardState, entries: readonly Entry[] = [], logStart: PersistBatch["logStart"] = null): PersistBatch => ({
      ticket: 0,
      hardState: hard,
      hardStateChanged: true,
      logStart,
      entries,
    });
    const follow = (count: number, size: () => number, fill = random.between(0, 255)): readonly Entry[] =>
      Array.from({ length: count }, (_, offset) => entryOf(last.index + 1 + offset, Math.max(1, currentTerm), size(), fill));
    const now = hardState(Math.max(1, currentTerm));
    switch (shape) {
      case "hard state":
        return batch(hardState(currentTerm + 1, null));
      case "vote":
        return batch(hardState(currentTerm + 1, random.pick(["a#0000000000000001", "b#0000000000000002"]) ?? null));
      case "one entry":
        return batch(
          now,
          follow(1, () => random.below(60)),
        );
      case "many entries":
        return batch(
          now,
          follow(random.between(3, 7), () => random.below(200)),
        );
      case "large entry":
        return batch(
          now,
          follow(1, () => random.between(3000, random.chance(200) ? 30_000 : 6000)),
        );
      case "zeros":
        return batch(
          now,
          follow(2, () => random.between(900, 2000), 0),
        );
      case "no-op":
        return batch(now, [
          entryOf(last.index + 1, now.currentTerm, 0, 0, "noop"),
          entryOf(last.index + 2, now.currentTerm, 40, 5, "configuration"),
        ]);
      case "higher term replaces":
        return this.#replacement(state, currentTerm + 1, batch, hardState(currentTerm + 1, null));
      case "lower term replaces":
        return this.#replacement(state, null, batch, hardState(currentTerm + 2, null));
      case "new start, suffix kept": {
        const index = random.between(Math.min(last.index, this.#floor + 1), last.index);
        const position = { index, term: termAt(state, index) ?? last.term };
        return batch({ ...now, commitIndex: index }, [], { position, keepSuffix: true });
      }
      case "new start, all gone": {
        const position = { index: last.index + random.between(1, 9), term: now.currentTerm };
        const entries = random.chance(500) ? [entryOf(position.index + 1, now.currentTerm, 30, 1)] : [];
        return batch({ ...now, commitIndex: position.index }, entries, { position, keepSuffix: false });
      }
      case "written again, and too large for a segment": {
        const added = follow(5, () => random.between(4000, 5000));
        return batch(now, [...state.entries, ...added], { position: state.start, keepSuffix: false });
      }
    }
  }

  /** Entries up to here are never replaced. */
  get #floor(): Index {
    return Math.max(this.#newest.start.index, this.#expected.released);
  }

  /** A leader of a new term replaces the end of the log, with entries of its own term or (figure 8) of an earlier one. */
  #replacement(
    state: LogState,
    ownTerm: number | null,
    batch: (hard: HardState, entries: readonly Entry[]) => PersistBatch,
    hardState: HardState,
  ): PersistBatch {
    const last = lastOf(state).index;
    const index = this.#random.between(Math.min(last + 1, this.#floor + 1), Math.min(last + 1, this.#floor + 6));
    const before = Math.max(1, termAt(state, index - 1) ?? 0);
    const replaced = termAt(state, index) ?? hardState.currentTerm;
    const term = ownTerm ?? Math.max(before, replaced - 1);
    return batch(
      hardState,
      Array.from({ length: this.#random.between(1, 3) }, (_, i) => entryOf(index + i, term, this.#random.below(90), 200)),
    );
  }
}

function entryOf(index: Index, term: number, size: number, fill: number, type: EntryType = "command"): Entry {
  const data = new Uint8Array(size).fill(fill);
  // Makes each entry unique.
  if (fill !== 0 && size >= 8) new DataView(data.buffer).setUint32(2, (index * 7919 + term) >>> 0);
  return { index, term, type, data };
}
