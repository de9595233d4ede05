/** One cell as a leader's commands see it: the applied cell, and the effects of the unapplied entries. */
import { type Pending, PendingTree } from "../drafts/pending-tree.js";
import type { StateTree } from "../values/state-tree.js";
import type { Applied, CellName } from "./applied.js";
import type { CommandEffects } from "./batch-entry.js";
import { Cell } from "./cell.js";
import { KeyTable, type StoredKey } from "./key-table.js";
import { StagedBacklog, Unapplied } from "./staged-backlog.js";

export class StagedCell {
  readonly object: CellName;
  /** The applied cell, or an empty one. */
  base: Cell;
  isMissing: boolean;
  /** True once the whole cell has been replaced or dropped. Nothing may build on that until it is applied. */
  isLocked = false;
  /** True until anything has been staged. */
  isIdle = true;
  /** The tick of the last entry that may concern the cell. Once that is applied, this object is of no further use. */
  lastTick: number;
  /** What a missing object starts with. The batch sets it before it runs a command on one. */
  initial: StateTree | null = null;
  readonly backlog: StagedBacklog = new StagedBacklog(this);
  readonly #machine: Pick<Applied, "cellOf">;
  #pending = new PendingTree();
  /** The tick of the entry that creates the object, or 0. */
  #createdAt = 0;
  #keys: { readonly table: KeyTable; readonly order: Unapplied<StoredKey> } | null = null;

  constructor(machine: Pick<Applied, "cellOf">, object: CellName, applied: number, tick: number) {
    this.#machine = machine;
    this.object = object;
    this.base = machine.cellOf(object) ?? Cell.missing(object);
    this.isMissing = this.base.isDestroyed;
    this.#pending.applied = applied;
    this.lastTick = tick;
  }

  /** The stored state. Drafts read it through `changes`. */
  get root(): object {
    const isNew = this.isMissing || this.#createdAt > this.#pending.applied;
    return (isNew ? (this.initial ?? this.base.tree) : this.base.tree).draftBase;
  }

  get changes(): Pending | null {
    return this.isMissing ? null : this.#pending.changes;
  }

  get keyBytes(): number {
    return this.base.keys.bytes + (this.#keys?.table.bytes ?? 0);
  }

  keyOf(id: string): StoredKey | undefined {
    return this.#keys?.table.get(id) ?? this.base.keys.get(id);
  }

  /** Lets the effects of the entries up to this tick expire. */
  catchUp(applied: number): void {
    if (applied === this.#pending.applied) return;
    this.#pending.applied = applied;
    this.base = this.#machine.cellOf(this.object) ?? Cell.missing(this.object);
    this.backlog.expire(applied);
    for (let count = this.#keys?.order.expire(applied).length ?? 0; count > 0; count -= 1) this.#keys?.table.dropOldest();
  }

  /** Makes a slot of the entry with this tick and stamp visible. */
  stage({ creation, changes, steps }: CommandEffects, tick: number, stamp: number): void {
    this.lastTick = tick;
    this.isIdle = false;
    if (creation !== undefined) {
      this.#pending = Object.assign(new PendingTree(), { applied: this.#pending.applied });
      this.#createdAt = tick;
      this.isMissing = false;
      this.backlog.record(creation, tick, stamp);
    }
    this.#pending.tick = tick;
    for (const change of changes) this.#pending.stage(this.root, change);
    for (const step of steps) {
      if (step.kind === "key") this.#stageKey(step.key, tick);
      else if (step.kind === "put" || step.kind === "drop") this.isLocked = true;
      else this.backlog.record(step, tick, stamp);
      if (step.kind === "destroy") this.isMissing = true;
    }
  }

  #stageKey(key: StoredKey, tick: number): void {
    this.#keys ??= { table: new KeyTable(), order: new Unapplied() };
    this.#keys.table.add(key);
    this.#keys.order.add(key, tick);
  }

  /** Frees what has expired. Correctness does not depend on it. */
  sweep(applied: number): void {
    this.catchUp(applied);
    this.#pending.sweep();
  }
}
