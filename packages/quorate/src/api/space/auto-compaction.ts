/**
 * Automatic compaction of history, in etcd's two modes (server/etcdserver/api/v3compactor). Only the leader compacts, but every
 * member runs the schedule, so that a new leader continues where the previous one left off.
 */
import { checkOptionNames, conflictingOptions, numberFrom, oneOf, readOption } from "@quorate/raft/internal";

/** Retains history by age or by number of revisions. */
export type AutoCompaction =
  | {
      readonly mode: "periodic";
      /**
       * History is kept this long, and from ten seconds on at most a tenth longer. A restart begins the period again, so a program
       * that always restarts sooner compacts only when space runs low.
       */
      readonly periodMs: number;
      /** Compacts only once per period or hour, as etcd does, which keeps up to twice as much. */
      readonly schedule?: "etcd";
    }
  | { readonly mode: "revision"; readonly revisions: number };

export interface CompactionSchedule {
  /** The revision to compact to now, or null. Returned again until `done` is called. */
  due(nowMs: number, revision: number): number | null;
  done(nowMs: number, revision: number): void;
  /** The highest revision that is known to be outside the configured retention. Compacting beyond it is early. */
  expired(revision: number): number;
}

const HOUR_MS = 3_600_000;
/**
 * History outlives its period by the time between two samples, and by the delay of two checks (data-quota.ts). Together they stay
 * below a tenth of the period. More samples would save little, and each compaction visits the whole store.
 */
const SAMPLES_PER_PERIOD = 16;
const ETCD_SAMPLES_PER_INTERVAL = 10;
const REVISION_INTERVAL_MS = 300_000;

/** Throws a RaftError unless `given` is null or an `AutoCompaction`. */
export function checkAutoCompaction(option: string, given: unknown): void {
  if (given === null) return;
  checkOptionNames(option, given, ["mode", "periodMs", "schedule", "revisions"], '{ mode: "periodic", periodMs: 300000 }');
  const { mode, schedule = "etcd", periodMs, revisions } = given as Record<string, unknown>;
  readOption(`${option}.mode`, oneOf("periodic", "revision"), mode);
  readOption(`${option}.schedule`, oneOf("etcd"), schedule);
  if (mode === "periodic") readOption(`${option}.periodMs`, numberFrom(0), periodMs);
  else readOption(`${option}.revisions`, numberFrom(0), revisions);
  if (periodMs !== undefined && revisions !== undefined)
    throw conflictingOptions(`${option}.periodMs`, `${option}.revisions`, "remove the one that the mode does not use");
}

export function scheduleOf(settings: AutoCompaction, nowMs: number): CompactionSchedule {
  if (settings.mode !== "periodic") return new RevisionSchedule(settings.revisions, nowMs);
  const { periodMs } = settings;
  // As in etcd, a period of zero keeps all history.
  if (!(periodMs > 0 && periodMs < Number.POSITIVE_INFINITY)) return new RevisionSchedule(Number.POSITIVE_INFINITY, nowMs);
  if (settings.schedule !== "etcd") return new PeriodicSchedule(periodMs, Math.min(periodMs / SAMPLES_PER_PERIOD, HOUR_MS), 0);
  const intervalMs = Math.min(periodMs, HOUR_MS);
  return new PeriodicSchedule(periodMs, intervalMs / ETCD_SAMPLES_PER_INTERVAL, intervalMs);
}

/**
 * Keeps the history of the last period. A revision expires one period after this member has seen it, by its monotonic clock. It
 * was written before that, so a lagging member, a restart or a change of the time of day can delay a compaction, but never
 * advance it.
 */
class PeriodicSchedule implements CompactionSchedule {
  readonly #periodMs: number;
  readonly #sampleEveryMs: number;
  /** The minimum time between two compactions. */
  readonly #intervalMs: number;
  /** The samples that have not expired, oldest first. */
  readonly #samples: { readonly atMs: number; readonly revision: number }[] = [];
  #nextSampleAt = Number.NEGATIVE_INFINITY;
  #nextCompactionAt = Number.NEGATIVE_INFINITY;
  #expired = 0;
  #compacted = 0;

  constructor(periodMs: number, sampleEveryMs: number, intervalMs: number) {
    this.#periodMs = periodMs;
    this.#sampleEveryMs = sampleEveryMs;
    this.#intervalMs = intervalMs;
  }

  due(nowMs: number, revision: number): number | null {
    const samples = this.#samples;
    if (nowMs >= this.#nextSampleAt) {
      samples.push({ atMs: nowMs, revision });
      this.#nextSampleAt = nowMs + this.#sampleEveryMs;
    }
    for (let oldest = samples[0]; oldest !== undefined && nowMs - oldest.atMs >= this.#periodMs; oldest = samples[0]) {
      this.#expired = oldest.revision;
      samples.shift();
    }
    return nowMs >= this.#nextCompactionAt && this.#expired > this.#compacted ? this.#expired : null;
  }

  done(nowMs: number, revision: number): void {
    this.#compacted = revision;
    this.#nextCompactionAt = nowMs + this.#intervalMs;
  }

  expired(): number {
    return this.#expired;
  }
}

/** Keeps a number of revisions. Checks every five minutes. */
class RevisionSchedule implements CompactionSchedule {
  readonly #revisions: number;
  #nextAt: number;
  #compacted = 0;

  constructor(revisions: number, nowMs: number) {
    this.#revisions = revisions;
    this.#nextAt = nowMs + REVISION_INTERVAL_MS;
  }

  due(nowMs: number, revision: number): number | null {
    const wanted = revision - this.#revisions;
    return nowMs >= this.#nextAt && wanted > this.#compacted ? wanted : null;
  }

  done(nowMs: number, revision: number): void {
    this.#compacted = revision;
    this.#nextAt = nowMs + REVISION_INTERVAL_MS;
  }

  expired(revision: number): number {
    return revision - this.#revisions;
  }
}
