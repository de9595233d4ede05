/** Real nodes in a test that has installed fake timers. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts } from "@quorate/test-support";
import { afterEach, expect, test, vi } from "vitest";
import { defineMachine, openRaftHost, openRaftNode, openReplica } from "../../src/index.js";
import { waitInRealTime } from "../../src/platform/process/fake-timers.js";
import type { Ports } from "../../src/runtime/index.js";

const counter = defineMachine({ version: 1, strict: true, initial: { count: 0 }, commands: { add: (state) => ++state.count } });
const realSetImmediate = setImmediate;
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

test("frozen timers fail the calls of a node, a host and a replica, but not of a node that has its own clock", async () => {
  const [ofNode, ofHost, ofOwnClock] = [await newOptions(), await newOptions(), await newOptions()];
  const { directory, cluster } = await newOptions();
  vi.useFakeTimers();
  const wrapPorts = (ports: Ports): Ports => ({ ...ports, clock: { ...ports.clock, setImmediate: realSetImmediate } });
  const working = await openRaftNode(ofOwnClock, { wrapPorts });
  const [node, host] = [await openRaftNode(ofNode), await openRaftHost(ofHost)];
  const discover = cluster.map(({ address }) => address);
  const replica = await openReplica({ directory, discover, expect: 1, insecure: true, stateMachine: counter });
  const calls = [counter.client(node).add(), host.createGroup("group"), replica.ready];
  await Promise.all(calls.map((call) => expect(call).rejects.toThrow(/the timers are faked.*createTestMachine/)));
  expect(await counter.client(working).add()).toBe(1);
  vi.useRealTimers();
  await Promise.all([working, node, host, replica].map((each) => each.close()));
});

test("a test may advance the timers itself after it has opened a node", async () => {
  const options = await newOptions();
  vi.useFakeTimers();
  const node = await openRaftNode(options);
  let count = 0;
  const added = counter
    .client(node, { timeoutMs: 3_600_000 })
    .add()
    .then((result) => (count = result));
  while (count === 0) await Promise.race([added, vi.advanceTimersByTimeAsync(1).then(() => waitInRealTime(1))]);
  expect([count, node.status().failure]).toEqual([1, null]);
  await node.close({ handOver: false });
});
