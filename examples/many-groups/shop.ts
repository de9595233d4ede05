/** One tenant's state machine. A real service has only its current release, but this file has three, to try a deploy. */
import { defineMachine, Rejection } from "@quorate/raft";

const MAX_ORDERS = 100_000;

interface Shop {
  orders: string[];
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

const first = { version: 1, initial: { orders: [] } as Shop };
const second = { version: 2, initial: { orders: [], sold: new Map() } as Shop, migrations: { 2: countSales } };
// No tenant is migrated, and new ones start at version 1 too, so this release can be rolled back.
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
  events: {} as { ordered: string },
  commands: {
    order(state, item: string): number {
      if (item === "" || item.length > 100) throw new Rejection("item must have 1 to 100 characters");
      if (state.orders.length >= MAX_ORDERS) throw new Rejection(`a shop can have at most ${MAX_ORDERS} orders`);
      sell(state.sold, item);
      this.emit("ordered", item);
      return state.orders.push(item);
    },
  },
  queries: {
    orders: (state) => state.orders,
    count: (state) => state.orders.length,
  },
});
