/**
 * Decides where a repeated call finds no inherited `constructor` or `__proto__` on an object.
 *
 * Libraries compare these with `Object` and its prototype, so a function first gets the real ones. A word count or an index may
 * instead be looking up a caller's word, and must find nothing. Hiding the key from a library would let a duplicate pass its check,
 * so it is hidden only with evidence.
 *
 * If the word is in a command's arguments, a *probe* calls the command with another spelling of it. Code that looks up that spelling
 * is using the caller's word, whereas a check of a class still reads the real key. The key is then hidden from that code alone.
 *
 * A word can also come from the state or from a closure. It is then hidden on an object in three cases:
 *
 * 1. The function has read the key on that object, and then stored garbage under it, such as the result of `Object + 1`.
 * 2. It has added the key in a *trial*, which is one call that hides the key everywhere. A check of the object's class fails in the
 *    trial, and so leads away from that write. A trial follows a call that has read the key and then failed or added it.
 * 3. A query has evidently misused an inherited value, and only one object can be its source. Objects whose keys it has listed are
 *    ruled out, because a library that compares or copies an object lists them.
 */
import { isLibrary, siteOfCaller } from "../values/caller.js";
import { emptyLike } from "../values/capture.js";
import { put } from "../values/state-tree.js";
import { entriesOf, kindOf } from "../values/values.js";
import type { Draft } from "./draft.js";

/** By rule 3, each call may reveal only one more object. */
const MAX_GUESSES = 8;
/** A command could derive a key from any text that matches, for example by splitting it into words. */
const WORDS = /(?<![a-z])constructor(?![a-z])|__proto__/gi;

/** How a call has failed. A `misuse` is a modified built-in, or a TypeError from treating `Object` as a list or a record. */
export type Failure = "misuse" | "TypeError" | null;

export type Trap = (...args: never[]) => unknown;

type Stage = "possible" | "running" | "over";

export function isAmbiguousKey(key: PropertyKey): boolean {
  return key === "constructor" || key === "__proto__" || isRespelledKey(key);
}

function isRespelledKey(key: PropertyKey): boolean {
  return key === "canstructor" || key === "__prato__";
}

function mentionsWord(value: unknown): boolean {
  if (typeof value === "string") return value.search(WORDS) >= 0;
  return kindOf(value) !== null && entriesOf(value as object).some((entry) => entry.some(mentionsWord));
}

/** Replaces one vowel with another, so that a word still passes the command's validation. */
function respelled(value: unknown): unknown {
  if (typeof value === "string")
    return value.replaceAll(WORDS, (word) => word.replace(/o/i, (vowel) => (vowel === "o" ? "a" : "A")));
  if (kindOf(value) === null) return value;
  const copy = emptyLike(value as object);
  for (const [key, member] of entriesOf(value as object)) put(copy, respelled(key), respelled(member));
  return copy;
}

/** One instance serves all calls of a function on one state. */
export class HiddenKeys {
  /** The positions in the source code at which the probe has looked up its word. */
  readonly #lookups = new Set<string>();
  /** By base, because each call has new drafts. */
  readonly #hidden = new Set<object>();
  #probe: Stage;
  #trial: Stage = "possible";
  #guessesLeft: number;
  #wasReadOutsideLibrary = false;
  /** The drafts on which this call has read such a key while it was not hidden. */
  readonly #read = new Set<Draft>();
  /** What this call has then stored under the key, by base. */
  readonly #stored = new Map<object, unknown>();

  /** `args` are the arguments of a command, or undefined for a query. */
  constructor(args: unknown) {
    this.#guessesLeft = args === undefined ? MAX_GUESSES : 0;
    this.#probe = mentionsWord(args) ? "possible" : "over";
  }

  /** The arguments for the next call. */
  adjusted(args: unknown[]): unknown[] {
    return this.#probe === "running" ? (respelled(args) as unknown[]) : args;
  }

  /** Notes a read through a running proxy trap. Returns whether it must find nothing. */
  hides(draft: Draft, key: PropertyKey, trap: Trap): boolean {
    if (isRespelledKey(key)) {
      if (this.#probe === "running") this.#lookups.add(siteOfCaller(trap));
      return true;
    }
    if (this.#hidden.has(draft.base) || (this.#lookups.size > 0 && this.#lookups.has(siteOfCaller(trap)))) return true;
    this.#read.add(draft);
    this.#wasReadOutsideLibrary ||= this.#probe === "possible" && !isLibrary(siteOfCaller(trap));
    return this.#trial === "running";
  }

  stored(draft: Draft, value: unknown): void {
    if (this.#read.has(draft) || this.#hidden.has(draft.base)) this.#stored.set(draft.base, value);
  }

  /** Whether the last call's outcome is void. */
  needsAnotherCall(failure: Failure): boolean {
    if (this.#probe === "running") {
      this.#probe = "over";
      return true;
    }
    if (this.#read.size === 0 && this.#trial !== "running") return false;
    const [read, before] = [[...this.#read], this.#hidden.size];
    const suspects = read.filter(({ wasListed }) => !wasListed);
    const isSuspicious = failure !== null || this.#stored.size > 0;
    if (this.#probe === "possible" && (isSuspicious || suspects.length > 0 || this.#wasReadOutsideLibrary)) {
      this.#probe = "running";
      return true;
    }
    for (const [base, value] of this.#stored) if (this.#trial === "running" || isGarbage(value)) this.#hidden.add(base);
    if (this.#trial === "running") {
      this.#trial = "over";
      return read.some(({ base }) => !this.#hidden.has(base));
    }
    if (failure === "misuse" && suspects.length === 1 && this.#guessesLeft > 0) {
      this.#guessesLeft -= 1;
      this.#hidden.add((suspects[0] as Draft).base);
    }
    if (this.#trial === "over" || !isSuspicious) return this.#hidden.size > before;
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
