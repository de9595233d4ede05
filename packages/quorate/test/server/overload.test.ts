/** What the store's clients see of an overloaded node. */
import { RaftError } from "@quorate/raft/runtime";
import { expect, onTestFinished, test } from "vitest";
import { nodeError } from "../../src/api/errors.js";
import { Lane } from "../../src/api/lanes.js";
import { writeTimeoutOf } from "../../src/api/store-access.js";
import { SYSTEM_CLOCK } from "../../src/client/basics/clock.js";
import { Calls } from "../../src/client/calls/calls.js";
import { CallCode, RefusedCall } from "../../src/client/transport/channel.js";
import { encodeCommand, encodeLeaseIds } from "../../src/store/index.js";
import type { CallContext } from "../../src/transport/context.js";
import { introduced, openSingle } from "./single.js";

test.each([
  ["not-executed", "etcdserver: too many requests"],
  ["unknown", "etcdserver: request timed out"],
] as const)("a shed write whose outcome is %s fails with %s", (outcome, message) => {
  expect(nodeError(new RaftError("timeout", "", { outcome, retry: "now", reason: "shed" }))).toMatchObject({ message });
});

test("only an overloaded member ends a write in a session when its client would abandon it", () => {
  const context = { timeoutMs: null, session: { id: 1 } } as CallContext;
  const timeouts = [null, performance.now() - 60_000, performance.now()].map((shedAt) => writeTimeoutOf({ shedAt }, context, 10));
  expect(timeouts).toEqual([7000, 7000, 3000]);
});

test("the client does not retry a shed write if the attempt would outlast its deadline", async () => {
  let now = 0;
  const calls = new Calls({
    clock: { ...SYSTEM_CLOCK, monotonicMs: () => now, pause: () => Promise.resolve() },
    unary() {
      now += 1500;
      return Promise.reject(new RefusedCall(CallCode.RESOURCE_EXHAUSTED, "etcdserver: too many requests"));
    },
    stream: () => expect.unreachable(),
    close() {},
  });
  await expect(calls.call("/a/b", new Uint8Array(0), "write")).rejects.toMatchObject({
    code: "overloaded",
    outcome: "not-executed",
  });
  expect(now).toBe(7500);
});

test("a lease renewal is accepted although other commands fill the node", async () => {
  const single = await openSingle();
  onTestFinished(single.close);
  await introduced(single);
  const { node } = single.server;
  const command = encodeCommand("leaseRenew", encodeLeaseIds([1n]));
  const flood = new AbortController();
  // These fill maxPendingBytes exactly, and are withdrawn before the node's next turn.
  const filler = new Uint8Array(1024 * 1024);
  const others = Array.from({ length: 64 }, () => node.propose(filler, { signal: AbortSignal.any([flood.signal]) }));
  const results = Promise.allSettled([node.propose(command), node.propose(command, { caller: Lane.renewals }), ...others]);
  flood.abort();
  expect((await results).slice(0, 2)).toMatchObject([{ reason: { code: "overloaded" } }, { status: "fulfilled" }]);
});
