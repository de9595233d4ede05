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
       * History is kept this long, and from ten seconds on at most a tenth longer. The period includes the time while the member
       * is stopped.
       */
      readonly periodMs: number;
      /** Compacts only once per period or hour, as etcd does, which keeps up to twice as much. */
      readonly schedule?: "etcd";
    }
  | { readonly mode: "revision"; readonly revisions: number };

/** The store had reached `revision` at this time. */
export interface Sample {
  readonly atMs: number;
  readonly revision: number;
}

export interface CompactionSchedule {
  /** What the schedule must remember across a restart, oldest first. A change replaces the array. */
  readonly samples: readonly Sample[];
  /** Takes a sample ahead of time, because the member is about to stop. */
  sample(nowMs: number, revision: number): void;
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

/** `samples` are those of an earlier run. */
export function scheduleOf(settings: AutoCompaction, samples: readonly Sample[] = []): CompactionSchedule {
  if (settings.mode !== "periodic") return new RevisionSchedule(settings.revisions);
  const { periodMs } = settings;
  // As in etcd, a period of zero keeps all history.
  if (!(periodMs > 0 && periodMs < Number.POSITIVE_INFINITY)) return new RevisionSchedule(Number.POSITIVE_INFINITY);
  if (settings.schedule !== "etcd")
    return new PeriodicSchedule(periodMs, Math.min(periodMs / SAMPLES_PER_PERIOD, HOUR_MS), 0, samples);
  const intervalMs = Math.min(periodMs, HOUR_MS);
  return new PeriodicSchedule(periodMs, intervalMs / ETCD_SAMPLES_PER_INTERVAL, intervalMs, samples);
}

/**
 * Keeps the history of the last period. A revision expires one period after this member has seen it, by its monotonic clock. It
 * was written before that, so a lagging member can delay a compaction, but never advance it. The wall clock only measures the time
 * between two runs (revision-times.ts).
 */
class PeriodicSchedule implements CompactionSchedule {
  readonly #periodMs: number;
  readonly #sampleEveryMs: number;
  /** The minimum time between two compactions. */
  readonly #intervalMs: number;
  /** The newest sample that has expired is kept, because the member may stop before it has compacted. */
  samples: readonly Sample[];
  #nextSampleAt = Number.NEGATIVE_INFINITY;
  #nextCompactionAt = Number.NEGATIVE_INFINITY;
  #expired = 0;
  #compacted = 0;

  constructor(periodMs: number, sampleEveryMs: number, intervalMs: number, samples: readonly Sample[]) {
    this.#periodMs = periodMs;
    this.#sampleEveryMs = sampleEveryMs;
    this.#intervalMs = intervalMs;
    this.samples = samples;
  }

  sample(nowMs: number, revision: number): void {
    const { samples } = this;
    if (revision <= (samples.at(-1)?.revision ?? 0)) return;
    // Frequent restarts must not make the list grow, so a sample goes if its neighbors are close enough to each other.
    const isRedundant = nowMs - (samples.at(-2)?.atMs ?? Number.NEGATIVE_INFINITY) < this.#sampleEveryMs;
    this.samples = [...(isRedundant ? samples.slice(0, -1) : samples), { atMs: nowMs, revision }];
    this.#nextSampleAt = nowMs + this.#sampleEveryMs;
  }

  due(nowMs: number, revision: number): number | null {
    if (nowMs >= this.#nextSampleAt) this.sample(nowMs, revision);
    const newestExpired = this.samples.findLastIndex(({ atMs }) => nowMs - atMs >= this.#periodMs);
    this.#expired = this.samples[newestExpired]?.revision ?? 0;
    if (newestExpired > 0) this.samples = this.samples.slice(newestExpired);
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

/** Keeps a number of revisions. Checks at startup, and then every five minutes. */
class RevisionSchedule implements CompactionSchedule {
  readonly samples = [];
  readonly #revisions: number;
  /** Null until the first check. */
  #nextAt: number | null = null;
  #compacted = 0;

  constructor(revisions: number) {
    this.#revisions = revisions;
  }

  sample(): void {}

  due(nowMs: number, revision: number): number | null {
    const wanted = revision - this.#revisions;
    this.#nextAt ??= wanted > 0 ? nowMs : nowMs + REVISION_INTERVAL_MS;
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
