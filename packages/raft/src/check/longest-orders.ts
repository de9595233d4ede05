/**
 * Keeps the longest legal orders that a search reached before getting stuck, to explain why a history is not linearizable. Orders
 * are ranked by most finished operations, and then by fewest open ones, because additional open operations did not help.
 */

/** How many orders of the same length are kept. */
const KEPT = 8;

export class LongestOrders {
  #closed = -1;
  #length = -1;
  #best = new Int32Array(16);
  /** The length of the prefix shared with the best order. Only the remainder must be copied. */
  #shared = 0;
  #others: { readonly shared: number; readonly rest: Int32Array }[] = [];

  /** The search has backtracked, leaving `length` operations. */
  shortened(length: number): void {
    if (length < this.#shared) this.#shared = length;
  }

  /** The search is stuck with this order, which has `closed` finished operations. */
  stuck(order: Int32Array, length: number, closed: number): void {
    if (closed < this.#closed || (closed === this.#closed && length > this.#length)) return;
    if (closed === this.#closed && length === this.#length) {
      if (this.#others.length + 1 < KEPT) {
        this.#others.push({ shared: this.#shared, rest: order.slice(this.#shared, length) });
      }
      return;
    }
    this.#closed = closed;
    this.#length = length;
    if (length > this.#best.length) {
      const larger = new Int32Array(Math.max(length, this.#best.length * 2));
      larger.set(this.#best);
      this.#best = larger;
    }
    this.#best.set(order.subarray(this.#shared, length), this.#shared);
    this.#shared = length;
    this.#others = [];
  }

  /** In the order in which they were found. */
  orders(): readonly (readonly number[])[] {
    const best = [...this.#best.subarray(0, Math.max(0, this.#length))];
    return [best, ...this.#others.map(({ shared, rest }) => [...best.slice(0, shared), ...rest])];
  }
}
