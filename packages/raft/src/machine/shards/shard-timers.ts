/**
 * Fires the timers of a shard's objects. A packed timer takes no heap: each page and each cell has a local *wake time*, before which none
 * of its timers needs attention. A *pass* takes the cells and pages that are due in turn, and unpacks only the objects that are due.
 */
import type { CommandBatch } from "../versioned/command-batch.js";
import type { StagedCell } from "../versioned/staged-cell.js";
import { retryAt, TimerQueue } from "../versioned/timer-queue.js";
import type { ObjectStore, Unpacked } from "./object-store.js";
import { deadlineAt, lengthAt, nameAt } from "./record.js";

/** An object with more due timers goes on in the next pass, so that it cannot starve the others. */
const TIMERS_PER_TURN = 256;
/** Starting a pass reads all wake times, so a large shard pauses between two of them. */
const WAKE_TIMES_PER_MS = 1000;
/** How long an object waits for an entry of its own to be applied. */
const PAUSE_MS = 2;

export interface TimerParts {
  /** Returns `ready` if the object's timers may fire. Otherwise it may start to migrate the object. */
  prepare(batch: CommandBatch, staged: StagedCell): "ready" | "busy" | "failed";
  fireNext(batch: CommandBatch, staged: StagedCell, queue: TimerQueue, now: number): boolean;
}

export class ShardTimers {
  readonly #objects: ObjectStore;
  readonly #parts: TimerParts;
  /** What is left of the pass, last first: objects, and pages by their first names. */
  #dueObjects: string[] = [];
  #duePages: string[] = [];
  #fired = 0;
  #passedAt = Number.NEGATIVE_INFINITY;

  constructor(objects: ObjectStore, parts: TimerParts) {
    this.#objects = objects;
    this.#parts = parts;
    this.reset();
  }

  /** Wake times also move on for timers whose entries are then lost, so they only hold for one leader's pipelines. */
  reset(): void {
    const objects = this.#objects;
    for (const page of objects.pages.all) page.wakeAt = 0;
    for (const unpacked of objects.unpacked.values()) [unpacked.wakeAt, unpacked.timerQueue] = [0, null];
    objects.wakeAt = 0;
    [this.#dueObjects, this.#duePages] = [[], []];
  }

  /** It starts a pass if one is due. */
  idleMs(now: number): number {
    const { wakeAt, pages, unpacked } = this.#objects;
    if (this.#dueObjects.length + this.#duePages.length > 0) return 0;
    const pauseMs = Math.floor((pages.all.length + unpacked.size) / WAKE_TIMES_PER_MS);
    // The wall clock may have been set back.
    const waitMs = Math.max(wakeAt - now, now < this.#passedAt ? 0 : this.#passedAt + pauseMs - now);
    if (waitMs > 0) return waitMs;
    this.#beginPass(now);
    return Math.max(0, this.#objects.wakeAt - now);
  }

  #beginPass(now: number): void {
    const objects = this.#objects;
    let earliest = Number.POSITIVE_INFINITY;
    for (const { from, wakeAt } of objects.pages.all) {
      if (wakeAt <= now) this.#duePages.push(from);
      earliest = Math.min(earliest, wakeAt);
    }
    for (const [name, { wakeAt }] of objects.unpacked) {
      if (wakeAt <= now) this.#dueObjects.push(name);
      earliest = Math.min(earliest, wakeAt);
    }
    // If anything is due, another pass follows, and finds the pages that are split during this one.
    objects.wakeAt = earliest;
    this.#passedAt = now;
    this.#dueObjects.reverse();
  }

  /** Reads one page, or fires one timer. Returns false if the pass is over. */
  step(batch: CommandBatch, now: number): boolean {
    const name = this.#dueObjects.at(-1);
    if (name === undefined) {
      const from = this.#duePages.pop();
      if (from !== undefined) this.#readPage(from, now);
      return from !== undefined;
    }
    const unpacked = this.#objects.get(name);
    const wakeAt = unpacked === null ? Number.POSITIVE_INFINITY : this.#fire(batch, unpacked, now);
    batch.pipeline.forgetIfIdle(name);
    if (unpacked !== null) this.#objects.wake(unpacked, wakeAt);
    if (wakeAt <= now && ++this.#fired < TIMERS_PER_TURN) return true;
    this.#fired = 0;
    this.#dueObjects.pop();
    return true;
  }

  #readPage(from: string, now: number): void {
    const { pages } = this.#objects;
    const page = pages.all[pages.indexOf(from)];
    if (page === undefined) return;
    page.wakeAt = Number.POSITIVE_INFINITY;
    for (let at = 0; at < page.used; at += lengthAt(page.bytes, at)) {
      const deadline = deadlineAt(page.bytes, at);
      if (deadline <= now) this.#dueObjects.push(nameAt(page.bytes, at));
      else page.wakeAt = Math.min(page.wakeAt, deadline);
    }
  }

  /** Returns the cell's next wake time. */
  #fire(batch: CommandBatch, unpacked: Unpacked, now: number): number {
    const { cell } = unpacked;
    if (cell.timers.items.size === 0) return Number.POSITIVE_INFINITY;
    unpacked.timerQueue ??= new TimerQueue(cell.timers);
    const queue = unpacked.timerQueue;
    const dueAt = queue.refresh(now);
    if (dueAt > now) return dueAt;
    const staged = batch.pipeline.stagedOf(cell.name);
    const state = this.#parts.prepare(batch, staged);
    if (state === "failed") return retryAt(dueAt, now);
    return state === "ready" && this.#parts.fireNext(batch, staged, queue, now) ? queue.refresh(now) : now + PAUSE_MS;
  }
}
