/** The price and stock of one item. */
import { defineMachine, Rejection } from "@quorate/raft";

export function checkAmounts(amounts: Record<string, number>): void {
  for (const [name, value] of Object.entries(amounts))
    if (!Number.isInteger(value) || value < 1 || value > 1e6) throw new Rejection(`${name} must be from 1 to 1000000`);
}

export const product = defineMachine({
  version: 1,
  initial: { price: 0, stock: 0 },
  commands: {
    restock(state, count: number, price: number): number {
      checkAmounts({ count, price });
      state.price = price;
      state.stock += count;
      return state.stock;
    },
    /** Returns the price, or null if none is left. An expected failure is a result, because a handler that throws is retried. */
    reserve(state): number | null {
      if (state.stock === 0) return null;
      state.stock -= 1;
      return state.price;
    },
    release(state): void {
      state.stock += 1;
    },
  },
  queries: { stock: (state) => state.stock },
});
