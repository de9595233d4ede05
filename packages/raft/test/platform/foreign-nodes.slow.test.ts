/** A real host drops the node of a group that runs elsewhere, unless a program still waits for it. */
import { join } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { freePorts, GENEROUS_MS, Processes, present } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";
import { openRaftHost, type RaftNode } from "../../src/index.js";
import { counter } from "../runtime/host/fleet.js";

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;
const PATIENT = { timeoutMs: GENEROUS_MS };
const processes = new Processes();
afterAll(() => processes.endAll());

test("a node is collected if it was only looked at, and otherwise becomes the replica", async () => {
  const root = processes.folder();
  const cluster = (await freePorts(2)).map((port, index) => ({ name: "ab".charAt(index), address: `127.0.0.1:${port}` }));
  const [first, second] = cluster.map(({ name }) =>
    openRaftHost({ id: name, cluster, directory: join(root, name), stateMachine: counter }),
  );
  await using a = await present(first, "a");
  await using b = await present(second, "b");
  const uses: Record<string, (node: RaftNode<ReturnType<typeof counter>>) => unknown> = {
    status: (node) => [node.status().state, node.readiness().ready],
    aborted: (node) => node.read(() => 1, { timeoutMs: 3_600_000, signal: AbortSignal.timeout(1) }).catch(() => null),
    call: (node) => counter.client(node, PATIENT).add(),
    events: (node) => node.events().next(),
    failed: (node) => node.failed,
    handle: (node) => void counter.handle(node, { added: () => undefined }),
  };
  const results = new Map<string, unknown>();
  const nodes = await Promise.all(
    Object.entries(uses).map(([name, use]) =>
      b.createGroup(name, { members: ["a"], ...PATIENT }).then((node) => {
        results.set(name, use(node));
        return new WeakRef(node);
      }),
    ),
  );
  const alive = async (): Promise<boolean[]> => {
    await nextTurn();
    collect();
    return nodes.map((node) => node.deref() !== undefined);
  };
  await expect.poll(alive, { timeout: GENEROUS_MS }).toEqual([false, false, true, true, true, true]);
  for (const name of ["call", "events"]) {
    const node = await a.createGroup(name, PATIENT);
    await node.read(() => null, PATIENT);
    await node.membership.add(present(cluster[1], "b"));
  }
  expect([await results.get("call"), await results.get("events")]).toMatchObject([1, { done: false }]);
});
