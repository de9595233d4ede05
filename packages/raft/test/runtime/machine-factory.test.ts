/** A factory that returns an instance in use is refused, and one that only looks similar is not. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";
import { openRaftNode } from "../../src/index.js";
import { StateMachineDisk } from "../../src/sim/ports/state-machine-disk.js";
import { ledgerOn } from "./host/recovery-world.js";
import { Ledger, VirtualHosts } from "./host/virtual-hosts.js";
import { Tally, VirtualNodes } from "./virtual-nodes.js";

const IN_USE = "an instance that is already in use";

/** Node c has this factory. Its peers compact their logs while it is down. */
function withFactory(stateMachine: () => Tally): VirtualNodes {
  const options = { snapshotLogEntries: 5, trailingEntries: 0 };
  const nodes = new VirtualNodes(["a", "b", "c"], options, (name) => (name === "c" ? { stateMachine, priority: 0 } : {}));
  nodes.lead();
  return nodes;
}

function receiveSnapshot(nodes: VirtualNodes): void {
  const c = nodes.node("c");
  c.host.close(() => undefined);
  nodes.run(15_000);
  const writing = nodes.writing("a");
  nodes.until("enough writes for several snapshots", () => writing.done() >= 20);
  writing.stop();
  c.events.length = 0;
  nodes.kill("c");
  nodes.start("c");
  nodes.until("the snapshot", () => c.events.some(({ type }) => type === "snapshotRestored" || type === "failed"));
  nodes.run(1000);
}

test("a node fails instead of restoring a snapshot into its live instance, and starts again with a new one", () => {
  let only = new Tally();
  const nodes = withFactory(() => only);
  receiveSnapshot(nodes);
  expect(nodes.node("c").host.status().failure).toContain(IN_USE);
  only = new Tally();
  nodes.kill("c");
  nodes.start("c");
  nodes.until("the state", () => only.count >= 20);
});

test("a factory may recycle an instance that is no longer in use", () => {
  const pool = [new Tally(), new Tally(), new Tally()];
  let calls = 0;
  const nodes = withFactory(() => Object.assign(pool[calls++ % pool.length] ?? new Tally(), { count: 0 }));
  for (let round = 0; round < 3; round += 1) {
    receiveSnapshot(nodes);
    expect(nodes.node("c").host.status()).toMatchObject({ failure: null, warnings: [] });
  }
  expect(calls).toBeGreaterThan(2 * pool.length);
});

test.each([
  ["in memory", new Ledger()],
  ["on disk", ledgerOn(new StateMachineDisk())],
])("a group that gets the instance of another fails to start, and the other keeps working: %s", (_, only) => {
  const hosts = new VirtualHosts(["a"], { each: () => ({ stateMachine: () => only }) });
  hosts.create("a", "first");
  for (const group of ["second", "third"]) expect(() => hosts.create("a", group)).toThrow(IN_USE);
  hosts.write("a", "first", 1);
  expect(hosts.node("a", "first").status()).toMatchObject({ role: "leader", warnings: [] });
});

test("a second node is refused the instance of the first, until that one has closed", async () => {
  const folder = mkdtempSync(join(tmpdir(), "quorate-factory-"));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const [only, ports] = [new Tally(), await freePorts(2)];
  const open = (n: number) =>
    openRaftNode({
      id: "a",
      cluster: [{ name: "a", address: `127.0.0.1:${ports[n]}` }],
      directory: join(folder, String(n)),
      stateMachine: () => only,
    });
  const first = await open(0);
  await expect(open(1)).rejects.toMatchObject({ code: "invalidArgument", message: expect.stringContaining(IN_USE) });
  await first.close();
  for (const n of [0, 1]) await (await open(n)).close();
});
