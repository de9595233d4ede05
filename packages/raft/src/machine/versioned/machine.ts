/**
 * The replicated state machine of a node, a group, or an object that has a group of its own. It runs no user code, except for the log of
 * a classic machine, whose commands it replays (classic/replay.ts).
 */

import { isDeepStrictEqual } from "node:util";
import { decoding } from "../../core/bytes.js";
import {
  type Executor,
  executorOf,
  type LeaderContext,
  type MachineLeader,
  pendingMigration,
} from "../../runtime/api/executor.js";
import { shown } from "../../runtime/api/given-options.js";
import { Refusal } from "../../runtime/api/refusal.js";
import type { CommittedEntry, StateMachine } from "../../runtime/api/state-machine.js";
import type { Stopwatch } from "../../runtime/api/time-limit.js";
import { isPartEntry, isVersionedSnapshot } from "../../runtime/api/versioned-data.js";
import type { Rewritable } from "../../runtime/offline/rewrite.js";
import { replay } from "../classic/replay.js";
import { decodeClassicSnapshot } from "../classic/snapshot.js";
import { checkState, finished } from "../drafts/stored-tree.js";
import { NOT_A_COMMAND } from "../values/errors.js";
import { encodeFailure, encodeRefusal, isFailure, objectDestroyed, splitCommand } from "../values/messages.js";
import { decode, REMEDY } from "../values/round-trip.js";
import { StateTree } from "../values/state-tree.js";
import { UNTIL_UPGRADED, withTemporalGate } from "../values/temporal.js";
import { InvalidValue, isPromise } from "../values/values.js";
import { keysAddedTo, without } from "./added-keys.js";
import type { CellName, OldKeys } from "./applied.js";
import { BaseMachine } from "./base-machine.js";
import { Cell } from "./cell.js";
import type { CommandScope, VersionedDefinition } from "./definition.js";
import { decodeEffects, decodePart, type Part } from "./entries.js";
import { type Fitness, unfitnessOn } from "./fitness.js";
import { lendState, lentMachine } from "./lending.js";
import { writableCopy } from "./migration.js";
import { type Finish, runQuery } from "./query.js";
import { IncomingState, newHeader, RecordReader, stateRecords, writeSnapshot } from "./snapshot.js";
import { type AppliedState, StateLeader } from "./state-leader.js";
import { PATHS_FORMAT, type Step } from "./steps.js";
import type { DefinedMachine } from "./types.js";

const CONVERT_FIRST =
  "first deploy the classic machine's unchanged initial and commands with version: 1, and wait until status().machine.stateVersion is 1";

export class VersionedMachine<State extends object>
  extends BaseMachine
  implements DefinedMachine<State>, AppliedState, Rewritable
{
  readonly isShard = false;
  cell: Cell;
  isPristine = true;
  /** What `state` returns during `node.read`, unless that is the state itself. */
  #lentDraft: object | null = null;
  #incoming: IncomingState | null = null;
  /** Null before the first chunk of a snapshot. The chunks of a classic one are decoded together. */
  #restoring: RecordReader | Uint8Array[] | null = null;

  constructor(definition: VersionedDefinition, objectName?: string) {
    super(definition);
    // Reads use this copy until the first leader has logged its own. Decoding it on first use could stall that leader for seconds.
    this.cell = new Cell(objectName, definition.initial.decode());
  }

  get objectName(): string | undefined {
    return this.cell.name;
  }

  get state(): State {
    if (this.cell.isDestroyed) throw objectDestroyed();
    // This also freezes the parts that a draft hands out as they are.
    const { root } = this.cell.tree;
    const state = (this.#lentDraft ?? root) as State;
    return pendingMigration(this) === null ? state : without(state, this.#addedKeys(), this.refuseRead);
  }

  /** Replaying the commands from before a conversion would run today's code on them. */
  get logBarrier(): number {
    return this.header.convertedAt;
  }

  get isPartlyMigrated(): boolean {
    return this.#incoming !== null && this.header.version > 0;
  }

  // ---- The cell ----

  cellOf(): Cell {
    return this.cell;
  }

  treeOf(): StateTree {
    return this.cell.tree;
  }

  isBehind(): boolean {
    return false;
  }

  versionOf(): number {
    return this.header.version;
  }

  get withEvents(): ReadonlyMap<CellName, Cell> {
    return new Map(this.cell.events.items.size === 0 ? [] : [[undefined, this.cell]]);
  }

  get keysSince(): number {
    return this.cell.keys.oldestAt;
  }

  protected get newestKeyAt(): number | undefined {
    return this.cell.keys.newest?.at;
  }

  oldKeys(cutoff: number): Iterable<readonly OldKeys[]> {
    return [[{ object: undefined, keys: this.cell.keys.before(cutoff) }]];
  }

  // ---- Applying ----

  protected applyDecoded({ data, index }: CommittedEntry): Uint8Array | undefined {
    const effects = this.header.version === 0 ? null : decodeEffects(data);
    if (effects !== null) {
      if (effects.base === this.header.stamp) this.#incoming = null;
      return this.applyEffects(effects);
    }
    if (isPartEntry(data)) {
      const part = decodePart(data);
      if (this.follows(part)) this.#applyPart(part, index);
      return undefined;
    }
    // A classic member of an earlier release can be elected, and append commands, before it reaches the entry that stops it.
    if (this.header.version > 0)
      return encodeRefusal("notLeader", "no leader ran this command, so it changed nothing: try again");
    return this.#applyClassic(data);
  }

  protected applyToCell(_object: CellName, steps: readonly Step[]): void {
    const { cell } = this;
    for (const step of steps)
      if (step.kind === "sweep") cell.keys.sweep(step.cutoff);
      else if (step.kind === "create") cell.create(step, this.newTree());
    cell.apply(steps, this.header.stamp);
    this.onEvents?.(undefined);
  }

  #applyPart({ purpose, version, isFirst, isLast, bytes }: Part, index: number): void {
    if (isFirst) this.#incoming = new IncomingState(this.codec);
    const tree = this.#incoming?.push(bytes, isLast) ?? null;
    if (tree === null) return;
    this.cell.tree = tree;
    this.applySteps(undefined, this.#incoming?.steps ?? []);
    this.setVersion(version);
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
    const context = { add: refuse, remove: refuse, rewrite: refuse, destroy: refuse, pending: refuse };
    const scope: CommandScope = { objectName: this.objectName, version: () => 1, ...context };
    const values = decode(this.codec, args) as unknown[];
    const run = (): Uint8Array => replay(this.cell.tree, this.codec, name, (state) => command(state, ...values));
    // No classic command could store a Temporal value, and a replay must have the same outcome.
    const result = this.definition.within(scope, () => withTemporalGate(() => REMEDY, run));
    if (usesContext)
      throw new Error(`the command ${name} uses timers or events, which a classic machine lacked: ${CONVERT_FIRST}`);
    return result;
  }

  // ---- Reading ----

  read<Result>(query: (state: State) => Result, stopwatch?: Stopwatch): Result {
    if (this.cell.isDestroyed) throw objectDestroyed();
    return this.readCell(this.cell, query, stopwatch);
  }

  readCell<Result>({ tree }: Cell, query: (state: never) => Result, stopwatch?: Stopwatch, finish?: Finish<Result>): Result {
    const run = (each: (state: never) => Result): Result =>
      runQuery(this.codec, tree, each as (state: object) => Result, stopwatch, finish);
    if (pendingMigration(this) === null) return run(query);
    const [keys, refusedBefore] = [this.#addedKeys(), this.refusedReads];
    try {
      const result = run((state) => query(without(state as object, keys, this.refuseRead) as never));
      if (this.refusedReads === refusedBefore) return result;
    } catch (error) {
      // `structuredClone(state)` rejects the view without touching it.
      const hasCloned = error instanceof DOMException && error.name === "DataCloneError";
      if (this.refusedReads === refusedBefore && !hasCloned) throw error;
    }
    return this.refuseRead();
  }

  lend<Machine extends object, Result>(machine: Machine, query: (machine: Machine) => Result): Result {
    return lendState(this.codec, this.cell.tree, (draft) => {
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
    if (this.isUnfit) return this.refuseRead();
    const isPending = (version: number): boolean => version > this.header.version && version <= this.code.allowed;
    const pending = [...this.definition.versioning.migrations].flatMap(([version, each]) => (isPending(version) ? [each] : []));
    return keysAddedTo(this.cell.tree.draftBase, pending) ?? this.refuseRead();
  }

  // ---- Snapshots ----

  snapshot(): Iterable<Uint8Array> {
    const cell = this.cell.contents(this.isPristine ? null : this.cell.tree.capture());
    return writeSnapshot(this.codec, this.contents, cell, this.#incoming?.parts ?? []);
  }

  restore(chunk: Uint8Array, last: boolean): void {
    this.#restoring ??= isVersionedSnapshot(chunk) ? new RecordReader(this.codec, "snapshot", { name: this.cell.name }) : [];
    const reader = this.#restoring;
    if (last) this.#restoring = null;
    if (Array.isArray(reader)) {
      reader.push(new Uint8Array(chunk));
      this.isPristine = false;
      if (last) this.cell.tree = new StateTree(decodeClassicSnapshot(reader, this.codec), true);
      return;
    }
    reader.push(new Uint8Array(chunk), last);
    if (!last) return;
    if (!reader.hasState) reader.cell.tree = this.cell.tree;
    this.cell = reader.cell;
    this.isPristine = !reader.hasState;
    this.#incoming = reader.incoming;
    this.restoreFrom(reader);
  }

  // ---- Offline changes ----

  importObject(chunks: Iterable<Uint8Array>): void {
    const reader = new RecordReader(this.codec, "state", { name: this.cell.name });
    for (const chunk of chunks) reader.push(chunk, false);
    const { cell } = reader;
    this.cell = cell;
    this.header = { ...newHeader(), version: cell.version };
    this.isPristine = false;
    this.holdMigrations();
  }

  holdMigrations(): void {
    if (!this.isPristine) this.code = { ...this.code, allowed: Math.min(this.code.allowed, this.header.version) };
  }

  rewrite(change: () => unknown): void {
    this.cell.tree = new StateTree(finished(writableCopy(this.codec, this.cell.tree)), false);
    if (isPromise(change())) throw new Refusal("change returned a promise: it must be synchronous");
    let hasTemporal = false;
    // A new state has no members yet that could be rolled back.
    const gate = (): string | null => {
      hasTemporal = true;
      return this.isPristine || this.header.entryFormat >= PATHS_FORMAT ? null : UNTIL_UPGRADED;
    };
    try {
      finished(checkState(this.cell.tree.root));
      // The values are checked like those of a command, and become read-only.
      const reader = new RecordReader(this.codec, "state");
      withTemporalGate(gate, () => {
        for (const record of stateRecords(this.codec, this.cell.tree.capture(), true)) reader.push(record, false);
      });
      this.cell.tree = reader.cell.tree;
    } catch (error) {
      throw error instanceof InvalidValue ? new Refusal(`the changed state cannot be stored: ${error.message}`) : error;
    }
    // Snapshots omit a pristine state, and the first leader would log its own `initial` instead of the changed one.
    if (this.isPristine) this.header = { ...newHeader(), version: this.definition.versioning.initialVersion, stamp: 1 };
    if (hasTemporal as boolean) this.useFormat(PATHS_FORMAT);
    this.isPristine = false;
  }

  // ---- Executor ----

  protected unfitnessOf(fitness: Fitness): string | null {
    return fitness.needs === null || this.cell.isDestroyed ? fitness.refusal : unfitnessOn(this.cell.tree.draftBase, fitness);
  }

  status(): ReturnType<Executor["status"]> {
    const { definition, header, cell } = this;
    return {
      version: definition.versioning.version,
      stateVersion: header.version,
      timers: cell.timers.items.size,
      events: cell.events.items.size,
      ...(this.isPartlyMigrated && { migratingTo: pendingMigration(this) ?? header.version + 1 }),
    };
  }

  hasStateOf(other: StateMachine): boolean {
    return isDeepStrictEqual(this.cell.tree.root, (executorOf(other) as VersionedMachine<State>).cell.tree.root);
  }

  lead(context: LeaderContext): MachineLeader {
    return new StateLeader(this, context);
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
