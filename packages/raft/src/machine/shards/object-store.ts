/**
 * The objects of a shard. Each is in exactly one place: packed in a page, or unpacked as a cell.
 *
 * 1. Packing is local, and is never logged. `get` unpacks an object whenever anything names it, and gives the same cell on every member,
 *    whatever that member has packed.
 * 2. The least recently used cells are packed again once they exceed the budget, and all of them once the shard is idle. A cell stays
 *    if it has events, is too large, or its codec throws.
 * 3. A sweep drops the keys of the cells at once. A record loses them when it is unpacked or saved, or by `tidy`.
 */
import { type Linked, LinkedList } from "../../runtime/linked-list.js";
import type { MachineCodec } from "../values/codec.js";
import type { Cell } from "../versioned/cell.js";
import type { TimerQueue } from "../versioned/timer-queue.js";
import { offsetOf, type Page, Pages } from "./pages.js";
import {
  checkedLengthAt,
  deadlineAt,
  isDestroyedAt,
  lengthAt,
  MAX_RECORD_BYTES,
  nameAt,
  pack,
  timersAt,
  unpack,
  versionAt,
} from "./record.js";

/** Roughly what a small cell costs in the heap, including the garbage that a larger heap collects later. */
const CELL_WEIGHT = 8192;
/** One step packs cells of about this weight. After a sweep, all that are too large may be due for another attempt. */
const WEIGHT_PER_TRIM = 1024 * 1024;
/** A step of a scan, or a call of `tidy`, reads this many pages. */
const PAGES_PER_STEP = 32;
/** A shard is idle after this many calls of `tidy` without the use of an object. That is ten seconds by default. */
const IDLE_TIDIES = 100;

export class Unpacked implements Linked<Unpacked> {
  readonly cell: Cell;
  /** The record from which it was unpacked, until it changes. */
  record: Uint8Array | null;
  /** An estimate of its encoded size. */
  bytes: number;
  /** Its share of the budget, while it is in the list of cells that may be packed. */
  weight = 0;
  /** The leader need not look for due timers in it before this time. */
  wakeAt = 0;
  /** The leader's. In a WeakMap, the queues of a million objects that come and go would make each garbage collection long. */
  timerQueue: TimerQueue | null = null;
  previous: Unpacked | null = null;
  next: Unpacked | null = null;

  constructor(cell: Cell, record: Uint8Array | null) {
    this.cell = cell;
    this.record = record;
    this.bytes = record?.length ?? 0;
  }
}

export interface Visitor {
  /** Whether the records of a page are worth visiting. */
  page(page: Page): boolean;
  record(bytes: Uint8Array, at: number): void;
  cell(cell: Cell, name: string): void;
}

export class ObjectStore {
  readonly pages = new Pages();
  readonly unpacked = new Map<string, Unpacked>();
  readonly withEvents = new Map<string, Cell>();
  /** How many objects with a state have each version. That includes the destroyed ones that still have events. */
  readonly versions = new Map<number, number>();
  count = 0;
  timers = 0;
  events = 0;
  /** The keys from before this time are gone. */
  sweptBefore = 0;
  /** No page and no cell has an earlier wake time. */
  wakeAt = 0;
  readonly #codec: MachineCodec;
  readonly #budget: () => number;
  /** Least recently used first. */
  readonly #recent = new LinkedList<Unpacked>();
  #weight = 0;
  #unpackedBytes = 0;
  /** The name from which `tidy` goes on, or null if no record has swept keys. */
  #tidyFrom: string | null = null;
  #tidiesSinceUse = 0;

  /** `budget` returns how much memory the cells may take, in bytes. */
  constructor(codec: MachineCodec, budget: () => number) {
    this.#codec = codec;
    this.#budget = budget;
  }

  /** Roughly the memory of the records, and what the cells would take as records. */
  get bytes(): number {
    return this.pages.bytes + this.#unpackedBytes;
  }

  /** It may pack other objects, so use the result before you get another. */
  get(name: string): Unpacked | null {
    const known = this.unpacked.get(name);
    if (known !== undefined) return this.#touch(known);
    const record = this.pages.take(name);
    if (record === null) return null;
    const cell = this.#unpack(name, record);
    const keys = cell.keys.size;
    cell.keys.sweep(this.sweptBefore);
    if (cell.isEmpty) return null;
    const unpacked = this.#keep(cell, record);
    if (cell.keys.size < keys) unpacked.record = null;
    this.wake(unpacked, deadlineAt(record, 0));
    return unpacked;
  }

  /** Adds an object that the store does not have. */
  add(cell: Cell): Unpacked {
    this.#count(cell, 1);
    const unpacked = this.#keep(cell, null);
    this.wake(unpacked, cell.timers.items.size > 0 ? 0 : Number.POSITIVE_INFINITY);
    return unpacked;
  }

  /** Like `add`, for an object that stays packed. */
  addRecord(name: string, record: Uint8Array): void {
    checkedLengthAt(record, 0);
    this.#countRecord(record, 0, 1);
    this.#insert(name, record, deadlineAt(record, 0));
  }

  /** For a restore. The records sort after all others. */
  append(records: Uint8Array): void {
    this.pages.append(records);
    for (let at = 0; at < records.length; at += lengthAt(records, at)) this.#countRecord(records, at, 1);
  }

  /** For a restore, which has found that the cell cannot be packed. */
  appendCell(cell: Cell): void {
    const unpacked = this.add(cell);
    this.#setAside(unpacked);
    if (cell.events.items.size === 0) this.#resize(unpacked, MAX_RECORD_BYTES);
  }

  delete(name: string): void {
    const unpacked = this.unpacked.get(name);
    const record = unpacked === undefined ? this.pages.take(name) : null;
    if (record !== null) this.#countRecord(record, 0, -1);
    if (unpacked === undefined) return;
    this.#count(unpacked.cell, -1);
    this.#forget(unpacked);
  }

  /** Notes that a slot of about `bytes` is changing the cell's state. */
  touchState(unpacked: Unpacked, bytes: number): void {
    unpacked.record = null;
    this.#resize(unpacked, Math.min(unpacked.bytes + bytes, Math.max(unpacked.bytes, MAX_RECORD_BYTES)));
  }

  /** Calls `change`, which may change anything in the cell. */
  update(unpacked: Unpacked, change: (cell: Cell) => void): void {
    const { cell } = unpacked;
    unpacked.record = null;
    this.#count(cell, -1);
    change(cell);
    this.#count(cell, 1);
    if (cell.isEmpty) this.#forget(unpacked);
  }

  /** Sets when the leader must next look at a cell's timers. */
  wake(unpacked: Unpacked, at: number): void {
    unpacked.wakeAt = at;
    this.wakeAt = Math.min(this.wakeAt, at);
  }

  sweep(cutoff: number): void {
    if (cutoff <= this.sweptBefore) return;
    this.sweptBefore = cutoff;
    this.#tidyFrom = "";
    for (const unpacked of this.unpacked.values())
      if (unpacked.cell.keys.oldestAt < cutoff) {
        this.#touch(unpacked);
        this.update(unpacked, ({ keys }) => keys.sweep(cutoff));
      }
  }

  /** Packs some cells, and frees some of the swept keys. */
  tidy(): void {
    this.#tidiesSinceUse += 1;
    this.trim();
    if (this.#tidyFrom === null) return;
    const { all } = this.pages;
    let index = this.pages.indexOf(this.#tidyFrom);
    for (let left = PAGES_PER_STEP; left > 0 && index < all.length;)
      if ((all[index] as Page).oldestKey >= this.sweptBefore) index += 1;
      else {
        this.pages.sweep(index, this.sweptBefore);
        left -= 1;
      }
    this.#tidyFrom = all[index]?.from ?? null;
  }

  /** Packs cells until the others fit the budget, or `maxWeight` has been freed. */
  trim(maxWeight = WEIGHT_PER_TRIM): void {
    const target = Math.max(this.#tidiesSinceUse < IDLE_TIDIES ? this.#budget() : 0, this.#weight - maxWeight);
    for (let oldest = this.#recent.first; oldest !== null && this.#weight > target; oldest = this.#recent.first) {
      const { cell, wakeAt } = oldest;
      const record = oldest.record ?? this.#tryPacking(cell);
      if (record === null) this.#setAside(oldest);
      else {
        this.#forget(oldest);
        this.#insert(cell.name as string, record, wakeAt);
      }
    }
  }

  /**
   * Visits all objects, in steps between which it yields. Each step covers a range of names in both places at once, so it misses no
   * object that is packed or unpacked in the meantime. It may visit one twice.
   */
  *scan(visitor: Visitor): Generator<undefined, void> {
    for (let from: string | undefined = ""; from !== undefined; yield) {
      const first = this.pages.indexOf(from);
      const until: string | undefined = this.pages.all[first + PAGES_PER_STEP]?.from;
      for (const page of this.pages.all.slice(first, first + PAGES_PER_STEP))
        if (visitor.page(page)) for (let at = 0; at < page.used; at += lengthAt(page.bytes, at)) visitor.record(page.bytes, at);
      for (const [name, { cell }] of this.unpacked)
        if (name >= from && (until === undefined || name < until)) visitor.cell(cell, name);
      from = until;
    }
  }

  /** The first names after `after` that start with `prefix`, in order. */
  names(prefix: string, after: string, limit: number): string[] {
    const [start, found] = [prefix > after ? prefix : after, [] as string[]];
    const { all } = this.pages;
    let isOver = false;
    for (let index = this.pages.indexOf(start); index < all.length && !isOver; index += 1) {
      const page = all[index] as Page;
      isOver = page.from > start && !page.from.startsWith(prefix);
      for (let at = offsetOf(page, start); at < page.used && !isOver; at += lengthAt(page.bytes, at)) {
        // The limit does not count these, so decoding their names could take long.
        if (isDestroyedAt(page.bytes, at)) continue;
        const name = nameAt(page.bytes, at);
        isOver = !name.startsWith(prefix);
        if (!isOver && name > after) isOver = found.push(name) === limit;
      }
    }
    for (const [name, { cell }] of this.unpacked)
      if (name > after && name.startsWith(prefix) && !cell.isDestroyed) found.push(name);
    return found.sort().slice(0, limit);
  }

  /** A query survives an error of the codec, so the object must not be lost. */
  #unpack(name: string, record: Uint8Array): Cell {
    try {
      return unpack(this.#codec, name, record);
    } catch (error) {
      this.#insert(name, record, deadlineAt(record, 0));
      throw error;
    }
  }

  #keep(cell: Cell, record: Uint8Array | null): Unpacked {
    const unpacked = new Unpacked(cell, record);
    this.trim(2 * (CELL_WEIGHT + unpacked.bytes));
    this.unpacked.set(cell.name as string, unpacked);
    this.#unpackedBytes += unpacked.bytes;
    return this.#touch(unpacked);
  }

  #touch(unpacked: Unpacked): Unpacked {
    this.#tidiesSinceUse = 0;
    if (unpacked.weight > 0 && unpacked.next === null) return unpacked;
    this.#setAside(unpacked);
    unpacked.weight = CELL_WEIGHT + unpacked.bytes;
    this.#weight += unpacked.weight;
    this.#recent.add(unpacked);
    return unpacked;
  }

  #resize(unpacked: Unpacked, bytes: number): void {
    const growth = bytes - unpacked.bytes;
    unpacked.bytes = bytes;
    this.#unpackedBytes += growth;
    if (unpacked.weight === 0) return;
    unpacked.weight += growth;
    this.#weight += growth;
  }

  /** The cell is not considered for packing until it is used again. */
  #setAside(unpacked: Unpacked): void {
    this.#recent.remove(unpacked);
    this.#weight -= unpacked.weight;
    unpacked.weight = 0;
  }

  #forget(unpacked: Unpacked): void {
    this.#setAside(unpacked);
    this.#unpackedBytes -= unpacked.bytes;
    this.unpacked.delete(unpacked.cell.name as string);
  }

  #insert(name: string, record: Uint8Array, wakeAt: number): void {
    this.pages.insert(name, record, wakeAt);
    this.wakeAt = Math.min(this.wakeAt, wakeAt);
  }

  #tryPacking(cell: Cell): Uint8Array | null {
    if (cell.events.items.size > 0 || cell.timers.bytes + cell.keys.size > MAX_RECORD_BYTES) return null;
    try {
      return pack(cell.contents(cell.tree.view()), (state) => this.#codec.encode(state));
    } catch {
      return null;
    }
  }

  #count(cell: Cell, sign: 1 | -1): void {
    const events = cell.events.items.size;
    if (!cell.isDestroyed) this.count += sign;
    if (cell.hasState) this.#countVersion(cell.version, sign);
    this.timers += sign * cell.timers.items.size;
    this.events += sign * events;
    if (events === 0) return;
    if (sign > 0) this.withEvents.set(cell.name as string, cell);
    else this.withEvents.delete(cell.name as string);
  }

  #countRecord(bytes: Uint8Array, at: number, sign: 1 | -1): void {
    if (isDestroyedAt(bytes, at)) return;
    this.count += sign;
    this.#countVersion(versionAt(bytes, at), sign);
    this.timers += sign * timersAt(bytes, at);
  }

  #countVersion(version: number, sign: 1 | -1): void {
    const count = (this.versions.get(version) ?? 0) + sign;
    if (count === 0) this.versions.delete(version);
    else this.versions.set(version, count);
  }
}
