/**
 * The replicated state machine of a versioned definition. It applies the changes that a leader has logged, and runs no user code, so
 * it cannot diverge. The exception is the log of a classic machine, whose commands it replays (classic/replay.ts).
 */

import { isDeepStrictEqual } from "node:util";
import { DecodeError, decoding } from "../../core/bytes.js";
import { withChecksums } from "../../runtime/api/checksums.js";
import {
  EXECUTOR,
  type Executor,
  executorOf,
  type LeaderContext,
  type MachineLeader,
  malformedEntry,
  migrationPending,
  type PathRecord,
  pendingMigration,
} from "../../runtime/api/executor.js";
import { shown } from "../../runtime/api/given-options.js";
import { Refusal } from "../../runtime/api/refusal.js";
import type { CommittedEntry, Results, StateMachine } from "../../runtime/api/state-machine.js";
import type { Stopwatch } from "../../runtime/api/time-limit.js";
import { isPartEntry, isVersionedSnapshot } from "../../runtime/api/versioned-data.js";
import type { Rewritable } from "../../runtime/offline/rewrite.js";
import { replay } from "../classic/replay.js";
import { decodeClassicSnapshot } from "../classic/snapshot.js";
import { checkState, finished } from "../drafts/stored-tree.js";
import { NONE } from "../values/change.js";
import type { MachineCodec } from "../values/codec.js";
import { NOT_A_COMMAND } from "../values/errors.js";
import { decodeRefusal, encodeFailure, encodeRefusal, isFailure, splitCommand } from "../values/messages.js";
import { decode, REMEDY } from "../values/round-trip.js";
import { StateTree } from "../values/state-tree.js";
import { UNTIL_UPGRADED, withTemporalGate } from "../values/temporal.js";
import { InvalidValue, isPromise } from "../values/values.js";
import { keysAddedTo, without } from "./added-keys.js";
import type { Applied } from "./applied.js";
import { Backlog } from "./backlog.js";
import { applyBatch, slotsIn } from "./batch-entry.js";
import type { CommandScope, VersionedDefinition } from "./definition.js";
import { applyChanges, type DecodedEffects, decodeEffects, decodePart, type Link, type Part, type Step } from "./entries.js";
import { type Fitness, fitnessOf, storedAfter, unfitnessOn } from "./fitness.js";
import { pathsDiffer } from "./key-paths.js";
import { KeyTable } from "./key-table.js";
import { Leader } from "./leader.js";
import { lendState, lentMachine } from "./lending.js";
import { writableCopy } from "./migration.js";
import { type Finish, runQuery } from "./query.js";
import { BATCH_FORMAT, type Header, IncomingState, PATHS_FORMAT, RecordReader, stateRecords, writeSnapshot } from "./snapshot.js";
import type { DefinedMachine } from "./types.js";

const STALE_BASE = "the state changed before this command's changes were applied, so they were discarded: try again";
/** Unhandled events older than this cause a warning. */
const OVERDUE_EVENT_MS = 60_000;
/** A step also ends after this many commands or bytes, because a wrapper passes no clock, and a simulated step takes no time. */
const COMMANDS_PER_STEP = 128;
const BYTES_PER_STEP = 128 * 1024;
const CONVERT_FIRST =
  "first deploy the classic machine's unchanged initial and commands with version: 1, and wait until status().machine.stateVersion is 1";

export class VersionedMachine<State extends object> implements DefinedMachine<State>, Applied, Executor, Rewritable {
  readonly definition: VersionedDefinition;
  readonly codec: MachineCodec;
  readonly objectName: string | undefined;
  tree: StateTree;
  header: Header = { version: 0, stamp: 0, convertedAt: 0, entryFormat: 1 };
  timers = new Backlog();
  events = new Backlog();
  keys = new KeyTable();
  code: Executor["code"];
  discarded = 0;
  refusedReads = 0;
  isPristine = true;
  /** What `state` returns during `node.read`, unless that is the state itself. */
  #lentDraft: object | null = null;
  #incoming: IncomingState | null = null;
  /** Null before the first chunk of a snapshot. The chunks of a classic one are decoded together. */
  #restoring: RecordReader | Uint8Array[] | null = null;
  #fitness: Fitness | null = null;
  #obstacleToStart: (() => string | null) | undefined;

  constructor(definition: VersionedDefinition, objectName?: string) {
    this.objectName = objectName;
    this.definition = definition;
    this.codec = definition.codec;
    this.code = { version: definition.versioning.version, allowed: definition.versioning.allowed };
    this.tree = new StateTree(decode(definition.codec, definition.initial) as object, true);
  }

  get state(): State {
    // This also freezes the parts that a draft hands out as they are.
    const { root } = this.tree;
    const state = (this.#lentDraft ?? root) as State;
    return pendingMigration(this) === null ? state : without(state, this.#addedKeys(), this.#refuseRead);
  }

  /** Replaying the commands from before a conversion would run today's code on them. */
  get logBarrier(): number {
    return this.header.convertedAt;
  }

  get isPartlyMigrated(): boolean {
    return this.#incoming !== null && this.header.version > 0;
  }

  // ---- Applying ----

  /** Members need not compare the results, because they all take them from the log. */
  apply(entries: readonly CommittedEntry[]): Results {
    const results = entries.map((entry) => this.#applyEntry(entry));
    return withChecksums(results, NONE);
  }

  *applyInSteps(entries: readonly CommittedEntry[], isSliceOver?: () => boolean): Generator<undefined, Results, undefined> {
    const results: (Uint8Array | undefined)[] = [];
    let [commands, bytes] = [0, 0];
    for (const entry of entries) {
      commands += slotsIn(entry.data) || 1;
      bytes += entry.data.length;
      if (results.push(this.#applyEntry(entry)) === entries.length) break;
      if (commands < COMMANDS_PER_STEP && bytes < BYTES_PER_STEP && isSliceOver?.() !== true) continue;
      [commands, bytes] = [0, 0];
      yield;
    }
    return withChecksums(results, NONE);
  }

  #applyEntry(entry: CommittedEntry): Uint8Array | undefined {
    try {
      return this.#applyDecoded(entry);
    } catch (error) {
      throw error instanceof DecodeError ? malformedEntry(entry.index, error.message) : error;
    }
  }

  #applyDecoded({ data, index }: CommittedEntry): Uint8Array | undefined {
    const effects = this.header.version === 0 ? null : decodeEffects(data);
    if (effects !== null) return this.#follows(effects) ? this.#applyEffects(effects) : encodeRefusal("notLeader", STALE_BASE);
    if (isPartEntry(data)) {
      const part = decodePart(data);
      if (this.#follows(part)) this.#applyPart(part, index);
      return undefined;
    }
    // A classic member of an earlier release can be elected, and append commands, before it reaches the entry that stops it.
    if (this.header.version > 0)
      return encodeRefusal("notLeader", "no leader ran this command, so it changed nothing: try again");
    return this.#applyClassic(data);
  }

  /** Changes apply only to the state that they were computed from. */
  #follows({ base, stamp }: Link): boolean {
    const follows = base === this.header.stamp;
    if (follows) this.header.stamp = stamp;
    else this.discarded += 1;
    return follows;
  }

  #applyEffects({ stamp, result, changes, steps, records }: DecodedEffects): Uint8Array {
    this.#incoming = null;
    if (records !== null) {
      this.#useFormat(BATCH_FORMAT);
      applyBatch({ result, records }, this.codec, this.tree, (each) => this.#applySteps(each, stamp));
    }
    applyChanges(this.codec, changes, this.tree);
    this.#applySteps(steps, stamp);
    return result.slice();
  }

  #applySteps(steps: readonly Step[], stamp: number): void {
    for (const step of steps) {
      // A large command can have an entry of format 2, even if it stores a key before the first batch entry.
      if (step.kind === "key") this.#useFormat(BATCH_FORMAT);
      if (step.kind === "paths") this.#useFormat(PATHS_FORMAT);
      if (step.kind === "version") this.header.version = step.version;
      else if (step.kind === "paths") this.header.record = step.record;
      else if (step.kind === "remove") this[step.backlog].remove(step.id);
      else if (step.kind === "key") this.keys.add(step.key);
      else if (step.kind === "sweep") this.keys.sweep(step.time, step.cutoff);
      else if (step.kind === "moves") this.#useFormat(2);
      else this[step.backlog].add({ id: this[step.backlog].nextId, at: step.at, stamp, message: step.message.slice() });
    }
  }

  #useFormat(format: number): void {
    this.header.entryFormat = Math.max(this.header.entryFormat, format);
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

  /** Stops the member if the commands have evidently changed since they were logged. */
  #applyClassic(data: Uint8Array): Uint8Array {
    const { name, args } = splitCommand(data) ?? {};
    if (name === undefined || args === undefined) return failureIn(data) ?? encodeFailure(NOT_A_COMMAND);
    const { commands, versioning } = this.definition;
    const command = commands.get(name);
    if (command === undefined)
      throw new Error(`the log has the command ${shown(name)}, but the machine does not: ${CONVERT_FIRST}`);
    if (versioning.migrations.keys().some((version) => version <= versioning.allowed))
      throw new Error(`the log has the classic command ${name}, but this code expects a migrated state: ${CONVERT_FIRST}`);
    this.isPristine = false;
    this.#incoming = null;
    let usesContext = false;
    const refuse = (): never => {
      usesContext = true;
      throw new Error("the state is not converted yet");
    };
    const scope: CommandScope = { objectName: this.objectName, version: () => 1, add: refuse, remove: refuse, pending: refuse };
    const values = decode(this.codec, args) as unknown[];
    const run = (): Uint8Array => replay(this.tree, this.codec, name, (state) => command(state, ...values));
    // No classic command could store a Temporal value, and a replay must have the same outcome.
    const result = this.definition.within(scope, () => withTemporalGate(() => REMEDY, run));
    if (usesContext)
      throw new Error(`the command ${name} uses timers or events, which a classic machine lacked: ${CONVERT_FIRST}`);
    return result;
  }

  // ---- Reading ----

  read<Result>(query: (state: State) => Result, stopwatch?: Stopwatch, finish?: Finish<Result>): Result {
    const run = (each: (state: State) => Result): Result =>
      runQuery(this.codec, this.tree, each as (state: object) => Result, stopwatch, finish);
    if (pendingMigration(this) === null) return run(query);
    const [keys, refusedBefore] = [this.#addedKeys(), this.refusedReads];
    try {
      const result = run((state) => query(without(state, keys, this.#refuseRead)));
      if (this.refusedReads === refusedBefore) return result;
    } catch (error) {
      // `structuredClone(state)` rejects the view without touching it.
      const hasCloned = error instanceof DOMException && error.name === "DataCloneError";
      if (this.refusedReads === refusedBefore && !hasCloned) throw error;
    }
    return this.#refuseRead();
  }

  lend<Machine extends object, Result>(machine: Machine, query: (machine: Machine) => Result): Result {
    return lendState(this.codec, this.tree, (draft) => {
      const outer = this.#lentDraft;
      let isOver = false;
      this.#lentDraft = draft;
      try {
        return query(lentMachine(machine, () => isOver));
      } finally {
        isOver = true;
        this.#lentDraft = outer;
      }
    });
  }

  /** The keys that reads must not touch before the pending migrations have run. Throws if nothing may be read until then. */
  #addedKeys(): ReadonlySet<PropertyKey> {
    if (this.isUnfit) return this.#refuseRead();
    const isPending = (version: number): boolean => version > this.header.version && version <= this.code.allowed;
    const pending = [...this.definition.versioning.migrations].flatMap(([version, each]) => (isPending(version) ? [each] : []));
    return keysAddedTo(this.tree.draftBase, pending) ?? this.#refuseRead();
  }

  readonly #refuseRead = (): never => {
    this.refusedReads += 1;
    throw migrationPending(this.nextMigration);
  };

  // ---- Snapshots ----

  snapshot(): Iterable<Uint8Array> {
    const { header, timers, events, keys } = this;
    const state = this.isPristine ? null : this.tree.capture();
    return writeSnapshot(this.codec, { header, state, timers, events, keys, parts: this.#incoming?.parts ?? [] });
  }

  restore(chunk: Uint8Array, last: boolean): void {
    this.#restoring ??= isVersionedSnapshot(chunk) ? new RecordReader(this.codec, "snapshot") : [];
    const reader = this.#restoring;
    if (last) this.#restoring = null;
    if (Array.isArray(reader)) {
      reader.push(new Uint8Array(chunk));
      this.isPristine = false;
      if (last) this.tree = new StateTree(decodeClassicSnapshot(reader, this.codec), true);
      return;
    }
    reader.push(new Uint8Array(chunk), last);
    if (!last) return;
    this.header = reader.header;
    this.timers = reader.timers;
    this.events = reader.events;
    this.keys = reader.keys;
    this.tree = reader.tree ?? this.tree;
    this.isPristine = reader.tree === null;
    this.#incoming = reader.incoming;
  }

  // ---- Offline changes ----

  holdMigrations(): void {
    if (!this.isPristine) this.code = { ...this.code, allowed: Math.min(this.code.allowed, this.header.version) };
  }

  rewrite(change: () => unknown): void {
    this.tree = new StateTree(finished(writableCopy(this.codec, this.tree)), false);
    if (isPromise(change())) throw new Refusal("change returned a promise: it must be synchronous");
    let hasTemporal = false;
    // A new state has no members yet that could be rolled back.
    const gate = (): string | null => {
      hasTemporal = true;
      return this.isPristine || this.header.entryFormat >= PATHS_FORMAT ? null : UNTIL_UPGRADED;
    };
    try {
      finished(checkState(this.tree.root));
      // The values are checked like those of a command, and become read-only.
      const reader = new RecordReader(this.codec, "state");
      withTemporalGate(gate, () => {
        for (const record of stateRecords(this.codec, this.tree.capture(), true)) reader.push(record, false);
      });
      this.tree = reader.tree as StateTree;
    } catch (error) {
      throw error instanceof InvalidValue ? new Refusal(`the changed state cannot be stored: ${error.message}`) : error;
    }
    // Snapshots omit a pristine state, and the first leader would log its own `initial` instead of the changed one.
    if (this.isPristine)
      this.header = { version: this.definition.versioning.initialVersion, stamp: 1, convertedAt: 0, entryFormat: 1 };
    if (hasTemporal as boolean) this.#useFormat(PATHS_FORMAT);
    this.isPristine = false;
  }

  // ---- Executor ----

  get [EXECUTOR](): Executor {
    return this;
  }

  get startVersion(): number | null {
    return this.isPristine ? this.definition.versioning.initialVersion : null;
  }

  get nextMigration(): number {
    if (this.isPristine) return Number.POSITIVE_INFINITY;
    let next = Math.max(1, this.header.version) + 1;
    // A null step that would have had to add a key keeps reads waiting too, in case the member is only replaying an old state.
    while (this.definition.versioning.nullSteps.has(next) && !this.isUnfit) next += 1;
    return next;
  }

  get refusal(): string | null {
    const { version } = this.definition.versioning;
    if (this.isPristine) return this.obstacleToStart;
    if (this.header.version <= version) return this.#unfitness;
    return `the state has version ${this.header.version}, but this member's code has version ${version}, so it neither runs commands nor serves reads: deploy version ${this.header.version} or later`;
  }

  get #unfitness(): string | null {
    const { header } = this;
    if (this.isPristine) return null;
    if (this.#fitness?.version !== header.version || this.#fitness.record !== header.record)
      this.#fitness = fitnessOf(this.definition, header);
    return this.#fitness.needs === null ? this.#fitness.refusal : unfitnessOn(this.tree.draftBase, this.#fitness);
  }

  get isUnfit(): boolean {
    return this.#unfitness !== null;
  }

  get oldestVersion(): number {
    return this.definition.versioning.oldest;
  }

  mayBeUnfitAfter(entries: readonly Uint8Array[]): boolean {
    if (this.isPristine && entries.length === 0) return false;
    const { refusal, needs } = fitnessOf(this.definition, storedAfter(this.header, entries));
    return refusal !== null || needs !== null;
  }

  unrecordedPaths(): readonly PathRecord[] {
    const recorded = this.header.record?.version ?? 0;
    return [...this.definition.paths].flatMap(([version, paths]) => (version > recorded ? [{ version, paths }] : []));
  }

  conflictsWith({ version, paths }: PathRecord): boolean {
    return pathsDiffer(paths, this.definition.paths.get(version) ?? paths);
  }

  get fitsRecord(): boolean {
    const { record, version } = this.header;
    return version > 0 && record?.version === version && this.refusal === null;
  }

  get hasFormat4(): boolean {
    return this.header.entryFormat >= PATHS_FORMAT;
  }

  get obstacleToStart(): string | null {
    return this.#obstacleToStart?.() ?? null;
  }

  guardStart(obstacle: () => string | null): void {
    this.#obstacleToStart = obstacle;
  }

  status(): ReturnType<Executor["status"]> {
    const { definition, header, timers, events } = this;
    return {
      version: definition.versioning.version,
      stateVersion: header.version,
      timers: timers.items.size,
      events: events.items.size,
      ...(this.isPartlyMigrated && { migratingTo: pendingMigration(this) ?? header.version + 1 }),
    };
  }

  hasStateOf(other: StateMachine): boolean {
    return isDeepStrictEqual(this.tree.root, (executorOf(other) as VersionedMachine<State>).tree.root);
  }

  readonly refusalIn = decodeRefusal;
  readonly slotsIn = slotsIn;

  get hasKeys(): boolean {
    return this.keys.oldest !== undefined;
  }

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
 * The failure with which a leader has replaced a command, because it could not store the initial or converted state. A classic log may
 * hold arbitrary bytes, so these are only taken as a failure, which is also what they cause on a member that does not understand them.
 */
function failureIn(data: Uint8Array): Uint8Array | null {
  const decoded = decoding(() => decodeEffects(data)?.result);
  return decoded.ok && decoded.value !== undefined && isFailure(decoded.value) ? decoded.value.slice() : null;
}
