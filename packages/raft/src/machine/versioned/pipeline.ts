/**
 * The entries that a leader has computed but not applied, and the cells as they will be after them. A pipeline starts when the whole
 * log is applied, and lasts for as long as each batch begins before the previous one has been applied. Dropping it is the only rollback.
 */
import { invariant } from "../../core/invariants.js";
import { viewOf } from "../drafts/pending-tree.js";
import { copyStored } from "../drafts/plain-copy.js";
import type { Applied, CellName } from "./applied.js";
import type { CommandEffects } from "./batch-entry.js";
import type { Link } from "./entries.js";
import { StagedCell } from "./staged-cell.js";
import type { Hold } from "./steps.js";

/** Limits the memory of the pending trees. Beyond it, commands wait until entries have been applied. */
const MAX_BYTES = 1024 * 1024;

export class Pipeline {
  /** The link of the next entry. */
  link: Link;
  hold: Hold | undefined;
  readonly #applied: Applied;
  readonly #discardedBefore: number;
  readonly #cells = new Map<CellName, StagedCell>();
  /** The entries are numbered by *ticks*. These are the ticks of the last applied entry, and of the one that is being filled. */
  #appliedTick = 0;
  #tick = 1;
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
    this.hold = applied.header.hold;
  }

  get isApplied(): boolean {
    return this.#applied.header.stamp === this.link.base;
  }

  /** Whether it is worth computing further entries now. Once an entry has been discarded, all later ones would be too. */
  mayGrow(): boolean {
    this.#catchUp();
    return this.#applied.discarded === this.#discardedBefore && this.#bytes <= MAX_BYTES;
  }

  /** The result is valid until an entry is applied. */
  stagedOf(object: CellName): StagedCell {
    this.#catchUp();
    let staged = this.#cells.get(object);
    if (staged === undefined || staged.lastTick <= this.#appliedTick) {
      staged = new StagedCell(this.#applied, object, this.#appliedTick, this.#tick);
      this.#cells.set(object, staged);
    }
    staged.catchUp(this.#appliedTick);
    return staged;
  }

  /** For work on a cell that has staged nothing, and leaves no slot behind after which the pipeline would forget the cell. */
  forgetIfIdle(object: CellName): void {
    if (this.#cells.get(object)?.isIdle === true) this.#cells.delete(object);
  }

  /** Makes a slot of the next entry visible to later ones. Nothing may modify its changes or their values afterwards. */
  stage(effects: CommandEffects): void {
    this.#isOpen = true;
    for (const step of effects.steps) if (step.kind === "hold") this.hold = step.hold;
    if (effects.object !== undefined || !this.#applied.isShard)
      this.stagedOf(effects.object).stage(effects, this.#tick, this.link.stamp);
  }

  /** Ends the entry that was encoded with `link`. */
  seal(entry: Uint8Array): Uint8Array {
    const { stamp } = this.link;
    this.#lengths.push(entry.length);
    this.#bytes += entry.length;
    this.#isOpen = false;
    this.#tick += 1;
    this.link = { base: stamp, stamp: stamp + 1 };
    return entry;
  }

  /** The state after the staged commands. It shares containers with the applied state, and copies those that differ. */
  view(object: CellName): object {
    const { root, changes } = this.stagedOf(object);
    return viewOf(root, changes) as object;
  }

  /**
   * For the simulator. Returns a function that tells whether the present view has proved wrong, which is known while exactly the sealed
   * entries are applied. Returns null if there is nothing to compare, or a part of the view is not sealed yet.
   */
  watchView(): (() => boolean) | null {
    const [{ base }, applied] = [this.link, this.#applied];
    const cell = applied.cellOf(undefined);
    if (this.#isOpen || this.isApplied || cell === null) return null;
    const view = this.view(undefined);
    const { codec } = applied.definition;
    const encoded = (state: object): Buffer => Buffer.from(codec.encode(copyStored(codec, state)));
    return () => applied.header.stamp === base && !encoded(view).equals(encoded(cell.tree.draftBase));
  }

  /** Counts the entries that have been applied. Each cell lets their effects expire when it is next used. */
  #catchUp(): void {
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
    this.#appliedTick += count;
    // A sweep then costs no more than the changes that it frees.
    if (this.#expiredBytes < this.#bytes) return;
    this.#expiredBytes = 0;
    for (const staged of this.#cells.values())
      if (staged.lastTick <= this.#appliedTick) this.#cells.delete(staged.object);
      else staged.sweep(this.#appliedTick);
  }
}
