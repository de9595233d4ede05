/**
 * Checksums of what was applied, block by block of the log, so that a leader and its followers notice when their logs are not the
 * same although both believe in them: memory that failed, a bug, a file that was tampered with. A follower tells its leader
 * each block that it has applied as a whole; the leader compares it with its own and says where the two first differ.
 *
 * Blocks begin at fixed indexes, so nothing has to be remembered over restarts and snapshots: who came in the middle of
 * one says nothing of it.
 */
import type { Entry, EntryType, Index } from "../../core/types.js";
import { crc32cOfView, joinedCrc32c } from "../crc32c.js";

/** Entries in a block, a power of two; part of the protocol. */
export const BLOCK_ENTRIES = 256;
/** Blocks that are remembered: a follower may be this far behind and still be compared. */
export const REMEMBERED_BLOCKS = 64;
const CODES: Readonly<Record<EntryType, number>> = { noop: 0, command: 1, configuration: 2, session: 3 };
const HIGH = 2 ** 32;
const HEAD_BYTES = 9;

export interface AppliedBlock {
  /** The block's last index. */
  readonly through: Index;
  readonly checksum: number;
}

export class AppliedChecksums {
  readonly #blocks = new Map<Index, number>();
  /** What is hashed of an entry besides its data. */
  readonly #head = new DataView(new ArrayBuffer(HEAD_BYTES));
  #next: Index = 0;
  /** In an array, so that the engine always sees the same kind of number. With a field it compiled `add` again after every few batches. */
  readonly #checksum = new Int32Array(1);

  /** Takes what was applied, in order. Returns the blocks that are complete with it. */
  add(entries: readonly Entry[]): readonly AppliedBlock[] {
    const complete: AppliedBlock[] = [];
    // Entries that came together share a buffer, and a view of it: to make one for each would cost more than to look at a small command.
    let view: DataView = this.#head;
    for (const entry of entries) {
      const { index, term, type, data, checksum: known } = entry;
      // The machine might change the data. A follower that is sent it later must then get a valid frame, so the checksum is computed again.
      entry.checksum = null;
      const place = (index - 1) & (BLOCK_ENTRIES - 1);
      if (place === 0) this.#checksum[0] = 0;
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
      if (place !== BLOCK_ENTRIES - 1) continue;
      complete.push({ through: index, checksum: checksum >>> 0 });
      this.#blocks.set(index, checksum >>> 0);
      for (const oldest of this.#blocks.keys()) if (this.#blocks.size > REMEMBERED_BLOCKS) this.#blocks.delete(oldest);
    }
    return complete;
  }

  /** Null where this node has no whole block to compare with. */
  differs({ through, checksum }: AppliedBlock): boolean | null {
    const own = this.#blocks.get(through);
    return own === undefined ? null : own !== checksum;
  }
}
