/** A buyer's balance, and an index of their orders, which the orders' events keep up to date. */
import { defineMachine } from "@quorate/raft";
import type { Order } from "./order.js";
import { checkAmounts } from "./product.js";

const MAX_PURCHASES = 100_000;

export const customer = defineMachine({
  version: 1,
  initial: { balance: 0, purchases: new Map<string, Omit<Order, "buyer">>() },
  commands: {
    deposit(state, amount: number): number {
      checkAmounts({ amount });
      state.balance += amount;
      return state.balance;
    },
    charge(state, price: number): boolean {
      if (state.balance < price) return false;
      state.balance -= price;
      return true;
    },
    /** An order's events arrive in order, so an old status never overwrites a newer one. */
    index({ purchases }, id: string, item: string, status: Order["status"]): void {
      purchases.set(id, { item, status });
      if (purchases.size > MAX_PURCHASES) purchases.delete(purchases.keys().next().value as string);
    },
  },
  queries: {
    balance: (state) => state.balance,
    purchases: (state) => Array.from(state.purchases, ([id, purchase]) => ({ id, ...purchase })),
  },
});
