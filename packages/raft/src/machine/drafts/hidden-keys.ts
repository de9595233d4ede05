/**
 * Decides when a function finds no inherited `constructor` or `__proto__` in the state. A strict machine never calls this file.
 *
 * Libraries compare these with `Object` and its prototype, and need the real ones. A word count or an index may instead be looking
 * up a caller's word, and must find nothing. A proxy sees the same read in both cases, but the source code differs: `a.constructor`
 * names the key, and `counts[word]` does not. The keys are hidden only from code that does not name them, with two exceptions:
 *
 * - Finding that code takes several microseconds, so `constructor` is hidden only if there is reason to expect a lookup.
 * - A library that has listed an object's keys may be inspecting it, as object-hash does. That needs more than a mention in a text.
 *
 * A function that reads such a key, and then sets it, modifies a built-in, or fails with "is not a function" or "is not
 * iterable", is called again with the key hidden. The guess can still be wrong in both directions:
 *
 * - Some lookups find the inherited value: in a real copy; of a word that comes from the state or a closure; and by a library
 *   such as lodash's `get`, in an object whose keys were listed, unless an argument is exactly that word.
 * - Some class checks find nothing: `a.constructor` in a file that was transformed, or that a deploy has overwritten, and
 *   object-hash's reads if it is bundled or an argument is exactly the word.
 */
import { readFileSync } from "node:fs";
import { isLibrary, siteOfCaller } from "../values/caller.js";
import { entriesOf, kindOf } from "../values/values.js";
import type { Draft } from "./draft.js";

export type Trap = (...args: never[]) => unknown;

/** Source code that names the key: after the position of a read, as in `a.constructor`, or before it, as in `"constructor" in a`. */
const NAMED_AFTER = /^(\??\.)?(\[\s*["'`])?(constructor|__proto__)\b/;
const NAMED_BEFORE = /\b(constructor|__proto__)["':]\s*$/;
const MENTIONED = /(?<![a-z])constructor(?![a-z])|__proto__/i;

type Excerpt = readonly [before: string, after: string];

const EXCERPT_LENGTH = "?.[ 'constructor']".length;
/** By site. The program's size bounds their number. */
const excerpts = new Map<string, Excerpt>();

/** Returns a few characters of source code on each side of a site. They are empty if the file cannot be read. */
function sourceAround(site: string): Excerpt {
  const known = excerpts.get(site);
  if (known !== undefined) return known;
  const [, file, line, column] = /^((?:file:|\/|\w:\\).*):(\d+):(\d+)$/.exec(site) ?? [];
  try {
    const source = file === undefined ? "" : readFileSync(file.startsWith("file:") ? new URL(file) : file, "utf8");
    const text = source.split(/\r\n?|[\n\u2028\u2029]/)[Number(line) - 1] ?? "";
    const at = Number(column) - 1;
    // Unlike a slice, a clone does not keep the whole file in memory.
    excerpts.set(site, structuredClone([text.slice(Math.max(0, at - EXCERPT_LENGTH), at), text.slice(at, at + EXCERPT_LENGTH)]));
  } catch (error) {
    // A shortage of descriptors passes, so the next read tries again.
    if (!/^E[MN]FILE$/.test((error as NodeJS.ErrnoException).code ?? "")) excerpts.set(site, ["", ""]);
  }
  return excerpts.get(site) ?? ["", ""];
}

/** Returns a function that warns on its first call. */
export function hiddenKeyWarning(): (key: string, site: string) => void {
  let hasWarned = false;
  return (key, site) => {
    if (hasWarned) return;
    hasWarned = true;
    // A built-in function has no position.
    const where = /:\d+$/.test(site) ? ` from the code at ${site}` : "";
    process.emitWarning(
      `a state machine hid the inherited key ${key}${where}, guessing that a caller chose the key. To stop guessing, keep such keys in a Map, and pass version and strict: true to defineMachine`,
      "QuorateWarning",
    );
  };
}

export function isAmbiguousKey(key: PropertyKey): key is string {
  return key === "constructor" || key === "__proto__";
}

function hasText(value: unknown, pattern: RegExp): boolean {
  if (typeof value === "string") return pattern.test(value);
  return kindOf(value) !== null && entriesOf(value as object).some((entry) => entry.some((each) => hasText(each, pattern)));
}

/** One instance serves all calls of a function on one state. */
export class HiddenKeys {
  /** A lookup is `possible` if a command could derive the word from a text, and `likely` if it is given the word or has misused it. */
  #lookup: "unexpected" | "possible" | "likely" = "unexpected";
  /** The drafts on which a read that may have been a lookup has found the real value. */
  readonly #read = new Set<Draft>();
  #hasStored = false;
  readonly #warn: (key: string, site: string) => void;

  constructor(args: unknown, warn: (key: string, site: string) => void) {
    this.#warn = warn;
    if (hasText(args, MENTIONED)) this.#lookup = hasText(args, /^(constructor|__proto__)$/i) ? "likely" : "possible";
  }

  /** Notes a read through a running proxy trap. Returns whether it must find nothing. */
  hides(draft: Draft, key: string, trap: Trap): boolean {
    if (this.#lookup !== "unexpected" || key === "__proto__") {
      const site = siteOfCaller(trap);
      const [before, after] = sourceAround(site);
      // If the file was transformed or has been replaced, its text matches nothing, and the read counts as a lookup.
      if (site.startsWith("node:") || NAMED_AFTER.test(after) || NAMED_BEFORE.test(before)) return false;
      if (this.#lookup === "likely" || !draft.wasListed || !isLibrary(site)) {
        this.#warn(key, site);
        return true;
      }
    }
    this.#read.add(draft);
    return false;
  }

  stored(draft: Draft): void {
    this.#hasStored ||= this.#read.has(draft);
  }

  /** Whether the last call's outcome is void. `hasMisused` means that it has failed as it would by treating `Object` as data. */
  needsAnotherCall(hasMisused: boolean): boolean {
    if (this.#lookup === "likely" || this.#read.size === 0 || !(hasMisused || this.#hasStored)) return false;
    this.#lookup = "likely";
    return true;
  }
}
