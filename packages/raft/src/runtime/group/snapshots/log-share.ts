/**
 * One group's share of its host's log budget (log-budget.ts): how much of its log counts, and how it gives that up.
 *
 * A log as large as the snapshot does not count, and is never given up. It is cheaper to keep than the snapshot is to write, to copy,
 * or to send to a follower that has restarted. The size of an on-disk state is unknown, so it keeps all its trailing entries.
 * A shard's whole log counts. Its snapshot is a plain copy of its memory, which such a log would double.
 */
import type { Index, Micros } from "../../../core/types.js";
import { executorOf } from "../../api/executor.js";
import type { LogBudgets, LogHolder } from "../shared/log-budget.js";
import { compactionPoint, ENTRY_OVERHEAD_BYTES, logFootprint, neededByConnected, startOfLast } from "./follower-retention.js";
import type { LogCompaction } from "./log-compaction.js";
import type { SnapshotParts, Snapshotter } from "./snapshot-context.js";
import { positionOf } from "./snapshot-file.js";
import { maxSharedLogOnDisk, RETRY_MICROS } from "./snapshot-policy.js";
import { SpaceWait } from "./space-wait.js";

type Parts = Pick<SnapshotParts, "driver" | "files" | "group" | "log" | "peers" | "raft" | "runner">;
type Work = Pick<Snapshotter, "isStopped" | "neededBytes" | "observe" | "sync" | "take">;

/** The part of its log that a group keeps in any case, for a follower that lags under the next leader. */
const KEPT_SHARE = 1 / 8;

export class LogShare {
  readonly #parts: Parts;
  readonly #work: Work;
  readonly #compaction: LogCompaction;
  readonly #space: SpaceWait;
  readonly #budgets: LogBudgets;
  readonly #inMemory: LogHolder = { excess: () => this.#excessInMemory, reduce: (done) => this.#reduceInMemory(done) };
  readonly #onDisk: LogHolder = {
    excess: () => Math.max(0, this.#compaction.unreleasedBytes - this.#exemptBytes),
    reduce: (done) => this.#mayStart && this.#space.allowsAttempt() && this.#compaction.releaseCompacted(this.#ending(done)),
  };
  readonly #segments: LogHolder = { excess: () => this.#excessSegmentBytes, reduce: (done) => this.#trim(done) };
  #trimmedIndex: Index | null = null;
  /** This group's part of `LogBudgets.snapshotBytes`. */
  #countedBytes = 0;
  #retryAt: Micros = 0;

  constructor(parts: Parts, work: Work, compaction: LogCompaction, budgets: LogBudgets) {
    this.#parts = parts;
    this.#work = work;
    this.#compaction = compaction;
    this.#space = new SpaceWait(parts, work);
    this.#budgets = budgets;
  }

  /** Called whenever the log has grown, and so for every batch. */
  reportGrowth(): void {
    if (!this.#work.isStopped) this.#budgets.inMemory.update(this.#inMemory);
  }

  /** Called when the group starts, when the log has gained a segment, and whenever entries were compacted or released. */
  report(): void {
    if (this.#work.isStopped) return;
    this.reportGrowth();
    const { raft, runner } = this.#parts;
    this.#countSnapshot(runner.durable === null ? this.#snapshotBytes : logFootprint(raft));
    this.#budgets.onlyOnDisk.update(this.#onDisk);
    this.#budgets.segments.update(this.#segments);
  }

  stop(): void {
    this.#countSnapshot(0);
    this.#budgets.inMemory.remove(this.#inMemory);
    this.#budgets.onlyOnDisk.remove(this.#onDisk);
    this.#budgets.segments.remove(this.#segments);
  }

  #countSnapshot(bytes: number): void {
    this.#budgets.snapshotBytes += bytes - this.#countedBytes;
    this.#countedBytes = bytes;
  }

  get #excessSegmentBytes(): number {
    const { group, log, raft } = this.#parts;
    // Entries that are not committed survive a trim, so another one can help only after more have been applied.
    if (raft.lastApplied === this.#trimmedIndex) return 0;
    return Math.max(0, log.bytesOnDisk - maxSharedLogOnDisk(group.options, this.#budgets.snapshotBytes));
  }

  /** Frees the old segments. An on-disk state keeps its trailing entries, so it rewrites them without their padding instead. */
  #trim(done: () => void): boolean {
    const { raft, runner } = this.#parts;
    // The limit may have risen since the last report, for example while the other groups were starting.
    this.#budgets.segments.update(this.#segments);
    if (this.#excessSegmentBytes === 0 || !raft.isLogStartDurable) return false;
    if (runner.durable !== null) {
      this.#compaction.freeLog();
      done();
      return true;
    }
    if (!this.#mayStart || !this.#maySnapshot) return false;
    const index = raft.lastApplied;
    return this.#compaction.trim((hasFailed) => {
      if (!hasFailed) this.#trimmedIndex = index;
      this.#ending(done)(hasFailed);
    });
  }

  get #snapshotBytes(): number {
    const { raft, files } = this.#parts;
    return files.bytesOf(positionOf(raft.snapshot));
  }

  get #exemptBytes(): number {
    return executorOf(this.#parts.runner.machine)?.shard === undefined ? this.#snapshotBytes : 0;
  }

  get #excessInMemory(): number {
    const { raft, runner } = this.#parts;
    if (runner.durable !== null) return runner.bytesSinceSnapshot + runner.entriesSinceSnapshot * ENTRY_OVERHEAD_BYTES;
    return Math.max(0, logFootprint(raft) - this.#exemptBytes);
  }

  get #mayStart(): boolean {
    const { group, runner } = this.#parts;
    const { writing, isSyncing, isSending, isMigrating } = this.#work.observe();
    const isBusy = writing !== null || isSyncing || isSending || isMigrating || runner.isBusy || runner.isRestoring;
    return !isBusy && group.clock.now() >= this.#retryAt;
  }

  /** A snapshot is followed by the usual compaction, which must not overtake a follower either. */
  get #maySnapshot(): boolean {
    const { group, raft } = this.#parts;
    return this.#neededIndex >= compactionPoint(this.#parts, raft.lastApplied, group.options) && this.#space.allowsAttempt();
  }

  #ending(done: () => void): (hasFailed: boolean) => void {
    return (hasFailed) => {
      this.#space.attemptEnded(hasFailed);
      if (hasFailed) this.#retryAt = this.#parts.group.clock.now() + RETRY_MICROS;
      done();
    };
  }

  /** Gives up the oldest entries, after taking a snapshot if the last one does not cover them. */
  #reduceInMemory(done: () => void): boolean {
    const work = this.#work;
    const { raft, runner } = this.#parts;
    if (!this.#mayStart) return false;
    const covered = raft.snapshot.lastIncludedIndex;
    if (runner.durable !== null) return raft.lastApplied > covered && this.#maySnapshot && work.sync(done);
    const start = raft.logStart.index;
    const keptBytes = KEPT_SHARE * logFootprint(raft);
    if (this.#compact(keptBytes) > covered && this.#maySnapshot) {
      work.take((error) => {
        if (error === null) this.#compact(keptBytes);
        this.#ending(done)(error !== null);
      });
      return true;
    }
    if (raft.logStart.index === start) return false;
    done();
    return true;
  }

  /** Compacts as far as the snapshot allows, and returns the index up to which the entries are dispensable. */
  #compact(keptBytes: number): Index {
    const { raft, driver } = this.#parts;
    const [start, needed] = [raft.logStart.index, this.#neededIndex];
    if (needed <= start) return start;
    const index = Math.min(needed, startOfLast(raft, raft.lastApplied, Math.max(keptBytes, this.#exemptBytes), start));
    if (Math.min(index, raft.snapshot.lastIncludedIndex) > start)
      driver.feed((_core, now) => this.#compaction.forget(now, index));
    return index;
  }

  get #neededIndex(): Index {
    const { group, raft, peers } = this.#parts;
    return neededByConnected(raft, group.options, group.clock.now(), (id) => peers.reaches(id));
  }
}
