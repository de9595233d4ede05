/**
 * The calls and returns of one group of operations in order of time. They form a doubly linked list, from which an operation can
 * be removed and put back in constant time (Wing and Gong, "Testing and verifying concurrent objects", 1993; as a list: Lowe
 * 2017).
 *
 * Whatever is called before the first return in the list can come next. At equal times, calls come before returns, so that
 * operations that touch are concurrent. Open operations have a call and no return. They are in a list of their own and are tried
 * last, because they need not have happened.
 */

import type { Operation } from "./history.js";
import type { Simplified } from "./models/model.js";

/** The sentinel at both ends of the list. The other entries are numbered in time order. */
const ENDS = 0;

/** No entry, or no operation. */
export const NONE = -1;

export class Timeline {
  /** The finished operations sorted by call, and then the open ones, also sorted. */
  readonly items: readonly Simplified[];
  /** How many are finished. */
  readonly closed: number;
  readonly #next: Int32Array;
  readonly #previous: Int32Array;
  /** For a call, the position of its operation in `items`. For a return, and for the ends, -1. */
  readonly #itemOf: Int32Array;
  readonly #callOf: Int32Array;
  readonly #returnOf: Int32Array;
  readonly #awaited: readonly (readonly number[])[];
  /** The beginning and end of the list of open operations. */
  readonly #openEnds: number;

  constructor(operations: readonly Simplified[], alike?: (operation: Operation) => string) {
    const byCall = [...operations].sort((left, right) => left.operation.call - right.operation.call);
    const closed = byCall.filter((item) => item.operation.return !== null);
    this.items = [...closed, ...byCall.filter((item) => item.operation.return === null)];
    this.closed = closed.length;
    this.#openEnds = this.items.length + closed.length + 1;
    this.#next = new Int32Array(this.#openEnds + 1);
    this.#previous = new Int32Array(this.#openEnds + 1);
    this.#itemOf = new Int32Array(this.#openEnds + 1).fill(NONE);
    this.#callOf = new Int32Array(this.items.length);
    this.#returnOf = new Int32Array(this.items.length).fill(NONE);
    this.#awaited = this.#awaitedBy(alike);
    this.#link();
  }

  /** The call of the first operation that may come next, or -1. */
  firstCandidate(): number {
    return this.#candidate(this.#after(ENDS));
  }

  /** The call to try after that one, or -1. */
  nextCandidate(call: number): number {
    const next = this.#after(call);
    if (this.#isClosed(call)) return this.#candidate(next);
    return next < this.#firstReturn() ? next : NONE;
  }

  /** The operation that is called here. */
  called(call: number): number {
    return this.#itemOf[call] ?? NONE;
  }

  callOf(item: number): number {
    return this.#callOf[item] ?? ENDS;
  }

  operation(item: number): Operation {
    return this.#item(item).operation;
  }

  original(item: number): Operation {
    return this.#item(item).original;
  }

  /** Operations that must be taken before this one, in addition to those that returned before its call. */
  awaited(item: number): readonly number[] {
    return this.#awaited[item] ?? [];
  }

  /** Removes the call and the return of an operation. */
  lift(item: number): void {
    this.#unlink(this.callOf(item));
    const end = this.#returnOf[item] ?? NONE;
    if (end !== NONE) this.#unlink(end);
  }

  /** Reverses `lift`. Operations must be restored in the reverse order of their removal. */
  unlift(item: number): void {
    const end = this.#returnOf[item] ?? NONE;
    if (end !== NONE) this.#relink(end);
    this.#relink(this.callOf(item));
  }

  #item(item: number): Simplified {
    const found = this.items[item];
    if (found === undefined) throw new RangeError(`no operation ${item}`);
    return found;
  }

  #after(entry: number): number {
    return this.#next[entry] ?? ENDS;
  }

  #isClosed(call: number): boolean {
    return this.called(call) < this.closed;
  }

  /** This entry, if it is the call of a finished operation. If it is a return, the first open operation called before it. */
  #candidate(entry: number): number {
    if (this.called(entry) !== NONE) return entry;
    const open = this.#after(this.#openEnds);
    return open < entry ? open : NONE;
  }

  /** Exists as long as a finished operation is left. */
  #firstReturn(): number {
    let entry = this.#after(ENDS);
    while (this.called(entry) !== NONE) entry = this.#after(entry);
    return entry;
  }

  /**
   * Each operation's required predecessors: those that the model specifies and, among alike open operations, the one called just
   * before.
   */
  #awaitedBy(alike: ((operation: Operation) => string) | undefined): readonly (readonly number[])[] {
    const indexes = new Map(this.items.map(({ original }, item) => [original, item]));
    const last = new Map<string, number>();
    return this.items.map(({ operation, after = [] }, item) => {
      const awaited = after.map((original) => indexes.get(original)).filter((index) => index !== undefined);
      if (alike !== undefined && operation.return === null) {
        const kind = alike(operation);
        const before = last.get(kind);
        if (before !== undefined) awaited.push(before);
        last.set(kind, item);
      }
      return awaited;
    });
  }

  #link(): void {
    const events: { time: number; item: number; returns: boolean }[] = [];
    for (const [item, { operation }] of this.items.entries()) {
      events.push({ time: operation.call, item, returns: false });
      if (operation.return !== null) events.push({ time: operation.return, item, returns: true });
    }
    events.sort((left, right) => left.time - right.time || Number(left.returns) - Number(right.returns));
    let last = ENDS;
    let lastOpen = this.#openEnds;
    for (const [at, { item, returns }] of events.entries()) {
      const entry = at + 1;
      if (returns) this.#returnOf[item] = entry;
      else {
        this.#callOf[item] = entry;
        this.#itemOf[entry] = item;
      }
      if (item < this.closed) {
        this.#join(last, entry);
        last = entry;
      } else {
        this.#join(lastOpen, entry);
        lastOpen = entry;
      }
    }
    this.#join(last, ENDS);
    this.#join(lastOpen, this.#openEnds);
  }

  #join(left: number, right: number): void {
    this.#next[left] = right;
    this.#previous[right] = left;
  }

  #unlink(entry: number): void {
    this.#join(this.#previous[entry] ?? ENDS, this.#after(entry));
  }

  #relink(entry: number): void {
    this.#next[this.#previous[entry] ?? ENDS] = entry;
    this.#previous[this.#after(entry)] = entry;
  }
}
