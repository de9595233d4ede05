/**
 * Random numbers from a seed. Uses 32-bit integers only, so that every JavaScript engine draws the same. The generator is our
 * implementation of sfc32 (Chris Doty-Humphrey's "small fast counting" generator, public domain).
 */
import type { Random } from "../../runtime/ports.js";

/** Random numbers from a seed, the same on every engine. */
export class SeededRandom implements Random {
  #a: number;
  #b: number;
  #c: number;
  #counter = 1;

  /**
   * Each (seed, stream) pair is an independent sequence. Give every consumer its own stream, so that adding a consumer does not
   * change the numbers that the others get.
   */
  constructor(seed: number, stream = 0) {
    this.#a = seed >>> 0;
    this.#b = Math.floor(seed / 2 ** 32) >>> 0;
    this.#c = stream >>> 0;
    for (let warm = 0; warm < 12; warm += 1) this.nextUint32();
  }

  nextUint32(): number {
    const sum = (((this.#a + this.#b) >>> 0) + this.#counter) >>> 0;
    this.#counter = (this.#counter + 1) >>> 0;
    this.#a = (this.#b ^ (this.#b >>> 9)) >>> 0;
    this.#b = (this.#c + ((this.#c << 3) >>> 0)) >>> 0;
    this.#c = (((this.#c << 21) | (this.#c >>> 11)) + sum) >>> 0;
    return sum;
  }

  /** A whole number from 0 to `limit - 1`. */
  below(limit: number): number {
    return Math.floor((this.nextUint32() / 2 ** 32) * limit);
  }

  /** From `low` to `high`, both included. */
  between(low: number, high: number): number {
    return low + this.below(high - low + 1);
  }

  /** True with a probability of `perMille` in a thousand. */
  chance(perMille: number): boolean {
    return this.below(1000) < perMille;
  }

  pick<T>(from: readonly T[]): T | undefined {
    return from[this.below(from.length)];
  }
}
