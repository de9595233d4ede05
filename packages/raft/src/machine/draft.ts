/**
 * Buffers a command's changes to one container of the state. The state itself changes only after the command has returned and
 * all its changes are known to be valid, so a rejected command leaves no trace. The cost depends on what the command touches,
 * not on the size of the state.
 */
import type { MachineCodec } from "./codec.js";
import { viewOf } from "./draft-views.js";
import { decode, hasGaps, roundTrip } from "./round-trip.js";
import { InvalidValue, isObject, type Kind, kindOf, pathTo, setOwn } from "./values.js";

type Properties = Record<PropertyKey, unknown>;
type Entry = readonly [key: unknown, value: unknown];

export class Draft {
  readonly kind: Kind;
  readonly base: object;
  /** What the command sees instead of `base`. */
  readonly view: unknown;
  /** The length of an array. Its keys are strings, like those of an object. */
  length: number;
  readonly #codec: MachineCodec;
  readonly #parent: Draft | null;
  readonly #key: unknown;
  readonly #root: Draft;
  #isRevoked = false;
  // These are created on first use, because most drafts are only read.
  /** New values for keys of `base` that keep their position. */
  #replaced: Map<unknown, unknown> | undefined;
  #deleted: Set<unknown> | undefined;
  /** Keys that follow those of `base`. A key that was deleted and set again is both here and in `#deleted`. */
  #added: Map<unknown, unknown> | undefined;
  /** Drafts of the containers that are still in their original place. */
  #children: Map<unknown, Draft> | undefined;

  constructor(base: object, codec: MachineCodec, parent: Draft | null = null, key?: unknown) {
    this.kind = kindOf(base) ?? "object";
    this.base = base;
    this.length = Array.isArray(base) ? base.length : 0;
    this.#codec = codec;
    this.#parent = parent;
    this.#key = key;
    this.#root = parent === null ? this : parent.#root;
    this.view = viewOf(this);
  }

  get path(): string {
    return this.#parent === null ? "state" : pathTo(this.#parent.path, this.#parent.kind, this.#key);
  }

  /** The size of a map or set. */
  get size(): number {
    this.#checkNotRevoked();
    return (this.base as Set<unknown>).size - (this.#deleted?.size ?? 0) + (this.#added?.size ?? 0);
  }

  has(key: unknown): boolean {
    return this.#added?.has(key) === true || this.#isInPlace(key);
  }

  get(key: unknown): unknown {
    if (!this.#isInPlace(key)) return this.#added?.get(key);
    if (this.#replaced?.has(key) === true) return this.#replaced.get(key);
    const value: unknown = this.base instanceof Map ? this.base.get(key) : (this.base as Properties)[key as string];
    if (!isObject(value)) return value;
    if (kindOf(value) === null) {
      // Changes inside a leaf, such as a Date, cannot be tracked. The command gets a copy, which replaces the original.
      const [copy] = decode(this.#codec, this.#codec.encode([value])) as [unknown];
      this.set(key, copy);
      return copy;
    }
    this.#children ??= new Map();
    const child = this.#children.get(key) ?? new Draft(value, this.#codec, this, key);
    this.#children.set(key, child);
    return child.view;
  }

  set(key: unknown, value: unknown): void {
    if (!this.#isInPlace(key)) {
      this.#added ??= new Map();
      this.#added.set(key, value);
    } else if (!isObject(value) || this.#children?.get(key)?.view !== value) {
      this.#children?.delete(key);
      this.#replaced ??= new Map();
      this.#replaced.set(key, value);
    }
  }

  delete(key: unknown): boolean {
    if (!this.#isInPlace(key)) return this.#added?.delete(key) ?? false;
    this.#children?.delete(key);
    this.#replaced?.delete(key);
    this.#deleted ??= new Set();
    this.#deleted.add(key);
    return true;
  }

  /** Like the iterator of a Map, this sees the changes that are made while it runs. */
  *keys(): Generator<unknown, undefined> {
    this.#checkNotRevoked();
    const { base } = this;
    for (const key of base instanceof Map || base instanceof Set ? base.keys() : Object.keys(base))
      if (this.#deleted?.has(key) !== true) yield key;
    if (this.#added !== undefined) yield* this.#added.keys();
  }

  /** Makes the views of the whole state throw when they are read. */
  revoke(): void {
    this.#root.#isRevoked = true;
  }

  #checkNotRevoked(): void {
    if (this.#root.#isRevoked)
      throw new TypeError(`${this.path} was used after the query had returned: return plain data, such as [...map.keys()]`);
  }

  /**
   * Validates the changes to this container and those inside it, without changing the state. Throws InvalidValue, or returns a
   * function that makes the changes and cannot fail.
   */
  prepare(): () => void {
    const commits: (() => void)[] = [];
    this.#prepare(commits, 0);
    return () => {
      for (const commit of commits) commit();
    };
  }

  #prepare(commits: (() => void)[], depth: number): void {
    for (const child of [...(this.#children?.values() ?? [])]) child.#prepare(commits, depth + 1);
    if ((this.#replaced ?? this.#added ?? this.#deleted) === undefined) return;
    if (this.kind === "array") this.#checkNoGaps();
    const entries = this.#checked([...(this.#replaced ?? []), ...(this.#added ?? [])], depth);
    commits.push(() => this.#commit(entries));
  }

  /** Passes the entries through the codec inside a container of this kind, so that their keys are checked too. */
  #checked(entries: readonly Entry[], depth: number): Iterable<Entry> {
    const through = <Value>(value: Value): Value => roundTrip(this.#codec, value, this.path, depth).copy as Value;
    if (this.kind === "map") return through(new Map(entries));
    if (this.kind === "set") return through(new Set(entries.map(([key]) => key))).entries();
    return Object.entries(through(Object.fromEntries(entries as [string, unknown][])));
  }

  #checkNoGaps(): void {
    const isGap = (key: unknown): boolean => Number(key) < this.length && !this.has(key);
    let hasGap = [...(this.#deleted ?? [])].some(isGap);
    for (let index = (this.base as unknown[]).length; index < this.length && !hasGap; index += 1) hasGap = isGap(String(index));
    if (hasGap) throw new InvalidValue(hasGaps(this.path));
  }

  #commit(entries: Iterable<Entry>): void {
    const { base } = this;
    if (Array.isArray(base)) base.length = this.length;
    else
      for (const key of this.#deleted ?? []) {
        if (base instanceof Map || base instanceof Set) base.delete(key);
        else delete (base as Properties)[key as string];
      }
    for (const [key, value] of entries) {
      if (base instanceof Map) base.set(key, value);
      else if (base instanceof Set) base.add(key);
      else setOwn(base, key as string, value);
    }
  }

  /** Whether the key is in `base` and has not been deleted. */
  #isInPlace(key: unknown): boolean {
    this.#checkNotRevoked();
    const { base } = this;
    if (this.#deleted?.has(key) === true) return false;
    return base instanceof Map || base instanceof Set ? base.has(key) : Object.hasOwn(base, key as string);
  }
}
