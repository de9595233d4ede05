/** The delivery of events: order, fairness, retries and closing. */
import { GENEROUS_MS } from "@quorate/test-support";
import { expect, onTestFinished, test, vi } from "vitest";
import type { HandleOptions } from "../../src/index.js";
import { distantCluster } from "./distant.js";
import { LocalLeader, localNode } from "./local.js";
import { type Handler, post } from "./post.js";

const eventually = <Value>(read: () => Value) => expect.poll(read, { timeout: GENEROUS_MS, interval: 5 });

function start(backlog: readonly [name: string, count: number][], handlers: Record<string, Handler>, options?: HandleOptions) {
  const leader = new LocalLeader(post, post(), { maxEntryBytes: 2 ** 21 });
  leader.run(backlog.map((args) => post.prepare("send", ...args).command));
  const { node, status } = localNode(leader);
  const handling = post.handle(node, handlers, options);
  onTestFinished(() => handling.close({ timeoutMs: 0 }));
  return { leader, status, handling, pending: () => leader.executor.status().events };
}

const untilAborted: Handler = (_, { signal }) => new Promise((_done, fail) => signal.addEventListener("abort", fail));

test("events start in the order in which they were emitted, across names", async () => {
  const seen: string[] = [];
  const handlers = { a: (index: number) => seen.push(`a${index}`), b: (index: number) => seen.push(`b${index}`) };
  const { pending } = start(
    [
      ["a", 2],
      ["b", 2],
      ["a", 1],
    ],
    handlers,
    { concurrency: 1 },
  );
  await eventually(pending).toBe(0);
  expect(seen).toEqual(["a0", "a1", "b0", "b1", "a0"]);
});

test("an event keeps its key when it is retried", async () => {
  const keys: string[] = [];
  const flaky: Handler = (_, { key }) => (keys.push(key) < 3 ? Promise.reject(new Error("refused")) : null);
  const { pending } = start([["flaky", 1]], { flaky }, { retryDelayMs: 1, onError: () => undefined });
  await eventually(pending).toBe(0);
  expect(keys).toEqual([keys[0], keys[0], keys[0]]);
});

test("a name whose handlers hang leaves a slot for the others", async () => {
  const [hook, mail] = [vi.fn<Handler>(untilAborted), vi.fn<Handler>()];
  const { leader } = start([["hook", 100]], { hook, mail }, { timeoutMs: 10 * GENEROUS_MS });
  await eventually(() => hook.mock.calls.length).toBeGreaterThanOrEqual(15);
  await leader.client.send("mail", 5);
  await eventually(() => mail.mock.calls.length).toBe(5);
  expect(hook).toHaveBeenCalledTimes(15);
});

test("with a single slot, a failed event keeps its place, and later events of any name wait for it", async () => {
  const seen: string[] = [];
  const grant: Handler = (index, { attempt }) => {
    seen.push(`grant ${index}`);
    if (index === 0 && attempt < 3) throw new Error("refused");
  };
  const { pending } = start(
    [
      ["grant", 2],
      ["revoke", 1],
    ],
    { grant, revoke: (index) => seen.push(`revoke ${index}`) },
    { concurrency: 1, retryDelayMs: 5, onError: () => undefined },
  );
  await eventually(pending).toBe(0);
  expect(seen).toEqual(["grant 0", "grant 0", "grant 0", "grant 1", "revoke 0"]);
});

test("a backlog whose handler throws or is missing takes many turns, and causes few warnings", async () => {
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);
  onTestFinished(() => warn.mockRestore());
  let calls = 0;
  let callsInTurn = 0;
  let maxCallsInTurn = 0;
  const broken = (): never => {
    if (callsInTurn === 0) setImmediate(() => (callsInTurn = 0));
    maxCallsInTurn = Math.max(maxCallsInTurn, ++callsInTurn);
    throw new Error(`call ${++calls} failed`);
  };
  start(
    [
      ["renamed", 1000],
      ["broken", 5000],
    ],
    { broken },
    { retryDelayMs: 300_000 },
  );
  await eventually(() => calls).toBe(5000);
  expect(maxCallsInTurn).toBeLessThanOrEqual(32);
  expect(warn).toHaveBeenCalledTimes(6);
});

test("close lets a running handler finish, records its success, and starts no other", async () => {
  const calls: { signal: AbortSignal; finish: (value: null) => void }[] = [];
  const slow: Handler = (_, { signal }) => new Promise((finish) => calls.push({ signal, finish }));
  const { handling, pending } = start([["slow", 2]], { slow }, { concurrency: 1 });
  await eventually(() => calls.length).toBe(1);
  const closed = handling.close();
  expect(calls[0]?.signal.aborted).toBe(false);
  calls[0]?.finish(null);
  await closed;
  expect([calls.length, pending()]).toEqual([1, 1]);
});

test("a lost leadership aborts the handlers that close is waiting for", async () => {
  const hook = vi.fn<Handler>(untilAborted);
  const { handling, status, pending } = start([["hook", 1]], { hook }, { timeoutMs: 10 * GENEROUS_MS });
  await eventually(() => hook.mock.calls.length).toBe(1);
  const closed = handling.close();
  status.role = "follower";
  await closed;
  expect(pending()).toBe(1);
});

test("a leader that finds itself in a later term starts its deliveries over", async () => {
  const hook = vi.fn<Handler>(untilAborted);
  const { status } = start([["hook", 1]], { hook }, { timeoutMs: 10 * GENEROUS_MS });
  await eventually(() => hook.mock.calls.length).toBe(1);
  status.currentTerm += 2;
  await eventually(() => hook.mock.calls.map(([, { signal }]) => signal.aborted)).toEqual([true, false]);
});

test("a member warns of an overdue event only once it has caught up", async () => {
  const { cluster, leader, follower } = await distantCluster(post);
  const warnings = () => cluster.node(follower.id).status().warnings.join();
  await post.client(leader).send("mail", 2);
  await cluster.skip(70_000);
  expect(warnings()).toContain("has not been handled");
  await post.client(leader).send("mail", 0);
  await cluster.settle();
  cluster.crash(follower);
  post.handle(leader, { mail: () => undefined });
  await cluster.settle();
  const restarted = await cluster.restart(follower);
  expect(restarted.status().machine?.events).toBe(2);
  await cluster.until(() => {
    expect(warnings()).not.toContain("has not been handled");
    return restarted.status().machine?.events === 0;
  });
});
