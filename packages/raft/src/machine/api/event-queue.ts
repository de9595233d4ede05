/**
 * Decides which event starts next. Each name has a lane, in which its events wait in order.
 *
 * 1. The lane with the fewest running handlers goes first.
 * 2. Among equal lanes, the one that has waited longest goes first. A failure sends a lane to the back.
 * 3. If there are several handlers, a lane that already has a running handler leaves the last free slot to the others.
 *
 * A name whose handlers hang or fail therefore cannot hold up the others, and events start in their order while nothing fails.
 */
import type { Item } from "../versioned/backlog.js";

export interface Delivery {
  /** As it was at the start of the latest attempt. A repair can rewrite it. */
  event: Item;
  readonly queue: EventQueue;
  /** The event's name, or null if it has no handler, or all events share a lane. */
  readonly lane: string | null;
  attempt: number;
}

/** A linked list, because removing the first element of a long array or Set is slow. */
interface Waiting {
  readonly delivery: Delivery;
  readonly ticket: number;
  next: Waiting | null;
}

interface Lane {
  first: Waiting | null;
  last: Waiting | null;
  running: number;
  /** The ticket that was current at the lane's last failure. */
  failedAt: number;
}

export class EventQueue {
  readonly #lanes = new Map<string | null, Lane>();
  readonly #reservesSlot: boolean;
  #tickets = 0;

  constructor(handlerCount: number) {
    this.#reservesSlot = handlerCount > 1;
  }

  add(delivery: Delivery): void {
    const lane = this.#lanes.get(delivery.lane) ?? { first: null, last: null, running: 0, failedAt: 0 };
    this.#lanes.set(delivery.lane, lane);
    const waiting = { delivery, ticket: this.#tickets++, next: null };
    if (lane.last === null) lane.first = waiting;
    else lane.last.next = waiting;
    lane.last = waiting;
  }

  /** Puts a delivery that has been taken back in its place. */
  addFirst(delivery: Delivery): void {
    const lane = this.#lanes.get(delivery.lane) as Lane;
    lane.first = { delivery, ticket: this.#tickets++, next: lane.first };
    lane.last ??= lane.first;
  }

  /** Returns the next delivery, which counts as running until `finish`, or null if none may start. */
  take(freeSlots: number): Delivery | null {
    let best: Lane | null = null;
    for (const lane of this.#lanes.values()) if (lane.first !== null && (best === null || precedes(lane, best))) best = lane;
    if (best === null || freeSlots <= (this.#reservesSlot && best.running > 0 ? 1 : 0)) return null;
    const { delivery, next } = best.first as Waiting;
    best.first = next;
    if (next === null) best.last = null;
    best.running += 1;
    return delivery;
  }

  finish(delivery: Delivery, hasFailed: boolean): void {
    const lane = this.#lanes.get(delivery.lane) as Lane;
    lane.running -= 1;
    if (hasFailed) lane.failedAt = this.#tickets++;
  }
}

function precedes(one: Lane, other: Lane): boolean {
  const position = ({ first, failedAt }: Lane): number => Math.max(first?.ticket ?? 0, failedAt);
  return one.running === other.running ? position(one) < position(other) : one.running < other.running;
}
