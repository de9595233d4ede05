import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { openRaftNode, type StateMachine } from "@quorate/raft";
import { freePorts, Processes, until } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";

const processes = new Processes();
afterAll(() => processes.endAll());

const newMachine = (): StateMachine => ({
  apply: (entries) => entries.map(() => undefined),
  snapshot: () => [],
  restore: () => undefined,
});

/** Returns a weak reference to the factory, which only the node holds. */
async function openAndClose(machine: StateMachine): Promise<WeakRef<object>> {
  const cluster = [{ name: "a", address: `127.0.0.1:${(await freePorts(1))[0]}` }];
  const stateMachine = (): StateMachine => machine;
  const node = await openRaftNode({ id: "a", cluster, directory: processes.folder(), stateMachine });
  await node.propose(Uint8Array.of(1));
  await node.close();
  return new WeakRef(stateMachine);
}

test("a state machine that the program keeps does not keep its closed node in memory", async () => {
  setFlagsFromString("--expose-gc");
  const gc = runInNewContext("gc") as () => void;
  const kept = newMachine();
  const factory = await openAndClose(kept);
  const isCollected = (): boolean => {
    gc();
    return factory.deref() === undefined;
  };
  await until(isCollected, () => "the node to be collected");
  expect(kept.snapshot()).toEqual([]);
});
