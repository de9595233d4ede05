/**
 * The entries that a leader has computed but not applied, and the state as it will be after them. A pipeline starts when the whole
 * log is applied, and lasts for as long as each batch begins before the previous one has been applied.
 *
 * An overlay belongs to one container as it was when the overlay was created. Applying an entry changes or replaces containers, so
 * all overlays are then discarded, and rebuilt from the remaining entries before the next command runs.
 *
 * A rebuild follows the paths of the remaining changes, and can happen between any two commands, even within a batch.
 */
import { invariant } from "../../core/invariants.js";
import { addToOverlays, type Overlays } from "../drafts/overlay.js";
import { shiftOf } from "../values/arrays.js";
import type { Change } from "../values/change.js";
import type { Applied } from "./applied.js";
import type { Link, Step } from "./entries.js";
import { StagedBacklog } from "./staged-backlog.js";

interface Unapplied {
  readonly stamp: number;
  readonly changes: readonly Change[];
  readonly steps: readonly Step[];
  /** Estimates the cost of rebuilding its overlays: the entry's bytes, plus the elements of the arrays that it rearranges. */
  weight: number;
}

/** Rebuilding this much takes some milliseconds. Beyond it, commands wait until entries have been applied. */
const MAX_WEIGHT = 1024 * 1024;
/** Rebuilding this much costs less than appending a batch. */
const NEGLIGIBLE_WEIGHT = 8 * 1024;
/**
 * A larger rebuild waits until the entries that were applied since the last one have this fraction of its weight. Many tiny batches
 * would otherwise take quadratic time. Under a steady load, a command waits for at most the same fraction of a round trip.
 */
const REBUILD_FRACTION = 1 / 12;

export class Pipeline {
  /** The link of the next entry. */
  link: Link;
  /** These two are valid from `catchUp` until an entry is added or applied. */
  overlays: Overlays = new Map();
  staged: StagedBacklog;
  readonly #applied: Applied;
  readonly #discardedBefore: number;
  /** Their stamps are consecutive. */
  readonly #entries: Unapplied[] = [];
  /** The base of the first entry. */
  #base: number;
  /** How many of the entries the overlays include. */
  #included = 0;
  #weight = 0;
  /** The weight that has been applied since the overlays were built. */
  #appliedWeight = 0;

  constructor(applied: Applied, firstStamp: number) {
    this.#applied = applied;
    this.#discardedBefore = applied.discarded;
    this.#base = applied.header.stamp;
    this.link = { base: this.#base, stamp: firstStamp };
    this.staged = new StagedBacklog(applied);
  }

  get isApplied(): boolean {
    return this.#applied.header.stamp === this.link.base;
  }

  /** Whether it is worth computing further entries now. Once an entry has been discarded, all later ones would be too. */
  mayGrow(): boolean {
    this.#dropApplied();
    if (this.#applied.discarded !== this.#discardedBefore || this.#weight > MAX_WEIGHT) return false;
    return this.#appliedWeight === 0 || this.#appliedWeight >= (this.#weight - NEGLIGIBLE_WEIGHT) * REBUILD_FRACTION;
  }

  /** Makes a command of the next entry visible to later ones. Nothing may modify the changes or their values afterwards. */
  stage(changes: readonly Change[], steps: readonly Step[]): void {
    let weight = 0;
    for (const change of changes) if ((change.moves?.length ?? 0) > 0 && shiftOf(change) === 0) weight += change.length;
    this.#entries.push({ stamp: this.link.stamp, changes, steps, weight });
    this.#weight += weight;
  }

  /** Ends the entry that was encoded with `link`. */
  seal(entry: Uint8Array): Uint8Array {
    const { stamp } = this.link;
    const last = this.#entries.at(-1);
    if (last?.stamp === stamp) last.weight += entry.length;
    else this.#entries.push({ stamp, changes: [], steps: [], weight: entry.length });
    this.#weight += entry.length;
    this.link = { base: stamp, stamp: stamp + 1 };
    return entry;
  }

  /** Makes `overlays` and `staged` hold exactly the effects that the applied state lacks. */
  catchUp(): void {
    this.#dropApplied();
    this.#appliedWeight = 0;
    for (; this.#included < this.#entries.length; this.#included += 1) {
      const { stamp, changes, steps } = this.#entries[this.#included] as Unapplied;
      for (const change of changes) addToOverlays(this.overlays, this.#applied.tree.draftBase, change);
      this.staged.record(steps, stamp);
    }
  }

  #dropApplied(): void {
    const { stamp } = this.#applied.header;
    if (stamp === this.#base) return;
    const count = this.#entries.findLastIndex((each) => each.stamp === stamp) + 1;
    if (this.#entries[count - 1]?.stamp !== stamp)
      invariant(false, "only a pipeline's own entries change its base", `stamp ${stamp} after ${this.#base}`);
    for (const { weight } of this.#entries.splice(0, count)) {
      this.#weight -= weight;
      this.#appliedWeight += weight;
    }
    this.#base = stamp;
    this.#included = 0;
    this.overlays = new Map();
    this.staged = new StagedBacklog(this.#applied);
  }
}
