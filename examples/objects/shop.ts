/** One shop's state machine. A real service has only its current release, but this file has three, to try a deploy. */
import { defineMachine, Rejection } from "@quorate/raft";

const MAX_ORDERS = 100_000;

export interface Shop {
  orders: string[];
  ratings: { item: string; stars: number }[];
  /** Since version 2. */
  sold?: Map<string, number>;
}

function sell(sold: Shop["sold"], item: string): void {
  sold?.set(item, (sold.get(item) ?? 0) + 1);
}

function countSales(state: Shop): void {
  state.sold = new Map();
  for (const item of state.orders) sell(state.sold, item);
}

const first = { version: 1, initial: { orders: [], ratings: [] } as Shop };
const second = { version: 2, initial: { orders: [], ratings: [], sold: new Map() } as Shop, migrations: { 2: countSales } };
// No shop is migrated, and new ones start at version 1 too, so this release can be rolled back.
const held = { ...second, holdAtVersion: 1, heldInitial: first.initial };

const { RELEASE = "1" } = process.env;
const release = new Map([
  ["1", first],
  ["held", held],
  ["2", second],
]).get(RELEASE);
if (release === undefined) throw new Error(`RELEASE is ${RELEASE}: it must be 1, held or 2`);

export const shop = defineMachine({
  ...release,
  events: {} as { ordered: { buyer: string; item: string } },
  commands: {
    order(state, buyer: string, item: string): number {
      // The buyer becomes the name of an object, so an invalid one would make its message undeliverable.
      if (!/^[\w-]{1,64}$/.test(buyer)) throw new Rejection("buyer must have 1 to 64 letters, digits or hyphens");
      if (item === "" || item.length > 100) throw new Rejection("item must have 1 to 100 characters");
      if (state.orders.length >= MAX_ORDERS) throw new Rejection(`a shop can have at most ${MAX_ORDERS} orders`);
      sell(state.sold, item);
      this.emit("ordered", { buyer, item });
      return state.orders.push(item);
    },
    /** It rejects the initial state, so a late review does not bring back a deleted shop. */
    rate(state, item: string, stars: number): void {
      if (!state.orders.includes(item)) throw new Rejection(`${this.name} has not sold ${item}`);
      state.ratings.push({ item, stars });
    },
  },
  queries: {
    orders: (state) => state.orders,
    ratings: (state) => state.ratings,
    count: (state) => state.orders.length,
  },
});
