/**
 * Lays out the operations around a failure. Time runs from left to right but is not to scale: the spacing of events depends on
 * their labels. At equal times, calls come before returns, so operations that touch are drawn as overlapping, which is how the
 * checker treats them.
 *
 * Only a window is drawn: the end of the longest legal order, the operations that cannot follow it, and a few later ones. The
 * drawing's size is therefore independent of the history's length.
 */

import { endOf, type Operation } from "../history.js";
import type { LegalPrefix } from "../search.js";
import { labelText } from "./labels.js";

/**
 * `legal`: in the order. `stuck`: one of these must come next, and none can. `unused`: has an unknown outcome, and would not help
 * or make a difference. `later`: called after a stuck operation returned.
 */
export type Status = "legal" | "stuck" | "unused" | "later";

interface Shown {
  readonly operation: Operation;
  readonly status: Status;
  /** Its position in the order, counted from 1. Null: not in it. */
  readonly number: number | null;
  readonly label: string;
}

export interface Bar extends Shown {
  readonly labelLeft: number;
  readonly left: number;
  /** It was called before everything that is shown. */
  readonly beganBefore: boolean;
  /** The time of its return; for an open operation, the end of the drawing. */
  readonly right: number;
  readonly row: number;
  /** Where to draw the linearization point within the bar. Null if the operation is not linearized. */
  readonly point: number | null;
}

export interface Layout {
  readonly bars: readonly Bar[];
  readonly lanes: readonly { readonly process: number; readonly firstRow: number; readonly rows: number }[];
  readonly rows: number;
  readonly width: number;
  /** Where the order ends. */
  readonly stuckAt: number;
  readonly hidden: Readonly<Record<Status, number>>;
}

/** Histories up to this length are shown completely. */
const SMALL = 40;
/** How many operations of a longer one are shown. */
const SHOWN: Readonly<Record<Status, number>> = { legal: 16, stuck: 12, unused: 3, later: 5 };
const LABEL_CHARACTERS = 28;
const CHARACTER_WIDTH = 6.7;
const LABEL_MARGIN = 18;
/** The distance between two events; it grows with each operation that takes effect between them. */
const COLUMN_GAP = 12;
const POINT_GAP = 12;

export function layOut<State>(operations: readonly Operation[], prefix: LegalPrefix<State>): Layout {
  const { shown, hidden } = chooseShown(operations, prefix);
  const columns = new Columns(shown);
  const bars = assignRows(shown.map((item) => ({ ...item, ...columns.extent(item) })));
  return { ...bars, width: columns.width, stuckAt: columns.stuckAt, hidden };
}

function chooseShown<State>(
  operations: readonly Operation[],
  { operations: order, stuck, open }: LegalPrefix<State>,
): { shown: readonly Shown[]; hidden: Layout["hidden"] } {
  const placed = new Set([...order, ...stuck, ...open]);
  const rest = operations.filter((operation) => !placed.has(operation));
  const limit = (status: Status): number => (operations.length <= SMALL ? SMALL : SHOWN[status]);
  const first = Math.max(0, order.length - limit("legal"));
  // The most relevant operations are the stuck ones that returned first, and the open ones that were called last.
  const mustCome = stuck.toSorted((left, right) => endOf(left) - endOf(right));
  const deadline = endOf(mustCome[0]);
  const isUnused = (operation: Operation): boolean => !isClosed(operation) && operation.call <= deadline;
  const unused = [...open, ...rest].filter(isUnused).sort((left, right) => right.call - left.call);
  const later = rest.filter((operation) => !isUnused(operation)).sort((left, right) => left.call - right.call);
  const shown = [
    ...order.slice(first).map((operation, at) => show(operation, "legal", first + at + 1)),
    ...mustCome.slice(0, limit("stuck")).map((operation) => show(operation, "stuck", null)),
    ...unused.slice(0, limit("unused")).map((operation) => show(operation, "unused", null)),
    ...later.slice(0, limit("later")).map((operation) => show(operation, "later", null)),
  ];
  const left = (all: readonly Operation[], status: Status): number => Math.max(0, all.length - limit(status));
  return {
    shown,
    hidden: { legal: first, stuck: left(mustCome, "stuck"), unused: left(unused, "unused"), later: left(later, "later") },
  };
}

function isClosed(operation: Operation): boolean {
  return operation.return !== null;
}

function show(operation: Operation, status: Status, number: number | null): Shown {
  const text = labelText(operation, LABEL_CHARACTERS);
  const mark = status === "stuck" ? "✗ " : number === null ? "" : `${number} · `;
  return { operation, status, number, label: mark + text };
}

/** The events of the shown operations in order of time, with their distance from the left. */
class Columns {
  readonly #columnIndexes = new Map<string, number>();
  readonly #lefts: number[] = [];
  readonly #points = new Map<Operation, number>();
  /** Open operations may have been called long ago, so the drawing begins with the first call of a finished one. */
  readonly #begin: number;
  readonly width: number;
  readonly stuckAt: number;

  constructor(shown: readonly Shown[]) {
    const closedCalls = shown.filter(({ operation }) => isClosed(operation)).map(({ operation }) => operation.call);
    this.#begin = closedCalls.reduce((earliest, call) => Math.min(earliest, call), Number.POSITIVE_INFINITY);
    if (closedCalls.length === 0) this.#begin = Number.NEGATIVE_INFINITY;
    const events = shown.flatMap(({ operation: { call, return: end } }) => {
      const begin = [Math.max(call, this.#begin), 0] as const;
      return end === null ? [begin] : [begin, [end, 1] as const];
    });
    events.sort(([time, kind], [otherTime, otherKind]) => time - otherTime || kind - otherKind);
    for (const [time, kind] of events) this.#columnIndexes.getOrInsert(`${time} ${kind}`, this.#columnIndexes.size);
    const { slots, last } = this.#pointSlots(shown);
    const count = this.#columnIndexes.size;
    const endingAt = Map.groupBy(shown, ({ operation: { return: end } }) => (end === null ? count : this.#columnOf(end, 1)));
    for (let column = 0, left = 0; column <= count; column += 1) {
      const needed = (endingAt.get(column) ?? []).map((item) => (this.#lefts[this.#callColumn(item)] ?? 0) + widthOf(item));
      left = Math.max(left, ...needed);
      this.#lefts.push(left);
      left += COLUMN_GAP + POINT_GAP * (slots.get(column)?.length ?? 0);
    }
    for (const [column, items] of slots) {
      for (const [at, item] of items.entries()) this.#points.set(item.operation, this.#leftOf(column) + POINT_GAP * (at + 0.75));
    }
    // The mark at the end comes after all points in its slot.
    this.stuckAt = this.#leftOf(last) + POINT_GAP * ((slots.get(last)?.length ?? 0) + 0.5);
    this.width = Math.max(this.#leftOf(count), this.stuckAt + POINT_GAP);
  }

  extent(item: Shown): Pick<Bar, "left" | "labelLeft" | "right" | "beganBefore" | "point"> {
    const { call, return: end } = item.operation;
    const left = this.#leftOf(this.#callColumn(item));
    const right = end === null ? this.width : this.#leftOf(this.#columnOf(end, 1));
    const beganBefore = call < this.#begin;
    const point = this.#points.get(item.operation) ?? null;
    // If a bar is wider than the viewport, keep its label near the point of interest.
    const labelLeft = beganBefore ? Math.max(left, (point ?? this.stuckAt) - widthOf(item)) : left;
    return { left, labelLeft, right, beganBefore, point };
  }

  /** Each operation of the order takes effect right after the latest call among it and those before it. */
  #pointSlots(shown: readonly Shown[]): { slots: Map<number, Shown[]>; last: number } {
    const slots = new Map<number, Shown[]>();
    let last = 0;
    for (const item of shown) {
      if (item.number === null) continue;
      last = Math.max(last, this.#callColumn(item));
      slots.getOrInsert(last, []).push(item);
    }
    return { slots, last };
  }

  #callColumn({ operation }: Shown): number {
    return this.#columnOf(Math.max(operation.call, this.#begin), 0);
  }

  #columnOf(time: number, kind: 0 | 1): number {
    return this.#columnIndexes.get(`${time} ${kind}`) ?? 0;
  }

  #leftOf(column: number): number {
    return this.#lefts[column] ?? 0;
  }
}

function widthOf({ label }: Shown): number {
  return label.length * CHARACTER_WIDTH + LABEL_MARGIN;
}

/** Gives each process a lane, with one row per concurrent operation. */
function assignRows(items: readonly Omit<Bar, "row">[]): Pick<Layout, "bars" | "lanes" | "rows"> {
  const processes = [...new Set(items.map(({ operation }) => operation.process))].sort((left, right) => left - right);
  const lanes: { process: number; firstRow: number; rows: number }[] = [];
  const bars: Bar[] = [];
  let firstRow = 0;
  for (const client of processes) {
    const ends: number[] = [];
    const own = items.filter(({ operation }) => operation.process === client).sort((one, other) => one.left - other.left);
    for (const item of own) {
      let row = ends.findIndex((end) => end <= item.left);
      if (row === -1) row = ends.length;
      ends[row] = item.right;
      bars.push({ ...item, row: firstRow + row });
    }
    lanes.push({ process: client, firstRow, rows: ends.length });
    firstRow += ends.length;
  }
  return { bars, lanes, rows: firstRow };
}
