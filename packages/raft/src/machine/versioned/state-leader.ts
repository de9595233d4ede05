/**
 * The leader of a machine with one cell. It migrates the whole state at once, while commands wait.
 *
 * A timer fires only once the entry that set it is applied, and timers with later deadlines wait for it.
 */

import { type LeaderContext, pendingMigration } from "../../runtime/api/executor.js";
import { describeOverrun, type Stopwatch } from "../../runtime/api/time-limit.js";
import type { Change } from "../values/change.js";
import { beforeUpgrade } from "../values/temporal.js";
import { InvalidValue } from "../values/values.js";
import { type Applied, mayUseFormat4 } from "./applied.js";
import type { Cell } from "./cell.js";
import { type CommandBatch, MAX_PART_BYTES, OWN_BYTES } from "./command-batch.js";
import { PART_HEADER_BYTES, type Part } from "./entries.js";
import { Leader } from "./leader.js";
import { describeFailure } from "./location.js";
import { type Migrated, migrateCell, stateChunks } from "./migration.js";
import { HeapShortage, MigrationBudget } from "./migration-budget.js";
import { chunksOf, pathRecords, stepRecords } from "./snapshot.js";
import type { Step } from "./steps.js";
import { TimerQueue } from "./timer-queue.js";

const INTERRUPTED =
  "elections kept interrupting it. Raise electionTimeoutMs or reduce the load, and restart the members to try again";

export interface AppliedState extends Applied {
  readonly cell: Cell;
  /** True if some parts of a migrated state have been applied, but not the last. */
  readonly isPartlyMigrated: boolean;
}

/** A migration that may fit in one entry. The rewrite goes on with parts only if it does not. */
interface SmallMigration {
  readonly changes: readonly Change[];
  readonly steps: readonly Step[];
}

/** The steps of a version change. A null allows a pause. */
type Rewrite = Generator<Part | SmallMigration | null, void>;

export class StateLeader extends Leader<AppliedState> {
  readonly gate = null;
  #timers: TimerQueue;
  /** The version change that is in progress. */
  #rewrite: Rewrite | null = null;
  /** Set when a version change has failed. The next leader, which may run fixed code, tries again. */
  #failure: string | null = null;
  /** Whether the latest version change has started without entry format 4, and could therefore store no Temporal value. */
  #isBeforeUpgrade = false;

  constructor(applied: AppliedState, context: LeaderContext) {
    super(applied, context);
    this.#timers = new TimerQueue(applied.cell.timers);
  }

  protected reset(): void {
    this.#timers = new TimerQueue(this.applied.cell.timers);
  }

  // ---- Timers ----

  protected workMs(): number {
    if (pendingMigration(this.applied) !== null) return Number.POSITIVE_INFINITY;
    const now = Date.now();
    const next = this.#timers.refresh(now);
    const isWaiting = next <= now && next > (this.pipeline?.stagedOf(undefined).backlog.firstDeadline ?? next);
    return isWaiting ? Number.POSITIVE_INFINITY : next - now;
  }

  protected work(batch: CommandBatch): Iterable<Uint8Array | null> {
    const now = Date.now();
    if (this.#timers.refresh(now) > now) return [];
    return this.inSlice(batch, () => this.fireNext(batch, batch.pipeline.stagedOf(undefined), this.#timers, now));
  }

  // ---- Versions ----

  protected hasAbandonedParts(): boolean {
    return this.applied.isPartlyMigrated;
  }

  /** The last old voter stops before it is upgraded, so a migration can fail on a Temporal value that is accepted moments later. */
  versionFailure(): string | null {
    if (this.#failure !== null && this.#isBeforeUpgrade && mayUseFormat4(this.applied, this.context)) this.#failure = null;
    return this.#failure;
  }

  protected isChangingVersion(): boolean {
    return this.#rewrite !== null || this.mayChangeVersion();
  }

  /** The versions before a migration are skipped, so that its failure leaves the state's version unchanged. */
  get #nextVersion(): number {
    const { header, definition, isPristine } = this.applied;
    if (header.version === 0) return isPristine ? definition.versioning.initialVersion : 1;
    return pendingMigration(this.applied) ?? header.version + 1;
  }

  protected *changeVersion(batch: CommandBatch): Generator<Uint8Array | null, void> {
    const { isPristine } = this.applied;
    const version = this.#nextVersion;
    if (this.#rewrite === null) this.#isBeforeUpgrade = !mayUseFormat4(this.applied, this.context);
    if (this.#rewrite === null && isPristine) this.#warnOfOlderMembers(version);
    if (this.#rewrite === null && !isPristine && this.context.migrations?.tryStart(version) === false)
      return this.#fail(version, INTERRUPTED);
    // Timers that have been failing on the old state are tried again right after the migration.
    this.reset();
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
    const older = this.context.members().flatMap(({ name, code }) => ((code?.version ?? version) < version ? [name] : []));
    if (older.length > 0 && this.context.isHosted === true)
      this.context.warn(
        `this new group starts at version ${version}, so it is unavailable on ${older.join(", ")} until they are upgraded, and cannot be rolled back: finish the deploy. To prevent this, deploy with holdAtVersion and heldInitial`,
      );
  }

  #fail(version: number, reason: string): void {
    this.#rewrite = null;
    this.#failure = this.applied.isPristine
      ? `the initial state could not be stored, so no command can run: ${reason}`
      : `the migration to version ${version} failed and changed nothing: ${reason}`;
    this.context.migrations?.failed();
    this.context.warn(this.#failure);
  }

  *#rewriteWithinHeap(batch: CommandBatch, version: number): Rewrite {
    const { definition, isPristine } = this.applied;
    // An abandoned migration leaves the old state for a rollback. A new cluster has none, so giving up would gain nothing.
    const budget = new MigrationBudget(definition.codec, () => (isPristine ? null : (this.context.readHeap?.() ?? null)));
    for (const step of this.#rewriteState(batch, version, budget)) {
      yield step;
      budget.check();
    }
  }

  /** Returns the migrated state, and the migration's changes to timers and events. */
  *#migrate(batch: CommandBatch, version: number, budget: MigrationBudget): Generator<null, Migrated> {
    const { definition, header, cell } = this.applied;
    if (!definition.versioning.migrations.has(version) || !cell.hasState) return { tree: cell.tree, changes: [], steps: [] };
    const limited = (call: (stopwatch: Stopwatch) => void): void => {
      const overrun = batch.limited((stopwatch) => {
        call(stopwatch);
        return false;
      });
      if (overrun === null) return;
      this.context.migrations?.overran();
      throw new InvalidValue(describeOverrun(overrun));
    };
    const onCopied = yield* budget.plan(cell.tree, "writable");
    const rules = this.rulesOfMigration(header.version);
    return yield* migrateCell(definition, cell, { version, record: header.record, rules, limited, onCopied });
  }

  /**
   * A conversion logs the whole state too, so that afterwards it no longer matters with which code a member replayed the commands
   * before it.
   */
  *#rewriteState(batch: CommandBatch, version: number, budget: MigrationBudget): Rewrite {
    const { definition, header, isPristine } = this.applied;
    const purpose = header.version > 0 ? "migration" : isPristine ? "initial state" : "conversion";
    const { tree, changes, steps } =
      purpose === "migration"
        ? yield* this.#migrate(batch, version, budget)
        : { tree: this.applied.cell.tree, changes: null, steps: [] };
    const record = this.#isBeforeUpgrade ? undefined : this.recordOf(version);
    if (changes !== null) yield { changes, steps: record === undefined ? steps : [...steps, { kind: "paths", record }] };
    const onCopied = yield* budget.plan(tree, "decoded");
    const maxBytes = Math.min(MAX_PART_BYTES, this.context.maxEntryBytes - PART_HEADER_BYTES);
    const before = chunksOf([pathRecords(record), stepRecords(steps)]);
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
}
