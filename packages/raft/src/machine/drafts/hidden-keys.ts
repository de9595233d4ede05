/**
 * Decides on which objects a repeated call finds no inherited `constructor` or `__proto__`.
 *
 * Libraries compare these with `Object` and its prototype, so a function first gets the real ones. A word count or an index may
 * instead be looking up a caller's word, and must find nothing. Hiding the key from a library would let a duplicate pass its check,
 * so it is hidden on an object only with evidence:
 *
 * 1. The function has read the key on that object, and then stored garbage under it, such as the result of `Object + 1`.
 * 2. It has added the key in a *trial*, which is one call that hides the key everywhere. A check of the object's class fails in the
 *    trial, and so leads away from that write. A trial follows a call that has read the key and then failed or added it. As
 *    `ids[word] ??= next` does neither, one also follows if the word is in a command's arguments, and was read outside a library.
 * 3. A query, or a command with the word in its arguments, has evidently misused an inherited value, and only one object can be its
 *    source. Objects whose keys it has listed are ruled out, because a library that compares or copies an object lists them.
 */
import { fileOfCaller, isLibrary } from "../values/caller.js";
import { entriesOf, kindOf } from "../values/values.js";
import type { Draft } from "./draft.js";

/** By rule 3, each call may reveal only one more object. */
const MAX_GUESSES = 8;

/** How a call has failed. A `misuse` is a modified built-in, or a TypeError from treating `Object` as a list or a record. */
export type Failure = "misuse" | "TypeError" | null;

export type Trap = (...args: never[]) => unknown;

export function isAmbiguousKey(key: PropertyKey): boolean {
  return key === "constructor" || key === "__proto__";
}

/** Whether a command could derive such a key from this value, for example by splitting a text into words. */
function mentionsAmbiguousKey(value: unknown): boolean {
  if (typeof value === "string") return /(?<![a-z])constructor(?![a-z])|__proto__/i.test(value);
  return kindOf(value) !== null && entriesOf(value as object).some((entry) => entry.some(mentionsAmbiguousKey));
}

/** One instance serves all calls of a function on one state. */
export class HiddenKeys {
  /** By base, because each call has new drafts. */
  readonly #hidden = new Set<object>();
  #trial: "possible" | "running" | "over" = "possible";
  #guesses = 0;
  readonly #isQuery: boolean;
  readonly #isMentioned: boolean;
  #mayHaveLookedUp = false;
  /** The drafts on which this call has read such a key while it was not hidden. */
  readonly #read = new Set<Draft>();
  /** What this call has then stored under the key, by base. */
  readonly #stored = new Map<object, unknown>();

  /** `args` are the arguments of a command, or undefined for a query. */
  constructor(args: unknown) {
    this.#isQuery = args === undefined;
    this.#isMentioned = mentionsAmbiguousKey(args);
  }

  /** Notes a read through a running proxy trap. Returns whether it must find nothing. */
  hides(draft: Draft, trap: Trap): boolean {
    if (this.#hidden.has(draft.base)) return true;
    this.#read.add(draft);
    this.#mayHaveLookedUp ||= this.#isMentioned && draft.kind === "object" && !isLibrary(fileOfCaller(trap));
    return this.#trial === "running";
  }

  stored(draft: Draft, value: unknown): void {
    if (this.#read.has(draft) || this.#hidden.has(draft.base)) this.#stored.set(draft.base, value);
  }

  /** Whether the last call's outcome is void. */
  needsAnotherCall(failure: Failure): boolean {
    if (this.#read.size === 0 && this.#trial !== "running") return false;
    const [read, before] = [[...this.#read], this.#hidden.size];
    // Garbage under a key that was already hidden comes from a lookup in another object, such as a table of weights.
    const isMisuse =
      failure === "misuse" || [...this.#stored].some(([base, value]) => this.#hidden.has(base) && isGarbage(value));
    for (const [base, value] of this.#stored) if (this.#trial === "running" || isGarbage(value)) this.#hidden.add(base);
    if (this.#trial === "running") {
      this.#trial = "over";
      return read.some(({ base }) => !this.#hidden.has(base));
    }
    const suspects = read.filter(({ kind, wasListed }) => kind === "object" && !wasListed);
    if (isMisuse && suspects.length === 1 && this.#guesses < MAX_GUESSES && (this.#isQuery || this.#isMentioned)) {
      this.#guesses += 1;
      this.#hidden.add((suspects[0] as Draft).base);
    }
    if (this.#trial === "over" || !(failure !== null || this.#stored.size > 0 || this.#mayHaveLookedUp))
      return this.#hidden.size > before;
    this.#trial = "running";
    return true;
  }

  startCall(): void {
    this.#read.clear();
    this.#stored.clear();
  }
}

/** Whether a value looks like the result of arithmetic on `Object` or its prototype. */
function isGarbage(value: unknown): boolean {
  return Number.isNaN(value) || (typeof value === "string" && /\[native code\]|\[object Object\]/.test(value));
}
