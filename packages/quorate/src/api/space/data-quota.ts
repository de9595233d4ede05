/**
 * Keeps this member's data within its quota. History is compacted on schedule (auto-compaction.ts), and earlier if space is low.
 * If that is not enough, the write is rejected and the NOSPACE alarm is raised through the log. All members then reject writes
 * until an operator has freed space and disarmed the alarm.
 *
 * Each member checks its own size and quota. Applying a command never depends on either.
 */
import type { RaftNode } from "@quorate/raft";
import { WarningLimiter } from "@quorate/raft/internal/node";
import { encodeCompactionRequest, NO_SPACE } from "../../protocol/index.js";
import { alarmCommand, commandOnBehalfOf, encodeCommand, type KvMachine, SYSTEM } from "../../store/index.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import { Lane } from "../lanes.js";
import { Poll } from "../poll.js";
import { settlesWithin } from "../settles-within.js";
import { type AutoCompaction, type CompactionSchedule, scheduleOf } from "./auto-compaction.js";
import { freeCompacted } from "./free-compacted.js";
import { LogPressure } from "./log-pressure.js";
import { RevisionTimes } from "./revision-times.js";

const CHECK_INTERVAL_MS = 100;
/** While nothing is written, only the compaction schedule needs checks. */
const IDLE_CHECK_INTERVAL_MS = 2000;
const CLOSE_WAIT_MS = 1000;
/**
 * Fractions of the quota. Early compaction starts when the data exceeds LOW_SPACE_RATIO, keeps KEPT_RATIO of history, and is
 * repeated only after WRITTEN_RATIO more has been written.
 */
const LOW_SPACE_RATIO = 1 / 2;
const KEPT_RATIO = 1 / 8;
const WRITTEN_RATIO = 1 / 16;

export interface SpaceOptions {
  readonly quotaBytes: number;
  /** Null: history is compacted only when a client asks for it. */
  readonly autoCompaction: AutoCompaction | null;
  /** The data directory, in which the schedule is stored. Without it, a restart begins the period again. */
  readonly directory?: string;
  /** Writes wait while the in-memory log exceeds `maxLogBytes`. At most `maxWaitingBytes` of writes may wait. */
  readonly maxLogBytes: number;
  readonly maxWaitingBytes: number;
  /** Called at most once a minute when history is compacted early, and if `close` leaves a compaction unfinished. */
  readonly warn?: (message: string) => void;
}

export class DataQuota {
  readonly quotaBytes: number;
  readonly #node: RaftNode<KvMachine>;
  readonly #memberId: bigint;
  readonly #schedule: CompactionSchedule | null;
  readonly #times: RevisionTimes | null;
  readonly #pressure: LogPressure;
  readonly #nowMs: () => number;
  readonly #warn: (message: string) => void;
  readonly #warnAtClose: SpaceOptions["warn"];
  readonly #poll: Poll;
  /** Once set, the directory may belong to another process. */
  #isClosed = false;
  #seenRevision = 0;
  /** The store at the last check. Installing a snapshot replaces it. */
  #machine: KvMachine | null = null;
  /** The size after the last compaction for space. */
  #leftBytes = 0;
  #freeing: Promise<void> | null = null;
  #raising: Promise<void> | null = null;

  constructor(node: RaftNode<KvMachine>, memberId: bigint, options: SpaceOptions, nowMs = (): number => performance.now()) {
    const { quotaBytes, autoCompaction, directory, maxLogBytes, maxWaitingBytes } = options;
    this.quotaBytes = quotaBytes;
    this.#pressure = new LogPressure(maxLogBytes, maxWaitingBytes, () => node.status().logBytesInMemory);
    this.#node = node;
    this.#memberId = memberId;
    this.#times = directory === undefined ? null : new RevisionTimes(directory, node.status().clusterId, nowMs);
    this.#schedule = autoCompaction === null ? null : scheduleOf(autoCompaction, this.#times?.load());
    this.#warnAtClose = options.warn;
    this.#nowMs = nowMs;
    // A late sample and a late compaction both lengthen the retention.
    const idleMs = autoCompaction?.mode === "periodic" ? autoCompaction.periodMs / 100 : IDLE_CHECK_INTERVAL_MS;
    const check = (): void => void this.check().catch(ignore);
    this.#poll = new Poll(check, CHECK_INTERVAL_MS, Math.min(Math.max(idleMs, CHECK_INTERVAL_MS), IDLE_CHECK_INTERVAL_MS));
    const limiter = new WarningLimiter(nowMs);
    this.#warn = (message) => {
      if (limiter.allow("early compaction")) options.warn?.(message);
    };
  }

  start(): void {
    this.#poll.start();
    if (this.#schedule !== null) this.check().catch(ignore);
  }

  stop(): void {
    this.#poll.stop();
  }

  /** Stores the final revision, and waits briefly for a compaction that is due. Call it after `stop`, and before the node closes. */
  async close(): Promise<void> {
    const schedule = this.#schedule;
    if (schedule === null) return;
    const known = this.#machine;
    const due = schedule.due(this.#nowMs(), known?.currentRevision ?? 0);
    // A member that is still replaying its log, or waiting for its cluster, is waited for only if it has overdue work.
    if (known !== null || due !== null) {
      const isInTime = await settlesWithin(this.#finish(schedule), CLOSE_WAIT_MS);
      if (!isInTime && due !== null && due > (known?.compactedRevision ?? 0))
        this.#warnAtClose?.(
          `the store closed before its history was compacted up to revision ${due}, so deleted values remain until the next start. If that recurs, keep the store open for longer`,
        );
    }
    this.#isClosed = true;
    await this.#times?.idle;
  }

  async #finish(schedule: CompactionSchedule): Promise<void> {
    const facts = await this.#now(factsOf);
    schedule.sample(this.#nowMs(), facts.revision);
    await this.#compactIfDue(schedule, facts);
  }

  /** Call it after the store has applied commands or restored a snapshot. */
  storeChanged(): void {
    this.#poll.wake();
  }

  /**
   * Returns null if there is space for a write of about `bytes`. Otherwise returns a promise that resolves when there is, or
   * rejects with etcd's error if no space is freed in time.
   */
  admit(bytes: number, timeoutMs: number): Promise<void> | null {
    const waiting = this.#pressure.pass(bytes, timeoutMs);
    if (waiting !== null) return waiting.then(() => this.#admit(bytes));
    return this.#hasHeadroom(bytes) ? null : this.#admit(bytes);
  }

  /** True in nearly all cases, so that most writes need not wait. */
  #hasHeadroom(bytes: number): boolean {
    const machine = this.#machine;
    return machine !== null && machine.alarms.length === 0 && machine.sizeInBytes + bytes <= this.quotaBytes * LOW_SPACE_RATIO;
  }

  async #admit(bytes: number): Promise<void> {
    const facts = await this.#now(factsOf).catch(ignore);
    // The store does not exist yet, or the node has closed. The proposal will wait or report the error.
    if (facts === undefined) return;
    const { size, isFull } = facts;
    if (isFull) throw new GrpcError(GrpcCode.RESOURCE_EXHAUSTED, NO_SPACE.message);
    if (this.#isShort(size)) void this.#freeSpace(KEPT_RATIO);
    if (size + bytes <= this.quotaBytes) return;
    if (await this.#hasSpaceFor(bytes)) return;
    await this.#raise();
    throw new GrpcError(GrpcCode.RESOURCE_EXHAUSTED, NO_SPACE.message);
  }

  /** Called periodically: compacts, frees memory, and raises the alarm. */
  async check(): Promise<void> {
    const { size, isFull, revision, compacted, isSweeping } = await this.#now((machine) => {
      this.#machine = machine;
      return factsOf(machine);
    });
    // The log also grows by writes through other members.
    if (revision !== this.#seenRevision || this.#pressure.isOutdated) this.#pressure.check();
    this.#seenRevision = revision;
    if (size <= this.quotaBytes && !this.#isShort(size) && !isSweeping && !this.#pressure.isOutdated) this.#poll.foundNothing();
    if (this.#isShort(size)) void this.#freeSpace(KEPT_RATIO);
    else if (isSweeping && this.#freeing === null) await freeCompacted(this.#node);
    if (size > this.quotaBytes && !isFull && !(await this.#hasSpaceFor(0))) await this.#raise();
    if (this.#schedule !== null) await this.#compactIfDue(this.#schedule, { revision, compacted });
  }

  async #compactIfDue(
    schedule: CompactionSchedule,
    { revision, compacted }: Pick<Facts, "revision" | "compacted">,
  ): Promise<void> {
    if (this.#isClosed) return;
    const due = schedule.due(this.#nowMs(), revision);
    this.#times?.save(schedule.samples);
    if (due === null || this.#node.status().role !== "leader") return;
    if (due > compacted) await this.#compact(due);
    schedule.done(this.#nowMs(), due);
  }

  #isShort(size: number): boolean {
    const { quotaBytes } = this;
    return this.#schedule !== null && size > quotaBytes * LOW_SPACE_RATIO && size > this.#leftBytes + quotaBytes * WRITTEN_RATIO;
  }

  /** Frees as much as possible, and then checks whether `bytes` fit. */
  async #hasSpaceFor(bytes: number): Promise<boolean> {
    await this.#freeing;
    await freeCompacted(this.#node);
    const before = await this.#now(factsOf);
    if (before.size + bytes <= this.quotaBytes) return true;
    if (before.size === this.#leftBytes) return false;
    await this.#freeSpace(0);
    return (await this.#now(factsOf)).size + bytes <= this.quotaBytes;
  }

  /**
   * Compacts all history except the newest, which may take `keptRatio` of the quota. Only one compaction runs at a time. Never
   * rejects.
   */
  #freeSpace(keptRatio: number): Promise<void> {
    this.#freeing ??= (async () => {
      const revision = await this.#now((machine) => machine.revisionBefore(this.quotaBytes * keptRatio));
      if (this.#schedule !== null) await this.#compactForSpace(revision, this.#schedule);
      if (keptRatio === 0) await this.#now((machine) => machine.sweepThoroughly());
      await freeCompacted(this.#node);
      this.#leftBytes = (await this.#now(factsOf)).size;
    })()
      .catch(ignore)
      .finally(() => {
        this.#freeing = null;
      });
    return this.#freeing;
  }

  /** Warns if history within the configured retention is dropped, because watches and reads that rely on it will fail. */
  async #compactForSpace(revision: number, schedule: CompactionSchedule): Promise<void> {
    const before = await this.#now(factsOf);
    await this.#compact(revision);
    if (revision <= Math.max(before.compacted, schedule.expired(before.revision), 1)) return;
    this.#warn(
      `compacted history up to revision ${revision} of ${before.revision}, earlier than the configured retention, because the ` +
        `data takes ${before.size} bytes of the ${this.quotaBytes}-byte quota: to keep more history, raise --quota-bytes ` +
        "(quotaBytes in a program, --quota-backend-bytes for quorate etcd)",
    );
  }

  async #compact(revision: number): Promise<void> {
    const command = encodeCommand("compact", encodeCompactionRequest({ revision, physical: false }));
    const hasUsers = await this.#now(({ auth }) => auth.isAvailable);
    // It does not matter if another member was faster.
    await this.#propose(hasUsers ? commandOnBehalfOf(SYSTEM, command) : command);
  }

  #raise(): Promise<void> {
    this.#raising ??= this.#propose(alarmCommand({ memberId: this.#memberId, type: "NOSPACE" }, true))
      .catch(ignore)
      .finally(() => {
        this.#raising = null;
      });
    return this.#raising;
  }

  async #propose(command: Uint8Array): Promise<void> {
    await this.#node.propose(command, { caller: Lane.system });
  }

  #now<T>(query: (machine: KvMachine) => T): Promise<T> {
    return this.#node.read(query, { consistency: "stale" });
  }
}

interface Facts {
  readonly size: number;
  readonly revision: number;
  readonly compacted: number;
  readonly isSweeping: boolean;
  readonly isFull: boolean;
}

function factsOf(machine: KvMachine): Facts {
  return {
    size: machine.sizeInBytes,
    revision: machine.currentRevision,
    compacted: machine.compactedRevision,
    isSweeping: machine.sweeping,
    isFull: machine.alarms.some(({ type }) => type === "NOSPACE"),
  };
}

/** The node is closing, or there is no leader now. The next check tries again. */
function ignore(): void {}
