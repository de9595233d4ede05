/** The kinds of object, and the messages between them. The server and the unit test share this file. */
import type { RaftHost, StateMachine } from "@quorate/raft";
import { cart } from "./cart.js";
import { customer } from "./customer.js";
import { order } from "./order.js";
import { product } from "./product.js";
import { shop } from "./shop.js";

export const objects = { cart, shop, order, product, customer };

/** A handler is retried until it succeeds. With the event's key, each call takes effect once, and returns the same result again. */
export function connect({ objects: { cart, shop, order, product, customer } }: RaftHost<StateMachine, typeof objects>): void {
  cart.handle({ bought: (line, { name, key }) => shop(line.shop, { key }).order(name, line.item) });
  shop.handle({ ordered: ({ id, buyer, item }, { key }) => order(id, { key }).place(buyer, item) });
  order.handle({
    reserve: async ({ item }, { name, key }) => order(name, { key }).reserved(await product(item, { key }).reserve()),
    charge: async ({ buyer, price }, { name, key }) => order(name, { key }).charged(await customer(buyer, { key }).charge(price)),
    release: ({ item }, { key }) => product(item, { key }).release(),
    changed: ({ buyer, item, status }, { name, key }) => customer(buyer, { key }).index(name, item, status),
  });
}
