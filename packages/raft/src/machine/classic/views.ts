/**
 * Presents a draft to a classic command. These proxies differ from plain data, and a replay depends on the differences: an object
 * inherits neither `constructor` nor `__proto__`, its properties look like getters, and a `break` closes the iterator of a Map or Set.
 */
import { inherited } from "../drafts/inherited.js";
import { DRAFT, targetFor } from "../drafts/targets.js";
import { arrayIndex, InvalidValue } from "../values/values.js";
import type { ClassicDraft } from "./draft.js";

const MAX_GAP = 2 ** 20;

export function viewOf(draft: ClassicDraft): object {
  const refuse = (operation: string): never => {
    throw new InvalidValue(`${draft.path} is a replicated ${draft.kind}, which does not support ${operation}`);
  };
  const traps = { object: objectTraps, array: arrayTraps, map: collectionTraps, set: collectionTraps }[draft.kind];
  return new Proxy(targetFor(Reflect.getPrototypeOf(draft.base)), {
    defineProperty: () => refuse("Object.defineProperty"),
    setPrototypeOf: () => refuse("Object.setPrototypeOf"),
    preventExtensions: () => refuse("freezing or sealing"),
    ...traps(draft, refuse),
  });
}

type Refuse = (operation: string) => never;

function objectTraps(draft: ClassicDraft, refuse: Refuse) {
  const prototype = Reflect.getPrototypeOf(draft.base);
  return {
    get(_: object, key: string | symbol): unknown {
      if (key === DRAFT) return draft;
      return draft.has(key) ? draft.get(key) : inherited(prototype, key);
    },
    has: (_: object, key: string | symbol) => draft.has(key) || (prototype !== null && key in prototype),
    set(_: object, key: string | symbol, value: unknown): boolean {
      if (typeof key === "symbol") refuse("symbols as keys");
      draft.set(key, value);
      return true;
    },
    deleteProperty(_: object, key: string | symbol): boolean {
      draft.delete(key);
      return true;
    },
    // A real object lists integer keys first, in ascending order.
    ownKeys: () => Object.keys(Object.fromEntries(Array.from(draft.keys(), (key) => [String(key), null]))),
    getOwnPropertyDescriptor: (_: object, key: string | symbol): PropertyDescriptor | undefined =>
      draft.has(key) ? { get: () => draft.get(key), enumerable: true, configurable: true } : undefined,
  };
}

function arrayTraps(draft: ClassicDraft, refuse: Refuse): ProxyHandler<object> {
  const traps = objectTraps(draft, refuse);
  const truncate = (length: number): void => {
    if (!Number.isInteger(length) || length < 0 || length > draft.length) refuse(`setting its length to ${length}`);
    for (let index = length; index < draft.length; index += 1) draft.delete(String(index));
    draft.length = length;
  };
  const assign = (key: string | symbol, value: unknown): void => {
    if (arrayIndex(key) < 0 || Number(key) > draft.length + MAX_GAP) refuse(`setting the property ${String(key)}`);
    draft.set(key, value);
    draft.length = Math.max(draft.length, Number(key) + 1);
  };
  return {
    has: traps.has,
    get: (target, key) => (key === "length" ? draft.length : traps.get(target, key)),
    set(_, key, value): boolean {
      if (key === "length") truncate(Number(value));
      else assign(key, value);
      draft.markChanged();
      return true;
    },
    deleteProperty: (target, key) => key !== "length" && traps.deleteProperty(target, key),
    ownKeys: () => [...traps.ownKeys(), "length"],
    getOwnPropertyDescriptor: (target, key) =>
      key === "length" ? { value: draft.length, writable: true } : traps.getOwnPropertyDescriptor(target, key),
  };
}

/** A built-in method that is not listed throws when it is called on the proxy, so it cannot bypass the draft. */
function collectionTraps(draft: ClassicDraft, refuse: Refuse): ProxyHandler<object> {
  const isMap = draft.kind === "map";
  const valueAt = (key: unknown): unknown => (isMap ? draft.get(key) : key);
  function* scan<Item>(itemAt: (key: unknown) => Item): Generator<Item, void> {
    for (const key of draft.keys()) yield itemAt(key);
  }
  const entries = () => scan((key) => [key, valueAt(key)]);
  const values = () => scan(valueAt);
  const methods: Record<string | symbol, unknown> = {
    has: (key: unknown) => draft.has(key),
    delete: (key: unknown) => draft.delete(key),
    ...(isMap && { get: valueAt }),
    [isMap ? "set" : "add"]: (key: unknown, value: unknown): object => {
      draft.set(key, value);
      return draft.view;
    },
    clear(): void {
      for (const key of draft.keys()) draft.delete(key);
    },
    forEach(visit: (...args: unknown[]) => void, self: unknown): void {
      for (const [key, value] of entries()) visit.call(self, value, key, draft.view);
    },
    keys: () => scan((key) => key),
    values,
    entries,
    [Symbol.iterator]: isMap ? entries : values,
  };
  return {
    get(target, key): unknown {
      if (key === DRAFT) return draft;
      if (key === "size") return draft.size;
      if (Object.hasOwn(methods, key)) return methods[key];
      return key === "__proto__" ? undefined : Reflect.get(target, key);
    },
    set: (_, key) => refuse(`setting the property ${String(key)}`),
    deleteProperty: (_, key) => refuse(`deleting the property ${String(key)}`),
  };
}
