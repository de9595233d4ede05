/**
 * Carries out the decisions of snapshot-policy.ts while the node keeps serving, and reads snapshots for followers.
 * Long work is split into one chunk per turn, so that a snapshot never triggers an election.
 *
 * To take a snapshot (dissertation section 5.1), the node captures the state in one turn, along with its index, term and
 * configuration. The chunks are written while the state machine continues. Only once the file is durable and verified does
 * log-compaction.ts compact the log, except for the entries that follower-retention.ts keeps.
 *
 * Three other helpers also lead to a compaction:
 * - snapshot-takeover.ts installs a snapshot from the leader.
 * - early-snapshots.ts asks for a snapshot when the log on disk is much larger than the state.
 * - log-share.ts asks for a snapshot when the groups of a host exceed their shared budget.
 *
 * A snapshot captures the state machine, the sessions and the configuration. core/snapshot decides what to send to a follower.
 */
import { invariant } from "../../../core/invariants.js";
import type { SnapshotMetadata, SnapshotReadRequest } from "../../../core/output.js";
import type { Raft } from "../../../core/raft.js";
import type { Entry, Index, LogPosition, Micros, Term } from "../../../core/types.js";
import { executorOf } from "../../api/executor.js";
import { asError } from "../../task.js";
import { Throttle } from "../../throttle.js";
import { causeOf } from "../machine/user-code.js";
import { EarlySnapshots } from "./early-snapshots.js";
import { LogCompaction } from "./log-compaction.js";
import { LogShare } from "./log-share.js";
import { type ReadChunk, readingAhead } from "./read-ahead.js";
import type { SnapshotParts, Snapshotter } from "./snapshot-context.js";
import { positionOf } from "./snapshot-file.js";
import {
  countUntilDue,
  decide,
  decideRequest,
  isThrottled,
  mustCompactToBarrier,
  type Observation,
  PAUSE_FACTOR,
} from "./snapshot-policy.js";
import { createTakeover, type Takeover } from "./snapshot-takeover.js";
import { SnapshotWriter } from "./snapshot-writer.js";

/** Covers the framing of a snapshot file, and small changes in the free space. */
const MARGIN_BYTES = 1024 * 1024;

class StateDropped extends Error {}

export class SnapshotWork implements Snapshotter {
  readonly parts: SnapshotParts;
  readonly throttle: Throttle;
  readonly compaction: LogCompaction;
  readonly share: LogShare | null;
  readonly earlySnapshots: EarlySnapshots;
  readonly takeover: Takeover;
  readonly #read: ReadChunk;
  /** Work that waits for the state machine to finish a partly applied batch, or to be restored. */
  readonly #postponed: (() => void)[] = [];
  #writer: SnapshotWriter | null = null;
  #isSyncing = false;
  #unreadable: Index | null = null;
  #failedAt: Micros | null = null;
  /** How far the last snapshot got, if it failed. */
  #failedBytes = 0;
  isStopped = false;

  constructor(parts: SnapshotParts) {
    const { group, raft, files } = parts;
    this.parts = parts;
    this.throttle = new Throttle(group.clock, PAUSE_FACTOR, () => !isThrottled(group.options, this.observe()));
    this.compaction = new LogCompaction(parts, this, () => this.share?.report());
    const { logBudgets } = group.hostProcess;
    this.share = logBudgets === null ? null : new LogShare(parts, this, this.compaction, logBudgets);
    this.earlySnapshots = new EarlySnapshots(parts, this, this.compaction);
    this.takeover = createTakeover(parts, this, this.compaction);
    this.#read = readingAhead(
      (at, done) => (this.isStopped ? done(null, false) : files.read(positionOf(at), at.offset, at.maxBytes, done)),
      (follower) => raft.progress.get(follower)?.state === "snapshot",
    );
    // The log on disk may begin before the barrier of the restored state.
    const seen = this.observe();
    if (mustCompactToBarrier(seen)) raft.compact(group.clock.now(), seen.barrier);
    this.share?.report();
  }

  observe(): Observation {
    const { group, raft, runner, files } = this.parts;
    const isOnDisk = runner.durable !== null;
    return {
      isOnDisk,
      isOnHost: group.hostProcess.passes !== null,
      isShard: group.hostProcess.logBudgets !== null && executorOf(runner.machine)?.shard !== undefined,
      group: group.number,
      logStart: raft.logStart.index,
      applied: raft.lastApplied,
      barrier: isOnDisk ? 0 : (runner.machine.logBarrier ?? 0),
      isMigrating: executorOf(runner.machine)?.status().migratingTo !== undefined,
      snapshotIndex: raft.snapshot.lastIncludedIndex,
      snapshotBytes: files.bytesOf(positionOf(raft.snapshot)),
      entries: runner.entriesSinceSnapshot,
      bytes: runner.bytesSinceSnapshot,
      writing: this.#writer,
      isSyncing: this.#isSyncing,
      isSending: isOnDisk && raft.progress.values().some(({ state }) => state === "snapshot"),
      sinceFailure: this.#failedAt === null ? Number.POSITIVE_INFINITY : group.clock.now() - this.#failedAt,
    };
  }

  /** The least space that the next snapshot is expected to need. A failed attempt can show that the state has grown. */
  get neededBytes(): number {
    const { raft, files } = this.parts;
    return Math.max(files.bytesOf(positionOf(raft.snapshot)), this.#failedBytes + MARGIN_BYTES);
  }

  /** How many of these upcoming entries can be applied before a snapshot is due. */
  countUntilDue(entries: readonly Entry[]): number {
    return countUntilDue(this.parts.group.options, this.observe(), entries, (entry) => this.parts.runner.commandsIn(entry));
  }

  /** Called after every batch. */
  considerTaking(): void {
    const { group, driver, runner } = this.parts;
    // `take` postpones itself while the state machine is busy.
    if (runner.isBusy && (this.#postponed.length > 0 || runner.durable !== null)) return;
    this.resume();
    if (this.isStopped) return;
    const seen = this.observe();
    if (mustCompactToBarrier(seen)) driver.feed((core, now) => core.compact(now, seen.barrier));
    this.#writer?.reviewTurn();
    const action = decide(group.options, seen);
    if (action === "take") this.take();
    else if (action === "sync") this.sync();
    else if (action === "hurry") this.throttle.hurry();
    this.share?.reportGrowth();
  }

  /** Called whenever the log has gained a segment. */
  reviewLogOnDisk(): void {
    if (this.share === null) this.earlySnapshots.review();
    else this.share.report();
  }

  /** Reports the position of a snapshot that covers every applied entry, taking a new one if necessary. */
  takeNow(done: (error: Error | null, position: LogPosition | null) => void): void {
    const { raft, runner } = this.parts;
    if (this.isStopped) return done(this.#unavailableError(), null);
    if (runner.isBusy) return void this.#postponed.push(() => this.takeNow(done));
    const action = decideRequest(this.observe());
    if (action === "reuse") return done(null, positionOf(raft.snapshot));
    const position = positionOf(metadataAt(raft, raft.lastApplied));
    if (action === "wait") this.#writer?.waiting.push(() => this.takeNow(done));
    else
      this.take((error) => (error instanceof StateDropped ? this.takeNow(done) : done(error, error === null ? position : null)));
    this.#writer?.hurry();
  }

  /** Handles a corrupt or deleted snapshot file at `index`. If it is the newest, it is rewritten from the state in memory. */
  replace(index: Index): void {
    if (this.isStopped || index !== this.parts.raft.snapshot.lastIncludedIndex) return;
    if (this.#writer !== null) return this.#writer.hurry();
    this.parts.group.warning(`the snapshot at ${index} is missing or damaged and was not sent; taking a new snapshot`);
    this.#startWriter(true);
  }

  readChunk(request: SnapshotReadRequest): void {
    const { driver, runner } = this.parts;
    this.#read(request, (chunk, isDamaged, error) => {
      if (this.isStopped) return;
      if (!isDamaged && error !== undefined) this.#warnUnreadable(request.lastIncludedIndex, error);
      if (isDamaged) this.replace(request.lastIncludedIndex);
      // An on-disk state machine has no file until a follower needs one. It may be ready when the transfer is retried.
      else if (chunk === null && runner.durable !== null && this.#writer === null) this.take();
      driver.feed((core, now) => core.snapshotChunkRead(now, request.to, request.lastIncludedIndex, request.offset, chunk));
    });
  }

  /** The read is retried with every heartbeat, so this warns once for each snapshot. */
  #warnUnreadable(index: Index, { message }: Error): void {
    if (index === this.#unreadable) return;
    this.#unreadable = index;
    this.parts.group.warning(
      `a follower needs the snapshot at ${index}, which cannot be read (${message}); retrying: if the error persists, check the disk, or transfer leadership`,
    );
  }

  stop(): void {
    this.isStopped = true;
    this.share?.stop();
    this.earlySnapshots.stop();
    this.#writer?.hurry();
    this.resume();
    this.compaction.stop();
    if (this.#writer !== null) this.#endWriter(this.#unavailableError());
    this.takeover.dropPartial();
  }

  // ---- Taking a snapshot ----

  /** Starts a snapshot while none is in progress. `done` gets an error at once if it cannot start now. */
  take(done?: (error: Error | null) => void): void {
    // The file of an on-disk state machine is only ever written for someone who is waiting.
    this.#startWriter(this.parts.runner.durable !== null);
    if (done === undefined) return;
    if (this.#writer === null) done(this.#unavailableError());
    else this.#writer.waiting.push(done);
  }

  /** Writes the rest of a snapshot in progress without waiting or pausing. */
  hurry(): void {
    this.#writer?.hurry();
  }

  /** Gives up a snapshot in progress, because it keeps a dropped state in memory. */
  releaseState(): void {
    if (this.#writer?.holdsState !== true) return;
    this.#writer.hurry();
    this.#endWriter(new StateDropped("a snapshot from the leader replaces the state"));
  }

  /** Whether `writer`, or by default any writer, is still at work. */
  isWriting(writer: object | null = this.#writer): boolean {
    return !this.isStopped && writer !== null && writer === this.#writer;
  }

  #startWriter(isUrgent: boolean): void {
    const { runner } = this.parts;
    if (runner.isBusy) return this.whenIdle(() => this.isWriting() || this.#startWriter(isUrgent));
    const metadata = this.#appliedMetadata();
    if (metadata === null) return;
    const chunks = this.orFail(() => {
      invariant(this.#writer === null, "one snapshot is written at a time", `another at ${metadata.lastIncludedIndex}`);
      return runner.freeze();
    });
    if (chunks === null) return;
    const writer = new SnapshotWriter(this.parts, this, metadata, chunks, (error, bytes) => {
      if (this.isWriting(writer)) this.#written(metadata, error, bytes);
    });
    // Reset the counters only if this file allows the log to be compacted.
    if (runner.durable === null) runner.resetCounters();
    this.#writer = writer;
    writer.isUrgent = isUrgent;
    writer.proceed();
  }

  #written(metadata: SnapshotMetadata, error: Error | null, bytes: number): void {
    const { group, driver } = this.parts;
    const index = metadata.lastIncludedIndex;
    this.#failedBytes = error === null ? 0 : (this.#writer?.writtenBytes ?? 0);
    if (error !== null) {
      this.#failedAt = group.clock.now();
      this.#endWriter(error);
      return group.warning(`a snapshot at ${index} could not be written: ${error.message}; keeping the log and retrying later`);
    }
    group.publish({ type: "snapshotTaken", lastIncludedIndex: index, bytes });
    driver.feed((core, now) => core.snapshotTaken(now, metadata));
    this.#endWriter(null);
    this.compaction.afterFile();
    // The next snapshot may already be due, and there may be no later entry to trigger it.
    this.considerTaking();
  }

  #endWriter(error: Error | null): void {
    const writer = this.#writer;
    if (error !== null) writer?.abort();
    this.#writer = null;
    for (const each of writer?.waiting ?? []) each(error);
  }

  /**
   * Syncs an on-disk state machine, so that everything applied so far survives without the log. That serves as its snapshot.
   * Returns false if it cannot start.
   */
  sync(done?: () => void): boolean {
    const { group, raft, driver, runner } = this.parts;
    const metadata = this.#appliedMetadata();
    if (metadata === null) return false;
    runner.resetCounters();
    this.#isSyncing = true;
    runner.durable?.sync((error) => {
      if (this.isStopped) return;
      this.#isSyncing = false;
      if (error !== null) return group.fail(`the state machine's storage cannot be synced: ${error.message}`);
      const { lastIncludedIndex } = metadata;
      driver.feed((core, now) => {
        core.snapshotTaken(now, metadata);
        this.compaction.compactTo(now, lastIncludedIndex);
      });
      group.publish({ type: "snapshotTaken", lastIncludedIndex, bytes: 0 });
      this.compaction.release(raft.logStart);
      done?.();
    });
    return true;
  }

  /** The metadata for a snapshot of the current state, or null if there can be none. */
  #appliedMetadata(): SnapshotMetadata | null {
    const { raft, runner } = this.parts;
    // A failed core no longer counts applied entries, and is about to report its own violation.
    if (raft.failed || this.orFail(() => runner.checkIsAt(raft.lastApplied)) === null) return null;
    // No reader accepts a snapshot at index 0.
    if (raft.lastApplied === 0) return null;
    const metadata = metadataAt(raft, raft.lastApplied);
    // A member that has just joined may not know the configuration at this index, and a snapshot must include it.
    return metadata.configuration.voters.length === 0 ? null : metadata;
  }

  #unavailableError(): Error {
    if (this.isStopped) return new Error("the node was closed");
    const cause = this.parts.raft.lastApplied === 0 ? "has not applied any entry" : "is not a member";
    return new Error(`this node ${cause} yet, so it has no state to snapshot`);
  }

  // ---- Running user code ----

  /** Fails the node and returns null if `body` throws. An uncaught exception between turns would crash the process. */
  orFail<T>(body: () => T, what = ""): T | null {
    try {
      return body();
    } catch (error) {
      this.parts.group.fail(`${what}${asError(error).message}`, causeOf(error));
      return null;
    }
  }

  readonly inTurn = (body: () => void): void => {
    this.parts.group.hostProcess.background.setImmediate(() => this.isStopped || this.orFail(body));
  };

  /** Runs the work that was postponed while the state machine was busy. */
  resume(): void {
    for (const each of this.#postponed.splice(0)) each();
  }

  /** Runs `body` once the state machine is no longer busy. */
  whenIdle(body: () => void): void {
    this.#postponed.push(() => this.isStopped || body());
  }
}

/** The metadata of a snapshot at the applied index `index`. */
export function metadataAt(raft: Raft, index: Index, term: Term = raft.termAt(index) ?? 0): SnapshotMetadata {
  const { configuration, index: configurationIndex } = raft.configurationAt(index);
  return { lastIncludedIndex: index, lastIncludedTerm: term, configuration, configurationIndex };
}
