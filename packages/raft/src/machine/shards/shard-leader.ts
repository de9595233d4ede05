/** The leader of a shard. It raises the shard's version, and connects the objects' migrations and timers to its batches. */
import { type LeaderContext, pendingMigration } from "../../runtime/api/executor.js";
import { NONE } from "../values/change.js";
import { BUSY, type CommandBatch, type ObjectGate } from "../versioned/command-batch.js";
import { Leader } from "../versioned/leader.js";
import type { StagedCell } from "../versioned/staged-cell.js";
import type { Step } from "../versioned/steps.js";
import { type AppliedShard, ObjectMigrations } from "./object-migrations.js";
import { ShardTimers } from "./shard-timers.js";

/** Objects with events cannot be packed. */
const MAX_OBJECTS_WITH_EVENTS = 10_000;
const CROWDED = `${MAX_OBJECTS_WITH_EVENTS} objects of its shard have unhandled events: try again later, and check that their handlers keep up`;

interface Backlog {
  /** After a full slice, it pauses until this time. */
  resumeAt: number;
  /** Whether it has been without work since that slice, so that the next one is not late. */
  wasIdle: boolean;
}

export class ShardLeader extends Leader<AppliedShard> {
  readonly gate: ObjectGate;
  readonly #migrations: ObjectMigrations;
  readonly #timers: ShardTimers;
  readonly #timerBacklog: Backlog = { resumeAt: 0, wasIdle: true };
  readonly #migrationBacklog: Backlog = { resumeAt: 0, wasIdle: true };

  constructor(applied: AppliedShard, context: LeaderContext) {
    super(applied, context);
    const migrations = new ObjectMigrations(this);
    this.#migrations = migrations;
    this.#timers = new ShardTimers(applied.objects, {
      prepare: (batch, staged) => this.#prepareForTimer(batch, staged),
      fireNext: (...request) => this.fireNext(...request),
    });
    this.gate = {
      isBusy: (object) => migrations.busyObject === object,
      admit: (staged, stopwatch) => migrations.admit(staged, stopwatch),
      migrateInParts: ({ object }) => void migrations.want(object as string),
      restore: (staged, token) => migrations.restore(staged, token),
      obstacleToEvents: () => (applied.withEvents.size >= MAX_OBJECTS_WITH_EVENTS ? CROWDED : null),
    };
  }

  protected reset(): void {
    this.#migrations.reset();
    this.#timers.reset();
  }

  protected hasAbandonedParts(): boolean {
    return this.applied.hasParts && this.#migrations.busyObject === undefined;
  }

  // ---- Own work ----

  protected workMs(): number {
    return Math.min(this.#timersMs(), this.#migrationsMs());
  }

  #timersMs(): number {
    const isHeld = pendingMigration(this.applied) !== null;
    return this.#pacedMs(this.#timerBacklog, isHeld ? Number.POSITIVE_INFINITY : this.#timers.idleMs(Date.now()));
  }

  #migrationsMs(): number {
    const { hasWork, isAwaited } = this.#migrations;
    return hasWork && isAwaited ? 0 : this.#pacedMs(this.#migrationBacklog, hasWork ? 0 : Number.POSITIVE_INFINITY);
  }

  #pacedMs(backlog: Backlog, idleMs: number): number {
    backlog.wasIdle ||= idleMs > 0;
    return Math.max(idleMs, backlog.resumeAt - this.#now());
  }

  #now(): number {
    return this.context.now?.() ?? Date.now();
  }

  protected *work(batch: CommandBatch): Generator<Uint8Array | null, void> {
    const now = Date.now();
    if (this.#timersMs() <= 0) yield* this.#paced(this.#timerBacklog, batch, () => this.#timers.step(batch, now));
    if (this.#migrationsMs() <= 0) yield* this.#paced(this.#migrationBacklog, batch, this.#migrations.slice(batch));
  }

  *#paced(backlog: Backlog, batch: CommandBatch, step: () => boolean): Generator<Uint8Array | null, void> {
    const start = this.#now();
    let hasMore = false as boolean;
    const entries = this.inSlice(batch, () => {
      hasMore = step();
      return hasMore;
    });
    const end = this.#now();
    // A slice that a call has forced during the pause is free. Otherwise, a long job would run up a debt that delays all backlogs.
    if (start >= backlog.resumeAt) {
      const lateMs = backlog.wasIdle ? 0 : start - backlog.resumeAt;
      backlog.resumeAt = hasMore ? end + (this.context.slices?.pauseMs?.(end - start, lateMs) ?? 0) : 0;
      backlog.wasIdle = !hasMore;
    }
    yield* entries;
  }

  #prepareForTimer(batch: CommandBatch, staged: StagedCell): "ready" | "busy" | "failed" {
    if (this.#migrations.awaitsHandlers && this.applied.isBehind(staged.base)) return "failed";
    const admission = batch.isBusy(staged) ? BUSY : this.#migrations.admit(staged, batch.stopwatch);
    if (admission === null) return "ready";
    if ("message" in admission) return admission === BUSY ? "busy" : "failed";
    if (!batch.addSteps(admission, staged.object)) this.#migrations.want(staged.object as string);
    return "busy";
  }

  // ---- Versions ----

  versionFailure(): string | null {
    return this.#migrations.trialFailure;
  }

  override warnings(): readonly string[] {
    return [...super.warnings(), ...[this.#migrations.failure].filter((failure) => failure !== null)];
  }

  protected isChangingVersion(): boolean {
    return this.applied.isPristine || this.mayChangeVersion();
  }

  protected *changeVersion(batch: CommandBatch): Generator<Uint8Array | null, void> {
    const { applied } = this;
    const { header, definition, code, objects } = applied;
    const pending = pendingMigration(applied);
    if (pending !== null && !this.#migrations.isProven) return yield* this.inSlice(batch, this.#migrations.slice(batch));
    const isEmpty = objects.versions.size === 0;
    // The steps that this code lacks were needed only by objects that are gone.
    const next = Math.max(pending ?? header.version + 1, isEmpty ? definition.versioning.oldest : 0);
    const version = applied.isPristine ? code.allowed : Math.min(next, code.allowed);
    const steps: Step[] = [];
    const record = this.recordOf(version);
    if (record !== undefined) steps.push({ kind: "paths", record });
    const { lowestVersion } = applied;
    if (isEmpty || !definition.versioning.migrations.keys().some((each) => each > lowestVersion && each <= version))
      steps.push({ kind: "floor", version });
    // Timers that have been failing on the old state are tried again after the migration.
    this.reset();
    yield batch.migration(version, NONE, steps);
  }
}
