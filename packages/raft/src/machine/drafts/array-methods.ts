/**
 * The array methods that work on a draft directly. The built-in ones give the same results on its proxy, but they scan it several
 * times slower, and move elements one at a time.
 */
import { shown } from "../../runtime/api/given-options.js";
import { withLength } from "../values/values.js";
import type { ArrayDraft } from "./array-draft.js";
import { cursor } from "./cursor.js";

type Callback = (this: unknown, ...args: unknown[]) => unknown;
type Method = (draft: ArrayDraft, ...args: never[]) => unknown;

/** Calls `callback` for each element, until `isDone` accepts its result. Returns that element's index, or -1. */
function scan(
  draft: ArrayDraft,
  [callback, self]: readonly unknown[],
  holes: "skip" | "visit",
  isDone: (result: unknown, value: unknown, index: number) => unknown,
): number {
  if (typeof callback !== "function") throw new TypeError(`${shown(callback)} is not a function`);
  const { length, view } = draft;
  for (let index = 0; index < length; index += 1) {
    const value = draft.inScan(index);
    if (value === undefined && holes === "skip" && !draft.hasAt(index)) continue;
    if (isDone((callback as Callback).call(self, value, index, view), value, index)) return index;
  }
  return -1;
}

function find(draft: ArrayDraft, ...args: unknown[]): unknown {
  let found: unknown;
  scan(draft, args, "visit", (result, value) => {
    if (result) found = value;
    return result;
  });
  return found;
}

function filter(draft: ArrayDraft, ...args: unknown[]): unknown[] {
  const kept: unknown[] = [];
  scan(draft, args, "skip", (result, value) => {
    if (result) kept.push(value);
  });
  return kept;
}

function map(draft: ArrayDraft, ...args: unknown[]): unknown[] {
  const results = withLength(draft.length);
  scan(draft, args, "skip", (result, _, index) => {
    results[index] = result;
  });
  return results;
}

function flatMap(draft: ArrayDraft, ...args: unknown[]): unknown[] {
  const results: unknown[] = [];
  scan(draft, args, "skip", (result) => {
    for (const each of [result].flat()) results.push(each);
  });
  return results;
}

function reduce(draft: ArrayDraft, callback: unknown, ...initial: unknown[]): unknown {
  if (typeof callback !== "function" || initial.length === 0)
    return Reflect.apply(Array.prototype.reduce, draft.view, [callback, ...initial]);
  let [total] = initial;
  const add = (value: unknown, index: unknown, array: unknown): void => {
    total = (callback as Callback)(total, value, index, array);
  };
  scan(draft, [add], "skip", () => false);
  return total;
}

function push(draft: ArrayDraft, ...added: unknown[]): number {
  return draft.push(added);
}

function unshift(draft: ArrayDraft, ...added: unknown[]): number {
  draft.splice([0, 0], added);
  return draft.length;
}

function values(draft: ArrayDraft): Iterator<unknown> {
  let index = 0;
  return cursor(() => {
    const done = index >= draft.length;
    // An iterator that has ended ignores later elements.
    if (done) index = Number.POSITIVE_INFINITY;
    return { value: done ? undefined : draft.inScan(index++), done };
  });
}

/** Converts an argument such as the start of `slice`, which may count from the end. */
function indexIn(length: number, given: unknown): number {
  const index = Math.trunc(given as number) || 0;
  return index < 0 ? Math.max(0, length + index) : Math.min(index, length);
}

function slice(draft: ArrayDraft, start?: unknown, end?: unknown): unknown[] {
  const { length } = draft;
  const first = indexIn(length, start);
  const result = withLength(Math.max(0, indexIn(length, end === undefined ? length : end) - first));
  for (let index = 0; index < result.length; index += 1) {
    const value = draft.at(first + index);
    if (value !== undefined || draft.hasAt(first + index)) result[index] = value;
  }
  return result;
}

function search(draft: ArrayDraft, start: unknown, matches: (value: unknown, index: number) => boolean): number {
  const { length } = draft;
  for (let index = indexIn(length, start); index < length; index += 1) if (matches(draft.at(index), index)) return index;
  return -1;
}

function includes(draft: ArrayDraft, sought: unknown, start: unknown): boolean {
  return search(draft, start, (value) => value === sought || Object.is(value, sought)) >= 0;
}

function indexOf(draft: ArrayDraft, sought: unknown, start: unknown): number {
  return search(draft, start, (value, index) => value === sought && draft.hasAt(index));
}

/** These read every element and change none, so they can work on a shallow copy. */
const ON_A_COPY = ["concat", "flat", "join", "toReversed", "toSorted", "toSpliced", "with"].map((name): [string, Method] => [
  name,
  (draft, ...args) => Reflect.apply(Reflect.get(Array.prototype, name) as Callback, slice(draft), args),
]);

/** These write nothing to a short array, so a query that uses them would pass its first tests. */
const IN_PLACE = ["sort", "reverse"].map((name): [string, Method] => [
  name,
  (draft, ...args) => {
    draft.scope.checkWrite(draft);
    return Reflect.apply(Reflect.get(Array.prototype, name) as Callback, draft.view, args);
  },
]);

export const ARRAY_METHODS: ReadonlyMap<PropertyKey, Method> = new Map<PropertyKey, Method>([
  ["find", find],
  ["findIndex", (draft, ...args) => scan(draft, args, "visit", Boolean)],
  ["some", (draft, ...args) => scan(draft, args, "skip", Boolean) >= 0],
  ["every", (draft, ...args) => scan(draft, args, "skip", (result) => !result) < 0],
  ["forEach", (draft, ...args) => void scan(draft, args, "skip", () => false)],
  ["filter", filter],
  ["map", map],
  ["flatMap", flatMap],
  ["reduce", reduce],
  ["slice", slice],
  ["includes", includes],
  ["indexOf", indexOf],
  ...ON_A_COPY,
  ...IN_PLACE,
  ["values", values],
  [Symbol.iterator, values],
  ["push", push],
  ["shift", (draft) => draft.splice([0, 1], [])[0]],
  ["unshift", unshift],
  ["splice", (draft, ...args) => draft.splice(args.slice(0, 2), args.slice(2))],
]);
