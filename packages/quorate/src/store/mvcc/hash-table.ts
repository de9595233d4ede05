/**
 * Maps 30-bit hashes to slots, with linear probing in a typed array. A lookup costs one cache miss, where a Map of a million keys
 * costs about three, and the garbage collector has nothing to scan.
 */

const FIRST_BITS = 6;

export class HashTable {
  /** Pairs of a hash and its slot plus one. A pair that ends in zero is free. */
  private pairs = new Int32Array(2 << FIRST_BITS);
  private bits = FIRST_BITS;
  private size = 0;

  get(hash: number): number | undefined {
    const stored = this.pairs[this.positionOf(hash) + 1] as number;
    return stored === 0 ? undefined : stored - 1;
  }

  /** Returns false, and changes nothing, if the hash is already present. */
  add(hash: number, slot: number): boolean {
    const at = this.positionOf(hash);
    if (this.pairs[at + 1] !== 0) return false;
    this.put(at, hash, slot + 1);
    this.size += 1;
    if (this.size > (3 << this.bits) / 4) this.resize(this.bits + 1);
    return true;
  }

  /** The hash must be present. */
  delete(hash: number): void {
    const { pairs } = this;
    const mask = pairs.length - 1;
    let gap = this.positionOf(hash);
    // A search stops at a free pair, so each later pair whose search passes the gap moves into it (Knuth, algorithm 6.4 R).
    for (let at = (gap + 2) & mask; pairs[at + 1] !== 0; at = (at + 2) & mask) {
      if (((at - this.homeOf(pairs[at] as number)) & mask) < ((at - gap) & mask)) continue;
      pairs[gap] = pairs[at] as number;
      pairs[gap + 1] = pairs[at + 1] as number;
      gap = at;
    }
    pairs[gap + 1] = 0;
    this.size -= 1;
    if (this.bits > FIRST_BITS && this.size < (1 << this.bits) / 8) this.resize(this.bits - 1);
  }

  /** The multiplication spreads the hashes of similar keys. Using its upper bits lets `resize` write almost sequentially. */
  private homeOf(hash: number): number {
    return (Math.imul(hash, 0x9e37_79b1) >>> (32 - this.bits)) << 1;
  }

  /** The position of the hash, or of the free pair where it belongs. */
  private positionOf(hash: number): number {
    const { pairs } = this;
    let at = this.homeOf(hash);
    while (pairs[at + 1] !== 0 && pairs[at] !== hash) at = (at + 2) & (pairs.length - 1);
    return at;
  }

  private put(at: number, hash: number, stored: number): void {
    this.pairs[at] = hash;
    this.pairs[at + 1] = stored;
  }

  private resize(bits: number): void {
    const old = this.pairs;
    this.pairs = new Int32Array(2 << bits);
    this.bits = bits;
    for (let at = 0; at < old.length; at += 2) {
      const hash = old[at] as number;
      if (old[at + 1] !== 0) this.put(this.positionOf(hash), hash, old[at + 1] as number);
    }
  }
}
