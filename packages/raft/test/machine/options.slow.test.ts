/** The values that options convert. The `public-calls` tests of the quorate package cover those that they refuse. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePort } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";
import { defineMachine, openRaftNode } from "../../src/index.js";

const define = (options: object = {}) =>
  defineMachine({ version: 1, initial: { count: 0 }, commands: { add: (state, by: number) => (state.count += by) }, ...options });
const counter = define();

async function open() {
  const directory = mkdtempSync(join(tmpdir(), "quorate-options-"));
  const node = await openRaftNode({ id: "a", cluster: `a=127.0.0.1:${await freePort()}`, directory, stateMachine: counter });
  onTestFinished(() => node.close().then(() => rmSync(directory, { recursive: true })));
  await node.propose(counter.prepare("add", 0).command);
  return node;
}

test("a machine takes numbers and switches as strings", async () => {
  const node = await open();
  define({ version: 2, holdAtVersion: "1", timeLimitMs: "500", limits: { timers: "5" } });
  expect(await counter.admin(node).timers({ limit: "5" } as never)).toEqual([]);
  await counter.handle(node, {}, { concurrency: "2" } as never).close({ timeoutMs: "500" } as never);
});

test("a client and an admin take numbers as strings", async () => {
  const node = await open();
  const options = { timeoutMs: "5000" } as never;
  await counter.client(node, { timeoutMs: "5000", onlyInTerm: String(node.status().currentTerm) } as never).add(1);
  await counter.client(node, { session: await node.openSession(options), timeoutMs: "5000" as never }).add(1);
  expect(await counter.client(node, options).read(({ count }) => count)).toBe(2);
  expect(await counter.admin(node, options).repair(({ count }) => count)).toBe(2);
});

test("a string never makes a machine versioned, because that would convert its stored state", () => {
  expect(() => define({ version: "1" })).toThrow('version is "1": it must be a whole number from 1 to 10000');
});

test("a null option is not set, and a controller stands for its signal", async () => {
  const node = await open();
  expect(await counter.client(node, { signal: null, timeoutMs: null } as never).add(1)).toBe(1);
  const controller = new AbortController();
  controller.abort();
  await expect(counter.client(node, { signal: controller } as never).add(1)).rejects.toMatchObject({ code: "aborted" });
});

test("null is refused where it would drop a precondition, or let a key expire", async () => {
  const node = await open();
  const refusal = (option: string) => ({ code: "invalidArgument", message: expect.stringContaining(`${option} is null`) });
  const call = async (onlyInTerm: unknown) => await counter.client(node, { onlyInTerm } as never).add(1);
  await expect(call(null)).rejects.toMatchObject(refusal("onlyInTerm"));
  await expect(node.propose(Uint8Array.of(1), { onlyInTerm: null } as never)).rejects.toMatchObject(refusal("onlyInTerm"));
  await expect(node.membership.cancel({ expectedIndex: null } as never)).rejects.toMatchObject(refusal("expectedIndex"));
  expect(() => define({ limits: { keyMs: null } })).toThrow("limits.keyMs is null");
  expect(() => define({ limits: { keyMs: undefined, timers: null } })).not.toThrow();
  expect(await call(undefined)).toBe(1);
});

test("a session is resumed from a record with further keys", async () => {
  const node = await open();
  const { id, nextSequence } = await node.openSession();
  const saved = { id, nextSequence, command: "add" };
  expect((await node.openSession({ resume: saved })).id).toBe(id);
});

test("a node's own calls take numbers and switches as strings", async () => {
  const node = await open();
  const { id, expireAfterMs } = await node.openSession({ expireAfterMs: "7000", keepAlive: "false" } as never);
  expect(expireAfterMs).toBe(7000);
  const resumed = await node.openSession({ resume: { id: String(id), nextSequence: "3" } } as never);
  expect([resumed.id, resumed.nextSequence]).toEqual([id, 3]);
  expect(await node.read(() => "read", { consistency: { atLeast: String(id) } } as never)).toBe("read");
  await expect(node.membership.wait({ expectedIndex: "last" } as never)).rejects.toThrow('expectedIndex is "last": it must be');
  const inheriting = { __proto__: { signal: AbortSignal.abort() }, timeoutMs: "5000" } as never;
  await expect(node.membership.wait(inheriting)).rejects.toMatchObject({ code: "aborted" });
  await expect(node.openSession(inheriting)).rejects.toMatchObject({ code: "aborted" });

  const member = { name: "b", address: `127.0.0.1:${await freePort()}`, incarnation: "0123456789abcdef" };
  await node.membership.add(member, { learner: "true", waitFor: "committed" } as never);
  expect(node.status().members).toMatchObject([{ voter: true }, { name: "b", voter: false }]);
});

test("a number out of its range is refused", async () => {
  const node = await open();
  const refusal = { code: "invalidArgument", outcome: "not-executed" };
  for (const wrong of [
    { expireAfterMs: 0 },
    { resume: { id: 0, nextSequence: 1 } },
    { resume: { id: 1, nextSequence: 1.5 } },
    { timeoutMs: -1 },
    { timeoutMs: 86_400_001 },
  ])
    await expect(node.openSession(wrong)).rejects.toMatchObject(refusal);
  await expect(node.transferLeadership({ timeoutMs: 0 })).rejects.toMatchObject(refusal);
  await expect(node.read(() => 0, { consistency: { atLeast: -1 } })).rejects.toMatchObject(refusal);
  await expect(node.read(() => 0, { consistency: "strong" as never })).rejects.toThrow(
    'consistency is "strong": it must be "linearizable", "lease", "stale" or { atLeast: index }',
  );
});
