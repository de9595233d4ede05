/**
 * Frees memory after a compaction. Compacting only sets a revision (records.ts explains why that is enough). Afterwards this
 * visits the slabs, one per step, so that no command waits for it:
 *
 * - A key whose newest record is a tombstone that compaction removed is deleted from the index.
 * - A slab without live records is dropped. One with few is rewritten without the dead ones, together with the slab before it if
 *   both are small. Otherwise long-lived keys among much traffic would leave a trail of near-empty slabs.
 *
 * What a client can see does not depend on this, so a step may run at any time, or never. A rewritten slab is a new one, and a
 * frozen view keeps reading the old.
 */

import type { Steps } from "../steps.js";
import { indexEntry } from "./history.js";
import type { CompactionHashes } from "./history-hash.js";
import { type KeyIndex, NO_SLOT } from "./key-index.js";
import { keyOf } from "./record-fields.js";
import { gather, RecordCursor, type RecordLog, SLAB_BYTES, type Slab, walkSlab } from "./records.js";

/** A slab is rewritten if this fraction of it is dead. The smaller fraction applies when space is short. */
const DEAD_FRACTION = 1 / 2;
const SMALL_DEAD_FRACTION = 1 / 8;
/** How many slabs one step of a long batch visits. */
const SLABS_PER_STEP = 16;

export class Sweeper {
  private readonly records: RecordLog;
  private readonly index: KeyIndex;
  private readonly hashes: CompactionHashes;
  /** Called when a tombstone was deleted from the index. */
  private readonly forgotten: () => void;
  private readonly cursor = new RecordCursor();
  /** The compacted revision of the current round. */
  private round = -1;
  /** The newest compaction. Another round follows if it is above the current one's. */
  private wanted = -1;
  /** The position of the next slab to visit. It is past the last slab when the round is done. */
  private position = Number.POSITIVE_INFINITY;
  private deadFraction = DEAD_FRACTION;
  /** How many slabs had been created at the last call of `keepUp`. */
  private seen = 0;

  constructor(records: RecordLog, index: KeyIndex, hashes: CompactionHashes, forgotten: () => void) {
    this.records = records;
    this.index = index;
    this.hashes = hashes;
    this.forgotten = forgotten;
  }

  /** Whether steps are left to take. */
  get busy(): boolean {
    return this.round < this.wanted || this.position < this.records.slabCount || this.hashes.busy;
  }

  /** Requests a round, which starts after the current one. Restarting at every compaction might never reach the newer slabs. */
  start(compactedRevision: number): void {
    this.wanted = compactedRevision;
  }

  /** Begins a round that leaves few dead records. It copies most of the store, so it is only for when space is short. */
  startThorough(): void {
    this.round = this.wanted;
    this.position = 0;
    this.deadFraction = SMALL_DEAD_FRACTION;
  }

  /**
   * Visits two slabs for each new slab, plus one for each batch. A round over n slabs therefore ends before n/2 more are created,
   * however large the writes are.
   */
  *keepUp(): Steps<void> {
    const { slabsCreated } = this.records;
    const steps = 1 + 2 * (slabsCreated - this.seen);
    this.seen = slabsCreated;
    for (let step = 0; step < steps && this.busy; step += 1) {
      if (step % SLABS_PER_STEP === SLABS_PER_STEP - 1) yield;
      this.step();
    }
  }

  /** Visits one slab, at most 1 MiB or one record, and advances the compaction's hash by as much. */
  step(): void {
    this.hashes.step();
    if (this.position >= this.records.slabCount) {
      if (this.round >= this.wanted) return;
      this.round = this.wanted;
      this.position = 0;
      this.deadFraction = DEAD_FRACTION;
    }
    const { position } = this;
    const slab = this.records.slabAt(position);
    this.position += 1;
    if (slab === undefined) return;
    const live = this.survey(slab);
    const open = position === this.records.slabCount - 1;
    if (open || slab.used - live < slab.used * this.deadFraction) return;
    this.rewrite(position, slab, live);
  }

  /** Counts the bytes of live records, and deletes removed keys from the index. */
  private survey(slab: Slab): number {
    const { cursor, round } = this;
    let live = 0;
    walkSlab(slab, slab.used, cursor, (reference) => {
      if (!cursor.isDead(round)) live += cursor.size;
      else if (cursor.isTombstone && cursor.supersededAt === 0) this.forget(reference);
    });
    return live;
  }

  private forget(reference: number): void {
    const key = keyOf(this.cursor);
    const slot = this.index.find(key);
    if (slot === NO_SLOT || this.index.newestAt(slot) !== indexEntry(reference, true)) return;
    this.index.delete(key, slot);
    this.forgotten();
  }

  private rewrite(position: number, slab: Slab, live: number): void {
    const before = this.records.slabAt(position - 1);
    const merged = before !== undefined && live > 0 && before.references !== null && before.used + live <= SLAB_BYTES / 2;
    const slabs = merged ? [before, slab] : [slab];
    const first = merged ? position - 1 : position;
    const gathered = gather(slabs, (cursor) => !cursor.isDead(this.round));
    this.records.replace(first, position, gathered);
    // Removing slabs has shifted the positions of the later ones.
    this.position = gathered === null ? first : first + 1;
  }
}
