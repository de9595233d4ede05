/**
 * Decides on which objects a repeated call finds no inherited `constructor` or `__proto__`.
 *
 * Libraries compare these with `Object` and its prototype, so a function first gets the real ones. A word count or an index may
 * instead be looking up a caller's word, and must find nothing. Only what the function does next can tell the two apart.
 */
import type { Draft } from "./draft.js";

export function isAmbiguousKey(key: PropertyKey): boolean {
  return key === "constructor" || key === "__proto__";
}

/** One instance serves all calls of a function on one state. Objects are identified by their bases. */
export class HiddenKeys {
  readonly #hidden = new Set<object>();
  /** Those of the hidden objects that a library may have been examining. */
  readonly #doubtful: object[] = [];
  /** The objects on which earlier calls read such a key. */
  readonly #readEarlier = new Set<object>();
  /** The drafts on which this call has read such a key, most recent last, and the objects to which it has added one. */
  readonly #read = new Set<Draft>();
  readonly #written = new Set<object>();
  /** The objects on which this call has read such a key, and then added it. */
  readonly #misread: object[] = [];

  hides(draft: Draft): boolean {
    return this.#hidden.has(draft.base);
  }

  read(draft: Draft): void {
    this.#read.delete(draft);
    this.#read.add(draft);
  }

  added(draft: Draft): void {
    this.#written.add(draft.base);
    if (this.#read.has(draft)) this.#misread.push(draft.base);
  }

  /** Hides the keys that the last call has evidently looked up. Returns whether there are any. */
  hideWritten(): boolean {
    for (const base of this.#misread) this.#hidden.add(base);
    return this.#misread.length > 0;
  }

  /**
   * Hides the keys that may have caused the last call's failure, and returns whether there are any. A TypeError follows its cause
   * closely, whereas a call goes on after it has modified a built-in. Objects that an earlier call has reached are left out, so a
   * function with a bug of its own is not called once for each object.
   */
  hideSuspects(failure: "TypeError" | "pollution"): boolean {
    const read = [...this.#read].filter(({ base }) => !this.#readEarlier.has(base));
    // A library that compares or copies an object lists its keys, and a lookup does not.
    const unlisted = read.filter(({ wasListed }) => !wasListed);
    const suspects = unlisted.length > 0 ? unlisted.slice(failure === "TypeError" ? -1 : 0) : read.slice(-1);
    for (const { base, wasListed } of suspects) {
      this.#hidden.add(base);
      if (wasListed) this.#doubtful.push(base);
    }
    if (suspects.length > 0) for (const { base } of read) this.#readEarlier.add(base);
    return suspects.length > 0;
  }

  /**
   * Whether the last call may have misled a library. Hiding `constructor` makes equal records differ, so a duplicate check that
   * threw a TypeError would pass. Only adding the key proves that it was looked up.
   */
  get mayHaveMisled(): boolean {
    return this.#doubtful.some((base) => !this.#written.has(base));
  }

  startCall(): void {
    this.#read.clear();
    this.#written.clear();
    this.#misread.length = 0;
  }
}
