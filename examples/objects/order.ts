/**
 * An order is a saga: it reserves its product, then charges its buyer, and returns the product if that fails. Each command takes the
 * result of one step, and emits the next.
 */
import { defineMachine } from "@quorate/raft";

export interface Order {
  buyer: string;
  item: string;
  status: "pending" | "paid" | "out of stock" | "declined";
}

const initial: Order = { buyer: "", item: "", status: "pending" };

export const order = defineMachine({
  version: 1,
  initial,
  events: {} as { reserve: Order; charge: Order & { price: number }; release: Order; changed: Order },
  commands: {
    place(state, buyer: string, item: string): void {
      Object.assign(state, { buyer, item });
      this.emit("changed", state);
      this.emit("reserve", state);
    },
    reserved(state, price: number | null): void {
      if (price === null) this.finish(state, "out of stock");
      else this.emit("charge", { ...state, price });
    },
    charged(state, isPaid: boolean): void {
      if (!isPaid) this.emit("release", state);
      this.finish(state, isPaid ? "paid" : "declined");
    },
    finish(state, status: Order["status"]): void {
      state.status = status;
      this.emit("changed", state);
    },
  },
  queries: { details: (state) => state },
});
