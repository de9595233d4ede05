/**
 * Undoes prototype pollution. Plain data, the real `constructor` and the methods of `Object.prototype` all lead to the
 * built-in classes, so `state[group][key] = value` could modify them with keys that a caller has chosen.
 */

// These are saved, because they are among the functions that may have been overwritten.
const { defineProperty, deleteProperty, getOwnPropertyDescriptor, getPrototypeOf, ownKeys, setPrototypeOf } = Reflect;
const { is } = Object;

export const MODIFIED_BUILT_IN = "it modified a built-in object: use a Map for keys that callers choose";

interface Saved {
  readonly object: object;
  readonly prototype: object | null;
  readonly keys: readonly (string | symbol)[];
  readonly descriptors: readonly PropertyDescriptor[];
}

/** Saves everything that can be reached from the classes of containers. Returns a function that restores it, and reports a change. */
export function saveBuiltIns(): () => boolean {
  const objects = new Set<object>([Object, Array, Map, Set, Function]);
  const saved: Saved[] = [];
  for (const object of objects) {
    const keys = ownKeys(object);
    const descriptors = keys.map((key) => getOwnPropertyDescriptor(object, key) as PropertyDescriptor);
    saved.push({ object, prototype: getPrototypeOf(object), keys, descriptors });
    for (const [index, { value }] of descriptors.entries())
      if (typeof value === "function" || (keys[index] === "prototype" && typeof value === "object")) objects.add(value as object);
  }
  return () => {
    let hasChanged = false;
    // Array methods and iterators cannot be trusted yet.
    for (let index = 0; index < saved.length; index += 1) hasChanged = restore(saved[index] as Saved) || hasChanged;
    return hasChanged;
  };
}

function restore({ object, prototype, keys, descriptors }: Saved): boolean {
  const current = ownKeys(object);
  let isSame = current.length === keys.length && getPrototypeOf(object) === prototype;
  for (let index = 0; isSame && index < keys.length; index += 1) {
    const found = getOwnPropertyDescriptor(object, keys[index] as string);
    isSame = found !== undefined && is(found.value, descriptors[index]?.value);
  }
  if (isSame) return false;
  setPrototypeOf(object, prototype);
  for (let index = 0; index < current.length; index += 1) {
    let isOriginal = false;
    for (let each = 0; each < keys.length; each += 1) isOriginal ||= keys[each] === current[index];
    if (!isOriginal) deleteProperty(object, current[index] as string);
  }
  for (let index = 0; index < keys.length; index += 1) {
    // A descriptor must not inherit a polluted `get` or `value`.
    const descriptor = { __proto__: null, ...descriptors[index] };
    defineProperty(object, keys[index] as string, descriptor);
  }
  return true;
}
