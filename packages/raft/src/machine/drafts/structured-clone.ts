/**
 * Lets the global `structuredClone`, which refuses every proxy, accept drafts while a user's function runs. Repeating the call after
 * that error would not do, because many helpers catch it, and fall back to JSON, which loses Maps and Dates.
 */
import { types } from "node:util";
import { unguarded } from "../values/read-only.js";
import { isObject, kindOf, setOwn } from "../values/values.js";
import { draftBehind } from "./targets.js";

/** The global that the stand-in has last replaced. Test frameworks and polyfills install their own. */
let original = globalThis.structuredClone;

function structuredClone(...args: unknown[]): unknown {
  return Reflect.apply(original, undefined, args.length === 0 ? args : args.with(0, withoutDrafts(args[0], new Map())));
}

export function withCloneableDrafts<Result>(call: () => Result): Result {
  const installed = globalThis.structuredClone;
  if (installed === structuredClone) return call();
  original = installed;
  // Unlike an assignment, this does not throw in a process that has frozen its globals.
  Reflect.set(globalThis, "structuredClone", structuredClone);
  try {
    return call();
  } finally {
    Reflect.set(globalThis, "structuredClone", installed);
  }
}

/** Copies the objects that `structuredClone` looks into. `copies` preserves cycles and shared references. */
function withoutDrafts(given: unknown, copies: Map<object, object>): unknown {
  if (!isObject(given)) return given;
  const value = unguarded(given);
  const known = copies.get(value);
  const copy = known ?? emptyCopyOf(value);
  if (copy === null || known !== undefined) return copy ?? value;
  copies.set(value, copy);
  const copied = (member: unknown): unknown => withoutDrafts(member, copies);
  if (copy instanceof Map) for (const [key, member] of value as typeof copy) copy.set(copied(key), copied(member));
  else if (copy instanceof Set) for (const member of value as typeof copy) copy.add(copied(member));
  else for (const key of Object.keys(value)) setOwn(copy, key, copied(value[key as keyof object]));
  return copy;
}

/** Returns null for a value that `structuredClone` has its own rules for, such as a Date, or that it refuses. */
function emptyCopyOf(value: object): object | null {
  const isDraft = types.isProxy(value);
  if (isDraft && draftBehind(value) === undefined) return null;
  if (Array.isArray(value)) return Object.assign([], { length: value.length });
  const kind = kindOf(value);
  if (isDraft ? kind === "map" : types.isMap(value)) return new Map();
  if (isDraft ? kind === "set" : types.isSet(value)) return new Set();
  return kind === "object" || Object.prototype.toString.call(value) === "[object Object]" ? {} : null;
}
