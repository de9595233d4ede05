/** The timers and events of a cell as a leader's commands see them: the applied ones, and the effects of the unapplied entries. */

import { NONE } from "../values/change.js";
import type { Backlog, Item } from "./backlog.js";
import type { Cell } from "./cell.js";
import type { BacklogName, Create, Step } from "./steps.js";

/** A list whose items last until their entries are applied. */
export class Unapplied<Each> {
  readonly items: Each[] = [];
  readonly #ticks: number[] = [];

  add(item: Each, tick: number): void {
    this.items.push(item);
    this.#ticks.push(tick);
  }

  /** Removes and returns the items of the entries up to this tick. */
  expire(applied: number): readonly Each[] {
    return this.items.splice(0, dropWhile(this.#ticks, (tick) => tick <= applied).length);
  }
}

/** Removes and returns leading items. */
function dropWhile<Each>(list: Each[], isDropped: (each: Each) => boolean): readonly Each[] {
  let count = 0;
  while (count < list.length && isDropped(list[count] as Each)) count += 1;
  return count === 0 ? NONE : list.splice(0, count);
}

/** One backlog as it will be once the unapplied entries are applied. */
class Staged {
  nextId: number;
  count: number;
  bytes: number;
  /** The items with lower IDs were deleted with their object. */
  firstId = 0;
  /** Their IDs are consecutive. */
  readonly added = new Unapplied<Item>();
  readonly ended = new Set<number>();
  /** The same IDs, in the order in which their removal is applied. */
  readonly endings = new Unapplied<number>();
  /** Only repairs rewrite events, so these need not expire. */
  rewritten: Map<number, Item> | null = null;

  constructor({ items, bytes }: Backlog, nextId: number) {
    this.nextId = nextId;
    this.count = items.size;
    this.bytes = bytes;
  }

  /** The lowest ID that is not applied yet. */
  get firstAdded(): number {
    return this.nextId - this.added.items.length;
  }

  expire(applied: number): void {
    this.added.expire(applied);
    for (const id of this.endings.expire(applied)) this.ended.delete(id);
  }
}

export class StagedBacklog {
  readonly #cell: { readonly base: Cell };
  /** These are created on first use, because most commands have neither timers nor events. */
  #timers: Staged | null = null;
  #events: Staged | null = null;
  /** The unapplied timers that are due before all later ones. */
  #earliest: Item[] | null = null;
  /** The latest creation sets the counters. The applied cell cannot, because a shard may forget it before that is applied. */
  #creation: Create | null = null;

  constructor(cell: { readonly base: Cell }) {
    this.#cell = cell;
  }

  get objectName(): string | undefined {
    return this.#cell.base.name;
  }

  /** The earliest deadline of a timer that is not applied yet. */
  get firstDeadline(): number {
    return this.#earliest?.[0]?.at ?? Number.POSITIVE_INFINITY;
  }

  #staged(backlog: BacklogName): Staged {
    if (backlog === "timers") this.#timers ??= new Staged(this.#cell.base.timers, this.nextId(backlog));
    else this.#events ??= new Staged(this.#cell.base.events, this.nextId(backlog));
    return (backlog === "timers" ? this.#timers : this.#events) as Staged;
  }

  get(backlog: BacklogName, id: number): Item | undefined {
    const { added, ended, firstAdded, firstId, rewritten } = this.#staged(backlog);
    if (!Number.isInteger(id) || id < firstId || ended.has(id)) return undefined;
    const item = id < firstAdded ? this.#cell.base[backlog].items.get(id) : added.items[id - firstAdded];
    return item && (rewritten?.get(id) ?? item);
  }

  nextId(backlog: BacklogName): number {
    const { base } = this.#cell;
    if (backlog === "timers") return this.#timers?.nextId ?? this.#creation?.nextTimerId ?? base.timers.nextId;
    return this.#events?.nextId ?? this.#creation?.nextEventId ?? base.events.nextId;
  }

  count(backlog: BacklogName): number {
    return this.#staged(backlog).count;
  }

  bytes(backlog: BacklogName): number {
    return this.#staged(backlog).bytes;
  }

  /** Records a step of the entry that has this tick and stamp. */
  record(step: Step, tick: number, stamp: number): void {
    if (step.kind === "add") this.#add(step, tick, stamp);
    else if (step.kind === "remove") this.#remove(step.backlog, step.id, tick);
    else if (step.kind === "rewrite") this.#rewrite(step.id, step.message);
    else if (step.kind === "create") this.#creation = step;
    else if (step.kind === "destroy") {
      const timers = this.#staged("timers");
      Object.assign(timers, { firstId: timers.nextId, count: 0, bytes: 0 });
      this.#earliest = null;
    }
  }

  #add({ backlog, at, message, key }: Extract<Step, { kind: "add" }>, tick: number, stamp: number): void {
    const staged = this.#staged(backlog);
    const item = { id: staged.nextId++, at, stamp, message, key };
    staged.added.add(item, tick);
    staged.count += 1;
    staged.bytes += message.length;
    if (backlog === "events") return;
    this.#earliest ??= [];
    while ((this.#earliest.at(-1)?.at ?? -1) >= at) this.#earliest.pop();
    this.#earliest.push(item);
  }

  #remove(backlog: BacklogName, id: number, tick: number): void {
    const [staged, item] = [this.#staged(backlog), this.get(backlog, id)];
    if (item === undefined) return;
    staged.ended.add(id);
    staged.endings.add(id, tick);
    staged.count -= 1;
    staged.bytes -= item.message.length;
  }

  #rewrite(id: number, message: Uint8Array): void {
    const [staged, item] = [this.#staged("events"), this.get("events", id)];
    if (item === undefined) return;
    staged.rewritten ??= new Map();
    staged.rewritten.set(id, { ...item, message });
    staged.bytes += message.length - item.message.length;
  }

  /** Forgets the steps of the entries up to this tick. */
  expire(applied: number): void {
    this.#timers?.expire(applied);
    this.#events?.expire(applied);
    if (this.#earliest !== null) dropWhile(this.#earliest, ({ id }) => id < (this.#timers?.firstAdded ?? 0));
  }

  *pending(backlog: BacklogName): Generator<Item, void> {
    for (const items of [this.#cell.base[backlog].items.values(), this.#staged(backlog).added.items])
      for (const { id } of items) {
        const item = this.get(backlog, id);
        if (item !== undefined) yield item;
      }
  }
}
