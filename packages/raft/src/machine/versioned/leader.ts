/**
 * Decides what each of a leader's batches contains: a change of the state's version, or the machine's own work followed by commands.
 * state-leader.ts adds what is particular to a machine with one cell, and ../shards/shard-leader.ts what is particular to a shard.
 *
 * Own work, such as due timers, joins any batch, but starts one only after its previous entries are applied.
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
import { PayloadArena } from "../../runtime/log/record.js";
import { encodeFailure, encodeRefusal } from "../values/messages.js";
import { type Applied, type CellName, mayUseFormat4 } from "./applied.js";
import { CommandBatch, type LeaderParts, type ObjectGate, OWN_BYTES, OWN_COMMANDS } from "./command-batch.js";
import { Holds, RELEASE } from "./holds.js";
import { Identifiers } from "./identifiers.js";
import { InitialState } from "./initial-state.js";
import { KeyExpiry } from "./key-expiry.js";
import { trimmed } from "./key-paths.js";
import { nameOf, ofObject } from "./pending.js";
import { Pipeline } from "./pipeline.js";
import type { ScopeRules } from "./scope.js";
import type { StagedCell } from "./staged-cell.js";
import type { Put } from "./steps.js";
import type { TimerQueue } from "./timer-queue.js";

/** Covers the headers around the key paths, in an effects entry or a part. */
const RECORD_OVERHEAD_BYTES = 128;
const NEVER = Number.POSITIVE_INFINITY;
const DISCARD_PARTS: Put = { kind: "put", form: "none", isFirst: true, isLast: true, bytes: new Uint8Array(0) };

export abstract class Leader<Machine extends Applied> implements MachineLeader, LeaderParts {
  readonly applied: Machine;
  readonly context: LeaderContext;
  /** Holds nothing but this log's entries, because one retained entry keeps a whole buffer alive. */
  readonly arena = new PayloadArena();
  readonly holds: Holds;
  readonly identifiers: Identifiers;
  readonly initial: InitialState;
  readonly keyClock: KeyExpiry;
  abstract readonly gate: ObjectGate | null;
  /** Null unless the last batch had only commands and own work on cells. No other batch can be built on. */
  protected pipeline: Pipeline | null = null;
  #timerFailure: { readonly object: CellName; readonly id: number; readonly message: string } | null = null;
  readonly #warnings = new WarningLimiter(() => Date.now());

  constructor(applied: Machine, context: LeaderContext) {
    this.applied = applied;
    this.context = context;
    this.holds = new Holds(context);
    this.identifiers = new Identifiers(context);
    this.initial = new InitialState(applied, context);
    this.keyClock = new KeyExpiry(applied, context);
  }

  /** Whether the next batch must change the version, or go on with that. Commands wait meanwhile. */
  protected abstract isChangingVersion(): boolean;
  protected abstract changeVersion(batch: CommandBatch): Iterable<Uint8Array | null>;
  abstract versionFailure(): string | null;
  /** Whether the members have parts of a state or an object that nobody is going to complete. */
  protected abstract hasAbandonedParts(): boolean;
  /** Milliseconds until `work` has anything to do. */
  protected abstract workMs(): number;
  /** Adds the slots of due timers and the like. Each yield allows a pause. */
  protected abstract work(batch: CommandBatch): Iterable<Uint8Array | null>;
  /** Entries were lost, so whatever they have done must be done again. */
  protected abstract reset(): void;

  idleMs(isAhead = false): number {
    if (!isAhead) this.#endPipeline();
    if (this.applied.refusal !== null) return NEVER;
    return this.#needsAppliedState() ? 0 : this.workMs();
  }

  sweepMs(): number {
    const lapseMs = this.holds.lapseMs(this.pipeline === null ? this.applied.header.hold : this.pipeline.hold);
    return Math.min(lapseMs, this.#maySweep ? this.keyClock.idleMs() : NEVER);
  }

  /** Other code may have another `keyMs`. */
  get #maySweep(): boolean {
    return this.applied.refusal === null && pendingMigration(this.applied) === null;
  }

  /** The pipeline drains for a change of the version, and for a record of key paths or of the initial state. */
  mayRunAhead(): boolean {
    return this.pipeline?.mayGrow() === true && !this.#needsAppliedState();
  }

  #needsAppliedState(): boolean {
    return this.isChangingVersion() || this.#dueRecord() !== undefined || this.initial.isDue || this.hasAbandonedParts();
  }

  watchView(): (() => boolean) | null {
    return this.pipeline?.watchView() ?? null;
  }

  /** The whole log is applied, so any entries that remain are lost. */
  #endPipeline(): void {
    if (this.pipeline?.isApplied === false) {
      this.keyClock.reset();
      this.reset();
    }
    this.pipeline = null;
    this.arena.release();
  }

  #newBatch(isAhead: boolean): CommandBatch {
    if (isAhead) invariant(this.mayRunAhead(), "a batch runs ahead only of an open pipeline", this.context.name);
    else this.#endPipeline();
    // 52 random bits leave space to count up within the safe integers.
    const randomStamp = (): number => 1 + (this.context.nextUint32() >>> 12) * 2 ** 32 + this.context.nextUint32();
    return new CommandBatch(this, this.pipeline ?? new Pipeline(this.applied, randomStamp()));
  }

  begin(isAhead = false): Batch {
    const batch = this.#newBatch(isAhead);
    const { refusal, header } = this.applied;
    const running = (own: Batch["own"], commands: Batch["commands"] = "execute"): Batch => ({
      own,
      commands,
      hasSlots: batch.hasSlots,
      add: (command, slot) => batch.add(command, slot),
      take: () => batch.take(),
      slice: (step) => batch.slice(step),
    });
    const responding = (result: Uint8Array): Batch => ({
      ...running(batch.take().entries),
      add: (command, slot) => batch.refuse(command, result, slot),
    });
    if (refusal === null && this.isChangingVersion()) {
      this.initial.reset();
      return running(this.changeVersion(batch), "hold");
    }
    if (refusal === null && this.initial.isDue) {
      this.initial.log(batch);
      return running(batch.take().entries, "hold");
    }
    if (this.holds.lapseMs(batch.pipeline.hold) <= 0) batch.addSteps([RELEASE]);
    if (refusal !== null) {
      const message = `on the leader, ${this.context.name}, ${refusal}`;
      // Without a logged state, the members understand only a failure.
      return responding(header.version === 0 ? encodeFailure(message) : encodeRefusal("outdated", message));
    }
    if (header.version === 0) return responding(encodeFailure(this.versionFailure() ?? "no state has been logged"));
    const [isAbandoned, record] = [this.hasAbandonedParts(), this.#dueRecord()];
    // Any entry makes the members discard the parts of a migrated state, but those of an object stay until this step.
    if (isAbandoned) batch.addSteps(this.gate === null ? [] : [DISCARD_PARTS]);
    if (record !== undefined) batch.recordPaths(record);
    // In a shard, a failed migration fails only the calls of its object.
    const failure = pendingMigration(this.applied) === null || this.gate !== null ? null : this.versionFailure();
    if (failure !== null) return responding(encodeRefusal("migrationFailed", failure));
    if (isAbandoned || record !== undefined) return running(batch.take().entries);
    this.pipeline = batch.pipeline;
    return running(this.#ownEntries(batch));
  }

  *#ownEntries(batch: CommandBatch): Generator<Uint8Array | null, void> {
    const { keyClock } = this;
    if (this.#maySweep && keyClock.idleMs() <= 0)
      yield* this.inSlice(batch, () => {
        keyClock.step(batch);
        return keyClock.idleMs() <= 0;
      });
    yield* this.work(batch);
    yield* batch.take().entries;
  }

  /** Each kind of own work gets one slice of a batch, so that it cannot keep the commands waiting. `step` returns false when it is done. */
  protected inSlice(batch: CommandBatch, step: () => boolean): readonly (Uint8Array | null)[] {
    const before = batch.bytes;
    let count = 0;
    batch.slice(() => step() && ++count < OWN_COMMANDS && batch.bytes - before < OWN_BYTES);
    // Even without entries, the node must get the chance to pause before it runs the commands.
    return [...batch.take().entries, null];
  }

  closingEntry(isAhead: boolean): Uint8Array | null {
    const step = this.keyClock.clockStep();
    if (step === null || this.isChangingVersion()) return null;
    const batch = this.#newBatch(isAhead);
    batch.addSteps([step]);
    return batch.take().entries[0] ?? null;
  }

  // ---- Versions ----

  /** The rules for a migration of a state of this version. */
  rulesOfMigration(version: number): ScopeRules {
    const { applied, context, identifiers } = this;
    return { limits: applied.definition.versioning.limits, version, hasFormat4: mayUseFormat4(applied, context), identifiers };
  }

  /**
   * The key paths to log for a state of this version, if any. A canary's paths would make the correct members unfit, so they need a
   * quorum. A leader that does not know them, or may not log them, logs empty ones, to record the entry format.
   */
  protected recordOf(version: number): PathRecord | undefined {
    const { definition, header } = this.applied;
    const paths = definition.paths.get(version);
    const isAgreed = paths !== undefined && this.context.hasQuorumFor?.(version) !== false;
    if (!isAgreed || this.applied.obstacleToStart !== null)
      return header.record === undefined ? { version: 0, paths: "" } : undefined;
    return { version, paths: trimmed(paths, this.context.maxEntryBytes - RECORD_OVERHEAD_BYTES) };
  }

  /** The record that the state still lacks. */
  #dueRecord(): PathRecord | undefined {
    const { applied } = this;
    const { version, record } = applied.header;
    if (version === 0 || record?.version === version || pendingMigration(applied) !== null) return undefined;
    return mayUseFormat4(applied, this.context) ? this.recordOf(version) : undefined;
  }

  /** The members that do not allow the next version. */
  waitingFor(): readonly string[] {
    const { header, definition } = this.applied;
    // No command runs before a new or classic state has been logged, so that must not wait for a member that is down.
    if (header.version === 0 || header.version >= definition.versioning.version) return [];
    return this.context.members().flatMap(({ name, code }) => ((code?.allowed ?? 0) > header.version ? [] : [name]));
  }

  /** A null step blocks no command, so it can wait for every member, and leaves none behind. */
  protected mayChangeVersion(): boolean {
    const { header, code } = this.applied;
    if (header.version >= code.allowed || this.versionFailure() !== null) return false;
    return (header.version > 0 && pendingMigration(this.applied) !== null) || this.waitingFor().length === 0;
  }

  // ---- Timers ----

  /** Fires the next timer of a cell that is due by `now`. Returns false if there is none. */
  fireNext(batch: CommandBatch, staged: StagedCell, queue: TimerQueue, now: number): boolean {
    // The queue has only applied timers. Those with a later deadline must not overtake one that is not applied yet.
    const timer = queue.takeDue(Math.min(now, staged.backlog.firstDeadline));
    if (timer === null) return false;
    const outcome = batch.fire(staged, timer);
    if (outcome === "fired") {
      queue.fired();
      this.applied.failures.end("timers", staged.object, timer.id);
    } else if (outcome !== "cancelled") {
      if (outcome.hasOverrun === true) queue.markSlow(timer);
      const message = `a timer${ofObject(staged.base.name)} is being retried, because ${outcome.message}`;
      this.#timerFailure = { object: staged.object, id: timer.id, message };
      this.applied.failures.add("timers", staged.object, timer.id, outcome.message);
      this.failed(nameOf(timer), message);
    }
    return true;
  }

  // ---- Reporting ----

  warnings(): readonly string[] {
    const timer = this.#timerFailure;
    return [
      ...[this.versionFailure()].filter((warning) => warning !== null),
      ...(timer !== null && this.applied.cellOf(timer.object)?.timers.items.has(timer.id) === true ? [timer.message] : []),
    ];
  }

  failures(): readonly string[] {
    return [this.versionFailure(), this.#timerFailure?.message].filter((failure) => failure != null);
  }

  failed(name: string, message: string): void {
    // Unknown names share one key, so that they cannot crowd out the commands.
    const text = this.#warnings.admit(this.applied.definition.commands.has(name) ? name : null, message);
    if (text !== null) this.context.warn(text);
  }

  /** A held release usually fails because it expects a field that the state does not have yet. */
  hint(): string {
    const { header, definition } = this.applied;
    if (header.version >= definition.versioning.version) return "";
    return `. The state still has version ${header.version}, because the next version is waiting for ${this.waitingFor().join(", ")}`;
  }
}
