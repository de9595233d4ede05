/**
 * Gives a long query copies of the state's records instead of proxies, which would make its scan tens of times slower. The copies are
 * compared with their originals after the query, so a write fails the query as it does on a proxy.
 *
 * The frozen originals would be quicker still, but sloppy-mode code cannot tell that its writes to them have failed. A query gets
 * them only when it iterates over a Map (cursor.ts), or once its copies would crowd the heap.
 */

import { HEAP_LIMIT } from "../../platform/process/heap-limit.js";
import type { MachineCodec } from "../values/codec.js";
import { copyLeaf, isSameLeaf } from "../values/leaves.js";
import { isReadOnlyDate } from "../values/read-only.js";
import { temporalTypeOf } from "../values/temporal.js";
import { isObject, isOwnInLoop, kindOf, shallowCopy } from "../values/values.js";

/** A larger value keeps its proxy, so that the cost of reading it does not depend on its size. */
const MAX_VALUES = 256;
const TOO_LARGE = Symbol("too large");
/** A copied value takes about 32 bytes, and the copies may fill an eighth of the heap. */
const MAX_COPIED_VALUES = HEAP_LIMIT / 8 / 32;

type Fields = Record<string, unknown>;

export class RecordCopies {
  readonly #codec: MachineCodec;
  /** Each copy, followed by its original. */
  readonly #pairs: object[] = [];
  #copiedValues = 0;
  /** These describe the record that is being copied. */
  #values = 0;
  #isImmutable = true;

  constructor(codec: MachineCodec) {
    this.#codec = codec;
  }

  /** Returns a copy, the frozen record itself, or undefined if the record needs a proxy. */
  viewOf(record: object): object | undefined {
    this.#values = 0;
    this.#isImmutable = true;
    const copy = this.#copy(record);
    if (copy === TOO_LARGE) return undefined;
    if (this.#isImmutable && this.#copiedValues > MAX_COPIED_VALUES) return record;
    this.#copiedValues += 1 + this.#values;
    this.#pairs.push(copy as object, record);
    return copy as object;
  }

  get areUnchanged(): boolean {
    const pairs = this.#pairs;
    for (let index = 0; index < pairs.length; index += 2) if (!isUnchanged(pairs[index], pairs[index + 1])) return false;
    return true;
  }

  #copy(value: unknown): unknown {
    if (!isObject(value)) return value;
    const kind = quickKindOf(value);
    if (kind === null) {
      this.#isImmutable = false;
      if (isReadOnlyDate(value)) return new Date(value.getTime());
      // A frozen Temporal value cannot change, and sharing it spares a slow comparison afterwards.
      return temporalTypeOf(value) !== null && Object.isFrozen(value) ? value : copyLeaf(this.#codec, value);
    }
    if (Object.isExtensible(value)) return TOO_LARGE;
    if (kind === "object") return this.#copyObject(value as Fields);
    this.#values += kind === "array" ? (value as unknown[]).length : (value as Set<unknown>).size;
    if (this.#values > MAX_VALUES) return TOO_LARGE;
    this.#isImmutable &&= kind === "array";
    if (kind === "set") return new Set(value as Set<unknown>);
    const members = Array.from((value as unknown[] | Map<unknown, unknown>).values(), (member) => this.#copy(member));
    if (members.includes(TOO_LARGE)) return TOO_LARGE;
    return kind === "array"
      ? members
      : new Map(Array.from((value as Map<unknown, unknown>).keys(), (key, at) => [key, members[at]]));
  }

  #copyObject(object: Fields): unknown {
    let copy: Fields | undefined;
    for (const key in object) {
      if (++this.#values > MAX_VALUES) return TOO_LARGE;
      if (!isObject(object[key]) || !isOwnInLoop(object, key)) continue;
      const member = this.#copy(object[key]);
      if (member === TOO_LARGE) return TOO_LARGE;
      copy ??= shallowCopy(object);
      copy[key] = member;
    }
    return copy ?? shallowCopy(object);
  }
}

/** Most values are plain objects, for which this takes a fraction of the time of `kindOf`. */
function quickKindOf(stored: object): ReturnType<typeof kindOf> {
  return stored.constructor === Object ? "object" : isReadOnlyDate(stored) ? null : kindOf(stored);
}

function isUnchanged(copy: unknown, original: unknown): boolean {
  if (!isObject(original) || !isObject(copy)) return Object.is(copy, original);
  const kind = quickKindOf(original);
  if (kind === "object") return hasSameFields(copy as Fields, original as Fields);
  if (isReadOnlyDate(original)) return copy instanceof Date && Object.is(copy.getTime(), original.getTime());
  // The instances of a custom codec cannot be compared.
  if (kind === null && !(original instanceof Uint8Array) && temporalTypeOf(original) === null) return true;
  if (kind === null) return copy === original || isSameLeaf(copy, original);
  if (kindOf(copy) !== kind) return false;
  const [after, before] = [membersOf(copy), membersOf(original)];
  return after.length === before.length && before.every((member, index) => isUnchanged(after[index], member));
}

function membersOf(collection: object): readonly unknown[] {
  return Array.isArray(collection) ? collection : Array.from(collection as Iterable<unknown>);
}

function hasSameFields(copy: Fields, original: Fields): boolean {
  let missing = 0;
  for (const _ in original) missing += 1;
  for (const key in copy) {
    missing -= 1;
    if (copy[key] !== original[key] && !isUnchanged(copy[key], original[key])) return false;
  }
  return missing === 0;
}
