/** Unit tests of the marketplace. They run real hosts in memory, on a simulated network and clock. */
import { createTestHosts, createTestMachine } from "@quorate/raft/testing";
import { expect, test } from "vitest";
import { connect, objects } from "./service.js";

async function start() {
  const cluster = await createTestHosts({ objects, placement: { replicas: 3 } }, { hosts: 5, failOnError: true });
  for (const host of cluster.hosts) connect(host);
  return cluster;
}

test("a customer can review only a purchase", async () => {
  const ada = objects.customer.at(createTestMachine(objects.customer, { name: "ada" }));
  await expect(ada.review("acme", "anvil", 5)).rejects.toThrow("ada has no such purchase");
});

test("a retried order is placed once, and reaches its buyer once, although the shop's leader crashes", async () => {
  await using cluster = await start();
  expect(await cluster.host("a").objects.shop("acme", { key: "order-1" }).order("ada", "anvil")).toBe(1);
  const leader = await cluster.leader("shop/acme");
  cluster.crash(leader);
  await cluster.settle();
  connect(await cluster.restart(leader));

  const { shop, customer } = cluster.host("b").objects;
  expect(await shop("acme", { key: "order-1" }).order("ada", "anvil")).toBe(1);
  await cluster.settle();
  expect(await customer("ada").purchases()).toEqual([{ shop: "acme", item: "anvil" }]);
});

test("a review reaches the shop and its watchers, but does not bring back a deleted shop", async () => {
  await using cluster = await start();
  const { shop, customer } = cluster.host("a").objects;
  for (const item of ["anvil", "rope"]) await shop("acme").order("ada", item);
  await cluster.settle();

  const ratings = cluster.host("e").objects.shop.watch("acme", "ratings");
  expect((await ratings.next()).value).toEqual([]);
  await customer("ada").review("acme", "anvil", 5);
  expect((await ratings.next()).value).toEqual([{ item: "anvil", stars: 5 }]);

  await shop.remove("acme");
  await customer("ada").review("acme", "rope", 1);
  await cluster.settle();
  expect(await shop.list()).toEqual([]);
});
