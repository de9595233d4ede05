/** A seller, which numbers its orders. A real service has only its current release, but this file has three, to try a deploy. */
import { randomUUID } from "node:crypto";
import { defineMachine, Rejection } from "@quorate/raft";

const MAX_ORDERS = 100_000;

export interface Shop {
  count: number;
  /** The items of the latest orders, by their numbers. */
  orders: Map<number, string>;
  /** Since version 2. */
  sold?: Map<string, number>;
}

/** These values become the names of objects. Check them before you emit an event, or its handler would fail forever. */
export function checkNames(names: Record<string, string>): void {
  for (const [name, value] of Object.entries(names))
    if (!/^[\w-]{1,64}$/.test(value)) throw new Rejection(`${name} must have 1 to 64 letters, digits or hyphens`);
}

function sell(sold: Shop["sold"], item: string): void {
  sold?.set(item, (sold.get(item) ?? 0) + 1);
}

function countSales(state: Shop): void {
  state.sold = new Map();
  for (const item of state.orders.values()) sell(state.sold, item);
}

const first = { version: 1, initial: { count: 0, orders: new Map() } as Shop };
const second = { version: 2, initial: { count: 0, orders: new Map(), sold: new Map() } as Shop, migrations: { 2: countSales } };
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
  events: {} as { ordered: { id: string; buyer: string; item: string } },
  commands: {
    order(state, buyer: string, item: string): number {
      checkNames({ buyer, item });
      state.count += 1;
      state.orders.set(state.count, item).delete(state.count - MAX_ORDERS);
      sell(state.sold, item);
      this.emit("ordered", { id: randomUUID(), buyer, item });
      return state.count;
    },
  },
  queries: { orders: (state) => [...state.orders.values()], count: (state) => state.count },
});
