/** What the drafts of one call of a user's function share. */

import { emptyLike } from "../values/capture.js";
import type { MachineCodec } from "../values/codec.js";
import type { Member } from "../values/round-trip.js";
import { put } from "../values/state-tree.js";
import { ArrayDraft } from "./array-draft.js";
import { saveBuiltIns } from "./built-ins.js";
import { Draft, type DraftChange } from "./draft.js";
import type { Overlays } from "./overlay.js";
import { draftOfView, proxyOf } from "./views.js";
import { writeBack } from "./write-back.js";

export interface DraftOptions {
  readonly codec: MachineCodec;
  /**
   * Every member runs a `replayed` command, and runs it again after a restart, possibly with another release. It must therefore
   * always see the same drafts, even where they differ from plain data.
   */
  readonly purpose: "replayed" | "command" | "query";
  /** The changes of earlier commands that the state does not have yet. */
  readonly overlays?: Overlays;
  /** Whether changes may contain moves. */
  readonly mayMove?: boolean;
  /**
   * Libraries compare `constructor` with `Object`, so they need the real one. A command that may be looking up this word on behalf of
   * its caller must find nothing instead.
   */
  readonly hidesConstructor?: () => boolean;
  /** Every access beyond this number throws, unless a query has changed something by then. */
  readonly maxAccesses?: number;
}

export class DraftScope {
  readonly codec: MachineCodec;
  readonly purpose: DraftOptions["purpose"];
  readonly overlays: Overlays | undefined;
  readonly mayMove: boolean;
  /** The members that the function has stored, by container. Filled by `changes`. */
  readonly placed: (readonly [Draft, readonly Member[]])[] | null;
  /** The draft whose proxy could not imitate its container, if any. The outcome of the call is then void. */
  unimitable: Draft | null = null;
  /** The proxy that the function received last. */
  latest: object | null = null;
  readonly #base: object;
  readonly #hidesConstructor: () => boolean;
  #restoreBuiltIns: (() => boolean) | null = null;
  #state: object | null = null;
  #accessesLeft: number;
  #closedBecause: string | null = null;
  /** The containers of the state that the function gets as real copies, with everything in them. */
  readonly #copied: ReadonlySet<object> | null;
  readonly #copies: Map<unknown, Draft> | null;

  constructor(root: object, options: DraftOptions, copied: ReadonlySet<object> | null = null) {
    this.codec = options.codec;
    this.purpose = options.purpose;
    this.overlays = options.overlays?.size === 0 ? undefined : options.overlays;
    this.mayMove = options.mayMove ?? false;
    this.#hidesConstructor = options.hidesConstructor ?? (() => options.purpose === "replayed");
    this.placed = options.purpose === "command" ? [] : null;
    this.#accessesLeft = options.maxAccesses ?? Number.POSITIVE_INFINITY;
    this.#copied = copied;
    this.#copies = copied === null ? null : new Map();
    this.#base = root;
  }

  /** Created on first use, because making a real copy can exceed `maxAccesses`. */
  get state(): object {
    this.#state ??= this.view(this.#base, null, undefined);
    return this.#state;
  }

  /** Creates what the function sees instead of a container of the state. */
  view(base: object, parent: Draft | null, key: unknown): object {
    if (this.#copies === null || !(this.#copied?.has(base) === true || this.#copies.has(parent?.view)))
      return proxyOf(base, this, parent, key);
    this.exposeBuiltIns();
    const copy = emptyLike(base);
    const draft = this.draft(copy, base, parent, key);
    // This comes first, so that the members become copies too.
    this.#copies.set(copy, draft);
    for (const each of draft.keys()) put(copy, each, draft.get(each));
    // Writes to a copy cannot be seen.
    if (!this.#copies.has(parent?.view)) this.wrote();
    return copy;
  }

  constructorOf(prototype: object | null): unknown {
    if (prototype === null || this.#hidesConstructor()) return undefined;
    this.exposeBuiltIns();
    return prototype.constructor;
  }

  /** Called before a command gets anything that leads to the built-in classes. */
  exposeBuiltIns(): void {
    if (this.purpose === "command") this.#restoreBuiltIns ??= saveBuiltIns();
  }

  /** Returns whether the command had modified them. */
  restoreBuiltIns(): boolean {
    return this.#restoreBuiltIns?.() ?? false;
  }

  draft(view: object, base: object, parent: Draft | null, key: unknown): Draft {
    const isMovable = Array.isArray(base) && this.purpose !== "replayed";
    return new (isMovable ? ArrayDraft : Draft)(view, base, this, parent, key);
  }

  handOut(view: object): object {
    if (this.#copies?.has(view) !== true) this.latest = view;
    return view;
  }

  draftOf(value: unknown): Draft | undefined {
    return this.#copies?.get(value) ?? draftOfView(value);
  }

  /** Called when the function changes a draft. */
  wrote(): void {
    if (this.purpose === "query" && this.#closedBecause === null && !this.isExhausted) this.removeLimit();
  }

  removeLimit(): void {
    this.#accessesLeft = Number.POSITIVE_INFINITY;
  }

  /** Called before every access to a draft. */
  count(draft: { readonly path: string }, accesses = 1): void {
    this.#accessesLeft -= accesses;
    if (this.#accessesLeft < 0) throw new TypeError(`${draft.path} was used ${this.#closedBecause ?? "too often for a draft"}`);
  }

  get isExhausted(): boolean {
    return this.#accessesLeft < 0;
  }

  /** Ends the use of the drafts. `reason` completes the error message "state.x was used". */
  close(reason: string): void {
    this.#accessesLeft = 0;
    this.#closedBecause = reason;
  }

  /** Whether everything that the function could see of a draft is still as it is in the state. */
  isAsStored(draft: Draft): boolean {
    return !draft.isChanged && this.overlays === undefined && this.#copies === null;
  }

  /** Aborts the call, so that it is repeated with a real copy of the draft. */
  needsCopy(draft: Draft): never {
    this.unimitable ??= draft;
    throw new TypeError(`${draft.path} is a proxy, which cannot be used in this way: use plainCopy`);
  }

  /** Returns the changes, without changing the state. Throws InvalidValue. */
  changes(): DraftChange[] {
    for (const draft of this.#copies?.values() ?? []) writeBack(draft);
    const changes: DraftChange[] = [];
    this.draftOf(this.state)?.collect(changes, []);
    return changes;
  }
}
