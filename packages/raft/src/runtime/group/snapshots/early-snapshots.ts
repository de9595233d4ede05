/**
 * Keeps the log on disk in proportion to the state (rule 9 of snapshot-policy.ts). It observes the load and the free space, on which
 * the limit depends, and then *trims* the log: it takes a snapshot, stores it twice, and removes the segments that it covers.
 * log-share.ts does this for the groups of a host.
 *
 * A node cannot tell that a state has shrunk without writing it. A state machine's owner that knows can request a trim.
 *
 * After a trim, the trailing entries are kept only in memory. An unfinished migration postpones a trim. Its snapshot stops
 * being throttled if the log grows by another 50%, and is never throttled on a nearly full volume. The store requests a trim
 * for etcd's `Defragment` call if it has shrunk, regardless of the load and the options.
 */

import type { Micros } from "../../../core/types.js";
import { executorOf, neededVersion } from "../../api/executor.js";
import { asksForLongLog } from "../../api/options.js";
import { Throttle } from "../../throttle.js";
import type { Timer } from "../../timers.js";
import type { LogCompaction } from "./log-compaction.js";
import type { SnapshotParts, Snapshotter } from "./snapshot-context.js";
import {
  type Load,
  maxLogOnDisk,
  minLogOnDisk,
  type Observation,
  overdueLogOnDisk,
  PAUSE_FACTOR,
  RETRY_MICROS,
} from "./snapshot-policy.js";
import { SpaceWait } from "./space-wait.js";

type Parts = Pick<SnapshotParts, "files" | "group" | "log" | "raft" | "runner">;
type Work = Pick<Snapshotter, "hurry" | "isStopped" | "isWriting" | "neededBytes" | "observe">;

const MEBIBYTE = 1024 * 1024;
/** The load is watched for this long before each decision. */
const WATCH_MICROS = 500_000;
/** A node that applies more than this while it is watched is busy. */
const BUSY_BYTES = MEBIBYTE;
const BUSY_ENTRIES = 2500;
/** A shorter pause between two bursts of writes does not trigger trimming, because the next burst would regrow the log at once. */
const CALM_MICROS = 1_500_000;

export class EarlySnapshots {
  readonly #parts: Parts;
  readonly #work: Work;
  readonly #compaction: LogCompaction;
  readonly #space: SpaceWait;
  readonly #copyThrottle: Throttle;
  readonly #isEnabled: boolean;
  #isTrimming = false;
  readonly #watchTimer: Timer;
  /** While the log is too long: the size at which the snapshot in progress is hurried. */
  #overdueBytes: number | null = null;
  /** The last reading, or null if the disk does not report its free space. */
  #freeBytes: number | null = null;
  #retryAt: Micros = 0;
  /** The wait after the next failure. */
  #retryMicros: Micros = 0;
  #busyAt: Micros = Number.NEGATIVE_INFINITY;
  /** The applied index when the last attempt began. */
  #trimmedIndex = -1;
  readonly #requestTimer: Timer;

  constructor(parts: Parts, work: Work, compaction: LogCompaction) {
    const { options, clock, hostProcess, timers } = parts.group;
    this.#watchTimer = timers.create();
    this.#requestTimer = timers.create();
    this.#parts = parts;
    this.#work = work;
    this.#compaction = compaction;
    this.#space = new SpaceWait(parts, work);
    this.#copyThrottle = new Throttle(clock, PAUSE_FACTOR, () => this.#isOverdue || work.isStopped);
    this.#isEnabled = parts.runner.durable === null && hostProcess.logBudgets === null && !asksForLongLog(options);
    this.review();
  }

  /** Called whenever the log has gained a segment. */
  review(): void {
    const { files } = this.#parts;
    if (this.#isOverdue) this.#work.hurry();
    if (this.#watchTimer.isPending || !this.#mayBeTooLong()) return;
    const before = this.#work.observe();
    files.freeBytes((bytes) => {
      this.#freeBytes = bytes;
    });
    this.#watchTimer.start(WATCH_MICROS, () => this.#decide(before));
  }

  get #isOverdue(): boolean {
    return this.#overdueBytes !== null && this.#parts.log.bytesOnDisk > this.#overdueBytes;
  }

  #decide(before: Observation): void {
    const { group, log } = this.#parts;
    const seen = this.#work.observe();
    const load = this.#loadBetween(before, seen);
    const volumeBytes = this.#freeBytes === null ? null : this.#freeBytes + log.bytesOnDisk;
    const limit = maxLogOnDisk(group.options, seen.snapshotBytes, load, volumeBytes);
    if (!this.#mayBeTooLong() || log.bytesOnDisk <= limit) {
      this.#overdueBytes = null;
      // The limit falls with the load, so an idle node has nothing more to wait for.
      if (load !== "idle") this.review();
      return;
    }
    this.#overdueBytes ??= overdueLogOnDisk(log.bytesOnDisk, seen.snapshotBytes, this.#freeBytes);
    const mayBeMigrating = seen.isMigrating || (seen.applied === before.applied && this.#expectsMigration());
    if (!mayBeMigrating && group.clock.now() >= this.#retryAt && this.#space.allowsAttempt()) this.#begin();
    this.review();
  }

  #loadBetween(before: Observation, after: Observation): Load {
    const now = this.#parts.group.clock.now();
    // The growth is negative if a regular snapshot has begun meanwhile.
    const [entries, growth] = [after.applied - before.applied, after.bytes - before.bytes];
    if (entries > BUSY_ENTRIES || growth > BUSY_BYTES || (entries > 0 && growth < 0)) this.#busyAt = now;
    if (now - this.#busyAt < CALM_MICROS) return "busy";
    return entries > 0 ? "steady" : "idle";
  }

  /** Trims if the state, which has about `stateBytes`, is below half of the newest snapshot. It waits for work that is in the way. */
  request(stateBytes: number): void {
    const work = this.#work;
    this.#requestTimer.cancel();
    if (work.isStopped) return;
    // A snapshot in progress may have captured the state before it shrank.
    const isBusy = this.#isTrimming || work.isWriting();
    if (!isBusy && (2 * stateBytes >= work.observe().snapshotBytes || this.#begin())) return;
    this.#requestTimer.start(WATCH_MICROS, () => this.request(stateBytes));
  }

  /** A cluster looks idle while its leader computes a migration. A snapshot would prolong that outage, and be outdated after it. */
  #expectsMigration(): boolean {
    const executor = executorOf(this.#parts.runner.machine);
    return executor != null && neededVersion(executor) < executor.code.allowed;
  }

  #mayBeTooLong(): boolean {
    const { applied, snapshotBytes } = this.#work.observe();
    // If a trim has not helped, for example because the log could not shrink, wait for new entries.
    if (!this.#isEnabled || this.#isTrimming || this.#work.isStopped || applied === this.#trimmedIndex) return false;
    return this.#parts.log.bytesOnDisk > minLogOnDisk(snapshotBytes);
  }

  #begin(): boolean {
    this.#isTrimming = true;
    const hasBegun = this.#compaction.trim((hasFailed) => this.#ended(hasFailed), this.#copyThrottle);
    if (hasBegun) this.#trimmedIndex = this.#parts.raft.lastApplied;
    else this.#isTrimming = false;
    return hasBegun;
  }

  #ended(hasFailed: boolean): void {
    const { group, log } = this.#parts;
    this.#isTrimming = false;
    this.#overdueBytes = null;
    this.#space.attemptEnded(hasFailed);
    if (!hasFailed) {
      this.#retryAt = 0;
      this.#retryMicros = 0;
      return log.shrink();
    }
    // The first retries come quickly, because the log would take the space that they need.
    this.#retryAt = group.clock.now() + this.#retryMicros;
    this.#retryMicros = Math.min(Math.max(2 * this.#retryMicros, WATCH_MICROS), RETRY_MICROS);
    this.#trimmedIndex = -1;
    this.review();
  }

  stop(): void {
    this.#copyThrottle.hurry();
  }
}
