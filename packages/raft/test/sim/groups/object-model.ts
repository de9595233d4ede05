/**
 * Compares one object with a model in which it is a machine of its own. Each of its commands sends a `Change` to an inbox, so the inbox
 * has the object's whole journal, even across `destroy`. The model replays that journal. Every call must then fit a *position* in it, and
 * the positions must respect real time, which makes the history linearizable.
 */
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import type { Appended, Span } from "./object-history.js";

export const KEY_MS = 10_000;
/** Both the key clock and the date are rounded to milliseconds. */
const ROUNDING_MS = 2;
const TIMER_SUFFIX = "+";

/** A timer to set. One that closes the object replaces any other that does. */
export interface Later {
  readonly command: "append" | "close";
  readonly delayMs: number;
}

export interface Change {
  readonly command: "append" | "close";
  readonly item: string;
  readonly later: Later | null;
  readonly at: number;
  readonly result: Appended;
}

/** Null while the object is missing. */
type Items = readonly string[] | null;

interface Observation {
  readonly span: Span;
  readonly what: string;
  /** Whether the call can have taken effect after this many changes. Those up to `bound` had happened before the call. */
  readonly fits: (position: number, bound: number) => boolean;
}

export function itemOfTimer(item: string): string {
  return item + TIMER_SUFFIX;
}

export function resultOf(items: readonly string[]): Appended {
  return { first: items[0] ?? "", position: items.length };
}

export class ObjectModel {
  readonly reached = new Set<"expired" | "destroyedAndRecreated" | "keyExpired">();
  readonly #name: string;
  /** How often a command may run, by its item. One with a key runs again once that has expired. */
  readonly #runs = new Map<string, "never" | "once" | "keyed">();
  readonly #observations: Observation[] = [];
  #journal: readonly Change[] = [];
  /** By position. */
  readonly #states: Items[] = [null];
  /** An object with a group of its own exists before its first command has run, and stays in `list` after `destroy`. */
  #isGrouped = false;

  constructor(name: string) {
    this.#name = name;
  }

  /** Call this before each attempt of a command. */
  sent({ start }: Span, item: string, isKeyed: boolean): void {
    if (this.#runs.has(item)) return;
    this.#runs.set(item, isKeyed ? "keyed" : "once");
    this.#observe({ start, end: Number.POSITIVE_INFINITY }, `the first call of ${item}`, (_position, bound) =>
      this.#journal.slice(0, bound).every((change) => change.item !== item),
    );
  }

  refused(item: string): void {
    this.#runs.set(item, "never");
  }

  acknowledged(span: Span, item: string, result: Appended): void {
    this.#observe(span, `the result ${JSON.stringify(result)} of ${item}`, (position) =>
      isDeepStrictEqual(this.#journal.slice(0, position).findLast((change) => change.item === item)?.result, result),
    );
  }

  read(span: Span, items: Items): void {
    this.#observe(span, `the read of ${JSON.stringify(items)}`, (position) => this.#shows(position, items));
  }

  listed(span: Span, isListed: boolean): void {
    this.#observe(
      span,
      isListed ? "its presence in a list" : "its absence from a list",
      (position) => (isListed && this.#isGrouped) || isListed === (this.#states[position] !== null),
    );
  }

  /** `span` is that of the first result. All must be states of one object, in order, and not of its successor. */
  watched(span: Span, results: readonly Items[]): void {
    this.#observe(span, "a watch", (position) => {
      const end = this.#states.indexOf(null, position + 1);
      let shown = 0;
      for (let each = position; each < (end === -1 ? this.#states.length : end); each += 1)
        if (shown < results.length && this.#shows(each, results[shown] ?? null)) shown += 1;
      return shown === results.length && this.#shows(position, results[0] ?? null);
    });
  }

  /** Call it once no timer or event is pending. Throws if the object has behaved unlike the model. */
  verify(journal: readonly Change[], final: Items, isGrouped: boolean): void {
    [this.#journal, this.#isGrouped] = [journal, isGrouped];
    this.#replay();
    this.#require(this.#shows(journal.length, final), `the final state ${JSON.stringify(final)} is wrong`);
    // The earliest position that fits leaves the most choices to the later calls.
    const placed: { readonly end: number; readonly position: number }[] = [];
    for (const { span, what, fits } of this.#observations.toSorted((a, b) => a.span.start - b.span.start)) {
      const bound = Math.max(0, ...placed.filter(({ end }) => end < span.start).map(({ position }) => position));
      const position = this.#states.findIndex((_, each) => each >= bound && fits(each, bound));
      this.#require(position !== -1, `${what} fits no position from ${bound} on`);
      placed.push({ end: span.end, position });
    }
  }

  #replay(): void {
    let timers: { readonly command: Later["command"]; readonly item: string; readonly dueAt: number }[] = [];
    for (const [index, { command, item, later, at, result }] of this.#journal.entries()) {
      if (item.endsWith(TIMER_SUFFIX)) {
        const timer = timers.find((each) => each.item === item && each.dueAt <= at);
        this.#require(timer !== undefined, `the timer ${item} has fired, but was not due`);
        timers = timers.filter((each) => each !== timer);
        if (command === "close") this.reached.add("expired");
      } else this.#checkMayRun(index);
      const before = this.#states[index] ?? [];
      if (index > 0 && before.length === 0) this.reached.add("destroyedAndRecreated");
      const items = command === "close" ? before : [...before, item];
      this.#require(isDeepStrictEqual(result, resultOf(items)), `${item} has run on another state, at ${index + 1}`);
      this.#states.push(command === "close" ? null : items);
      if (command === "close") timers = [];
      if (later?.command === "close") timers = timers.filter((each) => each.command !== "close");
      if (later !== null) timers.push({ command: later.command, item: itemOfTimer(item), dueAt: at + later.delayMs });
    }
    this.#require(timers.length === 0, `the timer ${timers[0]?.item} has never fired`);
  }

  #checkMayRun(index: number): void {
    const { item, at } = this.#journal[index] as Change;
    const runs = this.#runs.get(item) ?? "never";
    this.#require(runs !== "never", `${item} has run, although it was refused or never sent`);
    const earlier = this.#journal.slice(0, index).findLast((change) => change.item === item);
    if (earlier === undefined) return;
    this.#require(runs === "keyed" && at - earlier.at >= KEY_MS - ROUNDING_MS, `${item} was applied twice`);
    this.reached.add("keyExpired");
  }

  #shows(position: number, items: Items): boolean {
    return isDeepStrictEqual(this.#states[position], items) || (this.#isGrouped && position === 0 && items?.length === 0);
  }

  #observe(span: Span, what: string, fits: Observation["fits"]): void {
    this.#observations.push({ span, what, fits });
  }

  #require(condition: boolean, problem: string): void {
    if (!condition)
      assert.fail(
        `${this.#name}: ${problem}. Its journal: ${this.#journal.map(({ command, item }) => `${command} ${item}`).join(", ")}`,
      );
  }
}
