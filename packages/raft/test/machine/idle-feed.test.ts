/** Watches and event handlers wait without polling. */
import { expect, onTestFinished, test, vi } from "vitest";
import { Reads } from "../../src/runtime/group/reads.js";
import { createTestCluster } from "../../src/testing.js";
import { post } from "./post.js";

async function start() {
  const cluster = await createTestCluster(post);
  onTestFinished(() => cluster.close());
  return { cluster, leader: await cluster.leader() };
}

test("an idle node gets no reads from its watches and handlers, and they leave none behind", async () => {
  const { cluster, leader } = await start();
  const handling = post.handle(leader, {});
  const stop = new AbortController();
  const watch = post.watch(leader, () => 1, { signal: stop.signal });
  await watch.next();
  const next = watch.next();
  await cluster.advance(1000);
  const added = vi.spyOn(Reads.prototype, "add");
  onTestFinished(() => added.mockRestore());
  await cluster.advance(10_000);
  expect(added).not.toHaveBeenCalled();
  stop.abort();
  expect(await next).toMatchObject({ done: true });
  expect(leader.status().pendingReads).toBe(1);
  await handling.close();
  expect(leader.status().pendingReads).toBe(0);
});

test("a handler learns at once that its leader has stepped down, although nothing is applied", async () => {
  const { cluster, leader } = await start();
  const signals: AbortSignal[] = [];
  post.handle(leader, { slow: (_payload, { signal }) => new Promise(() => signals.push(signal)) });
  await post.client(leader).send("slow", 1);
  await cluster.until(() => signals.length === 1);
  cluster.partition([leader]);
  leader.stepDown();
  await cluster.advance(10);
  expect(signals[0]?.aborted).toBe(true);
});
