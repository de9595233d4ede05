/**
 * Migrates the objects of a shard, one at a time, and stores restored objects. Each is logged whole, and replaces the object at once.
 *
 * 1. The shard's version rises only once a migration has succeeded on one object, or a command is to create one. Until then, the code
 *    can be rolled back.
 * 2. A command or a timer first migrates its object. A pass in the background takes the others, starting with those that have events.
 * 3. A failed migration changes nothing, and fails only its object's calls. The next leader tries again.
 * 4. A migration that emits events would unpack the whole shard, so the pass and the timers then keep pace with the handlers.
 * 5. A large object is a *job*, which takes many batches. There is one at a time, and nothing else changes its object meanwhile.
 */
import { type PathRecord, pendingMigration } from "../../runtime/api/executor.js";
import { shown } from "../../runtime/api/given-options.js";
import type { Stopwatch } from "../../runtime/api/time-limit.js";
import { saveBuiltIns } from "../drafts/built-ins.js";
import type { Applied } from "../versioned/applied.js";
import type { Cell } from "../versioned/cell.js";
import { BUSY, type CommandBatch } from "../versioned/command-batch.js";
import type { Failure } from "../versioned/command-run.js";
import { missingStep } from "../versioned/fitness.js";
import type { Leader } from "../versioned/leader.js";
import { describeFailure } from "../versioned/location.js";
import { HeapShortage } from "../versioned/migration-budget.js";
import type { StagedCell } from "../versioned/staged-cell.js";
import type { Step } from "../versioned/steps.js";
import { budgetOf, copyOf, isSmall, migrate, type Rewrite, type Slice, stepsOf } from "./object-rewrite.js";
import type { ObjectStore } from "./object-store.js";
import { isDestroyedAt, nameAt, versionAt } from "./record.js";

/** While the version has not risen, commands wait until the migration has failed on this many objects, or on all. */
const MAX_TRIALS = 64;
const MAX_REMEMBERED = 1024;
/** Half of what a shard allows, which leaves space for the events of commands. */
const MAX_OBJECTS_WITH_EVENTS = 5000;

/** An object that a restore has sent to the leader. */
export interface Received {
  readonly cell: Cell;
  readonly mayReplace: boolean;
  /** The ID with which it is being stored. */
  id: number | null;
  /** A timer may destroy the object at once, so its absence proves nothing. */
  isStored: boolean;
  failure: Failure | null;
}

export interface AppliedShard extends Applied {
  readonly objects: ObjectStore;
  readonly fields: { readonly formerRecord: PathRecord };
  readonly lowestVersion: number;
  readonly hasParts: boolean;
  /** By token. */
  readonly received: ReadonlyMap<number, Received>;
  /** The failures of migrations that have exceeded the time limit. Those can cause an election, so they outlast a term. */
  readonly overruns: Map<string, string>;
  versionOf(cell: Pick<Cell, "version">): number;
}

interface Job {
  readonly object: string;
  /** Yields null where it may pause. */
  readonly steps: Iterator<Step | null, void>;
  readonly failed: (error: unknown) => void;
}

/** What a leader has done toward one version. */
class Progress {
  readonly version: number;
  /** True while the shard's version is lower, so that a migration is only a trial, whose result is not logged. */
  readonly isTrial: boolean;
  isProven = false;
  readonly failures = new Map<string, string>();
  /** The objects that go before the pass. */
  readonly wanted = new Set<string>();
  /** Yields null where it may pause. */
  pass: Iterator<string | null, void> | null = null;
  /** False once a pass has begun, unless that has skipped an object. */
  needsPass = true;
  /** Whether the pass has left the objects that had events behind. Their handlers cannot start before it has migrated them. */
  isScanning = false;
  hasEmitted = false;

  constructor(version: number, isTrial: boolean) {
    this.version = version;
    this.isTrial = isTrial;
  }
}

export class ObjectMigrations {
  readonly #leader: Leader<AppliedShard>;
  readonly #applied: AppliedShard;
  #latest = new Progress(0, false);
  #job: Job | null = null;
  #slice!: Slice;

  constructor(leader: Leader<AppliedShard>) {
    this.#leader = leader;
    this.#applied = leader.applied;
  }

  get #progress(): Progress {
    const pending = pendingMigration(this.#applied);
    const version = pending ?? this.#applied.header.version;
    if (this.#latest.version !== version || this.#latest.isTrial !== (pending !== null)) {
      this.#latest = new Progress(version, pending !== null);
      this.#job = null;
    }
    return this.#latest;
  }

  /** Entries were lost. */
  reset(): void {
    this.#job = null;
    this.#latest = new Progress(0, false);
  }

  /** The object that a job is storing. */
  get busyObject(): string | undefined {
    return this.#job?.object;
  }

  /** Whether the version may rise to that of the pending migration. */
  get isProven(): boolean {
    return this.#progress.isProven || this.#applied.objects.versions.size === 0;
  }

  /** The first failure, once the trials have taken long enough. */
  get trialFailure(): string | null {
    const { isTrial, failures } = this.#progress;
    if (!isTrial || failures.size === 0 || this.isProven) return null;
    return failures.size >= MAX_TRIALS || !this.hasWork ? (failures.values().next().value ?? null) : null;
  }

  /** A failure whose object has not been migrated or removed since. */
  get failure(): string | null {
    const { isTrial, failures, version } = this.#progress;
    return isTrial || this.#applied.lowestVersion >= version ? null : (failures.values().next().value ?? null);
  }

  get hasWork(): boolean {
    const { version, wanted, pass, needsPass, isScanning } = this.#progress;
    const mayPass = pass === null ? needsPass : !(isScanning && this.awaitsHandlers);
    return this.#job !== null || ((wanted.size > 0 || mayPass) && this.#applied.lowestVersion < version);
  }

  /** Whether only calls may have an object without events migrated now. */
  get awaitsHandlers(): boolean {
    return this.#progress.hasEmitted && this.#applied.withEvents.size >= MAX_OBJECTS_WITH_EVENTS;
  }

  /** Whether a call is waiting for that work. */
  get isAwaited(): boolean {
    return this.#job !== null || this.#progress.wanted.size > 0;
  }

  /** Returns null if code may run on the object. Otherwise, it may return the steps that migrate the object. */
  admit(staged: StagedCell, stopwatch: Stopwatch): readonly Step[] | Failure | null {
    if (pendingMigration(this.#applied) === null && !this.#applied.isBehind(staged.base)) return null;
    const [progress, object] = [this.#progress, staged.object as string];
    progress.isProven ||= staged.isMissing;
    if (progress.isTrial && progress.isProven) return BUSY;
    const known = progress.failures.get(object) ?? this.#applied.overruns.get(object);
    if (known !== undefined) return this.#fail(object, known);
    // The migration reads the applied cell.
    if (!staged.isIdle) return BUSY;
    if (!isSmall(staged.base)) return this.want(object);
    this.#slice = { stopwatch, restoreBuiltIns: saveBuiltIns() };
    try {
      const steps = [...this.#migration(staged.base, false)].filter((step) => step !== null);
      return steps.length === 1 ? steps : progress.isTrial ? BUSY : this.want(object);
    } catch (error) {
      return this.#failed(object, error);
    }
  }

  /** Has the object migrated by a job. */
  want(object: string): Failure {
    const { wanted } = this.#progress;
    if (wanted.size < MAX_REMEMBERED) wanted.add(object);
    return BUSY;
  }

  /** Returns null once the object has been stored. */
  restore(staged: StagedCell, token: number): Failure | null {
    const { received, header, definition } = this.#applied;
    const each = received.get(token);
    if (each === undefined) return { message: "the leader has changed, or no longer has the uploaded object: try again" };
    if (each.failure !== null || each.isStored) return each.failure;
    const { cell, mayReplace } = each;
    if (!mayReplace && (!staged.isMissing || staged.backlog.count("events") > 0))
      return {
        code: "groupExists",
        message: "the object exists, and a restore never overwrites data by default: pass replace (--replace)",
      };
    const progress = this.#progress;
    progress.isProven = true;
    if (this.#job !== null || progress.isTrial) return BUSY;
    const obstacle =
      cell.version > header.version
        ? `it has version ${cell.version}, but its shard has version ${header.version}: finish the deploy of that version first`
        : missingStep(definition, cell.version);
    if (obstacle !== null) return { message: `the object cannot be restored, because ${obstacle}` };
    each.id = this.#leader.identifiers.objectId();
    const failed = (error: unknown): void => {
      each.failure = { message: `the object cannot be restored: ${describeFailure(error)}` };
    };
    this.#job = { object: staged.object as string, steps: this.#restoration(cell, each.id), failed };
    return BUSY;
  }

  /** Returns a function for one slice. It does a step of the background work, and returns false if there is no more. */
  slice(batch: CommandBatch): () => boolean {
    // This costs as much as a small migration, and none of the program's other code runs during a slice.
    const restoreBuiltIns = saveBuiltIns();
    return () => {
      this.#slice = { stopwatch: batch.stopwatch, restoreBuiltIns };
      return this.hasWork && this.#step(batch);
    };
  }

  #step(batch: CommandBatch): boolean {
    if (this.#job !== null) return this.#advance(batch, this.#job);
    const progress = this.#progress;
    const [wanted] = progress.wanted;
    if (wanted !== undefined) progress.wanted.delete(wanted);
    const object = wanted ?? this.#nextOfPass(progress);
    if (object === null) return true;
    const staged = batch.pipeline.stagedOf(object);
    if (staged.base.hasState && this.#applied.versionOf(staged.base) < progress.version) this.#begin(batch, staged, progress);
    batch.pipeline.forgetIfIdle(object);
    return !(progress.isTrial && progress.isProven);
  }

  #nextOfPass(progress: Progress): string | null {
    if (progress.pass === null) [progress.pass, progress.needsPass] = [this.#objectsBelow(progress), false];
    const { done, value } = progress.pass.next();
    if (done === true) progress.pass = null;
    return value ?? null;
  }

  *#objectsBelow(progress: Progress): Generator<string | null, void> {
    const [applied, { version }, found] = [this.#applied, progress, [] as string[]];
    progress.isScanning = false;
    yield* Array.from(applied.objects.withEvents.keys());
    progress.isScanning = true;
    const steps = applied.objects.scan({
      page: () => true,
      record(bytes, at) {
        if (!isDestroyedAt(bytes, at) && applied.versionOf({ version: versionAt(bytes, at) }) < version)
          found.push(nameAt(bytes, at));
      },
      cell(cell, name) {
        if (cell.hasState && applied.versionOf(cell) < version) found.push(name);
      },
    });
    do yield* [...found.splice(0), null];
    while (steps.next().done !== true);
  }

  #begin(batch: CommandBatch, staged: StagedCell, progress: Progress): void {
    const object = staged.object as string;
    if (staged.isLocked || progress.failures.has(object)) return;
    const overrun = this.#applied.overruns.get(object);
    if (overrun !== undefined) return void this.#fail(object, overrun);
    progress.needsPass ||= !staged.isIdle;
    if (!staged.isIdle) return;
    const isLarge = !isSmall(staged.base);
    const job = {
      object,
      steps: this.#migration(staged.base, isLarge),
      failed: (error: unknown) => void this.#failed(object, error),
    };
    this.#job = job;
    do this.#advance(batch, job);
    while (!isLarge && this.#job === job);
  }

  #advance(batch: CommandBatch, job: Job): true {
    try {
      const { done, value: step } = job.steps.next();
      const isOver = done === true || (step !== null && (step.kind !== "put" || step.isLast));
      if (isOver) this.#job = null;
      if (step != null && !batch.addSteps([step], job.object))
        throw new Error("maxEntryBytes is too small for an object with this name: raise it");
    } catch (error) {
      this.#job = null;
      job.failed(error);
    }
    return true;
  }

  #rewrite(isLarge: boolean): Rewrite {
    const { applied, context } = this.#leader;
    const { definition, header, fields } = applied;
    return {
      definition,
      context,
      record: header.record?.version === this.#progress.version ? fields.formerRecord : header.record,
      rulesOf: (version) => this.#leader.rulesOfMigration(version),
      slice: () => this.#slice,
      budget: isLarge ? budgetOf(definition, context) : null,
    };
  }

  /** A trial also encodes its result, because that can fail too. */
  *#migration(cell: Cell, isLarge: boolean): Generator<Step | null, void> {
    const [progress, rewrite, copy] = [this.#progress, this.#rewrite(isLarge), copyOf(cell)];
    for (const steps of [migrate(rewrite, copy, this.#applied.versionOf(cell), progress.version), stepsOf(rewrite, copy)])
      for (const step of steps) {
        progress.hasEmitted ||= !progress.isTrial && copy.events.nextId > cell.events.nextId;
        yield progress.isTrial ? null : step;
        rewrite.budget?.check();
      }
    progress.isProven = true;
  }

  /** The backup has another key clock, so the keys count from now. */
  *#restoration(cell: Cell, id: number): Generator<Step | null, void> {
    const [rewrite, copy] = [{ ...this.#rewrite(true), record: undefined }, copyOf(cell, this.#leader.keyClock.time)];
    copy.id = id;
    yield* migrate(rewrite, copy, cell.version, this.#applied.header.version);
    yield* stepsOf(rewrite, copy);
  }

  #failed(object: string, error: unknown): Failure {
    const reason = error instanceof HeapShortage ? error.message : `${describeFailure(error)}. Deploy a fixed migration`;
    const message = `the migration of the object ${shown(object)} to version ${this.#progress.version} failed and changed nothing: ${reason}`;
    const { overruns } = this.#applied;
    if (this.#slice.stopwatch.overrun !== null && overruns.size < MAX_REMEMBERED) overruns.set(object, message);
    this.#leader.failed("", message);
    return this.#fail(object, message);
  }

  /** An object that is not remembered is tried again by its next call. */
  #fail(object: string, message: string): Failure {
    const { failures } = this.#progress;
    if (failures.size < MAX_REMEMBERED) failures.set(object, message);
    return { code: "migrationFailed", message };
  }
}
