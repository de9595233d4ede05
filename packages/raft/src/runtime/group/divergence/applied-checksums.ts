/**
 * Detects logs that have diverged without any checksum failing, because of a memory fault, a bug or an edited file. A follower
 * sends the leader a checksum for each block of entries that it has applied. The leader compares it with its own, and reports the
 * first block that differs.
 *
 * Blocks start at fixed indexes, so no state has to survive restarts or snapshots. A node that starts in the middle of a block
 * skips it.
 */

import type { Entry, EntryType, Index } from "../../../core/types.js";
import { crc32cOfView, joinedCrc32c } from "../../crc32c.js";
import type { AppliedBlock } from "../../wire/notes.js";

/** Entries in a block, a power of two; part of the protocol. */
export const BLOCK_ENTRIES = 256;
/** The number of block checksums retained, which limits how far a follower can lag and still be compared. */
export const REMEMBERED_BLOCKS = 64;
const CODES: Readonly<Record<EntryType, number>> = { noop: 0, command: 1, configuration: 2, session: 3 };
const HIGH = 2 ** 32;
const HEAD_BYTES = 9;

export class AppliedChecksums {
  readonly #blocks = new Map<Index, number>();
  /** The entry fields that are hashed in addition to its data. */
  readonly #head = new DataView(new ArrayBuffer(HEAD_BYTES));
  #next: Index = 0;
  /** A typed array keeps the number's representation stable. With a plain field, V8 deoptimized `add` every few batches. */
  readonly #checksum = new Int32Array(1);

  /** Adds applied entries, in order. Returns the blocks that they complete. */
  add(entries: readonly Entry[]): readonly AppliedBlock[] {
    const complete: AppliedBlock[] = [];
    // Entries that arrived together share a buffer, so reuse its view. Creating a view per entry would cost more than hashing a
    // small command.
    let view: DataView = this.#head;
    for (const entry of entries) {
      const { index, term, type, data, checksum: known } = entry;
      // The state machine might modify the data. Drop the cached checksum, so that a frame sent to a follower later is still
      // valid.
      entry.checksum = null;
      const slot = (index - 1) & (BLOCK_ENTRIES - 1);
      if (slot === 0) this.#checksum[0] = 0;
      // The start of this block was missed, so it gets no checksum.
      else if (index !== this.#next) continue;
      this.#next = index + 1;
      this.#head.setUint32(0, term, true);
      this.#head.setUint32(4, term < HIGH ? 0 : Math.floor(term / HIGH), true);
      this.#head.setUint8(8, type === "command" ? CODES.command : CODES[type]);
      if (typeof known !== "number" && view.buffer !== data.buffer) view = new DataView(data.buffer);
      const head = crc32cOfView(this.#head, 0, HEAD_BYTES, this.#checksum[0]);
      const checksum =
        typeof known !== "number"
          ? crc32cOfView(view, data.byteOffset, data.byteOffset + data.length, head)
          : joinedCrc32c(head, known, data.length);
      this.#checksum[0] = checksum;
      if (slot !== BLOCK_ENTRIES - 1) continue;
      complete.push({ through: index, checksum: checksum >>> 0 });
      this.#blocks.set(index, checksum >>> 0);
      for (const oldest of this.#blocks.keys()) if (this.#blocks.size > REMEMBERED_BLOCKS) this.#blocks.delete(oldest);
    }
    return complete;
  }

  /** Returns null if this node has no complete block to compare with. */
  differs({ through, checksum }: AppliedBlock): boolean | null {
    const own = this.#blocks.get(through);
    return own === undefined ? null : own !== checksum;
  }
}
