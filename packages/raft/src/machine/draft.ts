/**
 * Buffers a command's changes to one container of the state. The state itself changes only after the command has returned and
 * all its changes are known to be valid, so a rejected command leaves no trace. The cost depends on what the command touches,
 * not on the size of the state.
 */
import type { MachineCodec } from "./codec.js";
import { viewOf } from "./draft-views.js";
import { Overlay, type Overlays } from "./overlay.js";
import { writableLeaf } from "./read-only.js";
import { checkedMembers, decode, hasGaps, type Member } from "./round-trip.js";
import type { Change } from "./state-tree.js";
import { InvalidValue, isObject, type Kind, kindOf, pathTo } from "./values.js";

/** What the drafts of one command or query share. */
export interface DraftScope {
  readonly codec: MachineCodec;
  /** The changes of earlier commands that the state does not have yet. */
  readonly overlays?: Overlays;
  /** Called before every access. It may throw to end the use of the drafts. */
  readonly onAccess?: (draft: Draft) => void;
}

/** A change, and the container that it belongs to. */
export interface DraftChange extends Change {
  readonly container: object;
}

export class Draft {
  readonly kind: Kind;
  readonly base: object;
  /** What the command sees instead of `base`. */
  readonly view: unknown;
  readonly #scope: DraftScope;
  readonly #parent: Draft | null;
  readonly #key: unknown;
  readonly #overlay: Overlay;
  /** Drafts of the containers that are still in their original place. */
  #children: Map<unknown, Draft> | undefined;

  constructor(base: object, scope: DraftScope, parent: Draft | null = null, key?: unknown) {
    this.kind = kindOf(base) ?? "object";
    this.base = base;
    this.#scope = scope;
    this.#parent = parent;
    this.#key = key;
    this.#overlay = new Overlay(base, scope.overlays?.get(base));
    this.view = viewOf(this);
  }

  get path(): string {
    return this.#parent === null ? "state" : pathTo(this.#parent.path, this.#parent.kind, this.#key);
  }

  get #members(): Overlay {
    this.#scope.onAccess?.(this);
    return this.#overlay;
  }

  /** The length of an array. */
  get length(): number {
    return this.#overlay.length;
  }

  set length(length: number) {
    this.#overlay.length = length;
  }

  /** The size of a map or set. */
  get size(): number {
    return this.#members.size;
  }

  has(key: unknown): boolean {
    return this.#members.has(key);
  }

  get(key: unknown): unknown {
    const members = this.#members;
    if (!members.isUnchanged(key)) return members.get(key);
    const value = members.original(key);
    if (!isObject(value)) return value;
    if (kindOf(value) === null) {
      // Changes inside a leaf, such as a Date, cannot be tracked. The command gets a copy, which replaces the original.
      const { codec } = this.#scope;
      const [copy] = decode(codec, codec.encode([writableLeaf(value)])) as [unknown];
      members.set(key, copy);
      return copy;
    }
    this.#children ??= new Map();
    const child = this.#children.get(key) ?? new Draft(value, this.#scope, this, key);
    this.#children.set(key, child);
    return child.view;
  }

  set(key: unknown, value: unknown): void {
    const members = this.#members;
    if (isObject(value) && this.#children?.get(key)?.view === value) return;
    this.#children?.delete(key);
    members.set(key, value);
  }

  delete(key: unknown): boolean {
    this.#children?.delete(key);
    return this.#members.delete(key);
  }

  *keys(): Generator<unknown, undefined> {
    yield* this.#members.keys();
  }

  /** Returns the changes to this container and those inside it, without changing the state. Throws InvalidValue. */
  changes(): DraftChange[] {
    const changes: DraftChange[] = [];
    this.#collect(changes, []);
    return changes;
  }

  #collect(changes: DraftChange[], path: readonly unknown[]): void {
    if (this.#children !== undefined) for (const [key, child] of [...this.#children]) child.#collect(changes, [...path, key]);
    const { replaced, added, deleted, length } = this.#overlay;
    if ((replaced ?? added ?? deleted) === undefined) return;
    if (this.kind === "array") this.#checkNoGaps();
    const changed: Member[] = [];
    for (const member of replaced ?? []) if (!isSameLeaf(member[1], this.#overlay.original(member[0]))) changed.push(member);
    for (const member of added ?? []) changed.push(member);
    if (changed.length === 0 && deleted === undefined) return;
    const members = checkedMembers(this.#scope.codec, this.kind, changed, () => this.path, path.length);
    changes.push({ container: this.base, path, deleted: deleted === undefined ? [] : [...deleted], members, length });
  }

  #checkNoGaps(): void {
    const { deleted, originalLength } = this.#overlay;
    const isGap = (key: unknown): boolean => Number(key) < this.length && !this.has(key);
    let hasGap = [...(deleted ?? [])].some(isGap);
    for (let index = originalLength; index < this.length && !hasGap; index += 1) hasGap = isGap(String(index));
    if (hasGap) throw new InvalidValue(hasGaps(this.path));
  }
}

/** Detects a Date or bytes that a command has only read. Other leaves cannot be compared, because they may have private fields. */
function isSameLeaf(value: unknown, original: unknown): boolean {
  if (!isObject(value) || !isObject(original)) return false;
  const prototype = Reflect.getPrototypeOf(value);
  if (prototype !== Reflect.getPrototypeOf(writableLeaf(original))) return false;
  if (prototype === Date.prototype) return Object.is((value as Date).getTime(), (original as Date).getTime());
  const isBytes = prototype === Uint8Array.prototype || prototype === Buffer.prototype;
  return isBytes && Buffer.compare(value as Uint8Array, original as Uint8Array) === 0;
}
