/** One customer's state machine. It learns of purchases from the shops, and sends reviews back to them. */
import { defineMachine, Rejection } from "@quorate/raft";

const MAX_PURCHASES = 100_000;

export const customer = defineMachine({
  version: 1,
  initial: { purchases: [] as { shop: string; item: string; stars?: number }[] },
  events: {} as { reviewed: { shop: string; item: string; stars: number } },
  commands: {
    bought(state, shop: string, item: string): void {
      if (state.purchases.length >= MAX_PURCHASES) throw new Rejection(`${this.name} has too many purchases`);
      state.purchases.push({ shop, item });
    },
    review(state, shop: string, item: string, stars: number): number {
      if (![1, 2, 3, 4, 5].includes(stars)) throw new Rejection("stars must be a whole number from 1 to 5");
      const purchase = state.purchases.find((each) => each.shop === shop && each.item === item && each.stars === undefined);
      if (purchase === undefined) throw new Rejection(`${this.name} has no such purchase to review`);
      purchase.stars = stars;
      this.emit("reviewed", { shop, item, stars });
      return stars;
    },
  },
  queries: { purchases: (state) => state.purchases },
});
