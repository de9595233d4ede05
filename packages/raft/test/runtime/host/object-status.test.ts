/** What a host tells its operator about objects. */
import { expect, test } from "vitest";
import { defineMachine } from "../../../src/index.js";
import { createTestHosts } from "../../../src/testing.js";

const commands = { add: (state: { items: string[] }, item: string) => state.items.push(item) };
const cart = defineMachine({ version: 1, initial: { items: [] as string[] }, commands });

async function start() {
  const cluster = await createTestHosts({ objects: { cart, order: cart }, shards: { cart: 2 } }, { hosts: 1 });
  for (let index = 0; index < 20; index += 1) await cluster.host("a").objects.cart(`c${index}`).add("anvil");
  return cluster;
}

test("the status and the metrics count each kind's objects, even without the series of groups", async () => {
  await using cluster = await start();
  const host = cluster.host("a");
  const { kinds } = host.status();
  expect(kinds).toEqual([
    { kind: "cart", shards: 2, objects: 20, bytes: expect.any(Number), unmigrated: 0, stateVersion: 1 },
    { kind: "order", shards: 0, objects: 0, bytes: 0, unmigrated: 0, stateVersion: null },
  ]);
  expect(kinds[0]?.bytes).toBeGreaterThan(20 * "anvil".length);
  expect(host.metrics({ groups: [] }).split("\n")).toEqual(
    expect.arrayContaining([
      'quorate_raft_host_objects{member="a",kind="cart"} 20',
      'quorate_raft_host_objects{member="a",kind="order"} 0',
      `quorate_raft_host_object_bytes{member="a",kind="cart"} ${kinds[0]?.bytes}`,
      'quorate_raft_host_unmigrated_objects{member="a",kind="cart"} 0',
      'quorate_raft_host_object_state_version{member="a",kind="cart"} 1',
    ]),
  );
});

test("a kind can be replaced only once its shards have been removed, which needs force", async () => {
  await using cluster = await start();
  for (const name of await cluster.host("a").objects.cart.list()) await cluster.host("a").objects.cart.remove(name);
  const replaced = { objects: { basket: cart, order: cart }, shards: {} } as never;
  await expect(cluster.restart("a", replaced)).rejects.toThrow(/shards such as "\/cart.*Even an empty shard counts.*needs force/);

  const host = await cluster.restart("a", { objects: { cart, order: cart } });
  await cluster.settle();
  for (const { name } of host.status().groups) {
    await expect(host.removeGroup(name)).rejects.toThrow(/is a shard, .*pass force$/);
    await host.removeGroup(name, { force: true });
  }
  await cluster.settle();
  expect((await cluster.restart("a", replaced)).status().groups).toEqual([]);
});
