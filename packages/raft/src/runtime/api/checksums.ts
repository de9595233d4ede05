/** Lets a state machine choose what members compare in order to detect divergence. */
import type { Results } from "./state-machine.js";

/** A symbol cannot collide with a name that a program uses, and `Symbol.for` also works with two copies of the package. */
const CHECKSUMS = Symbol.for("quorate.checksums");

/**
 * Attaches a checksum to each result of `apply`, and returns `results`. Members then compare the checksums instead of the results
 * (see docs/guides/state-machine-interface.md). Use it to detect differences in the state that no result shows, or if equal
 * results can have different bytes. A checksum is a 32-bit integer. A command whose checksum is null or missing is not compared.
 *
 * ```ts
 * class ByteCounter {
 *   total = 0;
 *   apply(entries: readonly CommittedEntry[]) {
 *     const totals: number[] = [];
 *     const results = entries.map(({ data }) => {
 *       totals.push((this.total += data.length));
 *       return undefined;
 *     });
 *     return withChecksums(results, totals);
 *   }
 * }
 * ```
 */
export function withChecksums<Given extends Results>(results: Given, checksums: ArrayLike<number | null>): Given {
  return Object.defineProperty(results, CHECKSUMS, { value: checksums, configurable: true });
}

/** The checksums that `withChecksums` attached, or null if there are none. */
export function checksumsOf(results: Results): ArrayLike<unknown> | null {
  return (results as { readonly [CHECKSUMS]?: ArrayLike<unknown> })[CHECKSUMS] ?? null;
}
