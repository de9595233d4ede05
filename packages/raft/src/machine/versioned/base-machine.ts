/**
 * What all versioned machines have in common: they apply the changes that a leader has logged, and run no user code, so they cannot
 * diverge. machine.ts is the machine with one cell, and ../shards/shard.ts the one with a cell for each of its objects.
 */

import { DecodeError } from "../../core/bytes.js";
import { withChecksums } from "../../runtime/api/checksums.js";
import {
  EXECUTOR,
  type Executor,
  type LeaderContext,
  type MachineLeader,
  malformedEntry,
  migrationPending,
  type PathRecord,
  type Stuck,
} from "../../runtime/api/executor.js";
import type { CommittedEntry, Results, StateMachine } from "../../runtime/api/state-machine.js";
import type { Stopwatch } from "../../runtime/api/time-limit.js";
import { NONE } from "../values/change.js";
import type { MachineCodec } from "../values/codec.js";
import { decodeRefusal, encodeRefusal } from "../values/messages.js";
import { decode } from "../values/round-trip.js";
import { StateTree } from "../values/state-tree.js";
import type { Applied, CellName, OldKeys } from "./applied.js";
import type { Item } from "./backlog.js";
import { applyBatch, type BatchTarget, slotsIn } from "./batch-entry.js";
import type { Cell } from "./cell.js";
import type { VersionedDefinition } from "./definition.js";
import { applyChanges, type DecodedEffects, type Link } from "./entries.js";
import { Failures, OVERDUE_EVENT_MS } from "./failures.js";
import { type Fitness, fitnessOf, storedAfter } from "./fitness.js";
import { keyLifetimeMs } from "./key-expiry.js";
import { pathsDiffer } from "./key-paths.js";
import { nameOf, ofObject, pendingKeys } from "./pending.js";
import type { Finish } from "./query.js";
import { chunksOf, type MachineContents, newHeader, objectRecords, RecordReader, stateRecords } from "./snapshot.js";
import { BATCH_FORMAT, formatOf, PATHS_FORMAT, type Put, type Step } from "./steps.js";

const STALE_BASE = "the state changed before this command's changes were applied, so they were discarded: try again";
/** A step also ends after this many commands or bytes, because a wrapper passes no clock, and a simulated step takes no time. */
const COMMANDS_PER_STEP = 128;
const BYTES_PER_STEP = 128 * 1024;

export abstract class BaseMachine implements Applied, BatchTarget, Executor, StateMachine {
  readonly definition: VersionedDefinition;
  readonly codec: MachineCodec;
  header = newHeader();
  code: Executor["code"];
  discarded = 0;
  refusedReads = 0;
  initial: Uint8Array | null = null;
  onEvents: Applied["onEvents"] = null;
  readonly failures: Failures = new Failures(this);
  abstract readonly isShard: boolean;
  abstract readonly isPristine: boolean;
  abstract readonly keysSince: number;
  abstract readonly withEvents: ReadonlyMap<CellName, Cell>;
  /** The parts that have been applied so far. A snapshot that is taken meanwhile must contain them. */
  #incoming: { readonly puts: Put[]; readonly reader: RecordReader | null } | null = null;
  #fitness: Fitness | null = null;
  #obstacleToStart: (() => string | null) | undefined;

  constructor(definition: VersionedDefinition) {
    this.definition = definition;
    this.codec = definition.codec;
    this.code = { version: definition.versioning.version, allowed: definition.versioning.allowed };
  }

  abstract cellOf(object: CellName): Cell | null;
  abstract treeOf(object: CellName): StateTree;
  abstract versionOf(cell: Cell): number;
  abstract isBehind(cell: Cell): boolean;
  abstract oldKeys(cutoff: number): Iterable<readonly OldKeys[]>;
  /** Runs a query on a cell that is not destroyed. */
  abstract readCell<Result>(cell: Cell, query: (state: never) => Result, stopwatch?: Stopwatch, finish?: Finish<Result>): Result;
  abstract snapshot(): Iterable<Uint8Array>;
  abstract restore(chunk: Uint8Array, last: boolean): void;
  abstract status(): ReturnType<Executor["status"]>;
  abstract lead(context: LeaderContext): MachineLeader;
  protected abstract applyDecoded(entry: CommittedEntry): Uint8Array | undefined;
  /** Applies the steps of one slot. Those of the machine itself have been applied already. */
  protected abstract applyToCell(object: CellName, steps: readonly Step[]): void;
  /** Why the code is unfit for the cells, given what their version and its key paths imply. */
  protected abstract unfitnessOf(fitness: Fitness): string | null;
  /** The time of the newest key, or undefined if there is none. */
  protected abstract readonly newestKeyAt: number | undefined;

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
      return this.applyDecoded(entry);
    } catch (error) {
      throw error instanceof DecodeError ? malformedEntry(entry.index, error.message) : error;
    }
  }

  /** Changes apply only to the state that they were computed from. */
  protected follows({ base, stamp }: Link): boolean {
    const follows = base === this.header.stamp;
    if (follows) this.header.stamp = stamp;
    else this.discarded += 1;
    return follows;
  }

  protected applyEffects(effects: DecodedEffects): Uint8Array {
    if (!this.follows(effects)) return encodeRefusal("notLeader", STALE_BASE);
    const { result, changes, steps, records } = effects;
    if (records !== null) {
      this.useFormat(BATCH_FORMAT);
      applyBatch({ result, records }, this);
    }
    if (changes.length > 0) applyChanges(this.codec, changes, this.treeOf(undefined));
    if (steps.length > 0) this.applySteps(undefined, steps);
    return result.slice();
  }

  applySteps(object: CellName, steps: readonly Step[]): void {
    const { header } = this;
    for (const step of steps) {
      this.useFormat(formatOf(step));
      if (step.kind === "key") header.keyTime = Math.max(header.keyTime, step.key.at);
      else if (step.kind === "version") this.setVersion(step.version);
      else if (step.kind === "paths") this.setRecord(step.record);
      else if (step.kind === "hold") header.hold = step.hold;
      else if (step.kind === "put" && step.form !== "packed") this.#applyPut(object, step);
      else if (step.kind === "sweep") {
        header.keyTime = Math.max(header.keyTime, step.time);
        if (step.next !== undefined) header.planned = { at: step.time, cutoff: step.next };
      }
    }
    this.applyToCell(object, steps);
  }

  protected setVersion(version: number): void {
    this.header.version = version;
    this.initial = null;
  }

  protected setRecord(record: PathRecord): void {
    this.header.record = record;
  }

  protected useFormat(format: number): void {
    this.header.entryFormat = Math.max(this.header.entryFormat, format);
  }

  #applyPut(object: CellName, given: Put): void {
    const put = { ...given, bytes: new Uint8Array(given.bytes) };
    if (put.isFirst) this.#incoming = { puts: [], reader: put.form === "records" ? new RecordReader(this.codec, "state") : null };
    if (this.#incoming === null) throw new DecodeError("has a part without the ones before it");
    const { puts, reader } = this.#incoming;
    puts.push(put);
    reader?.push(put.bytes, put.isLast);
    if (!put.isLast) return;
    this.#incoming = null;
    if (put.form === "initial") this.initial = new Uint8Array(Buffer.concat(puts.map(({ bytes }) => bytes)));
    else if (reader !== null) this.putCell(object, reader.cell);
  }

  protected putCell(_object: CellName, _cell: Cell): void {
    throw new DecodeError("stores an object, but the group is not a shard");
  }

  /** A tree of its own for an object that is being created. */
  protected newTree(): StateTree {
    if (this.initial === null) throw new DecodeError("creates an object without an initial state");
    return new StateTree(decode(this.codec, this.initial) as object, true);
  }

  /** Whether some parts of an object, or of the initial state, have been applied, but not the last. */
  get hasParts(): boolean {
    return this.#incoming !== null;
  }

  // ---- Snapshots ----

  protected get contents(): MachineContents {
    return { header: this.header, initial: this.initial, puts: this.#incoming?.puts ?? NONE };
  }

  /** Call it once the cells have been restored. */
  protected restoreFrom({ header, steps }: RecordReader): void {
    this.header = header;
    this.initial = null;
    this.#incoming = null;
    if (steps.length > 0) this.applySteps(undefined, steps);
  }

  exportObject(name?: string): Iterable<Uint8Array> | null {
    const cell = this.isPristine ? null : this.cellOf(name);
    if (cell === null || !cell.hasState) return null;
    const state = cell.tree.capture();
    const contents = { ...cell.contents(state), version: this.versionOf(cell) };
    return chunksOf([objectRecords(contents), stateRecords(this.codec, state, false)]);
  }

  // ---- Executor ----

  protected readonly refuseRead = (): never => {
    this.refusedReads += 1;
    throw migrationPending(this.nextMigration);
  };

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
    return this.unfitnessOf(this.#fitness);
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

  readonly refusalIn = decodeRefusal;
  readonly slotsIn = slotsIn;

  get keysExpireInMs(): number | null {
    const { newestKeyAt, definition, header } = this;
    if (newestKeyAt === undefined) return null;
    return Math.max(0, newestKeyAt + keyLifetimeMs(definition.versioning.limits.keyMs) - header.keyTime);
  }

  pendingEvents(keys: readonly string[]): readonly string[] {
    return pendingKeys(this.withEvents.values(), keys);
  }

  stuck(limit: number, object?: string): readonly Stuck[] {
    return this.failures.stuck(limit, this.isShard ? object : undefined);
  }

  #oldestEvent(): { readonly cell: Cell; readonly event: Item } | null {
    let oldest: { readonly cell: Cell; readonly event: Item } | null = null;
    for (const cell of this.withEvents.values()) {
      const [event] = cell.events.items.values();
      if (event !== undefined && (oldest === null || event.at < oldest.event.at)) oldest = { cell, event };
    }
    return oldest;
  }

  oldestEventMs(): number {
    const oldest = this.#oldestEvent();
    return oldest === null ? 0 : Math.max(0, Date.now() - oldest.event.at);
  }

  warnings(): readonly string[] {
    const oldest = this.#oldestEvent();
    const waitedMs = oldest === null ? 0 : Date.now() - oldest.event.at;
    if (oldest === null || waitedMs < OVERDUE_EVENT_MS) return [];
    return [
      `the event ${nameOf(oldest.event)}${ofObject(oldest.cell.name)} has not been handled for ${Math.round(waitedMs / 1000)} s (backlog: ${this.status().events}): call handle on every member, and check why its handler fails`,
    ];
  }
}
