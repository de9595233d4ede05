/** A factory that returns an instance in use gets a warning, and one that only looks similar does not. */
import { expect, test } from "vitest";
import { StateMachineDisk } from "../../src/sim/ports/state-machine-disk.js";
import { ledgerOn } from "./host/recovery-world.js";
import { Ledger, VirtualHosts } from "./host/virtual-hosts.js";
import { Tally, VirtualNodes } from "./virtual-nodes.js";

const IN_USE = [expect.stringContaining("an instance that is already in use")];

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
  nodes.until("the snapshot", () => c.events.some(({ type }) => type === "snapshotRestored"));
  nodes.run(1000);
}

test("a node warns once when it gets its own instance for a snapshot, and again after a restart", () => {
  const only = new Tally();
  const nodes = withFactory(() => only);
  for (let round = 0; round < 2; round += 1) {
    receiveSnapshot(nodes);
    const { host, events } = nodes.node("c");
    expect(host.status()).toMatchObject({ warnings: IN_USE, obstacles: [] });
    expect(events.flatMap((event) => (event.type === "warning" ? event.message : []))).toEqual(IN_USE);
  }
});

test("a factory may recycle an instance that is no longer in use", () => {
  const pool = [new Tally(), new Tally(), new Tally()];
  let calls = 0;
  const nodes = withFactory(() => Object.assign(pool[calls++ % pool.length] ?? new Tally(), { count: 0 }));
  for (let round = 0; round < 3; round += 1) {
    receiveSnapshot(nodes);
    expect(nodes.node("c").host.status().warnings).toEqual([]);
  }
  expect(calls).toBeGreaterThan(2 * pool.length);
});

test("a group warns if it shares its instance with another", () => {
  const only = new Ledger();
  const hosts = new VirtualHosts(["a"], { each: () => ({ stateMachine: () => only }) });
  for (const group of ["first", "second"]) hosts.create("a", group);
  hosts.run(1000);
  expect(hosts.node("a", "second").status().warnings).toEqual(IN_USE);
});

test("the factory of an on-disk state machine may always return the same instance", () => {
  const only = ledgerOn(new StateMachineDisk());
  const hosts = new VirtualHosts(["a"], { each: () => ({ stateMachine: () => only }) });
  hosts.create("a", "g");
  hosts.write("a", "g", 1);
  hosts.kill("a");
  hosts.start("a");
  hosts.run(3000);
  expect(hosts.node("a", "g").status()).toMatchObject({ role: "leader", warnings: [] });
});
