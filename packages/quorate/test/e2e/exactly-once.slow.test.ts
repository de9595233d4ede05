/** Every write succeeds, and is executed once, while leaders and followers are killed, paused and partitioned. */
import { until } from "@quorate/test-support";
import { startCluster } from "quorate/testing";
import { expect, test } from "vitest";

test("32 writers see no error and no duplicate across failovers", async () => {
  await using cluster = await startCluster({ nodes: 3, electionTimeoutMs: 300 });
  const store = cluster.connect();
  const before = await store.revision();
  const revisions: number[] = [];
  let isRunning = true;
  const writers = Promise.all(
    Array.from({ length: 32 }, async (_, writer) => {
      while (isRunning) revisions.push(await store.put(`k${writer}`, "", { timeoutMs: 60_000 }));
    }),
  );
  const progress = (): Promise<unknown> => {
    const target = revisions.length + 200;
    const reached = until(
      () => revisions.length >= target,
      () => "more writes",
    );
    return Promise.race([reached, writers]);
  };
  for (const fault of ["kill", "kill a follower", "partition", "kill", "pause", "kill"]) {
    await progress();
    const leader = await cluster.waitForLeader();
    const victim = fault === "kill a follower" ? (cluster.nodes.find((node) => node !== leader) ?? leader) : leader;
    if (fault === "partition") cluster.partition(victim);
    else await (fault === "pause" ? victim.pause() : victim.kill());
    await progress();
    if (fault === "partition") cluster.heal();
    else if (fault === "pause") victim.resume();
    else await victim.restart();
  }
  isRunning = false;
  await writers;
  // A duplicate would have consumed a revision that no writer received.
  expect(revisions.sort((a, b) => a - b)).toEqual(revisions.map((_, index) => before + 1 + index));
  expect(await store.revision()).toBe(before + revisions.length);
});
