/** Creates the drafts of one call of a user's function, and observes what the function does with them. */
import { types } from "node:util";
import type { Stopwatch } from "../../runtime/api/time-limit.js";
import { emptyLike } from "../values/capture.js";
import { type Change, NONE } from "../values/change.js";
import type { MachineCodec } from "../values/codec.js";
import { copyDateOrBytes, copyLeaf, isSameLeaf } from "../values/leaves.js";
import { unguarded } from "../values/read-only.js";
import { put } from "../values/state-tree.js";
import { entriesOf, keysOf, kindOf, type Meter, pathTo } from "../values/values.js";
import { saveBuiltIns } from "./built-ins.js";
import type { Draft, Purpose } from "./draft.js";
import { checkInheritedKeys } from "./inherited-keys.js";
import type { Pending } from "./pending-tree.js";
import { RecordCopies } from "./record-copies.js";
import { Placements } from "./stored-tree.js";
import { createDraft, draftOfView, pendingOf, proxyOf, type ViewScope } from "./views.js";
import { writeBack } from "./write-back.js";

export interface DraftOptions {
  readonly codec: MachineCodec;
  readonly purpose: Purpose;
  readonly pending?: Pending | null;
  readonly meter?: Meter;
  readonly stopwatch?: Stopwatch | undefined;
  /** After this many accesses, a query is *long*, and gets records without proxies. */
  readonly proxiedReads?: number;
  /** Whether a query gets the root's member with this key as it is stored. */
  readonly isLent?: ((key: unknown) => boolean) | undefined;
}

/** Completes the message of an error. */
const READ_ONLY = "a query cannot change the state: use a command, change a plainCopy, or call toSorted instead of sort";
export const READ_ONLY_RECORD = `each record of the state is read-only, because ${READ_ONLY}`;

export class DraftScope implements ViewScope {
  readonly root: object;
  readonly codec: MachineCodec;
  readonly purpose: Purpose;
  readonly pending: Pending | null;
  readonly meter: Meter | undefined;
  /** The error of an operation that the state does not support. */
  failure: Error | null = null;
  /** The draft whose proxy could not imitate its container, if any. The outcome of the call is then void. */
  unimitable: Draft | null = null;
  /** The proxy that the function received last. */
  latest: object | null = null;
  /** Whether the function may have received frozen records. */
  wasLong = false;
  readonly #isLent: ((key: unknown) => boolean) | undefined;
  readonly #stopwatch: Stopwatch | undefined;
  /** The containers of the state that the function gets as real copies, with everything in them. */
  readonly #copied: ReadonlySet<object> | null;
  #placements: Placements | null = null;
  #inheritedReads: Map<Draft, Set<string>> | null = null;
  /** For each copy that a query has received, a function that returns its path if it has changed. */
  #writeChecks: (() => string | null)[] | null = null;
  #records: RecordCopies | null = null;
  #restoreBuiltIns: (() => boolean) | null = null;
  /** Spares a scan the slower test for a proxy. */
  #latestReal: object | null = null;
  #state: object | null = null;
  /** It stays negative once it is, so that a value never has two views. */
  #proxiedReads: number;
  #closedBecause: string | null = null;
  #staysUsable: ((draft: object) => boolean) | undefined;
  /** The drafts of real copies, by copy. */
  readonly #copies: Map<unknown, Draft> | null;

  constructor(root: object, options: DraftOptions, copied: ReadonlySet<object> | null) {
    this.codec = options.codec;
    this.purpose = options.purpose;
    this.pending = options.pending ?? null;
    this.meter = options.meter;
    this.#stopwatch = options.stopwatch;
    this.#proxiedReads = options.proxiedReads ?? Number.POSITIVE_INFINITY;
    this.#isLent = options.isLent;
    this.#copied = copied;
    this.#copies = copied === null ? null : new Map();
    this.root = unguarded(root);
  }

  /** Created on first use, because making a real copy can exceed the time limit. */
  get state(): object {
    this.#state ??= this.view(this.root, null, undefined) as object;
    return this.#state;
  }

  get placements(): Placements {
    this.#placements ??= new Placements(this);
    return this.#placements;
  }

  view(stored: object, parent: Draft | null, key: unknown): object | undefined {
    const record = this.purpose === "query" && parent !== null ? this.#withoutProxy(stored, parent, key) : undefined;
    if (record !== undefined) return this.#real(record);
    const base = unguarded(stored);
    const kind = kindOf(base);
    if (kind === null && parent !== null) return this.purpose === "query" ? this.#real(this.#leaf(base, parent, key)) : undefined;
    if (this.#copies === null || !(this.#copied?.has(base) === true || this.#copies.has(parent?.view)))
      return proxyOf(kind ?? "object", base, this, parent, key);
    this.exposeBuiltIns();
    const copy = emptyLike(base);
    const draft = createDraft(copy, base, pendingOf(this, parent, key), this, parent, key);
    // This comes first, so that the members become copies too.
    this.#copies.set(copy, draft);
    for (const each of draft.keys()) put(copy, each, draft.get(each));
    if (this.purpose === "query") {
      const before = flatContents(copy);
      this.#checkLater(() => {
        const after = flatContents(copy);
        return after.length === before.length && after.every((each, index) => Object.is(each, before[index])) ? null : draft.path;
      });
    }
    return copy;
  }

  /** It ends with the call, because afterwards the state may have containers that are not frozen yet. */
  get isLong(): boolean {
    if (this.#proxiedReads >= 0 || this.#closedBecause !== null) return false;
    if (!this.wasLong) this.exposeBuiltIns();
    this.wasLong = true;
    return true;
  }

  #real(value: object): object {
    this.#latestReal = value;
    return value;
  }

  #withoutProxy(stored: object, parent: Draft, key: unknown): object | undefined {
    if (parent.parent === null && this.#closedBecause === null && this.#isLent?.(key) === true) return stored;
    if (!this.isLong) return undefined;
    if (parent.sharesValues) return stored;
    this.#records ??= new RecordCopies(this.codec);
    return this.#records.viewOf(stored);
  }

  #leaf(base: object, parent: Draft, key: unknown): object {
    const copy = copyDateOrBytes(base);
    if (copy === base) return copyLeaf(this.codec, base) as object;
    this.#checkLater(() => (isSameLeaf(copy, base) ? null : pathTo(parent.path, parent.kind, key)));
    return copy;
  }

  #checkLater(check: () => string | null): void {
    this.#writeChecks ??= [];
    this.#writeChecks.push(check);
  }

  /** Sets `failure` if a query has changed a copy, which no proxy could refuse. */
  checkCopies(): void {
    for (const check of this.#writeChecks ?? NONE) {
      const path = check();
      if (path !== null) this.failure ??= new TypeError(`${path} is read-only, because ${READ_ONLY}`);
    }
    if (this.#records?.areUnchanged === false) this.failure ??= new TypeError(READ_ONLY_RECORD);
  }

  readInherited(draft: Draft, key: string): void {
    if (this.purpose === "query") return;
    this.#inheritedReads ??= new Map();
    this.#inheritedReads.getOrInsertComputed(draft, () => new Set()).add(key);
  }

  exposeBuiltIns(): void {
    this.#restoreBuiltIns ??= saveBuiltIns();
  }

  /** Returns whether the function had modified them. */
  restoreBuiltIns(): boolean {
    return this.#restoreBuiltIns?.() ?? false;
  }

  handOut(view: object): object {
    if (view === this.#latestReal) return view;
    // Apart from the drafts of real copies, only a query has views that are not proxies.
    if (this.purpose === "query" ? types.isProxy(view) : this.#copies?.has(view) !== true) this.latest = view;
    return view;
  }

  draftOf(value: unknown): Draft | undefined {
    return this.#copies?.get(value) ?? draftOfView(value);
  }

  checkWrite(draft: Draft): void {
    if (this.purpose === "query") this.fail(new TypeError(`${draft.path} is read-only, because ${READ_ONLY}`));
  }

  fail(error: Error): never {
    this.failure ??= error;
    throw error;
  }

  count(draft: { readonly path: string }, accesses = 1): void {
    if (this.#closedBecause !== null && this.#staysUsable?.(draft) !== true)
      throw new TypeError(`${draft.path} was used ${this.#closedBecause}`);
    this.#proxiedReads -= accesses;
    this.#stopwatch?.check();
  }

  checkScan(): void {
    this.#stopwatch?.check();
  }

  /** Ends the use of the drafts. `reason` completes the error message "state.x was used". */
  close(reason: string, staysUsable?: (draft: object) => boolean): void {
    this.#staysUsable = staysUsable;
    this.#closedBecause = reason;
  }

  isAsStored(draft: Draft): boolean {
    return !draft.isChanged && draft.pending === null && this.#copies === null;
  }

  needsCopy(draft: Draft): never {
    this.unimitable ??= draft;
    throw new TypeError(`${draft.path} is a proxy, which cannot be used in this way: use plainCopy`);
  }

  /** Returns the changes, without changing the state. Throws InvalidValue. */
  changes(): Change[] {
    if (this.#copies !== null) for (const draft of this.#copies.values()) writeBack(draft);
    if (this.#inheritedReads !== null) checkInheritedKeys(this.#inheritedReads);
    const changes: Change[] = [];
    this.draftOf(this.state)?.collect(changes, []);
    return changes;
  }

  /** Throws InvalidValue unless the state remains a tree of ordinary containers. Call this after `changes`. */
  checkPlaced(): void {
    this.#placements?.check();
  }
}

function flatContents(container: object): unknown[] {
  return [keysOf(container).length, (container as unknown[]).length, ...entriesOf(container).flat()];
}
