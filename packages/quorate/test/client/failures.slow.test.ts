/** A remote store while servers are killed, paused and partitioned. */
import { type Change, connect, StoreError } from "quorate";
import { type ClusterNode, startCluster, type TestCluster } from "quorate/testing";
import { afterAll, beforeAll, expect, test } from "vitest";

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 3 });
});
afterAll(() => cluster.close());

const harm: readonly (readonly [string, (leader: ClusterNode) => Promise<() => Promise<void>>])[] = [
  [
    "is killed",
    async (leader) => {
      await leader.kill();
      return () => leader.restart();
    },
  ],
  [
    "is paused",
    async (leader) => {
      await leader.pause();
      return async () => leader.resume();
    },
  ],
  [
    "is partitioned",
    async (leader) => {
      cluster.partition(leader);
      return async () => cluster.heal();
    },
  ],
];

test.each(harm)("a watch misses nothing when the leader %s, and writes continue", async (what, hurt) => {
  await using store = connect({ endpoints: cluster.endpoints });
  const key = `key/${what}`;
  // Each of them may have its stream at any of the servers.
  const watches = Array.from({ length: 6 }, () => store.watch(key));
  const firsts = watches.map((watch) => watch.next());
  const written = new Map<number, string>();
  let unknown = 0;
  const write = async (count: number): Promise<void> => {
    for (let value = 0; value < count; value += 1) {
      try {
        written.set(await store.put(key, String(value), { timeoutMs: 2000 }), String(value));
      } catch (error) {
        // It was sent, and its server said nothing more: that it was not executed can't be known.
        if (!(error instanceof StoreError && error.outcome === "unknown")) throw error;
        unknown += 1;
      }
    }
  };
  await write(20);
  const heal = await hurt(await cluster.waitForLeader());
  await write(20);
  await heal();
  await write(20);
  const last = Math.max(...written.keys());
  for (const [position, watch] of watches.entries()) {
    const seen: Change<string>[] = [];
    for (let next = await firsts[position]; next !== undefined && next.done !== true; next = await watch.next()) {
      seen.push(next.value);
      if (next.value.revision >= last) break;
    }
    const revisions = seen.map(({ revision }) => revision);
    expect(revisions).toEqual([...new Set(revisions)].toSorted((a, b) => a - b));
    // What the first reading found is the newest value of then.
    const expected = [...written.keys()].filter((revision) => revision >= (revisions[0] ?? 0));
    expect(revisions.filter((revision) => written.has(revision))).toEqual(expected);
    await watch.return();
  }
  expect(unknown).toBeLessThanOrEqual(3);
});

test.each(harm)("transactions execute once when the leader %s", async (what, hurt) => {
  await using store = connect({ endpoints: cluster.endpoints });
  const key = `count/${what}`;
  let made = 0;
  let unknown = 0;
  const add = async (): Promise<void> => {
    try {
      await store.transact(async (transaction) => transaction.put(key, String(Number((await transaction.get(key)) ?? 0) + 1)), {
        timeoutMs: 3000,
      });
      made += 1;
    } catch (error) {
      if (!(error instanceof StoreError && error.outcome !== "executed")) throw error;
      if (error.outcome === "unknown") unknown += 1;
    }
  };
  const worker = async (): Promise<void> => {
    for (let round = 0; round < 15; round += 1) await add();
  };
  const work = Promise.all([worker(), worker(), worker()]);
  await add();
  const heal = await hurt(await cluster.waitForLeader());
  await work;
  await heal();
  const count = Number(await store.get(key));
  expect(count).toBeGreaterThanOrEqual(made);
  expect(count).toBeLessThanOrEqual(made + unknown);
  expect(made).toBeGreaterThan(20);
});
