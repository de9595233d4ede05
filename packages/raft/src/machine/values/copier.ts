/**
 * Copies values and, in the same pass, recognizes those that the default codec preserves, which then need no round trip.
 *
 * It never refuses a value itself. Whatever is unusual is copied as `copyTree` does, and left to the round trip, so classic commands
 * have the same outcomes and error messages as in every release.
 */

import { types } from "node:util";
import { copyTemporal, temporalRefusal, temporalTypeOf } from "./temporal.js";
import { copyTree, hasOnlyElements, isObject, keysOf, kindOf, MAX_DEPTH, type Meter, setOwn, withLength } from "./values.js";

/** Beyond this many values, characters and bytes, the encoding might exceed the maximum length of a string. */
const MAX_SIZE = 2 ** 23;
/** What a Temporal value counts toward that. */
const TEMPORAL_SIZE = 8;
/** The codec reads these properties of bytes, so bytes that override one are unusual. */
const BYTE_PROPERTIES = ["valueOf", "length", "buffer", "byteOffset", "byteLength"];

/** Takes part in copying the values of a command, which may contain drafts. It can check that they form a tree (drafts/stored-tree.ts). */
export interface Inspector {
  readonly keysOf: typeof keysOf;
  /** Called for each container. */
  see?(container: object, isRecord?: boolean): void;
  /** Called if some containers were copied without being seen. */
  miss?(): void;
}

export class Copier {
  readonly #path: () => string;
  readonly #meter: Meter | undefined;
  readonly #inspector: Inspector | undefined;
  #isUnusual = "toJSON" in Array.prototype;
  #size = 0;

  constructor(path: () => string, meter?: Meter, inspector?: Inspector) {
    this.#inspector = inspector;
    this.#path = path;
    this.#meter = meter;
  }

  /** Whether every copy so far is exactly what the default codec would restore. */
  get isPreserved(): boolean {
    return !this.#isUnusual && this.#size <= MAX_SIZE;
  }

  copy(value: unknown, depth: number): unknown {
    this.#size += typeof value === "string" ? 1 + value.length : 1;
    this.#meter?.add(value);
    if (isPrimitive(value)) return value;
    const copy = isObject(value) && depth < MAX_DEPTH ? this.#copyUsual(value, depth + 1) : null;
    if (copy !== null) return copy;
    this.#isUnusual = true;
    return copyTree(value, this.#path(), depth, undefined, this.#meter);
  }

  /** Like `copy`, if only `isPreserved` is needed. The objects from a capture have no getters, and a limited size and depth. */
  check(captured: unknown, depth: number): void {
    if (kindOf(captured) !== "object" || Object.getOwnPropertySymbols(captured).length > 0) this.copy(captured, depth);
    else for (const member of Object.values(captured as object)) this.check(member, depth + 1);
  }

  /** Returns null, without having read a member, if the value is unusual. `depth` is that of the members. */
  #copyUsual(value: object, depth: number): object | null {
    const prototype = Reflect.getPrototypeOf(value);
    if (Array.isArray(value)) return prototype === Array.prototype ? this.#copyArray(value, depth) : null;
    if (prototype === Object.prototype) return this.#fill({}, value, depth);
    if (prototype === null) return this.#fill(Object.create(null) as object, value, depth);
    if (prototype !== Map.prototype && prototype !== Set.prototype) return this.#copyLeaf(value, prototype);
    this.#inspector?.see?.(value);
    if (prototype === Set.prototype) return new Set(Array.from(value as Set<unknown>, (key) => this.#copyKey(key, depth)));
    return new Map(
      Array.from(value as Map<unknown, unknown>, ([key, member]) => [this.#copyKey(key, depth), this.copy(member, depth)]),
    );
  }

  #copyKey(key: unknown, depth: number): unknown {
    if (isObject(key)) this.#isUnusual = true;
    return this.copy(key, depth);
  }

  #copyArray(array: readonly unknown[], depth: number): object | null {
    const { length } = array;
    if (!hasOnlyElements(array, this.#inspector?.keysOf)) return null;
    this.#inspector?.see?.(array);
    const copy = withLength(length);
    for (let index = 0; index < length; index += 1) copy[index] = this.copy(array[index], depth);
    return copy;
  }

  /** A spread would be faster, but would call the getters of an object before those of its earlier members. */
  #fill(copy: object, object: object, depth: number): object {
    const keys = (this.#inspector?.keysOf ?? keysOf)(object);
    this.#inspector?.see?.(object, true);
    for (const key of keys)
      setOwn(copy, this.copy(key, depth) as PropertyKey, this.copy((object as Record<PropertyKey, unknown>)[key], depth));
    return copy;
  }

  #copyLeaf(leaf: object, prototype: object): object | null {
    if (!isUsualLeaf(leaf)) return null;
    if (leaf instanceof Date) return new Date(leaf.getTime());
    if (!(leaf instanceof Uint8Array)) {
      this.#size += TEMPORAL_SIZE;
      this.#meter?.addInside?.(leaf);
      return copyTemporal(leaf);
    }
    this.#size += leaf.length;
    const copy = new Uint8Array(leaf);
    return prototype === Buffer.prototype ? Buffer.from(copy.buffer) : copy;
  }
}

/** Whether the default codec is known to preserve a value that is not a container. */
export function isUsualLeaf(leaf: object): boolean {
  const prototype = Reflect.getPrototypeOf(leaf);
  if (prototype === Date.prototype) return types.isDate(leaf) && !Object.hasOwn(leaf, "getTime");
  if (prototype !== Uint8Array.prototype && prototype !== Buffer.prototype)
    return temporalTypeOf(leaf) !== null && temporalRefusal() === null;
  // Bytes whose buffer was detached look empty.
  return types.isUint8Array(leaf) && !BYTE_PROPERTIES.some((name) => Object.hasOwn(leaf, name)) && leaf.length > 0;
}

/** The default codec preserves these values. */
export function isPrimitive(value: unknown): boolean {
  return !isObject(value) && typeof value !== "function" && typeof value !== "symbol";
}
