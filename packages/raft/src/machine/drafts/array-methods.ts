/**
 * The array methods that work on a draft directly. The built-in ones give the same results on its proxy, but they scan it several
 * times slower, and move elements one at a time.
 */
import { shown } from "../../runtime/api/given-options.js";
import { withLength } from "../values/values.js";
import type { ArrayDraft } from "./array-draft.js";

type Callback = (this: unknown, ...args: unknown[]) => unknown;
type Method = (draft: ArrayDraft, ...args: never[]) => unknown;

/** The other built-in methods that read `constructor` in order to create their result. */
export const SPECIES_METHODS: ReadonlySet<PropertyKey> = new Set(["concat", "flat", "flatMap", "slice"]);

/** A `break` closes a generator, whereas the iterators of arrays, maps and sets can be used further. */
export function resumable(generator: Generator): Generator {
  return Object.defineProperty(generator, "return", { value: undefined });
}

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
    const value = draft.at(index);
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

function unshift(draft: ArrayDraft, ...added: unknown[]): number {
  draft.splice([0, 0], added);
  return draft.length;
}

function* values(draft: ArrayDraft): Generator {
  for (let index = 0; index < draft.length; index += 1) yield draft.at(index);
}

export const ARRAY_METHODS: ReadonlyMap<PropertyKey, Method> = new Map<PropertyKey, Method>([
  ["find", find],
  ["findIndex", (draft, ...args) => scan(draft, args, "visit", Boolean)],
  ["some", (draft, ...args) => scan(draft, args, "skip", Boolean) >= 0],
  ["every", (draft, ...args) => scan(draft, args, "skip", (result) => !result) < 0],
  ["forEach", (draft, ...args) => void scan(draft, args, "skip", () => false)],
  ["filter", filter],
  ["map", map],
  ["reduce", reduce],
  ["values", (draft) => resumable(values(draft))],
  [Symbol.iterator, (draft) => resumable(values(draft))],
  ["shift", (draft) => draft.splice([0, 1], [])[0]],
  ["unshift", unshift],
  ["splice", (draft, ...args) => draft.splice(args.slice(0, 2), args.slice(2))],
]);
