/** An error's stack trace includes the line of the caller's program that made the request. */
import { afterEach, expect, test } from "vitest";
import { createNodeApi, type RaftNode } from "../../src/runtime/index.js";
import { BytesDisk } from "./log/bytes-disk.js";
import { type ListMachine, NodeHarness } from "./node-harness.js";

type Request = (node: RaftNode<ListMachine>) => Promise<unknown>;

const harnesses: NodeHarness[] = [];
afterEach(() => {
  for (const harness of harnesses.splice(0)) harness.close();
});

function open(initialMembers: readonly string[]): { readonly harness: NodeHarness; readonly node: RaftNode<ListMachine> } {
  const harness = new NodeHarness(new BytesDisk(), initialMembers);
  harnesses.push(harness);
  return { harness, node: createNodeApi(harness.host) };
}

/** The stack of the error with which the request fails while `meanwhile` happens. */
async function stackOf(request: Promise<unknown>, meanwhile: () => void = () => undefined): Promise<string> {
  const failed = request.then(
    () => "no error",
    (error: unknown) => (error instanceof Error ? `${error.stack}` : "no error"),
  );
  // The request is in flight, and awaited, before anything happens.
  await Promise.resolve();
  meanwhile();
  return failed;
}

/** Matches a stack frame of the named function in this file. Source maps omit the word "async". */
function lineIn(name: string): RegExp {
  return new RegExp(`at (async )?(Object\\.)?${name} .*stacks\\.test\\.ts`);
}

const ONE = Uint8Array.of(1);

const late: Readonly<Record<string, Request>> = {
  async propose(node) {
    await node.propose(ONE, { timeoutMs: 50 });
  },
  async read(node) {
    await node.read(({ values }) => values, { timeoutMs: 50 });
  },
  async openSession(node) {
    await node.openSession({ timeoutMs: 50 });
  },
  async together(node) {
    await Promise.all([node.propose(ONE, { timeoutMs: 50 }), node.propose(ONE, { timeoutMs: 50 })]);
  },
  async handedOn(node) {
    const put = (): Promise<unknown> => node.propose(ONE, { timeoutMs: 50 });
    await put();
  },
};

test.each(Object.entries(late))("the stack of a timeout in %s names the line that awaits it", async (name, request) => {
  const { harness, node } = open(["a", "b", "c"]);
  const stack = await stackOf(request(node), () => harness.clock.advance(100));
  expect(stack).toMatch(/^RaftError: timeoutMs elapsed/);
  expect(stack).toMatch(lineIn(name));
});

test("when a node closes, each caller's error has its own stack", async () => {
  const { harness, node } = open(["a", "b", "c"]);
  async function first(): Promise<void> {
    await node.propose(ONE);
  }
  async function second(): Promise<void> {
    await node.propose(ONE);
  }
  const stacks = Promise.all([stackOf(first()), stackOf(second())]);
  await Promise.resolve();
  harness.close();
  const [one, other] = await stacks;
  expect(one).toMatch(lineIn("first"));
  expect(one).not.toMatch(lineIn("second"));
  expect(other).toMatch(lineIn("second"));
  expect(other).not.toMatch(lineIn("first"));
});

test("the stack of a failed session command names the caller, however deep in the library it failed", async () => {
  const { harness, node } = open(["a"]);
  harness.lead();
  const opening = node.openSession({ keepAlive: false });
  harness.clock.run();
  const session = await opening;
  async function inSession(): Promise<void> {
    await session.propose(ONE, { timeoutMs: 50 });
  }
  harness.syncs.holds = true;
  const stack = await stackOf(inSession(), () => harness.clock.advance(100));
  harness.syncs.release();
  harness.clock.run();
  expect(stack).toMatch(lineIn("inSession"));
});

const refused: Readonly<Record<string, Request>> = {
  propose: (node) => node.propose("text" as unknown as Uint8Array),
  read: (node) => node.read(({ values }) => values, { timeoutMs: -1 }),
  openSession: (node) => node.openSession({ expireAfterMs: 0 }),
  aborted: (node) => node.propose(ONE, { signal: AbortSignal.abort() }),
};

test.each(Object.entries(refused))(
  "the stack of an immediate rejection of %s names the calling line, even without await",
  async (name, request) => {
    const stack = await stackOf(request(open(["a", "b", "c"]).node));
    expect(stack).toMatch(/^RaftError: /);
    expect(stack).toMatch(lineIn(name));
  },
);

test("an error that a query throws reaches the caller unchanged, and null is a valid result", async () => {
  const { harness, node } = open(["a"]);
  harness.lead();
  const thrown = new Error("mine");
  const reads = Promise.allSettled([
    node.read(() => {
      throw thrown;
    }),
    node.read(() => null),
    node.read(() => undefined),
  ]);
  harness.clock.run();
  const [mine, empty, missing] = await reads;
  expect(mine).toEqual({ status: "rejected", reason: thrown });
  expect([empty, missing]).toEqual([
    { status: "fulfilled", value: null },
    { status: "fulfilled", value: undefined },
  ]);
});
