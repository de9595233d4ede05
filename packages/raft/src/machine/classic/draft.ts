/** Buffers a classic command's changes to one container, so that a command that fails leaves no trace. */
import { copyStored } from "../drafts/plain-copy.js";
import { type Change, NONE } from "../values/change.js";
import { defaultCodec, type MachineCodec } from "../values/codec.js";
import { copyLeaf, isSameLeaf } from "../values/leaves.js";
import { isPrimitiveMember, type Member, roundTripMembers } from "../values/round-trip.js";
import { hasGaps, hasMember, InvalidValue, isObject, type Kind, kindOf, memberOf, pathTo } from "../values/values.js";

export class ClassicDraft {
  readonly kind: Kind;
  readonly base: object;
  /** What the command sees instead of `base`. */
  readonly view: object;
  /** The length of an array, whose keys are strings, like those of an object. */
  length: number;
  readonly #codec: MachineCodec;
  readonly #viewOf: (draft: ClassicDraft) => object;
  readonly #parent: ClassicDraft | null;
  readonly #key: unknown;
  readonly #children = new Map<unknown, ClassicDraft>();
  /** New values for original keys that keep their position. */
  readonly #replaced = new Map<unknown, unknown>();
  readonly #deleted = new Set<unknown>();
  /** Keys that follow the original ones. A key that was deleted and set again is both here and in `#deleted`. */
  readonly #added = new Map<unknown, unknown>();
  /** Whether this container, or one inside it, may have changed. */
  #isChanged = false;

  constructor(
    base: object,
    codec: MachineCodec,
    viewOf: (draft: ClassicDraft) => object,
    parent: ClassicDraft | null = null,
    key?: unknown,
  ) {
    this.kind = kindOf(base) as Kind;
    this.base = base;
    this.length = Array.isArray(base) ? base.length : 0;
    this.#codec = codec;
    this.#viewOf = viewOf;
    this.#parent = parent;
    this.#key = key;
    this.view = viewOf(this);
  }

  get path(): string {
    return this.#parent === null ? "state" : pathTo(this.#parent.path, this.#parent.kind, this.#key);
  }

  /** The size of a map or set. */
  get size(): number {
    return (this.base as Set<unknown>).size - this.#deleted.size + this.#added.size;
  }

  has(key: unknown): boolean {
    return this.#added.has(key) || this.#isInPlace(key);
  }

  get(key: unknown): unknown {
    if (!this.#isInPlace(key)) return this.#added.get(key);
    if (this.#replaced.has(key)) return this.#replaced.get(key);
    const value = memberOf(this.base, key);
    if (!isObject(value)) return value;
    if (kindOf(value) === null) {
      // Changes inside a leaf, such as a Date, cannot be tracked. The command gets a copy, which replaces the original.
      this.set(key, copyLeaf(this.#codec, value));
      return this.#replaced.get(key);
    }
    if (!this.#children.has(key)) this.#children.set(key, new ClassicDraft(value, this.#codec, this.#viewOf, this, key));
    return this.#children.get(key)?.view;
  }

  set(key: unknown, value: unknown): void {
    if (isObject(value) && this.#children.get(key)?.view === value && this.#isUnchanged(key)) return;
    this.markChanged();
    (this.#isInPlace(key) ? this.#replaced : this.#added).set(key, value);
  }

  delete(key: unknown): boolean {
    this.markChanged();
    if (!this.#isInPlace(key)) return this.#added.delete(key);
    this.#replaced.delete(key);
    this.#deleted.add(key);
    return true;
  }

  /** Like the iterator of a Map, this sees the changes that are made while it runs. */
  *keys(): Generator<unknown, undefined> {
    const { base } = this;
    for (const key of base instanceof Map || base instanceof Set ? base.keys() : Object.keys(base))
      if (!this.#deleted.has(key)) yield key;
    yield* this.#added.keys();
  }

  markChanged(): void {
    this.#isChanged = true;
    this.#parent?.markChanged();
  }

  copyIfUnchanged(): unknown {
    return this.#isChanged ? undefined : copyStored(this.#codec, this.base);
  }

  /** Adds the changes to this container and those inside it, without changing the state. Throws InvalidValue. */
  collect(changes: Change[], path: readonly unknown[]): void {
    for (const [key, child] of [...this.#children]) if (this.#isUnchanged(key)) child.collect(changes, [...path, key]);
    if (this.kind === "array") this.#checkNoGaps();
    const replaced = [...this.#replaced].filter(([key, value]) => !isSameLeaf(value, memberOf(this.base, key)));
    let members: readonly Member[] = [...replaced, ...this.#added];
    if (members.length + this.#deleted.size === 0) return;
    if (this.#codec !== defaultCodec || !members.every(isPrimitiveMember))
      members = roundTripMembers(this.#codec, this.kind, members, () => this.path, path.length);
    changes.push({ path, deleted: [...this.#deleted], members, length: this.length, moves: NONE });
  }

  #checkNoGaps(): void {
    const isGap = (key: unknown): boolean => Number(key) < this.length && !this.has(key);
    let hasGap = [...this.#deleted].some(isGap);
    for (let index = (this.base as unknown[]).length; index < this.length && !hasGap; index += 1) hasGap = isGap(String(index));
    if (hasGap) throw new InvalidValue(hasGaps(this.path));
  }

  #isInPlace(key: unknown): boolean {
    return !this.#deleted.has(key) && hasMember(this.base, key);
  }

  #isUnchanged(key: unknown): boolean {
    return this.#isInPlace(key) && !this.#replaced.has(key);
  }
}
