/** Collects the lookups that need a new survey. Every host responds to every survey, so surveys are shared, and spaced out. */
import type { Micros } from "../../../core/types.js";
import { type Timer, Timers } from "../../timers.js";
import { MAX_QUERIED } from "../../wire/host-notes.js";
import { listOf, type Root } from "../common/host-view.js";
import type { GroupRecord } from "../list/group-record.js";
import type { Scope } from "./group-surveys.js";

const PAUSE_MICROS = 10_000;

export class LookupQueue<Lookup extends { readonly record: GroupRecord }> {
  readonly #root: Root;
  readonly #startSurvey: (groups: Scope, lookups: readonly Lookup[]) => void;
  readonly #lookups = new Set<Lookup>();
  readonly #nextSurvey: Timer;
  #lastSurveyAt: Micros = Number.NEGATIVE_INFINITY;

  constructor(root: Root, startSurvey: (groups: Scope, lookups: readonly Lookup[]) => void) {
    this.#root = root;
    this.#startSurvey = startSurvey;
    this.#nextSurvey = new Timers(root.clock).create();
  }

  add(lookup: Lookup): void {
    this.#lookups.add(lookup);
    this.#schedule();
  }

  /** Call this whenever a survey starts, even one that did not come from this queue. The pause counts from it. */
  noteSurvey(): void {
    this.#lastSurveyAt = this.#root.clock.now();
  }

  /** Empties the queue, and returns the lookups that were in it. */
  cancel(): readonly Lookup[] {
    const lookups = [...this.#lookups];
    this.#lookups.clear();
    this.#nextSurvey.cancel();
    return lookups;
  }

  #schedule(): void {
    if (this.#nextSurvey.isPending || this.#lookups.size === 0 || listOf(this.#root) === "notStarted") return;
    this.#nextSurvey.startAt(Math.max(this.#lastSurveyAt + PAUSE_MICROS, this.#root.clock.now()), () => this.#startNext());
  }

  /** One request names at most `MAX_QUERIED` groups. The lookups of further groups stay for the next survey. */
  #startNext(): void {
    const groups = new Set<number>();
    for (const { record } of this.#lookups) if (groups.size < MAX_QUERIED) groups.add(record.group);
    const covered = [...this.#lookups].filter(({ record }) => groups.has(record.group));
    for (const lookup of covered) this.#lookups.delete(lookup);
    this.#startSurvey([...groups], covered);
    this.#schedule();
  }
}
