/**
 * Decides when a small state takes a snapshot early, to keep its log on disk in proportion. The usual thresholds count entries and
 * their bytes, but a batch takes at least 4 KiB of a segment. Commands that arrive one at a time would therefore fill hundreds of
 * megabytes, all of which a restart has to read.
 *
 * Trimming must not cost throughput. A busy node does not trim, a node under moderate load does so at a limited rate, and an idle
 * node catches up.
 *
 * A node cannot tell that a state has shrunk without writing it. A state machine's owner that knows can request a trim.
 */
import type { Micros } from "../../../core/types.js";
import { executorOf } from "../../api/executor.js";
import type { TimerHandle } from "../../ports.js";
import { asksForLongLog } from "./follower-retention.js";
import type { LogCompaction } from "./log-compaction.js";
import type { SnapshotParts, Snapshotter } from "./snapshot-context.js";

type Parts = Pick<SnapshotParts, "group" | "log" | "raft" | "runner">;
type Work = Pick<Snapshotter, "isStopped" | "isWriting" | "observe">;

const MEBIBYTE = 1024 * 1024;
/** The log on disk may exceed the snapshot by this much. */
const SLACK_BYTES = 8 * MEBIBYTE;
/** A larger state keeps to the usual thresholds, so that all members have the same snapshots and can resume a long transfer. */
const MAX_STATE_BYTES = 64 * MEBIBYTE;
/** The load is watched for this long before each decision. */
const WATCH_MICROS = 500_000;
/** A node that applies more than this while it is watched is busy. */
const BUSY_BYTES = MEBIBYTE;
const BUSY_ENTRIES = 2500;
/** A shorter pause between two bursts of writes does not trigger trimming, because the next burst would regrow the log at once. */
const CALM_MICROS = 1_500_000;
/** Unless it is idle, a node trims at most 4 MB of state per second, which takes a few percent of a core. */
const BYTES_PER_MICRO = 4;

export class EarlySnapshots {
  readonly #parts: Parts;
  readonly #work: Work;
  readonly #compaction: LogCompaction;
  readonly #isEnabled: boolean;
  #isTrimming = false;
  #timer: TimerHandle | null = null;
  #trimmedAt: Micros;
  #busyAt: Micros = Number.NEGATIVE_INFINITY;
  /** The applied index when the last attempt began. */
  #trimmedIndex = -1;
  #requestTimer: TimerHandle | null = null;

  constructor(parts: Parts, work: Work, compaction: LogCompaction) {
    const { options, clock } = parts.group;
    this.#parts = parts;
    this.#work = work;
    this.#compaction = compaction;
    this.#isEnabled = parts.runner.durable === null && !asksForLongLog(options);
    this.#trimmedAt = clock.now();
    this.review();
  }

  /** Trims the log if it is too long, once that is affordable. */
  review(): void {
    if (this.#timer !== null || !this.#isTooLong()) return;
    const { clock } = this.#parts.group;
    const before = this.#work.observe();
    this.#timer = clock.setTimer(clock.now() + WATCH_MICROS, () => {
      this.#timer = null;
      if (!this.#isTooLong()) return;
      const { applied, bytes, snapshotBytes, isMigrating } = this.#work.observe();
      // The growth is negative if a regular snapshot has begun meanwhile.
      const [entries, growth] = [applied - before.applied, bytes - before.bytes];
      if (entries > BUSY_ENTRIES || growth > BUSY_BYTES || (entries > 0 && growth < 0)) this.#busyAt = clock.now();
      const hasTime = (clock.now() - this.#trimmedAt) * BYTES_PER_MICRO >= snapshotBytes + bytes;
      const isAffordable = clock.now() - this.#busyAt >= CALM_MICROS && (entries === 0 || hasTime);
      const mayBeMigrating = isMigrating || (entries === 0 && this.#expectsMigration());
      if (!isAffordable || mayBeMigrating || !this.#begin()) this.review();
    });
  }

  /** Trims if the state, which has about `stateBytes`, is below half of the newest snapshot. It waits for work that is in the way. */
  request(stateBytes: number): void {
    const work = this.#work;
    const { clock } = this.#parts.group;
    if (this.#requestTimer !== null) clock.clearTimer(this.#requestTimer);
    this.#requestTimer = null;
    if (work.isStopped) return;
    // A snapshot in progress may have captured the state before it shrank.
    const isBusy = this.#isTrimming || work.isWriting();
    if (!isBusy && (2 * stateBytes >= work.observe().snapshotBytes || this.#begin())) return;
    this.#requestTimer = clock.setTimer(clock.now() + WATCH_MICROS, () => this.request(stateBytes));
  }

  /** A cluster looks idle while its leader computes a migration. A snapshot would prolong that outage, and be outdated after it. */
  #expectsMigration(): boolean {
    const executor = executorOf(this.#parts.runner.machine);
    return executor != null && executor.status().stateVersion < executor.code.allowed;
  }

  #isTooLong(): boolean {
    const { applied, snapshotBytes } = this.#work.observe();
    // If trimming has not helped, for example because the disk is full, wait for new entries.
    if (!this.#isEnabled || this.#isTrimming || this.#work.isStopped || applied === this.#trimmedIndex) return false;
    return snapshotBytes <= MAX_STATE_BYTES && (this.#parts.log.bytesOnDisk ?? 0) > snapshotBytes + SLACK_BYTES;
  }

  #begin(): boolean {
    const { group, raft } = this.#parts;
    this.#isTrimming = true;
    const hasBegun = this.#compaction.trim(() => {
      this.#isTrimming = false;
    });
    if (hasBegun) {
      this.#trimmedAt = group.clock.now();
      this.#trimmedIndex = raft.lastApplied;
    } else this.#isTrimming = false;
    return hasBegun;
  }

  stop(): void {
    for (const timer of [this.#timer, this.#requestTimer]) if (timer !== null) this.#parts.group.clock.clearTimer(timer);
    this.#timer = null;
    this.#requestTimer = null;
  }
}
