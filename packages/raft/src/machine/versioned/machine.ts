/**
 * The replicated state machine of a versioned definition. It applies the changes that a leader has logged, and runs no user code, so
 * it cannot diverge. Until an unversioned state has been converted, it runs commands as its base class does.
 */
import { decoding } from "../../core/bytes.js";
import { EXECUTOR, type Executor, type LeaderContext, type MachineLeader } from "../../runtime/api/executor.js";
import type { CommittedEntry } from "../../runtime/api/state-machine.js";
import type { Stopwatch } from "../../runtime/api/time-limit.js";
import { Refusal } from "../../runtime/offline/refusal.js";
import type { Rewritable } from "../../runtime/offline/rewrite.js";
import { Machine } from "../classic/machine.js";
import { isPartEntry, isVersionedSnapshot } from "../classic/versioned-markers.js";
import { decodeRefusal, encodeRefusal, isFailure, splitCommand } from "../values/messages.js";
import { StateTree } from "../values/state-tree.js";
import { checkShape, InvalidValue, isPromise } from "../values/values.js";
import type { Applied } from "./applied.js";
import { Backlog } from "./backlog.js";
import type { CommandScope, VersionedDefinition } from "./definition.js";
import { decodeChanges, decodeEffects, decodePart, type Effects, type Link, type Part, type Step } from "./entries.js";
import { Leader } from "./leader.js";
import { storedTreeOf, writableCopy } from "./migration.js";
import { runQuery } from "./query.js";
import { type Header, IncomingState, RecordReader, stateRecords, writeSnapshot } from "./snapshot.js";

const STALE_BASE = "the state changed before this command's changes were applied, so they were discarded: try again";
/** Unhandled events older than this cause a warning. */
const OVERDUE_EVENT_MS = 60_000;

export class VersionedMachine<State extends object> extends Machine<State> implements Applied, Executor, Rewritable {
  readonly definition: VersionedDefinition;
  header: Header = { version: 0, stamp: 0, convertedAt: 0 };
  timers = new Backlog();
  events = new Backlog();
  discarded = 0;
  isPristine = true;
  #incoming: IncomingState | null = null;
  /** Null before the first chunk of a snapshot. */
  #restoring: RecordReader | "classic" | null = null;

  constructor(definition: VersionedDefinition) {
    super(definition.initial, definition.commands, definition.codec, definition.versioning.strictness, true);
    this.definition = definition;
  }

  /** Replaying the commands from before a conversion would run today's code on them. */
  get logBarrier(): number {
    return this.header.convertedAt;
  }

  get isPartlyMigrated(): boolean {
    return this.#incoming !== null && this.header.version > 0;
  }

  // ---- Applying ----

  protected override applyEntry(entry: CommittedEntry): Uint8Array | undefined {
    const { data, index } = entry;
    const effects = this.header.version === 0 ? null : decodeEffects(data);
    if (effects !== null) return this.#follows(effects) ? this.#applyEffects(effects) : encodeRefusal("notLeader", STALE_BASE);
    if (isPartEntry(data)) {
      const part = decodePart(data);
      if (this.#follows(part)) this.#applyPart(part, index);
      return undefined;
    }
    // An unversioned member can be elected, and append commands, before it reaches the entry that stops it.
    if (this.header.version > 0)
      return encodeRefusal("notLeader", "no leader ran this command, so it changed nothing: try again");
    return this.#applyUnversioned(entry);
  }

  /** Changes apply only to the state that they were computed from. */
  #follows({ base, stamp }: Link): boolean {
    const follows = base === this.header.stamp;
    if (follows) this.header.stamp = stamp;
    else this.discarded += 1;
    return follows;
  }

  #applyEffects({ stamp, result, changes, steps }: Effects & Link): Uint8Array {
    this.#incoming = null;
    for (const change of decodeChanges(this.codec, changes)) this.tree.apply(change);
    this.#applySteps(steps, stamp);
    return result.slice();
  }

  #applySteps(steps: readonly Step[], stamp: number): void {
    for (const step of steps) {
      if (step.kind === "version") this.header.version = step.version;
      else if (step.kind === "remove") this[step.backlog].remove(step.id);
      else if (step.kind === "moves") this.header.hasMoves = true;
      else this[step.backlog].add({ id: this[step.backlog].nextId, at: step.at, stamp, message: step.message.slice() });
    }
  }

  #applyPart({ purpose, version, isFirst, isLast, bytes }: Part, index: number): void {
    if (isFirst) this.#incoming = new IncomingState(this.codec);
    const tree = this.#incoming?.push(bytes, isLast) ?? null;
    if (tree === null) return;
    this.tree = tree;
    this.#applySteps(this.#incoming?.steps ?? [], this.header.stamp);
    this.header.version = version;
    if (purpose === "conversion") this.header.convertedAt = index;
    this.isPristine = false;
    this.#incoming = null;
  }

  #applyUnversioned(entry: CommittedEntry): Uint8Array | undefined {
    const name = splitCommand(entry.data)?.name;
    if (name === undefined) return (this.isPristine ? failureIn(entry.data) : null) ?? super.applyEntry(entry);
    this.isPristine = false;
    this.#incoming = null;
    let usesContext = false;
    const refuse = (): never => {
      usesContext = true;
      throw new Error("the state is not converted yet");
    };
    const scope: CommandScope = { version: () => 1, add: refuse, remove: refuse, pending: refuse };
    const result = this.definition.within(scope, () => super.applyEntry(entry));
    // Other members ran this command with code that had no timers or events, so this member cannot know its outcome.
    if (usesContext)
      throw new Error(
        `the command ${name} uses timers or events, but the state has not been converted yet: first deploy the unchanged commands with version: 1, and wait until status().machine.stateVersion is 1`,
      );
    return result;
  }

  // ---- Reading ----

  override read<Result>(query: (state: State) => Result, stopwatch?: Stopwatch): Result {
    return runQuery(this.codec, this.strictness, this.tree, query as (state: object) => Result, stopwatch);
  }

  // ---- Snapshots ----

  override snapshot(): Iterable<Uint8Array> {
    // Until a conversion has started, unversioned members must be able to restore the snapshot.
    if (this.header.stamp === 0 && (!this.isPristine || this.code.allowed === 0)) return super.snapshot();
    const { header, timers, events } = this;
    const state = this.isPristine ? null : this.tree.capture();
    return writeSnapshot(this.codec, { header, state, timers, events, parts: this.#incoming?.parts ?? [] });
  }

  override restore(chunk: Uint8Array, last: boolean): void {
    this.#restoring ??= isVersionedSnapshot(chunk) ? new RecordReader(this.codec, "snapshot") : "classic";
    const reader = this.#restoring;
    if (last) this.#restoring = null;
    if (reader === "classic") {
      this.isPristine = false;
      return super.restore(chunk, last);
    }
    reader.push(new Uint8Array(chunk), last);
    if (!last) return;
    this.header = reader.header;
    this.timers = reader.timers;
    this.events = reader.events;
    this.tree = reader.tree ?? this.tree;
    this.isPristine = reader.tree === null;
    this.#incoming = reader.incoming;
  }

  // ---- Offline changes ----

  rewrite(change: () => unknown): void {
    this.tree = new StateTree(finished(writableCopy(this.codec, this.tree)), false);
    if (isPromise(change())) throw new Refusal("change returned a promise: it must be synchronous");
    try {
      finished(storedTreeOf(this.tree.root, checkShape));
      // The values are checked like those of a command, and become read-only.
      const reader = new RecordReader(this.codec, "state");
      for (const record of stateRecords(this.codec, this.tree.capture(), true)) reader.push(record, false);
      this.tree = reader.tree as StateTree;
    } catch (error) {
      throw error instanceof InvalidValue ? new Refusal(`the changed state cannot be stored: ${error.message}`) : error;
    }
    // Snapshots omit a pristine state, and the first leader would log its own `initial` instead of the changed one.
    if (this.isPristine && this.code.allowed > 0)
      this.header = { version: this.definition.versioning.initialVersion, stamp: 1, convertedAt: 0 };
    this.isPristine = false;
  }

  // ---- Executor ----

  override get [EXECUTOR](): Executor {
    return this;
  }

  get code(): Executor["code"] {
    const { version, allowed } = this.definition.versioning;
    return { version, allowed };
  }

  get refusal(): string | null {
    const { version } = this.definition.versioning;
    if (this.header.version <= version) return null;
    return `the state has version ${this.header.version}, but this member's code has version ${version}, so it neither runs commands nor serves reads: deploy version ${this.header.version} or later`;
  }

  status(): ReturnType<Executor["status"]> {
    const { definition, header, timers, events } = this;
    return {
      version: definition.versioning.version,
      stateVersion: header.version,
      timers: timers.items.size,
      events: events.items.size,
      ...(this.isPartlyMigrated && { migratingTo: header.version + 1 }),
    };
  }

  readonly refusalIn = decodeRefusal;

  oldestEventMs(): number {
    const [oldest] = this.events.items.values();
    return oldest === undefined ? 0 : Math.max(0, Date.now() - oldest.at);
  }

  warnings(): readonly string[] {
    const [oldest] = this.events.items.values();
    const waitedMs = this.oldestEventMs();
    if (oldest === undefined || waitedMs < OVERDUE_EVENT_MS) return [];
    return [
      `the event ${splitCommand(oldest.message)?.name} has not been handled for ${Math.round(waitedMs / 1000)} s (backlog: ${this.events.items.size}): call handle on every member, and check why its handler fails`,
    ];
  }

  lead(context: LeaderContext): MachineLeader {
    return new Leader(this, context);
  }
}

/**
 * The failure with which a leader has replaced a command, because it could not store the initial state. An unversioned log may hold
 * arbitrary bytes, so these are only taken as a failure, which is also what they cause on a member that does not understand them.
 */
function failureIn(data: Uint8Array): Uint8Array | null {
  const decoded = decoding(() => decodeEffects(data)?.result);
  return decoded.ok && decoded.value !== undefined && isFailure(decoded.value) ? decoded.value.slice() : null;
}

/** Runs sliced work without pauses. */
function finished<Result>(work: Generator<null, Result>): Result {
  for (let step = work.next(); ; step = work.next()) if (step.done === true) return step.value;
}
