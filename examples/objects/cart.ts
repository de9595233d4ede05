/** A buyer's cart, which deletes itself a day after its last change. */
import { defineMachine, Rejection } from "@quorate/raft";
import { checkNames } from "./shop.js";

const MAX_LINES = 100;
export const LIFETIME_MS = 86_400_000;

export interface Line {
  shop: string;
  item: string;
}

export const cart = defineMachine({
  version: 1,
  initial: { lines: [] as Line[], timer: 0 },
  events: {} as { bought: Line },
  commands: {
    add(state, shop: string, item: string): number {
      checkNames({ buyer: this.name, shop, item });
      if (state.lines.length >= MAX_LINES) throw new Rejection(`a cart holds at most ${MAX_LINES} items`);
      this.cancelTimer(state.timer);
      state.timer = this.after(LIFETIME_MS, "expire");
      return state.lines.push({ shop, item });
    },
    expire(): void {
      this.destroy();
    },
    /** The events outlive the cart. */
    checkout(state): void {
      if (state.lines.length === 0) throw new Rejection("the cart is empty");
      for (const line of state.lines) this.emit("bought", line);
      this.destroy();
    },
  },
  queries: { lines: (state) => state.lines },
});
