/** What the drafts of one call of a user's function share. */
import { ArrayDraft } from "./array-draft.js";
import { emptyLike } from "./capture.js";
import type { MachineCodec } from "./codec.js";
import { Draft, type DraftChange } from "./draft.js";
import { draftOfView, proxyOf } from "./draft-views.js";
import { ConstructorReads } from "./inherited.js";
import type { Overlays } from "./overlay.js";
import type { Member } from "./round-trip.js";
import { put } from "./state-tree.js";
import { isObject } from "./values.js";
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
  /** Every access beyond this number throws. */
  readonly maxAccesses?: number;
}

export class DraftScope {
  readonly codec: MachineCodec;
  readonly purpose: DraftOptions["purpose"];
  readonly overlays: Overlays | undefined;
  readonly mayMove: boolean;
  readonly constructors: ConstructorReads;
  /** The members that the function has stored, by container. Filled by `changes`. */
  readonly placed: (readonly [Draft, readonly Member[]])[] | null;
  /** The draft whose proxy could not imitate its container, if any. The outcome of the call is then void. */
  unimitable: Draft | null = null;
  /** The view that the function received last, unless it is one of `#copies`. */
  latest: object | null = null;
  readonly #base: object;
  #root: Draft | null = null;
  #hasUntrackedCopies = false;
  #accessesLeft: number;
  #closedBecause: string | null = null;
  /** The containers of the state that the function gets as real copies, with everything in them. */
  readonly #copied: ReadonlySet<object> | null;
  readonly #copies: Map<unknown, Draft> | null;

  constructor(root: object, options: DraftOptions, constructors: ConstructorReads, copied: ReadonlySet<object> | null) {
    this.codec = options.codec;
    this.purpose = options.purpose;
    this.overlays = options.overlays?.size === 0 ? undefined : options.overlays;
    this.mayMove = options.mayMove ?? false;
    this.constructors = constructors;
    this.placed = options.purpose === "command" ? [] : null;
    this.#accessesLeft = options.maxAccesses ?? Number.POSITIVE_INFINITY;
    this.#copied = copied;
    this.#copies = copied === null ? null : new Map();
    this.#base = root;
  }

  /** Created on first use, because making a real copy can exceed `maxAccesses`. */
  get root(): Draft {
    this.#root ??= this.draftOf(this.view(this.#base, null, undefined)) as Draft;
    return this.#root;
  }

  static replayed(root: object, codec: MachineCodec): DraftScope {
    return new DraftScope(root, { codec, purpose: "replayed" }, new ConstructorReads("hidden"), null);
  }

  /** Creates what the function sees instead of a container of the state. */
  view(base: object, parent: Draft | null, key: unknown): object {
    if (this.#copies === null || !(this.#copied?.has(base) === true || this.#copies.has(parent?.view)))
      return proxyOf(base, this, parent, key);
    const copy = emptyLike(base);
    const draft = this.draft(copy, base, parent, key);
    // This comes first, so that the members become copies too.
    this.#copies.set(copy, draft);
    for (const each of draft.keys()) put(copy, each, draft.get(each));
    return copy;
  }

  /** Like `view`, for scans. A query's changes need no tracking, so it gets a copy of a flat record, which is faster than a proxy. */
  element(base: object, parent: Draft, key: unknown): object {
    if (this.purpose !== "query" || this.#copies !== null || !isFlatRecord(base)) return this.view(base, parent, key);
    this.#hasUntrackedCopies = true;
    return { ...base };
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

  /** Called before every access to a draft. */
  count(draft: { readonly path: string }): void {
    this.#accessesLeft -= 1;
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
    return !draft.isChanged && this.overlays === undefined && this.#copies === null && !this.#hasUntrackedCopies;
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
    this.root.collect(changes, []);
    return changes;
  }
}

function isFlatRecord(container: object): boolean {
  if (Object.getPrototypeOf(container) !== Object.prototype) return false;
  for (const key in container) if (isObject((container as Record<string, unknown>)[key])) return false;
  return true;
}
