/** Unit tests of the shop. They run real hosts in memory, on a simulated network and clock. */
import { createTestHosts, createTestMachine } from "@quorate/raft/testing";
import { expect, test } from "vitest";
import { LIFETIME_MS } from "./cart.js";
import { connect, objects } from "./service.js";

async function start() {
  const cluster = await createTestHosts({ objects, placement: { replicas: 3 } }, { hosts: 4, failOnError: true });
  for (const host of cluster.hosts) connect(host);
  return cluster;
}

test("a cart expires a day after its last change", async () => {
  const machine = createTestMachine(objects.cart, { name: "ada" });
  const cart = objects.cart.at(machine);
  await cart.add("acme", "anvil");
  machine.advance(LIFETIME_MS - 1);
  await cart.add("acme", "rope");
  machine.advance(LIFETIME_MS - 1);
  expect(await cart.lines()).toHaveLength(2);
  machine.advance(1);
  await expect(cart.lines()).rejects.toMatchObject({ reason: "groupNotFound" });
});

test("each order is paid or undone, and the buyer's index says which", async () => {
  await using cluster = await start();
  const { cart, product, customer } = cluster.host("a").objects;
  await customer("ada").deposit(50);
  await product("anvil").restock(1, 30);
  await product("rocket").restock(1, 900);
  for (const item of ["anvil", "rocket", "unicorn"]) await cart("ada").add("acme", item);
  await cart("ada").checkout();
  await cluster.settle();

  const purchases = await customer("ada").purchases();
  expect(Object.fromEntries(purchases.map(({ item, status }) => [item, status]))).toEqual({
    anvil: "paid",
    rocket: "declined",
    unicorn: "out of stock",
  });
  expect([await customer("ada").balance(), await product("anvil").stock(), await product("rocket").stock()]).toEqual([20, 0, 1]);
  expect(await cart.list()).toEqual([]);
});

test("a retried order is charged once, although the shop's leader crashes", async () => {
  await using cluster = await start();
  const before = cluster.host("a").objects;
  await before.customer("ada").deposit(100);
  await before.product("anvil").restock(5, 30);
  expect(await before.shop("acme", { key: "order-1" }).order("ada", "anvil")).toBe(1);
  const leader = await cluster.leader("shop/acme");
  cluster.crash(leader);
  await cluster.settle();
  connect(await cluster.restart(leader));

  const { shop, product, customer } = cluster.host("b").objects;
  expect(await shop("acme", { key: "order-1" }).order("ada", "anvil")).toBe(1);
  await cluster.settle();
  expect(await customer("ada").purchases()).toMatchObject([{ item: "anvil", status: "paid" }]);
  expect([await customer("ada").balance(), await product("anvil").stock()]).toEqual([70, 4]);
});
