/** Copies as much of a value as fits into a limit, for tools that display it. Every omission is marked with an ellipsis. */

import { inspect } from "node:util";
import { toJson } from "./codec.js";
import { describeTemporal } from "./temporal.js";
import { type Kind, kindOf } from "./values.js";

interface Level {
  /** The members of each container, and the length of each string. */
  readonly members: number;
  readonly length: number;
  readonly depth: number;
}

const ALL = Number.POSITIVE_INFINITY;
/** The first level that fits is used. Shortening everything alike keeps one large member from hiding the others. */
const LEVELS: readonly Level[] = [
  { members: ALL, length: ALL, depth: ALL },
  { members: 100, length: 1000, depth: ALL },
  { members: 30, length: 200, depth: ALL },
  { members: 10, length: 80, depth: 5 },
  { members: 10, length: 80, depth: 3 },
  { members: 10, length: 40, depth: 2 },
  { members: 3, length: 20, depth: 1 },
];

export interface Abbreviated {
  /** In the format of the default codec, whatever the machine's codec is. */
  readonly json: unknown;
  readonly isComplete: boolean;
}

/** The JSON has at most `maxBytes`. The work depends on that limit, except that the keys of an object are listed once. */
export function abbreviate(value: unknown, maxBytes: number): Abbreviated {
  const keys = new Map<object, readonly string[]>();
  for (const level of LEVELS) {
    const copier = new Copier(level, maxBytes, keys);
    const copy = copier.copy(value, 0);
    const json = copier.budget < 0 ? null : toJson(copy);
    if (copier.budget >= 0 && Buffer.byteLength(JSON.stringify(json)) <= maxBytes) return { json, isComplete: copier.isComplete };
  }
  return { json: "…", isComplete: false };
}

class Copier {
  /** Never charges more than a value's JSON takes, so the copy cannot fit once this is negative. */
  budget: number;
  isComplete = true;
  readonly #level: Level;
  readonly #keys: Map<object, readonly string[]>;

  constructor(level: Level, budget: number, keys: Map<object, readonly string[]>) {
    this.#level = level;
    this.budget = budget;
    this.#keys = keys;
  }

  copy(value: unknown, depth: number): unknown {
    this.budget -= 1;
    if (typeof value === "string") return this.#text(value);
    if (typeof value !== "object" || value === null || value instanceof Date) return value;
    if (value instanceof Uint8Array) {
      if (value.length > this.#level.length) return this.#omitted(`… ${value.length} bytes`);
      this.budget -= value.length;
      return value;
    }
    const kind = kindOf(value);
    if (kind !== null) return this.#container(value, kind, depth);
    // A Temporal value becomes text too, because the tool that displays it may be unable to decode one.
    return this.#text(describeTemporal(value) ?? inspect(value, { breakLength: ALL }));
  }

  #text(text: string): string {
    const { length } = this.#level;
    const shown = text.length <= length ? text : this.#omitted(`${text.slice(0, length).replace(/\p{Surrogate}$/u, "")}…`);
    this.budget -= shown.length;
    return shown;
  }

  #container(container: object, kind: Kind, depth: number): unknown {
    const isKeyed = kind === "object" || kind === "map";
    const { size, entries } = this.#membersOf(container, kind);
    const limit = depth < this.#level.depth ? this.#level.members : 0;
    const copied: [key: unknown, value: unknown][] = [];
    for (const [key, value] of entries) {
      if (copied.length >= limit || this.budget < 0) break;
      copied.push([isKeyed ? this.copy(key, depth + 1) : null, this.copy(value, depth + 1)]);
    }
    if (copied.length < size) copied.push(["…", this.#omitted(`${isKeyed ? "" : "… "}${size - copied.length} more`)]);
    if (isKeyed) return kind === "map" ? new Map(copied) : Object.fromEntries(copied);
    const values = copied.map(([, value]) => value);
    return kind === "set" ? new Set(values) : values;
  }

  #membersOf(container: object, kind: Kind): { readonly size: number; readonly entries: Iterable<readonly [unknown, unknown]> } {
    if (kind !== "object") {
      const collection = container as unknown[] | Map<unknown, unknown> | Set<unknown>;
      return { size: Array.isArray(collection) ? collection.length : collection.size, entries: collection.entries() };
    }
    const keys = this.#keys.getOrInsertComputed(container, Object.keys);
    return { size: keys.length, entries: keys.values().map((key) => [key, Reflect.get(container, key)]) };
  }

  #omitted(mark: string): string {
    this.isComplete = false;
    return mark;
  }
}
