/** Decides what each of a leader's batches contains: a change of the state's version, or due timers followed by commands. */
import type { Batch, LeaderContext, MachineLeader } from "../../runtime/api/executor.js";
import { splitCommand } from "../messages.js";
import type { StateTree } from "../state-tree.js";
import { InvalidValue } from "../values.js";
import { CommandBatch, type Failure } from "./command-batch.js";
import { PART_HEADER_BYTES, type Part } from "./entries.js";
import type { Item } from "./ledger.js";
import { describeFailure } from "./location.js";
import type { Applied } from "./machine.js";
import { migrateCopy, migrateDraft, stateChunks } from "./migration.js";
import type { Migration } from "./options.js";
import { Stalls } from "./stalls.js";
import { TimerQueue } from "./timer-queue.js";

/** The machine's own entries in one batch are limited, so that commands and heartbeats get their turn. */
const OWN_ENTRIES = 1024;
const OWN_BYTES = 1024 * 1024;
const MAX_PART_BYTES = 128 * 1024;
/** The number of distinct command failures that a leader reports as warnings. */
const MAX_WARNINGS = 32;

/** A step of a version change: a part to log, or null to allow a pause. */
type Rewrite = Generator<Part | null, void>;

export class Leader implements MachineLeader {
  readonly #applied: Applied;
  readonly #context: LeaderContext;
  readonly #timers: TimerQueue;
  readonly #stalls: Stalls;
  /** The whole new state that is being logged. */
  #rewrite: Rewrite | null = null;
  /** Set when a version change has failed. The next leader, which may run fixed code, tries again. */
  #versionFailure: string | null = null;
  #timerFailure: { readonly id: number; readonly message: string } | null = null;
  readonly #warned = new Set<string>();

  constructor(applied: Applied, context: LeaderContext) {
    this.#applied = applied;
    this.#context = context;
    this.#timers = new TimerQueue(applied.timers);
    this.#stalls = new Stalls(applied.stalls, context.electionTimeoutMs);
  }

  idleMs(): number {
    this.#stalls.review(this.#applied.header.stamp);
    if (this.#applied.refusal !== null) return Number.POSITIVE_INFINITY;
    if (this.#rewrite !== null || this.#mayChangeVersion()) return 0;
    const now = Date.now();
    return this.#timers.refresh(now) - now;
  }

  begin(): Batch {
    const { refusal, header } = this.#applied;
    this.#stalls.review(header.stamp);
    const batch = new CommandBatch(this.#applied, this.#context, {
      failed: (message) => this.#warn(message),
      hint: () => this.#hint(),
    });
    const decline = (command: Uint8Array): Uint8Array =>
      batch.refuse(
        command,
        "overloaded",
        "the leader's batch has reached maxPendingBytes, so the command did not run: try again",
      );
    if (refusal !== null) {
      const execute = (command: Uint8Array): Uint8Array =>
        batch.refuse(command, "outdated", `on the leader, ${this.#context.name}, ${refusal}`);
      return { own: [], commands: "execute", execute, decline };
    }
    const execute = (command: Uint8Array): Uint8Array => batch.execute(command);
    if (this.#rewrite !== null || this.#mayChangeVersion())
      return { own: this.#changeVersion(batch), commands: "hold", execute, decline };
    if (header.version === 0) return { own: [], commands: "log", execute, decline };
    return { own: this.#fireTimers(batch), commands: "execute", execute, decline };
  }

  // ---- Versions ----

  /** A migration starts only when every member can use its result, so that no running member is left behind. */
  waitingFor(): readonly string[] {
    const { header, definition, isPristine } = this.#applied;
    if (header.version >= definition.versioning.version) return [];
    // A new cluster has no state to lose, and must work while a member is down.
    const isReady = (allowed: number | undefined): boolean => (allowed === undefined ? isPristine : allowed > header.version);
    return this.#context.members().flatMap(({ name, code }) => (isReady(code?.allowed) ? [] : [name]));
  }

  #mayChangeVersion(): boolean {
    const { header, definition } = this.#applied;
    return header.version < definition.versioning.allowed && this.#versionFailure === null && this.waitingFor().length === 0;
  }

  *#changeVersion(batch: CommandBatch): Generator<Uint8Array | null, void> {
    const { header, definition, tree, isPristine } = this.#applied;
    const version = isPristine ? definition.versioning.version : header.version + 1;
    try {
      if (this.#rewrite === null && header.version > 0) {
        const changes = migrateDraft(definition.codec, tree, this.#migration(version));
        const entry = changes === null ? null : batch.migration(version, changes);
        if (entry !== null) return void (yield entry);
      }
      this.#rewrite ??= this.#rewriteState(version);
      for (let bytes = 0; this.#rewrite !== null && bytes < OWN_BYTES; ) {
        const part: Part | null = this.#rewrite.next().value ?? null;
        if (part?.isLast === true) this.#rewrite = null;
        bytes += PART_HEADER_BYTES + (part?.bytes.length ?? 0);
        yield part === null ? null : batch.part(part);
      }
    } catch (error) {
      this.#rewrite = null;
      this.#versionFailure = `the migration to version ${version} failed and changed nothing: ${describeFailure(error)}. Deploy a fixed migration, or roll back`;
      this.#context.warn(this.#versionFailure);
    }
  }

  #migration(version: number): Migration {
    const { definition, header } = this.#applied;
    const work = `migrations[${version}]`;
    return (state) => {
      const objection = this.#stalls.objection(work);
      if (objection !== null) throw new InvalidValue(objection);
      return this.#stalls.measure(work, header.stamp, () => definition.versioning.migrations.get(version)?.(state));
    };
  }

  /**
   * A conversion logs the whole state too, so that afterwards it no longer matters with which code a member replayed the commands
   * before it.
   */
  *#rewriteState(version: number): Rewrite {
    const { header, definition, isPristine } = this.#applied;
    const { codec } = definition;
    const purpose = header.version > 0 ? "migration" : isPristine ? "initial state" : "conversion";
    let tree: StateTree = this.#applied.tree;
    if (purpose === "migration") tree = yield* migrateCopy(codec, tree, this.#migration(version));
    let isFirst = true;
    let previous: Uint8Array | null = null;
    for (const bytes of stateChunks(codec, tree, Math.min(MAX_PART_BYTES, this.#context.maxEntryBytes - PART_HEADER_BYTES))) {
      if (previous !== null) {
        yield { purpose, version, isFirst, isLast: false, bytes: previous };
        isFirst = false;
      }
      previous = bytes;
    }
    yield { purpose, version, isFirst, isLast: true, bytes: previous as Uint8Array };
  }

  // ---- Timers ----

  *#fireTimers(batch: CommandBatch): Generator<Uint8Array | null, void> {
    const now = Date.now();
    this.#timers.refresh(now);
    for (let count = 0, bytes = 0; count < OWN_ENTRIES && bytes < OWN_BYTES; count += 1) {
      const timer = this.#timers.takeDue(now);
      if (timer === null) return;
      const outcome = this.#fire(batch, timer);
      const entry = outcome instanceof Uint8Array ? outcome : null;
      if (outcome !== null && !(outcome instanceof Uint8Array)) {
        this.#timerFailure = { id: timer.id, message: `a timer is being retried, because ${outcome.message}` };
        this.#warn(this.#timerFailure.message);
      }
      bytes += entry?.length ?? 0;
      yield entry;
    }
  }

  #fire(batch: CommandBatch, timer: Item): Uint8Array | Failure | null {
    const work = `the command ${splitCommand(timer.message)?.name}`;
    const message = this.#stalls.objection(work);
    return message === null ? this.#stalls.measure(work, this.#applied.header.stamp, () => batch.fire(timer)) : { message };
  }

  // ---- Reporting ----

  warnings(): readonly string[] {
    const { header, timers } = this.#applied;
    const waitingFor = header.version === 0 ? this.waitingFor() : [];
    const unconverted = `the state has not been converted yet, so every member still runs every command: waiting for ${waitingFor.join(", ")} to allow version 1`;
    const timer = this.#timerFailure;
    return [
      ...(waitingFor.length > 0 ? [unconverted] : []),
      ...(this.#versionFailure === null ? [] : [this.#versionFailure]),
      ...(timer !== null && timers.items.has(timer.id) ? [timer.message] : []),
    ];
  }

  #warn(message: string): void {
    if (this.#warned.has(message) || this.#warned.size >= MAX_WARNINGS) return;
    this.#warned.add(message);
    this.#context.warn(message);
  }

  /** A command usually fails during a deploy because it expects a field that the state does not have yet. */
  #hint(): string {
    const { header, definition } = this.#applied;
    if (header.version >= definition.versioning.version) return "";
    const why = this.#versionFailure === null ? `is waiting for ${this.waitingFor().join(", ")}` : "has failed";
    return `. The state still has version ${header.version}, because the next migration ${why}`;
  }
}
