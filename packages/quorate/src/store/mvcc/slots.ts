/** An array of numbers outside the JavaScript heap, with a free list. It is made of blocks, so growing never copies. */
const BLOCK_BITS = 14;
const BLOCK_SLOTS = 1 << BLOCK_BITS;

/** Tells which key a slot belongs to. */
export interface SlotKeys {
  keyAt(slot: number): string;
  /** Negative if the slot's key is smaller than `key`, 0 if they are equal. */
  compareAt(slot: number, key: string): number;
  /** The key, abbreviated after a prefix of this length (abbreviation.ts). */
  abbreviationAt(slot: number, from: number): number;
}

export class Slots {
  private readonly blocks: Float64Array[] = [];
  private readonly free: number[] = [];
  /** How many slots were ever used. */
  private used = 0;

  get(slot: number): number {
    return (this.blocks[slot >>> BLOCK_BITS] as Float64Array)[slot & (BLOCK_SLOTS - 1)] as number;
  }

  set(slot: number, value: number): void {
    (this.blocks[slot >>> BLOCK_BITS] as Float64Array)[slot & (BLOCK_SLOTS - 1)] = value;
  }

  take(value: number): number {
    let slot = this.free.pop();
    if (slot === undefined) {
      slot = this.used;
      this.used += 1;
      if (slot >>> BLOCK_BITS === this.blocks.length) this.blocks.push(new Float64Array(BLOCK_SLOTS));
    }
    this.set(slot, value);
    return slot;
  }

  release(slot: number): void {
    this.free.push(slot);
  }
}
