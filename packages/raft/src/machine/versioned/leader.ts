/**
 * Decides what each of a leader's batches contains: a change of the state's version, or due timers followed by commands.
 *
 * Due timers join any batch, but start one only after the previous timers' entries are applied. A timer fires only once the
 * entry that set it is applied, and timers with later deadlines wait for it.
 */

import { invariant } from "../../core/invariants.js";
import { WarningLimiter } from "../../platform/log/warning-limiter.js";
import {
  type Batch,
  type LeaderContext,
  type MachineLeader,
  type PathRecord,
  pendingMigration,
} from "../../runtime/api/executor.js";
import { describeOverrun } from "../../runtime/api/time-limit.js";
import { PayloadArena } from "../../runtime/log/record.js";
import type { Change } from "../values/change.js";
import { encodeFailure, encodeRefusal } from "../values/messages.js";
import { beforeUpgrade } from "../values/temporal.js";
import { InvalidValue } from "../values/values.js";
import { type Applied, mayUseFormat4 } from "./applied.js";
import { CommandBatch } from "./command-batch.js";
import { PART_HEADER_BYTES, type Part, type Step } from "./entries.js";
import { trimmed } from "./key-paths.js";
import { LeaderKeys } from "./leader-keys.js";
import { describeFailure } from "./location.js";
import { type Migrated, runMigration, stateChunks } from "./migration.js";
import { HeapShortage, MigrationBudget } from "./migration-budget.js";
import type { Migration } from "./options.js";
import { nameOf } from "./pending.js";
import { Pipeline } from "./pipeline.js";
import { pathRecords, stepRecords } from "./snapshot.js";
import { StagedBacklog } from "./staged-backlog.js";
import { TimerQueue } from "./timer-queue.js";

/** The machine's own entries in one batch are limited, so that commands and heartbeats get their turn. */
const OWN_COMMANDS = 1024;
const OWN_BYTES = 1024 * 1024;
const MAX_PART_BYTES = 128 * 1024;
/** Covers the headers around the key paths, in an effects entry or a part. */
const RECORD_OVERHEAD_BYTES = 128;

const INTERRUPTED =
  "elections kept interrupting it. Raise electionTimeoutMs or reduce the load, and restart the members to try again";

/** A migration that may fit in one entry. The rewrite goes on with parts only if it does not. */
interface SmallMigration {
  readonly changes: readonly Change[];
  readonly steps: readonly Step[];
}

/** The steps of a version change. A null allows a pause. */
type Rewrite = Generator<Part | SmallMigration | null, void>;

export class Leader implements MachineLeader {
  readonly #applied: Applied;
  readonly #context: LeaderContext;
  #timers: TimerQueue;
  /** Null unless the last batch had only timers and commands. No other batch can be built on. */
  #pipeline: Pipeline | null = null;
  /** The version change that is in progress. */
  #rewrite: Rewrite | null = null;
  /** Set when a version change has failed. The next leader, which may run fixed code, tries again. */
  #failure: string | null = null;
  /** Whether the latest version change has started without entry format 4, and could therefore store no Temporal value. */
  #isBeforeUpgrade = false;
  #timerFailure: { readonly id: number; readonly message: string } | null = null;
  /** Holds nothing but this log's entries, because one retained entry keeps a whole buffer alive. */
  readonly #arena = new PayloadArena();
  readonly #warnings = new WarningLimiter(() => Date.now());
  readonly #keys: LeaderKeys;

  constructor(applied: Applied, context: LeaderContext) {
    this.#applied = applied;
    this.#context = context;
    this.#timers = new TimerQueue(applied.timers);
    this.#keys = new LeaderKeys(applied, context.now ?? (() => Date.now()));
  }

  idleMs(isAhead = false): number {
    if (!isAhead) this.#endPipeline();
    if (this.#applied.refusal !== null) return Number.POSITIVE_INFINITY;
    if (this.#rewrite !== null || this.#mayChangeVersion() || this.#applied.isPartlyMigrated) return 0;
    if (pendingMigration(this.#applied) !== null) return Number.POSITIVE_INFINITY;
    if (this.#dueRecord() !== undefined) return 0;
    const now = Date.now();
    const next = this.#timers.refresh(now);
    return next <= now && next > this.#firstUnappliedDeadline() ? Number.POSITIVE_INFINITY : next - now;
  }

  sweepMs(): number {
    const applied = this.#applied;
    return applied.refusal === null && pendingMigration(applied) === null ? this.#keys.idleMs() : Number.POSITIVE_INFINITY;
  }

  /** The pipeline drains for a migration that is ready, and for a record of key paths, because both depend on the applied state. */
  mayRunAhead(): boolean {
    return this.#pipeline?.mayGrow() === true && !this.#mayChangeVersion() && this.#dueRecord() === undefined;
  }

  watchView(): (() => boolean) | null {
    return this.#pipeline?.watchView() ?? null;
  }

  /** The whole log is applied, so any entries that remain are lost, and their timers must fire again. */
  #endPipeline(): void {
    if (this.#pipeline?.isApplied === false) this.#timers = new TimerQueue(this.#applied.timers);
    this.#pipeline = null;
    this.#keys.endPipeline();
    this.#arena.release();
  }

  /** 52 random bits leave space to count up within the safe integers. */
  #randomStamp(): number {
    return 1 + (this.#context.nextUint32() >>> 12) * 2 ** 32 + this.#context.nextUint32();
  }

  begin(isAhead = false): Batch {
    if (isAhead) invariant(this.mayRunAhead(), "a batch runs ahead only of an open pipeline", this.#context.name);
    else this.#endPipeline();
    const pipeline = this.#pipeline ?? new Pipeline(this.#applied, this.#randomStamp());
    const { refusal, header } = this.#applied;
    const batch = new CommandBatch(this.#applied, pipeline, this.#context, this.#arena, this.#keys, {
      failed: (name, message) => this.#warn(name, message),
      hint: () => this.#hint(),
    });
    const running = (own: Batch["own"], commands: Batch["commands"] = "execute"): Batch => ({
      own,
      commands,
      hasSlots: batch.hasSlots,
      add: (command, slot) => batch.add(command, slot),
      take: () => batch.take(),
      slice: (step) => batch.slice(step),
    });
    const responding = (own: Batch["own"], result: Uint8Array): Batch => ({
      ...running(own),
      add: (command, slot) => (command === null ? batch.add(null, slot) : batch.respond(command, result, slot)),
    });
    if (refusal !== null) {
      const message = `on the leader, ${this.#context.name}, ${refusal}`;
      // Without a logged state, the members understand only a failure.
      return responding([], header.version === 0 ? encodeFailure(message) : encodeRefusal("outdated", message));
    }
    if (this.#rewrite !== null || this.#mayChangeVersion()) return running(this.#changeVersion(batch), "hold");
    if (header.version === 0) return responding([], encodeFailure(this.#versionFailure ?? "no state has been logged"));
    // Any other entry makes the members discard the parts of an abandoned migration, and stop reporting it.
    if (this.#applied.isPartlyMigrated) batch.addSteps([]);
    const record = this.#dueRecord();
    if (record !== undefined) batch.recordPaths(record);
    const own = batch.take().entries;
    const failure = pendingMigration(this.#applied) === null ? null : this.#versionFailure;
    if (failure !== null) return responding(own, encodeRefusal("migrationFailed", failure));
    if (own.length > 0) return running(own);
    this.#pipeline = pipeline;
    const sweep = this.#keys.takeSweep();
    if (sweep !== null) batch.addSteps([sweep]);
    return running(this.#fireTimers(batch));
  }

  // ---- Versions ----

  /**
   * The key paths to log for a state of this version, if any. A canary's paths would make the correct members unfit, so they need a
   * quorum. A leader that does not know them, or may not log them, logs empty ones, to record the entry format.
   */
  #recordOf(version: number): PathRecord | undefined {
    const { definition, header } = this.#applied;
    const paths = definition.paths.get(version);
    const isAgreed = paths !== undefined && this.#context.hasQuorumFor?.(version) !== false;
    if (!isAgreed || this.#applied.obstacleToStart !== null)
      return header.record === undefined ? { version: 0, paths: "" } : undefined;
    return { version, paths: trimmed(paths, this.#context.maxEntryBytes - RECORD_OVERHEAD_BYTES) };
  }

  /** The record that the state still lacks. */
  #dueRecord(): PathRecord | undefined {
    const applied = this.#applied;
    const { version, record } = applied.header;
    if (version === 0 || record?.version === version || pendingMigration(applied) !== null) return undefined;
    return mayUseFormat4(applied, this.#context) ? this.#recordOf(version) : undefined;
  }

  /** The members that do not allow the next version. */
  waitingFor(): readonly string[] {
    const { header, definition } = this.#applied;
    // No command runs before a new or classic state has been logged, so that must not wait for a member that is down.
    if (header.version === 0 || header.version >= definition.versioning.version) return [];
    return this.#context.members().flatMap(({ name, code }) => ((code?.allowed ?? 0) > header.version ? [] : [name]));
  }

  /** The last old voter stops before it is upgraded, so a migration can fail on a Temporal value that is accepted moments later. */
  get #versionFailure(): string | null {
    if (this.#failure !== null && this.#isBeforeUpgrade && mayUseFormat4(this.#applied, this.#context)) this.#failure = null;
    return this.#failure;
  }

  versionFailure(): string | null {
    return this.#versionFailure;
  }

  /** A null step blocks no command, so it can wait for every member, and leaves none behind. */
  #mayChangeVersion(): boolean {
    const { header, code } = this.#applied;
    if (header.version >= code.allowed || this.#versionFailure !== null) return false;
    return (header.version > 0 && pendingMigration(this.#applied) !== null) || this.waitingFor().length === 0;
  }

  /** The versions before a migration are skipped, so that its failure leaves the state's version unchanged. */
  get #nextVersion(): number {
    const { header, definition, isPristine } = this.#applied;
    if (header.version === 0) return isPristine ? definition.versioning.initialVersion : 1;
    return pendingMigration(this.#applied) ?? header.version + 1;
  }

  *#changeVersion(batch: CommandBatch): Generator<Uint8Array | null, void> {
    const { isPristine } = this.#applied;
    const version = this.#nextVersion;
    if (this.#rewrite === null) this.#isBeforeUpgrade = !mayUseFormat4(this.#applied, this.#context);
    if (this.#rewrite === null && isPristine) this.#warnOfOlderMembers(version);
    if (this.#rewrite === null && !isPristine && this.#context.migrations?.tryStart(version) === false)
      return this.#fail(version, INTERRUPTED);
    // Timers that have been failing on the old state are tried again right after the migration.
    this.#timers = new TimerQueue(this.#applied.timers);
    try {
      this.#rewrite ??= this.#rewriteWithinHeap(batch, version);
      for (let bytes = 0; this.#rewrite !== null && bytes < OWN_BYTES;) {
        const rewrite: Rewrite = this.#rewrite;
        const next = (this.#isBeforeUpgrade ? beforeUpgrade(() => rewrite.next()) : rewrite.next()).value ?? null;
        const isSmall = next !== null && "changes" in next;
        const entry = isSmall ? batch.migration(version, next.changes, next.steps) : next && batch.part(next);
        if (isSmall ? entry !== null : next?.isLast === true) this.#rewrite = null;
        bytes += entry?.length ?? PART_HEADER_BYTES;
        yield entry;
      }
    } catch (error) {
      const remedy = isPristine ? "Fix initial or the codec, and restart the members" : "Deploy a fixed migration, or roll back";
      this.#fail(version, error instanceof HeapShortage ? error.message : `${describeFailure(error)}. ${remedy}`);
    }
  }

  #warnOfOlderMembers(version: number): void {
    const older = this.#context.members().flatMap(({ name, code }) => ((code?.version ?? version) < version ? [name] : []));
    if (older.length > 0 && this.#context.isHosted === true)
      this.#context.warn(
        `this new group starts at version ${version}, so it is unavailable on ${older.join(", ")} until they are upgraded, and cannot be rolled back: finish the deploy. To prevent this, deploy with holdAtVersion and heldInitial`,
      );
  }

  #fail(version: number, reason: string): void {
    this.#rewrite = null;
    this.#failure = this.#applied.isPristine
      ? `the initial state could not be stored, so no command can run: ${reason}`
      : `the migration to version ${version} failed and changed nothing: ${reason}`;
    this.#context.migrations?.failed();
    this.#context.warn(this.#failure);
  }

  *#rewriteWithinHeap(batch: CommandBatch, version: number): Rewrite {
    const { definition, isPristine } = this.#applied;
    // An abandoned migration leaves the old state for a rollback. A new cluster has none, so giving up would gain nothing.
    const budget = new MigrationBudget(definition.codec, () => (isPristine ? null : (this.#context.readHeap?.() ?? null)));
    for (const step of this.#rewriteState(batch, version, budget)) {
      yield step;
      budget.check();
    }
  }

  /** Returns the migrated state, and the migration's changes to timers and events. */
  *#migrate(
    batch: CommandBatch,
    version: number,
    budget: MigrationBudget,
  ): Generator<null, Migrated & { readonly steps: readonly Step[] }> {
    const { definition, header, tree } = this.#applied;
    const migration = definition.versioning.migrations.get(version);
    if (migration === undefined) return { tree, changes: [], steps: [] };
    const scope = new StagedBacklog(this.#applied).scope([]);
    const migrate: Migration = (state) => {
      let result: unknown;
      const overrun = batch.limited((stopwatch) => {
        result = stopwatch.time(() => definition.within(scope, () => migration.call(definition.repairContext, state), stopwatch));
        stopwatch.checkTotal();
        return false;
      });
      if (overrun !== null) {
        this.#context.migrations?.overran();
        throw new InvalidValue(describeOverrun(overrun));
      }
      return result;
    };
    const onCopied = yield* budget.plan(tree, "writable");
    const migrated = yield* runMigration(definition, tree, { migrate, onCopied, version, record: header.record });
    const { excess } = scope;
    if (excess !== null) throw excess;
    return { ...migrated, steps: scope.steps };
  }

  /**
   * A conversion logs the whole state too, so that afterwards it no longer matters with which code a member replayed the commands
   * before it.
   */
  *#rewriteState(batch: CommandBatch, version: number, budget: MigrationBudget): Rewrite {
    const { definition, header, isPristine } = this.#applied;
    const purpose = header.version > 0 ? "migration" : isPristine ? "initial state" : "conversion";
    const { tree, changes, steps } =
      purpose === "migration"
        ? yield* this.#migrate(batch, version, budget)
        : { tree: this.#applied.tree, changes: null, steps: [] };
    const record = this.#isBeforeUpgrade ? undefined : this.#recordOf(version);
    if (changes !== null) yield { changes, steps: record === undefined ? steps : [...steps, { kind: "paths", record }] };
    const onCopied = yield* budget.plan(tree, "decoded");
    const maxBytes = Math.min(MAX_PART_BYTES, this.#context.maxEntryBytes - PART_HEADER_BYTES);
    const before = [pathRecords(record), stepRecords(steps)].values().flatMap((records) => records);
    let isFirst = true;
    let previous: Uint8Array | null = null;
    for (const bytes of stateChunks(definition.codec, before, tree, maxBytes, onCopied)) {
      if (previous !== null) {
        yield { purpose, version, isFirst, isLast: false, bytes: previous };
        isFirst = false;
      }
      previous = bytes;
    }
    yield { purpose, version, isFirst, isLast: true, bytes: previous as Uint8Array };
  }

  // ---- Timers ----

  /** The queue has only applied timers. Those with a later deadline must not overtake one that is not applied yet. */
  #firstUnappliedDeadline(): number {
    this.#pipeline?.catchUp();
    return this.#pipeline?.staged.firstDeadline ?? Number.POSITIVE_INFINITY;
  }

  /** Timers get one slice of each batch, so that many slow timers cannot keep the commands waiting. */
  *#fireTimers(batch: CommandBatch): Generator<Uint8Array | null, void> {
    const now = Date.now();
    if (this.#timers.refresh(now) > now) return yield* batch.take().entries;
    const until = Math.min(now, this.#firstUnappliedDeadline());
    let count = 0;
    const step = (): boolean => {
      const timer = this.#timers.takeDue(until);
      if (timer === null) return false;
      const outcome = batch.fire(timer);
      if (outcome === "fired") this.#timers.fired();
      else if (outcome !== "cancelled") {
        if (outcome.hasOverrun === true) this.#timers.markSlow(timer);
        this.#timerFailure = { id: timer.id, message: `a timer is being retried, because ${outcome.message}` };
        this.#warn(nameOf(timer), this.#timerFailure.message);
      }
      count += 1;
      return count < OWN_COMMANDS && batch.bytes < OWN_BYTES;
    };
    batch.slice(step);
    // Even without entries, the node must get the chance to pause before it runs the commands.
    yield* [...batch.take().entries, null];
  }

  // ---- Reporting ----

  warnings(): readonly string[] {
    const { timers } = this.#applied;
    const timer = this.#timerFailure;
    return [
      ...[this.#versionFailure].filter((warning) => warning !== null),
      ...(timer !== null && timers.items.has(timer.id) ? [timer.message] : []),
    ];
  }

  failures(): readonly string[] {
    return [this.#versionFailure, this.#timerFailure?.message].filter((failure) => failure != null);
  }

  #warn(name: string, message: string): void {
    // Unknown names share one key, so that they cannot crowd out the commands.
    const text = this.#warnings.admit(this.#applied.definition.commands.has(name) ? name : null, message);
    if (text !== null) this.#context.warn(text);
  }

  /** A held release usually fails because it expects a field that the state does not have yet. */
  #hint(): string {
    const { header, definition } = this.#applied;
    if (header.version >= definition.versioning.version) return "";
    return `. The state still has version ${header.version}, because the next version is waiting for ${this.waitingFor().join(", ")}`;
  }
}
