/** The leader's timers in the order of their deadlines. Only the backlog is replicated, and each leader rebuilds this queue from it. */
import type { Backlog, Item } from "./backlog.js";

interface Queued {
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

export class TimerQueue {
  readonly #backlog: Backlog;
  /** A binary min-heap. Canceled timers stay in it until they reach the top. */
  #heap: Queued[] = [];
  /** The timers that have yet to be queued while the queue is being built. The iterator also sees later changes to the backlog. */
  #loading: Iterator<Item, undefined> | null;
  #nextId = 1;
  /** The timers that the last batch took. Those that are still in the backlog afterwards have failed. */
  #taken: Item[] = [];

  constructor(backlog: Backlog) {
    this.#backlog = backlog;
    this.#loading = backlog.items.values();
  }

  /** Updates the queue from the backlog, and returns when it next has work. Call it only between batches. */
  refresh(now: number): number {
    const { items, nextId } = this.#backlog;
    // Waiting for as long as the timer is overdue doubles the delay with each attempt.
    for (const timer of this.#taken.splice(0))
      if (items.has(timer.id)) this.#push({ at: now + Math.min(Math.max(now - timer.at, MIN_RETRY_MS), MAX_RETRY_MS), timer });
    if (this.#heap.length > 2 * items.size + SLACK) {
      this.#heap = [];
      this.#loading = items.values();
    }
    for (let count = 0; this.#loading !== null; count += 1) {
      if (count === LOADED_PER_REFRESH) return now;
      const timer = this.#loading.next().value;
      if (timer !== undefined) this.#push({ at: timer.at, timer });
      else [this.#loading, this.#nextId] = [null, nextId];
    }
    for (const timer of this.#backlog.from(this.#nextId)) this.#push({ at: timer.at, timer });
    this.#nextId = nextId;
    while (this.#heap[0] !== undefined && !items.has(this.#heap[0].timer.id)) this.#pop();
    return this.#heap[0]?.at ?? Number.POSITIVE_INFINITY;
  }

  /** Removes and returns the earliest timer, if it is due. */
  takeDue(now: number): Item | null {
    const first = this.#heap[0];
    if (this.#loading !== null || first === undefined || first.at > now) return null;
    this.#pop();
    this.#taken.push(first.timer);
    return first.timer;
  }

  #push(queued: Queued): void {
    const heap = this.#heap;
    let index = heap.length;
    for (let parent = (index - 1) >> 1; index > 0 && isEarlier(queued, heap[parent]); parent = (index - 1) >> 1) {
      heap[index] = heap[parent] as Queued;
      index = parent;
    }
    heap[index] = queued;
  }

  #pop(): void {
    const heap = this.#heap;
    const last = heap.pop();
    if (last === undefined || heap.length === 0) return;
    let index = 0;
    for (;;) {
      const left = 2 * index + 1;
      const child = isEarlier(heap[left + 1], heap[left]) ? left + 1 : left;
      if (!isEarlier(heap[child], last)) break;
      heap[index] = heap[child] as Queued;
      index = child;
    }
    heap[index] = last;
  }
}

/** Timers with the same deadline fire in the order in which they were set. */
function isEarlier(one: Queued | undefined, other: Queued | undefined): boolean {
  if (one === undefined || other === undefined) return false;
  return one.at === other.at ? one.timer.id < other.timer.id : one.at < other.at;
}
