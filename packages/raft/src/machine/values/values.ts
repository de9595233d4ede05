/**
 * The values that a defined machine works with. Plain objects, arrays, maps and sets are containers, whose changes are tracked.
 * Everything else is a leaf, which only the codec understands.
 */
import { isDeepStrictEqual, types } from "node:util";
import { shown } from "../../runtime/api/given-options.js";
import { localized } from "./realms.js";

export type Kind = "object" | "array" | "map" | "set";

/** Far below any stack size, so that all members agree on which values are too deep. */
export const MAX_DEPTH = 100;
/** Encoding more holes takes long, only to find out that they cannot be stored. */
const MAX_ENCODED_HOLES = 4096;
/** Listing the keys of a longer array, which creates a string for each index, is slower than comparing it. */
const MAX_LISTED_INDEXES = 128;
const CODE_OF_ZERO = 48;

/** A value that cannot be replicated. The message says where it is. */
export class InvalidValue extends Error {}

/** Limits the size of a copy (heap-meter.ts). Only the meter of a value that is going to be encoded has all methods (size-meter.ts). */
export interface Meter {
  add(value: unknown): void;
  addInside?(leaf: object): void;
  /** Called before the values that have been counted are encoded and decoded again. */
  beforeRoundTrip?(): void;
}

/** The prototypes of containers, besides `Object.prototype`. A subclass is a leaf, because a copy would lose its methods. */
const CONTAINERS = new Map<object | null, Kind>([
  [null, "object"],
  [Array.prototype, "array"],
  [Map.prototype, "map"],
  [Set.prototype, "set"],
]);

/** Returns null for a leaf. */
export function kindOf(value: unknown): Kind | null {
  if (!isObject(value)) return null;
  const prototype = Object.getPrototypeOf(value) as object | null;
  return prototype === Object.prototype ? "object" : (CONTAINERS.get(prototype) ?? null);
}

/** Like `kindOf` for a value that is known to be a container, without the call into the runtime that finds a prototype. */
export function kindOfContainer(container: object): Kind {
  if (Array.isArray(container)) return "array";
  return container instanceof Map ? "map" : container instanceof Set ? "set" : "object";
}

/** The kind of a value's copy. An array that was given the prototype of a plain object, or none, is copied as an array. */
export function kindOfCopy(value: unknown): Kind | null {
  const kind = kindOf(value);
  return kind === "object" && Array.isArray(value) ? "array" : kind;
}

export function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

export function haveOneType(one: unknown, other: unknown): boolean {
  if (!isObject(one) || !isObject(other) || Array.isArray(one) !== Array.isArray(other)) return false;
  return Reflect.getPrototypeOf(one) === Reflect.getPrototypeOf(other);
}

/** The expression for a member of a container, such as `state.users.get("ada")`. */
export function pathTo(path: string, kind: Kind | null, key: unknown): string {
  if (kind === "map") return `${path}.get(${shown(key)})`;
  if (kind === "set") return `the member ${shown(key)} of ${path}`;
  if (/^\d+$/.test(String(key))) return `${path}[${String(key)}]`;
  if (path === "") return String(key);
  return /^[A-Za-z_$][\w$]*$/.test(String(key)) ? `${path}.${String(key)}` : `${path}[${shown(key)}]`;
}

/**
 * Copies all containers, so that the result contains no draft and no container twice. A shared container would make a
 * running member behave differently from one that restored two separate copies from a snapshot. `copyOther` is asked first about
 * every object, and returns its copy or undefined.
 */
export function copyTree(
  given: unknown,
  path: string,
  depth = 0,
  copyOther?: (value: object) => unknown,
  meter?: Meter,
): unknown {
  meter?.add(given);
  if (!isObject(given)) return given;
  const value = localized(given);
  const other = copyOther?.(value);
  const kind = kindOf(value);
  if (kind === null) meter?.addInside?.(value);
  if (other !== undefined || kind === null) return other ?? value;
  checkDepth(depth, path);
  const copy = (member: unknown): unknown => copyTree(member, path, depth + 1, copyOther, meter);
  if (kind === "set") return new Set(Array.from(value as Set<unknown>, copy));
  if (kind === "map") return new Map(Array.from(value as Map<unknown, unknown>, ([key, member]) => [copy(key), copy(member)]));
  if (Array.isArray(value) && hasOnlyElements(value)) {
    const elements = withLength(value.length);
    for (let index = 0; index < elements.length; index += 1) elements[index] = copy(value[index]);
    return elements;
  }
  const source = value as Record<PropertyKey, unknown>;
  // Copy every own key, even one that the codec will drop, so that the round trip check can report it.
  const keys = keysOf(source);
  if (!Array.isArray(source)) for (const key of keys) meter?.add(key);
  else if (meter?.beforeRoundTrip !== undefined && source.length - keys.length > MAX_ENCODED_HOLES)
    throw new InvalidValue(hasGaps(`a part of ${path || "the result"}`));
  const target = Array.isArray(source) ? withLength(source.length) : (Object.create(Reflect.getPrototypeOf(source)) as object);
  for (const key of keys) setOwn(target, key, copy(source[key]));
  return target;
}

/** An array of holes. */
export function withLength<Item>(length: number): Item[] {
  // oxlint-disable-next-line unicorn/no-new-array -- Array.from would fill the holes
  return new Array<Item>(length);
}

/** Adds an item to a list that is likely to stay short. `push` would leave space for 16 more, and a command has many such lists. */
export function appended<Item>(list: Item[] | null, item: Item): Item[] {
  if (list === null) return [item];
  if (list.length === 1) return [list[0] as Item, item];
  list.push(item);
  return list;
}

export function checkDepth(depth: number, path: string): void {
  if (depth >= MAX_DEPTH)
    throw new InvalidValue(
      `${path || "the result"} contains a cycle, or is nested more than ${MAX_DEPTH} levels deep: refer to other objects by ID`,
    );
}

/** The enumerable own keys, including symbols. */
export function keysOf(value: object): readonly PropertyKey[] {
  const symbols = Object.getOwnPropertySymbols(value);
  if (symbols.length === 0) return Object.keys(value);
  return [...Object.keys(value), ...symbols.filter((key) => Object.prototype.propertyIsEnumerable.call(value, key))];
}

/** Whether an array has neither holes nor other enumerable properties. */
export function hasOnlyElements(array: readonly unknown[], listKeys = keysOf): boolean {
  const { length } = array;
  if (length > MAX_LISTED_INDEXES && !types.isProxy(array)) {
    for (let index = 0; index < length; index += 1) if (array[index] === undefined && !(index in array)) return false;
    // The elements are identical, so only other properties can differ.
    if (isDeepStrictEqual(array, Array.prototype.slice.call(array))) return true;
  }
  const keys = listKeys(array);
  // Indexes come first among the keys.
  return keys.length === length && (length === 0 || keys[length - 1] === String(length - 1));
}

/** The keys of a container, without symbols. */
export function keysIn(container: object): readonly unknown[] {
  return container instanceof Map || container instanceof Set ? [...container.keys()] : Object.keys(container);
}

export function entriesOf(value: object): readonly (readonly [unknown, unknown])[] {
  if (value instanceof Map || value instanceof Set) return [...value.entries()];
  return keysOf(value).map((key) => [key, (value as Record<PropertyKey, unknown>)[key]]);
}

export function hasMember(container: object, key: unknown): boolean {
  return container instanceof Map || container instanceof Set ? container.has(key) : Object.hasOwn(container, key as string);
}

/** Returns -1 if the key is not an array index. */
export function arrayIndex(key: unknown): number {
  if (typeof key !== "string" || key === "" || (key.length > 1 && key.startsWith("0"))) return -1;
  // Converting the key to a number and back would double the cost of reading an element through a proxy.
  let index = 0;
  for (let offset = 0; offset < key.length; offset += 1) {
    const digit = key.charCodeAt(offset) - CODE_OF_ZERO;
    if (digit < 0 || digit > 9) return -1;
    index = 10 * index + digit;
  }
  return index < 2 ** 32 - 1 ? index : -1;
}

/** Throws InvalidValue if a container has a hole or a property that its list of members would lose. */
export function checkShape(container: object, path: () => string): void {
  const kind = kindOfCopy(container);
  if (kind === "array" && hasOnlyElements(container as unknown[])) return;
  const keys = keysOf(container);
  const { length } = container as unknown[];
  // Indexes come first among the keys, and symbols last.
  if (kind === "array" && length > 0 && keys[length - 1] !== String(length - 1)) throw new InvalidValue(hasGaps(path()));
  if (kind === "object") checkProperties(container, keys, path);
  const extra = kind === "object" ? keys.find((key) => typeof key === "symbol") : keys[kind === "array" ? length : 0];
  if (extra === undefined) return;
  const remedy = { object: "use a string", array: "use an object", map: "use set", set: "use add" }[kind as Kind];
  throw new InvalidValue(`${path()} has the property ${String(extra)}, which a replicated ${kind} cannot store: ${remedy}`);
}

/** A getter would be stored as its current value, and a property that is not enumerable would be lost. */
function checkProperties(object: object, keys: readonly PropertyKey[], path: () => string): void {
  const names = Object.getOwnPropertyNames(object);
  for (let index = 0; index < names.length; index += 1) {
    const name = names[index] as string;
    if (name !== keys[index])
      throw new InvalidValue(`${pathTo(path(), "object", name)} is not enumerable, so it cannot be stored: assign it instead`);
    if (Object.getOwnPropertyDescriptor(object, name)?.writable === undefined)
      throw new InvalidValue(
        `${pathTo(path(), "object", name)} is a getter or setter, which cannot be stored: compute it in a query, or store a plainCopy`,
      );
  }
}

/** Whether `checkShape` accepts an object that has no symbols as keys. */
export function hasOnlyFields(object: object): boolean {
  for (const name of Object.getOwnPropertyNames(object)) {
    const descriptor = Reflect.getOwnPropertyDescriptor(object, name);
    if (descriptor?.enumerable !== true || descriptor.writable === undefined) return false;
  }
  return true;
}

export function hasGaps(path: string): string {
  return `${path} is a sparse array: add and remove elements with push and splice, or use a Map`;
}

/** The value of a key that is in a container. The value of a set's member is undefined. */
export function memberOf(container: object, key: unknown): unknown {
  if (container instanceof Map) return container.get(key);
  return container instanceof Set ? undefined : (container as Record<string, unknown>)[key as string];
}

/** The value of a key that a container lacks. */
export const ABSENT: unique symbol = Symbol("absent");

/** Like `memberOf`, for a key that an object, map or set may lack. */
export function lookUp(kind: Kind, container: object, key: unknown): unknown {
  if (kind === "object") return Object.hasOwn(container, key as string) ? container[key as keyof object] : ABSENT;
  const value = kind === "map" ? (container as Map<unknown, unknown>).get(key) : undefined;
  return value !== undefined || (container as Set<unknown>).has(key) ? value : ABSENT;
}

/** Also marks the promise as handled, so that its rejection cannot crash the process. */
export function isPromise(value: unknown): boolean {
  if (!(value instanceof Promise)) return false;
  value.catch(() => undefined);
  return true;
}

/** An assignment that treats `__proto__` like any other key. */
export function setOwn(target: object, key: PropertyKey, value: unknown): void {
  if (key === "__proto__") Object.defineProperty(target, key, { value, writable: true, enumerable: true, configurable: true });
  else (target as Record<PropertyKey, unknown>)[key] = value;
}

/** Copies a plain object. Even `__proto__` stays an own property, so assigning to the keys of the copy is safe. */
export function shallowCopy(object: object): Record<string, unknown> {
  return object instanceof Object ? { ...object } : Object.assign(Object.create(null) as Record<string, unknown>, object);
}

/** For a key from `for...in`, V8 optimizes this check away, but not `Object.hasOwn`. */
export function isOwnInLoop(object: object, key: string): boolean {
  // biome-ignore lint/suspicious/noPrototypeBuiltins: see above
  return Object.prototype.hasOwnProperty.call(object, key);
}
