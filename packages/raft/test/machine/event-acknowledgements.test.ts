/** An event is removed only after its handler has succeeded, and only the leader runs handlers. These tests use virtual time. */
import { expect, test, vi } from "vitest";
import { type HandleOptions, RaftError } from "../../src/index.js";
import { backgroundOf } from "../../src/machine/api/timing.js";
import { distantCluster, ROUND_TRIP_MS } from "./distant.js";
import { type Handler, post } from "./post.js";

/** Emits two events, and starts to handle them on the leader. */
async function start(handler: Handler, options: HandleOptions = {}, name = "mail") {
  const { cluster, leader, follower } = await distantCluster(post);
  await post.client(leader).send(name, 2);
  const mail = vi.fn<Handler>(handler);
  const onError = vi.fn<() => void>();
  const handling = post.handle(leader, { mail }, { onError, ...options });
  await cluster.advance(1.5 * ROUND_TRIP_MS);
  const handled = () => mail.mock.calls.map(([payload]) => payload);
  return { cluster, leader, follower, handling, mail, onError, handled, pending: () => leader.status().machine?.events };
}

test("an event whose handler fails stays pending until a retry succeeds", async () => {
  const failsOnce: Handler = (payload, { attempt }) =>
    payload === 0 && attempt === 1 ? Promise.reject(new Error("refused")) : null;
  const { cluster, handled, pending, onError } = await start(failsOnce, { retryDelayMs: 200 });
  await cluster.advance(100);
  expect([handled(), pending(), onError.mock.calls.length]).toEqual([[0, 1], 1, 1]);
  await cluster.advance(300);
  expect([handled(), pending()]).toEqual([[0, 1, 0], 0]);
});

test("an event without a handler stays pending", async () => {
  const { cluster, pending, onError } = await start(() => undefined, {}, "renamed");
  await cluster.advance(100);
  expect([pending(), onError.mock.calls.length]).toEqual([2, 2]);
});

test("an acknowledgement that fails is proposed again, and the handler is not repeated", async () => {
  const { cluster, leader } = await distantCluster(post);
  await post.client(leader).send("mail", 1);
  vi.spyOn(backgroundOf(leader).node, "propose")
    .mockRejectedValueOnce(new Error("overloaded"))
    .mockResolvedValueOnce({ result: Uint8Array.of(1), index: 1, term: 1 });
  const mail = vi.fn<Handler>();
  post.handle(leader, { mail });
  await cluster.advance(1000);
  expect([mail.mock.calls.length, leader.status().machine?.events]).toEqual([1, 0]);
});

test("a deposed leader stops retrying, and its successor delivers the events with the same keys", async () => {
  const { cluster, leader, follower, mail } = await start(() => Promise.reject(new Error("refused")), { retryDelayMs: 500 });
  const next = vi.fn<Handler>();
  post.handle(follower, { mail: next });
  await cluster.advance(100);
  expect(next).not.toHaveBeenCalled();
  await leader.transferLeadership({ to: follower.id });
  await cluster.advance(1000);
  const keysOf = ({ mock }: typeof mail) => mock.calls.map(([, { key }]) => key);
  expect([keysOf(next), follower.status().machine?.events]).toEqual([keysOf(mail), 0]);
});

test("with one slot, each event waits for the previous acknowledgement", async () => {
  const { cluster, handled, pending } = await start(() => undefined, { concurrency: 1 });
  expect([handled(), pending()]).toEqual([[0], 2]);
  await cluster.advance(100);
  expect([handled(), pending()]).toEqual([[0, 1], 0]);
});

test("handlers do not wait for acknowledgements, which share entries, and settle waits for those", async () => {
  const { cluster, leader } = await distantCluster(post, { nodeOptions: { maxEntryBytes: 1024 } });
  await Promise.all(Array.from({ length: 50 }, () => post.client(leader).send("mail", 10)));
  const { lastLogIndex } = leader.status();
  const mail = vi.fn<Handler>();
  post.handle(leader, { mail });
  await cluster.advance(1.5 * ROUND_TRIP_MS);
  expect([mail.mock.calls.length, leader.status().machine?.events]).toEqual([500, 500]);
  await cluster.settle();
  expect(leader.status()).toMatchObject({ lastLogIndex: lastLogIndex + 5, machine: { events: 0 } });
});

test("an event that is handled after an acknowledgement was proposed gets one of its own", async () => {
  const { cluster, leader } = await distantCluster(post);
  const handling = post.handle(leader, { mail: () => undefined });
  for (let round = 0; round < 2; round += 1) {
    await post.client(leader).send("mail", 1);
    await cluster.advance(5 * ROUND_TRIP_MS);
    expect(leader.status().machine?.events).toBe(0);
  }
  await handling.close();
});

test.each([
  [1, 1],
  [16, 528],
])("with concurrency %i, at most %i events are unacknowledged, and close waits for them", async (concurrency, bound) => {
  const { cluster, leader } = await distantCluster(post);
  await post.client(leader).send("mail", 1000);
  const mail = vi.fn<Handler>();
  const handling = post.handle(leader, { mail }, { concurrency });
  await cluster.advance(1.5 * ROUND_TRIP_MS);
  expect(mail).toHaveBeenCalledTimes(bound);
  await handling.close();
  expect(leader.status().machine?.events).toBe(1000 - bound);
});

test.each(["fails", "succeeds"])(
  "a partitioned leader aborts its handler, and starts no other if that one then %s",
  async (outcome) => {
    const hangs: Handler = (_, { signal }) =>
      new Promise((done, fail) => signal.addEventListener("abort", outcome === "fails" ? fail : done));
    const { cluster, leader, mail, onError } = await start(hangs, { concurrency: 1, retryDelayMs: 1 });
    cluster.partition([leader]);
    await cluster.advance(4000);
    expect(mail.mock.calls.map(([, { signal }]) => signal.aborted)).toEqual([true]);
    expect(onError).not.toHaveBeenCalled();
  },
);

const untilAborted: Handler = (_, { signal }) => new Promise((_done, fail) => signal.addEventListener("abort", fail));

test("close aborts a handler after its timeout, and the event stays pending", async () => {
  const { cluster, handling, mail, pending } = await start(untilAborted, { concurrency: 1 });
  const closed = handling.close({ timeoutMs: 200 });
  await cluster.advance(300);
  expect([mail.mock.calls[0]?.[1].signal.aborted, pending()]).toEqual([true, 2]);
  await closed;
});

test("after close, events wait for the next call of handle", async () => {
  const { cluster, leader, handling, handled, pending } = await start(() => undefined, { concurrency: 1 });
  await handling.close();
  await cluster.advance(100);
  expect([handled(), pending()]).toEqual([[0], 1]);
  post.handle(leader, { mail: () => undefined });
  await cluster.advance(100);
  expect(pending()).toBe(0);
});

test("delivery starts although the leader's first read has failed", async () => {
  const { cluster, leader } = await distantCluster(post);
  await post.client(leader).send("mail", 1);
  vi.spyOn(backgroundOf(leader).node, "read").mockRejectedValueOnce(
    new RaftError("timeout", "no quorum", { outcome: "not-executed", retry: "now" }),
  );
  post.handle(leader, { mail: () => undefined });
  await cluster.advance(1000);
  expect(leader.status().machine?.events).toBe(0);
});

test("an event is delivered although thousands before it wait for a handler that hangs", async () => {
  const { cluster, leader } = await distantCluster(post);
  await post.client(leader).send("hook", 5000);
  await post.client(leader).send("mail", 1);
  const mail = vi.fn<Handler>();
  post.handle(leader, { mail, hook: () => new Promise(() => undefined) });
  await cluster.advance(2 * ROUND_TRIP_MS);
  expect(mail).toHaveBeenCalledOnce();
});
