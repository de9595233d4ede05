/** Held locks are neither lost nor granted to another client while leaders are killed and paused. */

import { pause } from "@quorate/test-support";
import { connect } from "quorate";
import { startCluster } from "quorate/testing";
import { expect, test } from "vitest";

test("held locks outlast their TTL across leader changes", async () => {
  await using cluster = await startCluster({ nodes: 3 });
  await using store = connect({ endpoints: cluster.endpoints });
  await using other = connect({ endpoints: cluster.endpoints });
  const names = Array.from({ length: 20 }, (_, position) => `lock/${position}`);
  const locks = await Promise.all(names.map((name) => store.lock(name, { ttlMs: 10_000 })));
  const begin = performance.now();
  while (performance.now() - begin < 25_000) {
    const leader = await cluster.waitForLeader();
    await leader.kill();
    await cluster.waitForLeader();
    await leader.restart();
    const next = await cluster.waitForLeader();
    await next.pause();
    await cluster.waitForLeader();
    await pause(1000);
    next.resume();
  }
  for (const lock of locks) lock.check();
  const waiting = names.map((name) => other.lock(name, { timeoutMs: 500 }));
  await Promise.all(waiting.map((each) => expect(each).rejects.toMatchObject({ code: "timeout" })));
  await Promise.all(locks.map((lock) => lock.release()));
  const next = await Promise.all(names.map((name) => other.lock(name)));
  for (const [position, lock] of next.entries()) expect(lock.token).toBeGreaterThan(locks[position]?.token ?? 0);
});
