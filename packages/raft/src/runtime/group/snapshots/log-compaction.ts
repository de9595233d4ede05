/**
 * Removes the log and the files that a new snapshot has made unnecessary. The log on disk is retained from the *older* of the two
 * newest snapshots, so that the node survives one corrupt file (rule: two snapshots). To free segments before the next snapshot
 * would, the newest snapshot is therefore first stored twice.
 */
import { InvariantViolation, invariant } from "../../../core/invariants.js";
import type { Progress } from "../../../core/replication/progress.js";
import type { Index, LogPosition, Micros } from "../../../core/types.js";
import { Throttle } from "../../throttle.js";
import { compactionPointForFollowers, logFootprint } from "./follower-retention.js";
import type { SnapshotParts, Snapshotter } from "./snapshot-context.js";
import { positionOf } from "./snapshot-file.js";
import { PAUSE_FACTOR } from "./snapshot-policy.js";

type Parts = Pick<SnapshotParts, "driver" | "files" | "group" | "log" | "raft" | "runner">;
type Work = Pick<Snapshotter, "isStopped" | "isWriting" | "observe" | "orFail" | "sync" | "take">;

/** A follower that has been silent for this many election timeouts must restart its transfer when it returns. */
const MAX_AWAY_TIMEOUTS = 10;
/** A purge copies a smaller snapshot without pauses, because a host may have thousands of them. */
const THROTTLED_BYTES = 1024 * 1024;

export class LogCompaction {
  readonly #parts: Parts;
  readonly #work: Work;
  /** Called when the size of the log or of the snapshot may have changed. */
  readonly #onChange: () => void;
  /** Aborts the copy in progress. */
  #abortCopy: (() => void) | null = null;
  /** The runs of entries that have been compacted, but not released. Oldest first. */
  #unreleased: readonly { readonly last: Index; readonly bytes: number }[] = [];

  constructor(parts: Parts, work: Work, onChange: () => void) {
    this.#parts = parts;
    this.#work = work;
    this.#onChange = onChange;
  }

  /** Cleans up after a snapshot file is written or received. An on-disk state machine's log waits for its own storage instead. */
  afterFile(): void {
    if (this.#parts.runner.durable === null) this.#compact();
    else this.#prune(() => undefined);
    this.#onChange();
  }

  /** Compacts the log in memory, given that the state is durable up to `index`. */
  compactTo(now: Micros, index: Index): void {
    const parts = this.#parts;
    this.forget(now, compactionPointForFollowers(parts, index, parts.group.options, now, this.#work.observe().snapshotBytes));
  }

  /** Compacts the log in memory up to `index`, or up to the snapshot if that is lower. */
  forget(now: Micros, index: Index): void {
    const { raft } = this.#parts;
    const before = logFootprint(raft);
    const last = raft.compact(now, index).index;
    const bytes = before - logFootprint(raft);
    if (bytes > 0) this.#unreleased = [...this.#unreleased, { last, bytes }];
    this.#onChange();
  }

  /**
   * Lets the log on disk drop entries up to `position`. This is skipped while the log is being reset after a received snapshot,
   * because the reset sets its own start. Until it is written, the disk holds different entries, which do not follow this
   * position.
   */
  release(position: LogPosition): void {
    const { raft, log } = this.#parts;
    const covered = raft.snapshot.lastIncludedIndex;
    this.#work.orFail(() => {
      invariant(position.index <= covered, "released <= snapshot", `${position.index} > ${covered}`);
      if (!raft.isLogStartDurable) return;
      log.release(position);
      this.#unreleased = this.#unreleased.filter(({ last }) => last > position.index);
      this.#onChange();
    });
  }

  /** Rewrites this group's entries, so that the old segments of a shared log that they occupy can be removed. */
  freeLog(): void {
    const { raft, driver, runner } = this.#parts;
    if (this.#work.isStopped || this.#abortCopy !== null) return;
    // An on-disk state machine's storage covers all compacted entries, so no file is needed.
    if (runner.durable !== null) return driver.feed((core, now) => core.rewriteLog(now, core.logStart.index));
    this.#ensureTwoSnapshots(raft.logStart.index, (older, isCopied) => {
      if (older === null) return;
      // Only entries in memory can be rewritten, and they must extend back to the older snapshot.
      driver.feed((core, now) => core.rewriteLog(now, older));
      // The snapshot before those two, and the log that follows it, are no longer needed.
      if (isCopied) this.#compact();
    });
  }

  /**
   * Releases the log on disk up to a new snapshot. The trailing entries stay in memory, so a restarted follower needs no snapshot.
   * Returns false, and does not call `done`, if other work is in the way.
   */
  trim(done: (hasFailed: boolean) => void, copyThrottle?: Throttle): boolean {
    const work = this.#work;
    const { raft, runner } = this.#parts;
    if (work.isWriting() || this.#abortCopy !== null || runner.isBusy || runner.isRestoring) return false;
    // A finished transfer or a crash may have left old files in the space that the snapshot needs.
    this.#prune(() => undefined);
    const release = (older: Index | null): void => {
      if (older === null) return done(true);
      this.#compact(() => {
        // Beyond the durable index, the disk may still hold entries that a queued write is about to replace.
        const index = Math.min(older, raft.snapshot.lastIncludedIndex, raft.durableIndex);
        const term = raft.termAt(index);
        if (term !== null) this.release({ index, term });
        done(false);
      });
    };
    const copy = (error: Error | null): void => {
      if (work.isStopped || error !== null || this.#abortCopy !== null) return done(true);
      this.#ensureTwoSnapshots(raft.snapshot.lastIncludedIndex, release, copyThrottle);
    };
    if (raft.lastApplied > raft.snapshot.lastIncludedIndex) work.take(copy);
    else copy(null);
    return true;
  }

  /** Whether a snapshot file, or the log in memory, can hold data that was superseded by the time `index` was applied. */
  keepsDataBefore(index: Index): boolean {
    const { raft, files } = this.#parts;
    return raft.logStart.index < index || files.positions.some((position) => position.index < index);
  }

  /**
   * Takes the next step toward keeping no data before `position`, which must be applied. The trailing entries go too, because they
   * would reach a follower's disk, or this one's when the log is rewritten. `done` is not called if the group stops.
   */
  purge(position: LogPosition, done: (outcome: "advanced" | "blocked" | "failed") => void): void {
    const work = this.#work;
    const { group, raft, runner, files } = this.#parts;
    const { isMigrating, isSyncing } = work.observe();
    const drop = (synced: Index): void => this.#dropThrough(position, synced, done);
    // A repair may still need the entries that this member has.
    if (raft.recovering !== null) return done("blocked");
    // The file that is being sent stays anyway. Without the entries that follow it, the follower would have to start over.
    const isSending = this.#responsiveFollowers.some(
      ({ snapshot }) => snapshot !== null && snapshot.waiting !== "refused" && snapshot.lastIncludedIndex < position.index,
    );
    if (runner.durable !== null) {
      if (isSyncing || isSending || work.isWriting() || runner.isBusy || runner.isRestoring) return done("blocked");
      return work.sync(() => drop(position.index)) ? undefined : done("failed");
    }
    const older = files.positions.at(-2)?.index ?? 0;
    if (Math.min(older, raft.snapshot.lastIncludedIndex) >= position.index) return isSending ? done("blocked") : drop(0);
    const throttle = new Throttle(
      group.clock,
      PAUSE_FACTOR,
      () => work.isStopped || work.observe().snapshotBytes < THROTTLED_BYTES,
    );
    if (isMigrating || !this.trim((hasFailed) => done(hasFailed ? "failed" : "advanced"), throttle)) done("blocked");
  }

  /** How many of the entries up to `index` the responsive followers lack, in total. */
  followersLack(index: Index): number {
    return this.#responsiveFollowers.reduce((sum, { matchIndex }) => sum + Math.max(0, index - matchIndex), 0);
  }

  get #responsiveFollowers(): readonly Readonly<Progress>[] {
    const { group, raft } = this.#parts;
    const activeSince = group.clock.now() - MAX_AWAY_TIMEOUTS * group.options.electionTimeoutMs * 1000;
    return [...raft.progress.values()].filter(({ lastContact }) => lastContact >= activeSince);
  }

  #dropThrough(position: LogPosition, synced: Index, done: (outcome: "advanced" | "blocked") => void): void {
    const { raft, driver } = this.#parts;
    this.#prune(() => {
      // Beyond the durable index, the disk may still hold entries that a queued write is about to replace.
      if (raft.durableIndex >= position.index) {
        driver.feed((_core, now) => this.forget(now, position.index));
        this.release(position);
      }
      done(this.keepsDataBefore(position.index) ? "blocked" : "advanced");
    }, synced);
  }

  /** The size of the entries that have left memory, but that a restart would load again. */
  get unreleasedBytes(): number {
    return this.#unreleased.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Releases those entries, for which it may copy the newest snapshot. Returns false, and does not call `done`, during a copy. */
  releaseCompacted(done: (hasFailed: boolean) => void): boolean {
    const { raft, runner } = this.#parts;
    if (this.#abortCopy !== null) return false;
    if (runner.durable === null) {
      this.#ensureTwoSnapshots(raft.logStart.index, (older) => (older === null ? done(true) : this.#compact(() => done(false))));
    } else {
      // An on-disk state machine's storage covers all compacted entries, and it may have no file at all.
      this.release(raft.logStart);
      done(false);
    }
    return true;
  }

  stop(): void {
    this.#abortCopy?.();
  }

  #compact(then?: () => void): void {
    const { raft, driver } = this.#parts;
    this.#prune((oldestKept) => {
      driver.feed((core, now) => this.compactTo(now, core.snapshot.lastIncludedIndex));
      const start = raft.logStart;
      if (oldestKept !== null) this.release(oldestKept.index < start.index ? oldestKept : start);
      then?.();
    });
  }

  /**
   * Removes old snapshots, except for those being sent and the current one, which new transfers use. The current one may not be the
   * newest, because a received snapshot can be overtaken by the log before it is installed.
   */
  #prune(done: (oldestKept: LogPosition | null) => void, synced = 0): void {
    const { group, raft, files } = this.#parts;
    const needed = [raft.snapshot, ...this.#responsiveFollowers.flatMap(({ snapshot }) => snapshot ?? [])].map(positionOf);
    files.prune(
      (error, oldestKept) => {
        if (this.#work.isStopped) return;
        if (error instanceof InvariantViolation) return group.fail(error.message, error);
        if (error !== null) group.warning(`old snapshots could not be removed: ${error.message}`);
        done(oldestKept);
      },
      needed,
      synced,
    );
  }

  /** Reports the last index of the older file, or null after a failure. */
  #ensureTwoSnapshots(start: Index, done: (older: Index | null, isCopied: boolean) => void, throttle?: Throttle): void {
    const work = this.#work;
    let isOver = false;
    const secured = (error: Error | null, older: Index): void => {
      const isCopied = this.#abortCopy !== null;
      isOver = true;
      this.#abortCopy = null;
      if (work.isStopped) return;
      if (error === null) return done(older, isCopied);
      // The newest snapshot may be corrupt. The state is still in memory, and the log will repeat its request.
      this.#parts.group.warning(`a second copy of the newest snapshot could not be written: ${error.message}`);
      if (!work.isWriting()) work.take();
      done(null, false);
    };
    const giveUp = this.#parts.files.secure(start, secured, throttle);
    if (!isOver) this.#abortCopy = giveUp;
  }
}
