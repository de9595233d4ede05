/** Real nodes in a test that has installed fake timers. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import timers from "node:timers";
import { freePorts } from "@quorate/test-support";
import { afterEach, expect, test, vi } from "vitest";
import { defineMachine, openRaftHost, openRaftNode, openReplica } from "../../src/index.js";
import type { Ports } from "../../src/runtime/index.js";

const counter = defineMachine({ version: 1, initial: { count: 0 }, commands: { add: (state) => ++state.count } });
const directories: string[] = [];

afterEach(() => {
  vi.useRealTimers();
  for (const directory of directories.splice(0)) rmSync(directory, { recursive: true, force: true });
});

async function newOptions() {
  const directory = mkdtempSync(join(tmpdir(), "quorate-fake-timers-"));
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  directories.push(directory);
  return { id: "a", cluster: [{ name: "a", address }], directory, stateMachine: counter };
}

const FAKED = ["setTimeout", "setInterval", "setImmediate", "performance", "Date"] as const;

test.each([...FAKED.map((each) => [[each]]), [[...FAKED]]])(
  "nodes, hosts and replicas work while %j is frozen",
  async (toFake) => {
    const [early, one, other, ofHost, { directory, cluster }] = await Promise.all([
      newOptions(),
      newOptions(),
      newOptions(),
      newOptions(),
      newOptions(),
    ]);
    const openedBefore = await openRaftNode(early);
    vi.useFakeTimers({ toFake });
    const pair = [...one.cluster, ...other.cluster.map(({ address }) => ({ name: "b", address }))];
    const [a, b] = [await openRaftNode({ ...one, cluster: pair }), await openRaftNode({ ...other, id: "b", cluster: pair })];
    const host = await openRaftHost(ofHost);
    const discover = cluster.map(({ address }) => address);
    const replica = await openReplica(
      { directory, discover, expect: 1, insecure: true, stateMachine: counter },
      { log: () => undefined },
    );
    await replica.ready;
    for (const node of [openedBefore, a, await host.createGroup("group")]) expect(await counter.client(node).add()).toBe(1);
    await Promise.all([openedBefore, a, b, host, replica].map((each) => each.close()));
  },
);

test("timers that were faked before the import fail the calls with a remedy, unlike a test's own paused clock", async () => {
  const wrapPorts = (ports: Ports): Ports => ({ ...ports, clock: { ...ports.clock, setTimer: () => ({}) as never } });
  const paused = await openRaftNode(await newOptions(), { wrapPorts });
  for (const method of ["setImmediate", "setTimeout"] as const) {
    const real = timers[method];
    Object.assign(timers, { [method]: () => ({}) });
    vi.resetModules();
    const library = await import("../../src/index.js").finally(() => Object.assign(timers, { [method]: real }));
    const options = await newOptions();
    const cluster = [...options.cluster, { name: "b", address: `127.0.0.1:${(await freePorts(1))[0]}` }];
    const node = await library.openRaftNode({ ...options, cluster });
    await expect(counter.client(node).add()).rejects.toThrow(/the timers are faked.*createTestMachine/);
    void node.close();
  }
  expect(paused.status().failure).toBeNull();
  await paused.close({ handOver: false });
});
