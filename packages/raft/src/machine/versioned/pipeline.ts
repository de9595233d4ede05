/**
 * The entries that a leader has computed but not applied, and the state as it will be after them. A pipeline starts when the whole
 * log is applied, and lasts for as long as each batch begins before the previous one has been applied. Dropping it is the only rollback.
 */
import { invariant } from "../../core/invariants.js";
import { PendingTree, viewOf } from "../drafts/pending-tree.js";
import { copyStored } from "../drafts/plain-copy.js";
import type { Change } from "../values/change.js";
import type { Applied } from "./applied.js";
import type { Link, Step } from "./entries.js";
import { StagedBacklog } from "./staged-backlog.js";

/** Limits the memory of the pending tree. Beyond it, commands wait until entries have been applied. */
const MAX_BYTES = 1024 * 1024;

export class Pipeline {
  /** The link of the next entry. */
  link: Link;
  /** These two are valid from `catchUp` until an entry is applied. */
  readonly pending = new PendingTree();
  readonly staged: StagedBacklog;
  readonly #applied: Applied;
  readonly #discardedBefore: number;
  /** The lengths of the unapplied entries, whose stamps are consecutive. */
  readonly #lengths: number[] = [];
  /** The base of the first entry. */
  #base: number;
  #bytes = 0;
  /** The bytes that have been applied since the last sweep. */
  #expiredBytes = 0;
  #isOpen = false;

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
    this.catchUp();
    return this.#applied.discarded === this.#discardedBefore && this.#bytes <= MAX_BYTES;
  }

  /** Makes a command of the next entry visible to later ones. Nothing may modify the changes or their values afterwards. */
  stage(changes: readonly Change[], steps: readonly Step[]): void {
    this.catchUp();
    this.#isOpen = true;
    const root = this.#applied.tree.draftBase;
    for (const change of changes) this.pending.stage(root, change);
    if (steps.length > 0) this.staged.record(steps, this.link.stamp);
  }

  /** Ends the entry that was encoded with `link`. */
  seal(entry: Uint8Array): Uint8Array {
    const { stamp } = this.link;
    this.#lengths.push(entry.length);
    this.#bytes += entry.length;
    this.#isOpen = false;
    this.pending.tick += 1;
    this.link = { base: stamp, stamp: stamp + 1 };
    return entry;
  }

  /** The state after the staged commands. It shares containers with the applied state, and copies those that differ. */
  view(): object {
    this.catchUp();
    return viewOf(this.#applied.tree.draftBase, this.pending.changes) as object;
  }

  /**
   * For the simulator. Returns a function that tells whether the present view has proved wrong, which is known while exactly the sealed
   * entries are applied. Returns null if there is nothing to compare, or a part of the view is not sealed yet.
   */
  watchView(): (() => boolean) | null {
    if (this.#isOpen || this.isApplied) return null;
    const [view, { base }, applied] = [this.view(), this.link, this.#applied];
    const { codec } = applied.definition;
    const encoded = (state: object): Buffer => Buffer.from(codec.encode(copyStored(codec, state)));
    return () => applied.header.stamp === base && !encoded(view).equals(encoded(applied.tree.draftBase));
  }

  /** Lets the effects of the applied entries expire. */
  catchUp(): void {
    const { stamp } = this.#applied.header;
    if (stamp === this.#base) return;
    const count = this.#lengths.length - (this.link.base - stamp);
    if (count <= 0 || count > this.#lengths.length)
      invariant(false, "only a pipeline's own entries change its base", `stamp ${stamp} after ${this.#base}`);
    for (const length of this.#lengths.splice(0, count)) {
      this.#bytes -= length;
      this.#expiredBytes += length;
    }
    this.#base = stamp;
    this.pending.applied += count;
    this.staged.expire();
    // A sweep then costs no more than the changes that it frees.
    if (this.#expiredBytes < this.#bytes) return;
    this.#expiredBytes = 0;
    this.pending.sweep();
  }
}
