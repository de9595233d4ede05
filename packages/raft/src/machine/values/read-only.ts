/**
 * Makes a versioned machine's state read-only. A long query can then scan frozen records directly, and a stray `sort()` on
 * `machine.state` throws. Maps, sets and dates cannot be frozen, so only `node.read` gets those of the state itself. Nothing gets its bytes.
 */
import { temporalTypeOf } from "./temporal.js";
import { isObject, isOwnInLoop, kindOf } from "./values.js";

/**
 * An object with more keys is guarded by a proxy instead of being frozen, because changing a frozen object means copying it. V8
 * stores such an object as a hash table, and the proxy adds little to the cost of scanning that.
 */
export const MAX_FROZEN_KEYS = 256;

function refuse(): never {
  throw new TypeError("the state is read-only outside commands");
}

function refusing(methods: readonly string[]): PropertyDescriptorMap {
  return Object.fromEntries(methods.map((name) => [name, { value: refuse }]));
}

/** Runtimes keep adding methods, so those that are not known to be safe are refused. */
function refusingAllBut(prototype: object, safe: readonly string[]): PropertyDescriptorMap {
  return refusing(Object.getOwnPropertyNames(prototype).filter((name) => !safe.includes(name)));
}

const COLLECTION_READS = ["constructor", "size", "has", "keys", "values", "entries", "forEach"];
const SET_ALGEBRA = [
  "union",
  "intersection",
  "difference",
  "symmetricDifference",
  "isSubsetOf",
  "isSupersetOf",
  "isDisjointFrom",
];
const MAP_WRITES = refusingAllBut(Map.prototype, [...COLLECTION_READS, "get"]);
const SET_WRITES = refusingAllBut(Set.prototype, [...COLLECTION_READS, ...SET_ALGEBRA]);
const BYTE_WRITES = refusing(["copyWithin", "fill", "reverse", "set", "sort"]);
const DATE_WRITES = refusing(Object.getOwnPropertyNames(Date.prototype).filter((name) => name.startsWith("set")));
const READ_ONLY_DATE = Object.create(Date.prototype, DATE_WRITES) as object;
const GUARD: ProxyHandler<object> = {
  set: refuse,
  deleteProperty: refuse,
  defineProperty: refuse,
  setPrototypeOf: refuse,
  preventExtensions: refuse,
};

const guardedObjects = new WeakMap<object, object>();

/** The maps of a state whose values are all immutable, once the state's short containers have been frozen. */
export const mapsOfImmutables = new WeakSet<object>();

/** A value consists only of primitives, plain objects and arrays. */
export const IMMUTABLE = 0;
/** It also has Temporal values, or dates, maps or sets, whose methods refuse writes. */
export const READ_ONLY = 1;
/** It also has bytes or a custom codec's instances, which cannot be protected. */
export const WRITABLE = 2;

/**
 * Protects a value that nothing else refers to, and everything in it, and returns how far that has succeeded. If the value is an object,
 * `writableKeys` receives the keys of its `WRITABLE` members.
 */
export function makeReadOnly(value: unknown, writableKeys?: Set<unknown>): number {
  if (!isObject(value)) return IMMUTABLE;
  const kind = kindOf(value);
  if (kind === null) {
    if (value instanceof Uint8Array) Object.defineProperties(value, BYTE_WRITES);
    if (Reflect.getPrototypeOf(value) === Date.prototype) Object.setPrototypeOf(value, READ_ONLY_DATE);
    else if (isReadOnlyDate(value)) return READ_ONLY;
    else if (value instanceof Uint8Array || temporalTypeOf(value) === null) return WRITABLE;
    Object.freeze(value);
    return READ_ONLY;
  }
  let weakest = IMMUTABLE;
  if (kind === "map") Object.defineProperties(value, MAP_WRITES);
  if (kind === "set") Object.defineProperties(value, SET_WRITES);
  else if (kind === "object") {
    // This loop is several times faster than one over `Object.values`.
    for (const key in value) {
      const protection = isOwnInLoop(value, key) ? makeReadOnly(value[key as keyof object]) : IMMUTABLE;
      if (protection === WRITABLE) writableKeys?.add(key);
      weakest = Math.max(weakest, protection);
    }
  } else
    for (const member of (value as unknown[] | Map<unknown, unknown>).values()) weakest = Math.max(weakest, makeReadOnly(member));
  if (kind === "map" && weakest === IMMUTABLE) mapsOfImmutables.add(value);
  Object.freeze(value);
  return kind === "map" || kind === "set" ? Math.max(weakest, READ_ONLY) : weakest;
}

/** A shallow copy of a read-only map or set. */
export function copyOfCollection(collection: Map<unknown, unknown> | Set<unknown>): object {
  if (collection instanceof Set) return Object.freeze(Object.defineProperties(new Set(collection), SET_WRITES));
  const copy = Object.freeze(Object.defineProperties(new Map(collection), MAP_WRITES));
  if (mapsOfImmutables.has(collection)) mapsOfImmutables.add(copy);
  return copy;
}

/** Returns a read-only proxy for an object. `unguarded` leads back to the object. */
export function guarded(object: object): object {
  const proxy = new Proxy(object, GUARD);
  guardedObjects.set(proxy, object);
  return proxy;
}

export function unguarded(container: object): object {
  return guardedObjects.get(container) ?? container;
}

/** V8 inlines `isPrototypeOf`, whereas `getPrototypeOf` is a call into its runtime. */
export function isReadOnlyDate(value: object): value is Date {
  return Object.prototype.isPrototypeOf.call(READ_ONLY_DATE, value);
}

/** Replaces a read-only Date with an ordinary one, which is what a codec expects. Returns any other leaf unchanged. */
export function writableLeaf(leaf: object): object {
  return isReadOnlyDate(leaf) ? new Date(leaf.getTime()) : leaf;
}
