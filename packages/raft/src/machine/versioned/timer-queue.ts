/** The leader's timers in the order of their deadlines. Only the backlog is replicated, and each leader rebuilds this queue from it. */
import { Heap, type Timed } from "../../runtime/heap.js";
import type { Backlog, Item } from "./backlog.js";
import { nameOf } from "./pending.js";

interface Queued extends Timed {
  /** The deadline, or the time of the next attempt after a failure. */
  readonly at: number;
  readonly timer: Item;
}

const MIN_RETRY_MS = 1000;
const MAX_RETRY_MS = 300_000;
/** The number of canceled timers that the queue may hold in any case. */
const SLACK = 1024;
/** Queuing a million timers at once would block a new leader for about an election timeout. */
const LOADED_PER_REFRESH = 16_384;
const POSTPONED_PER_TAKE = 1024;

export class TimerQueue {
  readonly #backlog: Backlog;
  /** Canceled timers stay in it until they reach the top. */
  #heap = new Heap<Queued>();
  /** The commands that have just exceeded the time limit. Their due timers wait in `#slow`, so that they cannot starve others. */
  readonly #slowCommands = new Set<string>();
  #slow = new Heap<Queued>();
  /** The timers that have yet to be queued while the queue is being built. The iterator also sees later changes to the backlog. */
  #loading: Iterator<Item, undefined> | null;
  #nextId = 1;
  /** The timers that the last batch took, but did not fire. Those that are still in the backlog are tried again. */
  #taken: Item[] = [];

  constructor(backlog: Backlog) {
    this.#backlog = backlog;
    this.#loading = backlog.items.values();
  }

  /** Updates the queue from the backlog, and returns when it next has work. */
  refresh(now: number): number {
    const { items, nextId } = this.#backlog;
    for (const timer of this.#taken.splice(0)) if (items.has(timer.id)) this.#heap.push(queued(timer, retryAt(timer.at, now)));
    if (this.#heap.size + this.#slow.size > 2 * items.size + SLACK) {
      this.#heap = new Heap();
      this.#slow = new Heap();
      this.#loading = items.values();
    }
    for (let count = 0; this.#loading !== null; count += 1) {
      if (count === LOADED_PER_REFRESH) return now;
      const timer = this.#loading.next().value;
      if (timer !== undefined) this.#heap.push(queued(timer));
      else [this.#loading, this.#nextId] = [null, nextId];
    }
    for (const timer of this.#backlog.from(this.#nextId)) this.#heap.push(queued(timer));
    this.#nextId = nextId;
    while (this.#heap.first !== undefined && !items.has(this.#heap.first.timer.id)) this.#heap.pop();
    const next = Math.min(this.#slow.size > 0 ? now : Number.POSITIVE_INFINITY, this.#heap.first?.at ?? Number.POSITIVE_INFINITY);
    if (next > now) this.#slowCommands.clear();
    return next;
  }

  /** Removes and returns the next timer that is due, if there is one. */
  takeDue(now: number): Item | null {
    if (this.#loading !== null) return null;
    for (let count = 0; count < POSTPONED_PER_TAKE; count += 1) {
      const { first } = this.#heap;
      if (first === undefined || first.at > now) return this.#take(this.#slow);
      if (this.#slowCommands.size === 0 || !this.#slowCommands.has(nameOf(first.timer))) return this.#take(this.#heap);
      this.#heap.pop();
      this.#slow.push(first);
    }
    return null;
  }

  #take(heap: Heap<Queued>): Item | null {
    const timer = heap.pop()?.timer ?? null;
    if (timer !== null) this.#taken.push(timer);
    return timer;
  }

  /** Forgets the timer that was taken last, although it stays in the backlog until its entry is applied. */
  fired(): void {
    this.#taken.pop();
  }

  /** Puts the timers of the same command behind all others, until none is due any more. */
  markSlow(timer: Item): void {
    this.#slowCommands.add(nameOf(timer));
  }
}

/** Waiting for as long as a timer is overdue doubles the delay with each attempt. */
export function retryAt(dueAt: number, now: number): number {
  return now + Math.min(Math.max(now - dueAt, MIN_RETRY_MS), MAX_RETRY_MS);
}

/** Timers with the same deadline fire in the order in which they were set. */
function queued(timer: Item, at = timer.at): Queued {
  return { at, order: timer.id, timer };
}
