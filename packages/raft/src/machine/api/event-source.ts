/**
 * The events of one cell on their way to the handlers.
 *
 * With `concurrency: 1`, they are handled strictly in order: a failed event keeps its place, and the slot is free only after the
 * acknowledgement, so that the next leader never repeats an event after a later one. Otherwise, event-queue.ts decides the order.
 */
import type { Linked } from "../../runtime/linked-list.js";
import type { CellName } from "../versioned/applied.js";
import type { Backlog, Item } from "../versioned/backlog.js";
import type { Cell } from "../versioned/cell.js";
import { nameOf } from "../versioned/pending.js";
import { type Delivery, EventQueue } from "./event-queue.js";

/** Handled events beyond this number keep their slots until they are acknowledged, because a crash repeats them all. */
const MAX_UNACKNOWLEDGED = 512;

export class EventSource implements Linked<EventSource> {
  readonly object: CellName;
  /** The `name` that the handlers receive. */
  objectName: string | undefined;
  unacknowledged = 0;
  /** The events in the acknowledgement that is about to be proposed. */
  handled: Item[] = [];
  previous: EventSource | null = null;
  next: EventSource | null = null;
  readonly #handlers: ReadonlyMap<string, unknown>;
  readonly #concurrency: number;
  /** Null while the cell has no events that may be handled. */
  #events: Backlog | null = null;
  #queue: EventQueue;
  /** The events that have yet to be queued, newest first. */
  #unqueued: Item[] = [];
  #nextId = 1;
  #running = 0;
  /** The deliveries that wait for their next attempt, and the functions that cancel that wait. */
  readonly #retries = new Map<Delivery, () => void>();

  constructor(object: CellName, handlers: ReadonlyMap<string, unknown>, { concurrency }: { readonly concurrency: number }) {
    this.object = object;
    this.#handlers = handlers;
    this.#concurrency = concurrency;
    this.#queue = new EventQueue(handlers.size);
  }

  get isIdle(): boolean {
    return this.#running + this.unacknowledged === 0;
  }

  get hasUnqueued(): boolean {
    return this.#unqueued.length > 0 || this.#nextId < (this.#events?.nextId ?? 0);
  }

  /** Forgets the queued events. Handlers that are running keep their slots. */
  restart(events: Backlog | null = null): void {
    if (events === null && this.#events === null) return;
    for (const cancel of this.#retries.values()) cancel();
    this.#retries.clear();
    [this.#events, this.#unqueued, this.#nextId] = [events, [], 1];
    this.#queue = new EventQueue(this.#handlers.size);
  }

  /** Queues up to `max` new events, and returns their number. A migration or a restore gives an object in a shard another cell. */
  update(cell: Cell | null, max: number): number {
    if ((cell?.events ?? null) !== this.#events) this.restart(cell?.events);
    if (cell === null) return 0;
    const { events } = cell;
    this.objectName = cell.name;
    // An operator who drops or rewrites the event that blocks the others need not wait for its next attempt.
    const [blocking] = this.#concurrency === 1 ? this.#retries.keys() : [];
    if (blocking !== undefined && events.items.get(blocking.event.id) !== blocking.event) this.#endWait(blocking);
    if (this.#unqueued.length === 0) [this.#unqueued, this.#nextId] = [events.from(this.#nextId).reverse(), events.nextId];
    const queued = this.#unqueued.splice(-max).reverse();
    for (const event of queued) this.#queue.add({ event, queue: this.#queue, lane: this.#laneOf(event), attempt: 0 });
    return queued.length;
  }

  #laneOf(event: Item): string | null {
    const name = this.#concurrency === 1 ? null : nameOf(event);
    return name !== null && this.#handlers.has(name) ? name : null;
  }

  get #freeSlots(): number {
    if (this.#concurrency === 1) return this.isIdle && this.#retries.size === 0 ? 1 : 0;
    return this.#concurrency - this.#running - Math.max(0, this.unacknowledged - MAX_UNACKNOWLEDGED);
  }

  /** Returns the next delivery, which counts as running until `finish`, or null if none may start. */
  take(): Delivery | null {
    for (const freeSlots = this.#freeSlots; freeSlots > 0;) {
      const delivery = this.#queue.take(freeSlots);
      if (delivery === null) break;
      const event = this.#events?.items.get(delivery.event.id);
      if (event === undefined) this.#queue.finish(delivery, false);
      else {
        this.#running += 1;
        return Object.assign(delivery, { event });
      }
    }
    return null;
  }

  finish(delivery: Delivery, hasSucceeded: boolean): void {
    this.#running -= 1;
    delivery.queue.finish(delivery, !hasSucceeded);
  }

  /** `wait` must call its argument later, and returns a function that cancels this. */
  retryLater(delivery: Delivery, wait: (retry: () => void) => () => void): void {
    // After a restart, the new queue has the event already.
    if (delivery.queue === this.#queue)
      this.#retries.set(
        delivery,
        wait(() => this.#endWait(delivery)),
      );
  }

  #endWait(delivery: Delivery): void {
    this.#retries.get(delivery)?.();
    this.#retries.delete(delivery);
    if (this.#concurrency === 1) this.#queue.addFirst(delivery);
    else this.#queue.add(delivery);
  }
}
