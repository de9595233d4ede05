/**
 * One file on a virtual disk. It tracks, sector by sector, what readers see in the page cache and what would survive a power
 * loss.
 *
 * A sector is clean, dirty (written since the last sync) or forgotten. A forgotten sector was marked clean after a failed sync,
 * although it never reached the disk ("Can applications recover from fsync failures?", ATC 2020). A later sync skips it until it
 * is written again.
 */
import type { SeededRandom } from "./random.js";

export const SECTOR_BYTES = 512;

/** What a loss of power does to unsynced data. */
export interface PowerLossOutcome {
  /** The probability, per thousand, that each unsynced sector survives. */
  readonly keepPerMille: number;
  /** If true, the disk instead wrote sequentially and stopped at a random byte. Only the data before that byte survives. */
  readonly torn: boolean;
  /** Lets a partially written sector hold garbage. A log cannot distinguish this from bit rot, so only some tests enable it. */
  readonly garbles: boolean;
}

export class VirtualFile {
  /** Longer than the file. Bytes beyond `length` are zero. */
  #cache = new Uint8Array(SECTOR_BYTES);
  #durable = new Uint8Array(0);
  #length = 0;
  #durableLength = 0;
  readonly #dirty = new Set<number>();
  readonly #forgotten = new Set<number>();

  get length(): number {
    return this.#length;
  }

  /** True if there are unsynced writes that a power loss could discard. */
  get isDirty(): boolean {
    return this.#dirty.size > 0 || this.#forgotten.size > 0;
  }

  read(position: number, length: number): Uint8Array {
    return this.#cache.slice(Math.min(position, this.#length), Math.min(position + length, this.#length));
  }

  all(): Uint8Array {
    return this.#cache.slice(0, this.#length);
  }

  write(position: number, data: Uint8Array): void {
    const end = position + data.length;
    if (end > this.#cache.length) this.#cache = longer(this.#cache, end);
    this.#cache.set(data, position);
    if (end > this.#length) this.#length = end;
    const last = Math.floor((end - 1) / SECTOR_BYTES);
    for (let sector = Math.floor(position / SECTOR_BYTES); sector <= last; sector += 1) {
      this.#dirty.add(sector);
      this.#forgotten.delete(sector);
    }
  }

  truncate(length: number): void {
    if (length > this.#cache.length) this.#cache = longer(this.#cache, length);
    if (length < this.#length) this.#cache.fill(0, length, this.#length);
    this.#length = length;
    this.#dirty.add(Math.floor(length / SECTOR_BYTES));
  }

  /** Makes everything durable that was written so far, except forgotten sectors. */
  sync(): void {
    if (this.#durable.length < this.#length) this.#durable = longer(this.#durable, this.#length + SECTOR_BYTES);
    for (const sector of this.#dirty) this.#keep(sector, this.#cache);
    this.#dirty.clear();
    this.#durableLength = this.#length;
  }

  /** Simulates a failed sync. Each sector may or may not have reached the disk, but all are marked clean. */
  failSync(random: SeededRandom): void {
    for (const sector of this.#dirty) {
      if (random.chance(500)) this.#keep(sector, this.#cache);
      else this.#forgotten.add(sector);
    }
    this.#dirty.clear();
  }

  losePower(random: SeededRandom, outcome: PowerLossOutcome): void {
    if (this.isDirty || this.#durableLength !== this.#length) {
      const sectors = [...this.#dirty].sort((a, b) => a - b);
      let end = this.#durableLength;
      const keep = (sector: number): void => {
        this.#keep(sector, this.#cache);
        end = Math.max(end, Math.min(this.#length, (sector + 1) * SECTOR_BYTES));
      };
      const cut = outcome.torn ? random.below(sectors.length + 1) : -1;
      for (const [index, sector] of sectors.entries()) {
        if (outcome.torn ? index < cut : random.chance(outcome.keepPerMille)) keep(sector);
        else if (outcome.garbles && random.chance(200)) this.#garble(sector, random);
        if (outcome.torn && index === cut) end = Math.max(end, this.#tear(sector, random));
      }
      // The size of a file may be durable before its bytes are. The rest then reads as zeros (ALICE, OSDI 2014).
      this.#durableLength = random.chance(300) ? Math.max(end, this.#length) : end;
    }
    if (this.#durable.length < this.#durableLength) this.#durable = longer(this.#durable, this.#durableLength);
    this.#length = this.#durableLength;
    this.#cache = this.#durable.slice(0, Math.max(SECTOR_BYTES, this.#length));
    this.#dirty.clear();
    this.#forgotten.clear();
  }

  /** Changes bytes in the cache and on the disk: bit rot, a misdirected or a lost write. */
  damage(change: (bytes: Uint8Array) => void): void {
    const bytes = this.#cache.slice(0, this.#length);
    change(bytes);
    this.#cache = longer(bytes, Math.max(SECTOR_BYTES, bytes.length));
    this.#durable = bytes.slice();
    this.#durableLength = this.#length;
    this.#dirty.clear();
    this.#forgotten.clear();
  }

  #keep(sector: number, from: Uint8Array): void {
    const start = sector * SECTOR_BYTES;
    const chunk = from.subarray(start, start + SECTOR_BYTES);
    if (this.#durable.length < start + SECTOR_BYTES) this.#durable = longer(this.#durable, start + SECTOR_BYTES);
    this.#durable.set(chunk, start);
  }

  /** Keeps the beginning of a sector, and the old content after it. Returns where the kept part ends. */
  #tear(sector: number, random: SeededRandom): number {
    const start = sector * SECTOR_BYTES;
    const kept = random.below(SECTOR_BYTES);
    const mixed = new Uint8Array(SECTOR_BYTES);
    mixed.set(this.#durable.subarray(start, start + SECTOR_BYTES));
    mixed.set(this.#cache.subarray(start, start + kept));
    this.#keepChunk(start, mixed);
    return Math.min(this.#length, start + kept);
  }

  #garble(sector: number, random: SeededRandom): void {
    const chunk = new Uint8Array(SECTOR_BYTES);
    for (let at = 0; at < SECTOR_BYTES; at += 1) chunk[at] = random.below(256);
    this.#keepChunk(sector * SECTOR_BYTES, chunk);
  }

  #keepChunk(start: number, chunk: Uint8Array): void {
    if (this.#durable.length < start + SECTOR_BYTES) this.#durable = longer(this.#durable, start + SECTOR_BYTES);
    this.#durable.set(chunk, start);
  }
}

/** Grows the array to `length` plus half, so that appending is cheap. */
function longer(bytes: Uint8Array<ArrayBuffer>, length: number): Uint8Array<ArrayBuffer> {
  const grown = new Uint8Array(Math.max(length, bytes.length + (bytes.length >> 1)));
  grown.set(bytes);
  return grown;
}
