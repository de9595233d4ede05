/**
 * The replicated state machine of a shard, which holds the objects of one kind whose names hash to it
 * (docs/internals/versioned-machines.md). They share a log, a stamp and a key clock. Each has its own version, state, timers,
 * events and keys.
 */
import { ByteReader, ByteWriter, DecodeError } from "../../core/bytes.js";
import {
  type Executor,
  type LeaderContext,
  type MachineLeader,
  type ObjectReceiver,
  type PathRecord,
  pendingMigration,
  type ShardPort,
} from "../../runtime/api/executor.js";
import type { CommittedEntry } from "../../runtime/api/state-machine.js";
import type { Stopwatch } from "../../runtime/api/time-limit.js";
import { encodeBuiltIn } from "../../runtime/wire/built-in-calls.js";
import { addressed } from "../../runtime/wire/object-calls.js";
import type { StateTree } from "../values/state-tree.js";
import type { CellName, OldKeys } from "../versioned/applied.js";
import { BaseMachine } from "../versioned/base-machine.js";
import { slotsIn } from "../versioned/batch-entry.js";
import { Cell } from "../versioned/cell.js";
import type { VersionedDefinition } from "../versioned/definition.js";
import { decodeEffects } from "../versioned/entries.js";
import { type Fitness, missingStep, unfitnessOn } from "../versioned/fitness.js";
import type { StoredKey } from "../versioned/key-table.js";
import { type Finish, runQuery } from "../versioned/query.js";
import { chunksOf, END, machineRecords, RECORD, RecordReader, record } from "../versioned/snapshot.js";
import { readPathRecord, type Step, writePathRecord } from "../versioned/steps.js";
import type { AppliedShard, Received } from "./object-migrations.js";
import { ObjectStore } from "./object-store.js";
import { keysAt, nameAt, oldestKeyAt } from "./record.js";
import { ShardLeader } from "./shard-leader.js";
import { captureObjects } from "./shard-snapshot.js";

const NO_PATHS: PathRecord = { version: 0, paths: "" };

/** The replicated fields that only a shard has. */
interface ShardFields {
  /** An object with a lower version counts as having this one, because only null steps lie between them. */
  floor: number;
  /** One more than the time of the newest key that was ever stored, or 0. */
  keysUntil: number;
  /** The key paths before the latest rise of the version. A migration must supply those that have been added since. */
  formerRecord: PathRecord;
}

export class Shard extends BaseMachine implements AppliedShard, ShardPort {
  readonly isShard = true;
  objects: ObjectStore;
  fields: ShardFields = { floor: 0, keysUntil: 0, formerRecord: NO_PATHS };
  readonly received = new Map<number, Received>();
  readonly overruns = new Map<string, string>();
  readonly #budget: () => number;
  readonly #watches = new Map<string, Set<() => void>>();
  #restoring: { readonly reader: RecordReader; readonly objects: ObjectStore; readonly large: Cell[] } | null = null;
  /** The average size of the slots in the entry that is being applied. */
  #slotBytes = 0;
  #tokens = 0;

  /** `budget` returns how much memory the unpacked objects may take, in bytes. */
  constructor(definition: VersionedDefinition, budget: () => number) {
    super(definition);
    this.#budget = budget;
    this.objects = new ObjectStore(this.codec, budget);
  }

  /** `host.group` also hands out the node of a shard. */
  get state(): never {
    throw new TypeError("a shard holds many objects, and has no state of its own: call one of them through host.objects");
  }

  read(): never {
    return this.state;
  }

  // ---- Versions ----

  /** A shard without objects needs no particular version, so code that has been rolled back starts it anew. */
  get isPristine(): boolean {
    const { version } = this.header;
    return version === 0 || (version > this.code.version && this.objects.versions.size === 0);
  }

  get highestVersion(): number {
    return this.isPristine ? 0 : this.header.version;
  }

  get lowestVersion(): number {
    let lowest = this.header.version;
    for (const version of this.objects.versions.keys()) lowest = Math.min(lowest, Math.max(version, this.fields.floor));
    return lowest;
  }

  versionOf({ version }: Pick<Cell, "version">): number {
    return Math.max(version, this.fields.floor);
  }

  isBehind(cell: Cell): boolean {
    return cell.hasState && this.versionOf(cell) < this.header.version;
  }

  /** A member that replays a migration may lack its step, and only counts as ahead until it has caught up. */
  override get nextMigration(): number {
    const lacksStep = this.oldestVersion > 1 && !this.isPristine && this.lowestVersion < this.oldestVersion;
    return lacksStep ? this.lowestVersion + 1 : super.nextMigration;
  }

  protected unfitnessOf(fitness: Fitness): string | null {
    if (this.objects.versions.size === 0 && this.header.version < this.oldestVersion) return null;
    const lowest = this.oldestVersion > 1 ? this.lowestVersion : 1;
    return (lowest < this.oldestVersion ? missingStep(this.definition, lowest) : null) ?? unfitnessOn(null, fitness);
  }

  override mayBeUnfitAfter(entries: readonly Uint8Array[]): boolean {
    return (this.oldestVersion > 1 && (!this.isPristine || entries.length > 0)) || super.mayBeUnfitAfter(entries);
  }

  protected override setRecord(paths: PathRecord): void {
    const { record: former = NO_PATHS } = this.header;
    if (former.version < paths.version) this.fields.formerRecord = former;
    super.setRecord(paths);
  }

  // ---- Cells ----

  cellOf(object: CellName): Cell | null {
    return object === undefined ? null : (this.objects.get(object)?.cell ?? null);
  }

  packedBytesOf(object: string): number {
    return this.objects.unpacked.get(object)?.record?.length ?? 0;
  }

  get withEvents(): ReadonlyMap<CellName, Cell> {
    return this.objects.withEvents;
  }

  get keysSince(): number {
    return this.newestKeyAt === undefined ? Number.POSITIVE_INFINITY : this.objects.sweptBefore;
  }

  protected get newestKeyAt(): number | undefined {
    const { keysUntil } = this.fields;
    return keysUntil > this.objects.sweptBefore ? keysUntil - 1 : undefined;
  }

  *oldKeys(cutoff: number): Generator<readonly OldKeys[], void> {
    const found: OldKeys[] = [];
    const steps = this.objects.scan({
      page: ({ oldestKey }) => oldestKey < cutoff,
      record(bytes, at) {
        if (oldestKeyAt(bytes, at) < cutoff) found.push({ object: nameAt(bytes, at), keys: keysAt(bytes, at, cutoff) });
      },
      cell({ keys }, object) {
        if (keys.oldestAt < cutoff) found.push({ object, keys: keys.before(cutoff) });
      },
    });
    while (steps.next().done !== true) yield found.splice(0);
  }

  readCell<Result>(cell: Cell, query: (state: never) => Result, stopwatch?: Stopwatch, finish?: Finish<Result>): Result {
    if (pendingMigration(this) !== null || this.isBehind(cell)) return this.refuseRead();
    return runQuery(this.codec, cell.tree, query as (state: object) => Result, stopwatch, finish);
  }

  // ---- Applying ----

  protected applyDecoded({ data }: CommittedEntry): Uint8Array {
    const effects = decodeEffects(data);
    if (effects === null) throw new DecodeError("is not that of a shard");
    this.#slotBytes = Math.ceil(data.length / (slotsIn(data) || 1));
    const result = this.applyEffects(effects);
    this.objects.trim();
    return result;
  }

  treeOf(object: CellName): StateTree {
    const unpacked = object === undefined ? null : this.objects.get(object);
    if (unpacked === null || unpacked.cell.isDestroyed) throw new DecodeError("changes an object that is missing");
    this.objects.touchState(unpacked, this.#slotBytes);
    this.#changed(object as string);
    return unpacked.cell.tree;
  }

  protected applyToCell(object: CellName, steps: readonly Step[]): void {
    const [first] = steps;
    if (object === undefined) return this.#applyOwn(steps);
    if (first?.kind === "put" && first.form !== "packed") return;
    if (first?.kind === "put" || first?.kind === "drop") {
      this.objects.delete(object);
      if (first.kind === "put") this.#putRecord(object, first.bytes);
      return this.#replaced(object);
    }
    const { objects } = this;
    const unpacked = objects.get(object) ?? objects.add(Cell.missing(object));
    const hadEvents = unpacked.cell.events.items.size > 0;
    objects.update(unpacked, (cell) => {
      if (first?.kind === "create") {
        cell.create(first, this.newTree());
        cell.version = this.header.version;
        objects.touchState(unpacked, this.initial?.length ?? 0);
      }
      // Every event has its own key, so no item needs the entry's stamp, for which a record has no space.
      cell.apply(steps, 0);
    });
    for (const step of steps)
      if (step.kind === "key") this.#noteKey(step.key);
      else if (step.kind === "add" && step.backlog === "timers") objects.wake(unpacked, Math.min(unpacked.wakeAt, step.at));
      else if (step.kind === "create" || step.kind === "destroy") this.#changed(object);
    if (hadEvents || unpacked.cell.events.items.size > 0) this.onEvents?.(object);
  }

  #applyOwn(steps: readonly Step[]): void {
    for (const step of steps)
      if (step.kind === "sweep") this.objects.sweep(step.cutoff);
      else if (step.kind === "floor") this.fields.floor = step.version;
      else if (step.kind === "version") this.onEvents?.(undefined);
  }

  #putRecord(object: string, bytes: Uint8Array): void {
    this.objects.addRecord(object, bytes);
    if (oldestKeyAt(bytes, 0) < Number.POSITIVE_INFINITY) this.#noteKey(keysAt(bytes, 0).at(-1));
  }

  protected override putCell(object: CellName, cell: Cell): void {
    if (object === undefined || cell.name !== object) throw new DecodeError("stores an object under another name");
    this.objects.delete(object);
    this.#noteKey(cell.keys.newest);
    cell.keys.sweep(this.objects.sweptBefore);
    if (!cell.isEmpty) this.objects.add(cell);
    this.#replaced(object);
  }

  /** The keys of a restored object have the leader's latest time, which no other step has logged. */
  #noteKey(key: StoredKey | undefined): void {
    if (key === undefined) return;
    this.header.keyTime = Math.max(this.header.keyTime, key.at);
    this.fields.keysUntil = Math.max(this.fields.keysUntil, key.at + 1);
  }

  #replaced(object: string): void {
    for (const each of this.received.values()) each.isStored ||= each.cell.name === object && each.id === this.cellOf(object)?.id;
    this.#changed(object);
    this.onEvents?.(object);
  }

  #changed(object: string): void {
    if (this.#watches.size > 0) for (const wake of this.#watches.get(object) ?? []) wake();
  }

  // ---- Snapshots ----

  snapshot(): Iterable<Uint8Array> {
    const { floor, keysUntil, formerRecord } = this.fields;
    const writer = new ByteWriter();
    for (const value of [floor, keysUntil, this.objects.sweptBefore]) writer.u64(value);
    writePathRecord(writer, formerRecord);
    const fields = record(RECORD.shard, writer.finish());
    return chunksOf([machineRecords("shard", this.contents), [fields], captureObjects(this.codec, this.objects), [END]]);
  }

  restore(chunk: Uint8Array, last: boolean): void {
    this.#restoring ??= this.#beginRestore();
    const { reader, objects, large } = this.#restoring;
    if (last) this.#restoring = null;
    reader.push(new Uint8Array(chunk), last);
    if (!last) return;
    for (const cell of large) objects.appendCell(cell);
    this.objects = objects;
    this.restoreFrom(reader);
  }

  #beginRestore(): { readonly reader: RecordReader; readonly objects: ObjectStore; readonly large: Cell[] } {
    const [objects, large] = [new ObjectStore(this.codec, this.#budget), [] as Cell[]];
    const onShardRecord = (kind: number, bytes: Uint8Array): void => {
      if (kind === RECORD.packed) return objects.append(bytes);
      if (kind === RECORD.object) return void large.push(reader.cell);
      const fields = new ByteReader(bytes);
      const [floor, keysUntil, sweptBefore] = [fields.u64(), fields.u64(), fields.u64()];
      this.fields = { floor, keysUntil, formerRecord: readPathRecord(fields) };
      objects.sweptBefore = sweptBefore;
    };
    const reader: RecordReader = new RecordReader(this.codec, "shard", { onShardRecord });
    return { reader, objects, large };
  }

  // ---- Executor ----

  get shard(): ShardPort {
    return this;
  }

  tidy(): void {
    this.objects.tidy();
  }

  watch(object: string, wake: () => void): () => void {
    const watches = this.#watches.getOrInsertComputed(object, () => new Set()).add(wake);
    return () => {
      if (watches.delete(wake) && watches.size === 0) this.#watches.delete(object);
    };
  }

  receive(object: string, mayReplace: boolean): ObjectReceiver {
    const token = ++this.#tokens;
    const reader = new RecordReader(this.codec, "state", { name: object });
    return {
      command: addressed(object, false, encodeBuiltIn({ kind: "restore", token })),
      push: (chunk, isLast) => {
        reader.push(new Uint8Array(chunk), isLast);
        if (isLast) this.received.set(token, { cell: reader.cell, mayReplace, id: null, isStored: false, failure: null });
      },
      close: () => void this.received.delete(token),
    };
  }

  status(): ReturnType<Executor["status"]> {
    const { objects, header } = this;
    let unmigrated = 0;
    for (const [version, count] of objects.versions) if (this.versionOf({ version }) < header.version) unmigrated += count;
    return {
      version: this.code.version,
      stateVersion: this.lowestVersion,
      timers: objects.timers,
      events: objects.events,
      objects: { count: objects.count, bytes: objects.bytes, unmigrated },
    };
  }

  lead(context: LeaderContext): MachineLeader {
    return new ShardLeader(this, context);
  }
}
