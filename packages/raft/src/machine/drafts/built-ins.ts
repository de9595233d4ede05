/**
 * Detects and undoes prototype pollution. Plain data, the real `constructor` and the methods of `Object.prototype` all lead to the
 * built-in classes, so `state[group][key] = value` could modify them with keys that a caller has chosen.
 * A path through a primitive, a date, bytes or a new object passes no proxy, and is not detected.
 *
 * Any of the built-in functions may have been overwritten, so the code that checks and restores uses only indexes, and functions
 * that it has saved.
 */

const { defineProperty, deleteProperty, getOwnPropertyDescriptor, getPrototypeOf, ownKeys, setPrototypeOf } = Reflect;
const { is } = Object;

export const MODIFIED_BUILT_IN =
  "it modified a built-in object, probably through a key such as __proto__ or constructor: use a Map for keys that callers choose";

interface Saved {
  readonly object: object;
  /** Listing all keys of every method would take ten times as long as a command, so only their enumerable ones are counted. */
  readonly isMethod: boolean;
  readonly keyCount: number;
  readonly prototype: object | null;
  readonly keys: readonly (string | symbol)[];
  readonly descriptors: readonly PropertyDescriptor[];
}

/** It is kept between calls, and replaced only if the program itself has changed a built-in. */
let latest: readonly Saved[] | null = null;

/** Saves everything that can be reached from the classes of containers. Returns a function that restores it, and reports a change. */
export function saveBuiltIns(): () => boolean {
  if (latest?.every(isUnchanged) !== true) latest = describeBuiltIns();
  const saved = latest;
  return () => {
    let hasChanged = false;
    for (let index = 0; index < saved.length; index += 1) {
      if (isUnchanged(saved[index] as Saved)) continue;
      restore(saved[index] as Saved);
      hasChanged = true;
    }
    return hasChanged;
  };
}

function describeBuiltIns(): Saved[] {
  const objects = new Set<object>([Object, Array, Map, Set, Function]);
  const saved: Saved[] = [];
  for (const object of objects) {
    const keys = ownKeys(object);
    const descriptors = keys.map((key) => ({ __proto__: null, ...getOwnPropertyDescriptor(object, key) }));
    const isMethod = typeof object === "function" && !keys.includes("prototype") && object !== Function.prototype;
    saved.push({ object, isMethod, keyCount: countKeys(object, isMethod), prototype: getPrototypeOf(object), keys, descriptors });
    for (const [index, { value }] of descriptors.entries())
      if (typeof value === "function" || (keys[index] === "prototype" && typeof value === "object")) objects.add(value as object);
  }
  return saved;
}

function countKeys(object: object, isMethod: boolean): number {
  if (!isMethod) return ownKeys(object).length;
  let count = 0;
  for (const _ in object) count += 1;
  return count;
}

function isUnchanged({ object, isMethod, keyCount, prototype, keys, descriptors }: Saved): boolean {
  if (countKeys(object, isMethod) !== keyCount || getPrototypeOf(object) !== prototype) return false;
  for (let index = 0; index < keys.length; index += 1) {
    const { writable, value } = descriptors[index] as TypedPropertyDescriptor<unknown>;
    if (writable === true && !is((object as Record<PropertyKey, unknown>)[keys[index] as string], value)) return false;
  }
  return true;
}

function restore({ object, prototype, keys, descriptors }: Saved): void {
  setPrototypeOf(object, prototype);
  const current = ownKeys(object);
  for (let index = 0; index < current.length; index += 1) {
    let isOriginal = false;
    for (let each = 0; each < keys.length; each += 1) isOriginal ||= keys[each] === current[index];
    if (!isOriginal) deleteProperty(object, current[index] as string);
  }
  // The descriptors have no prototype, so they cannot inherit a polluted `get` or `value`.
  for (let index = 0; index < keys.length; index += 1)
    defineProperty(object, keys[index] as string, descriptors[index] as PropertyDescriptor);
}
