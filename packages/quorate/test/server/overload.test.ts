/** What the store's clients see of an overloaded node. */
import { RaftError } from "@quorate/raft/runtime";
import { expect, onTestFinished, test } from "vitest";
import { nodeError } from "../../src/api/errors.js";
import { Lane } from "../../src/api/lanes.js";
import { encodeCommand, encodeLeaseIds } from "../../src/store/index.js";
import { introduced, openSingle } from "./single.js";

test.each([
  ["not-executed", "etcdserver: too many requests"],
  ["unknown", "etcdserver: request timed out"],
] as const)("a shed write whose outcome is %s fails with %s", (outcome, message) => {
  expect(nodeError(new RaftError("timeout", "", { outcome, retry: "now", reason: "shed" }))).toMatchObject({ message });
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
