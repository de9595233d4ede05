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

test("a former member frees its state machines, and the nodes that the program does not hold", { timeout: 120_000 }, async () => {
  const root = processes.folder();
  const addresses = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const machines: WeakRef<object>[] = [];
  const open = (id: string, index: number) =>
    openRaftHost({
      id,
      address: present(addresses[index], id),
      cluster: [{ name: "a", address: present(addresses[0], "a") }],
      join: id !== "a",
      directory: join(root, id),
      stateMachine() {
        const machine = counter();
        if (id === "a") machines.push(new WeakRef(machine));
        return machine;
      },
      placement: { replicas: 1 },
      heartbeatIntervalMs: 30,
      electionTimeoutMs: 300,
      logger: { info() {}, warn() {}, error() {} },
    });
  await using a = await open("a", 0);
  await using b = await open("b", 1);
  const nodes: WeakRef<RaftNode<ReturnType<typeof counter>>>[] = [];
  a.onReplica((node) => {
    nodes.push(new WeakRef(node));
    node.readiness();
    return counter.handle(node, { added: () => undefined });
  });
  const names = Array.from({ length: 12 }, (_, index) => `g${index}`);
  for (const name of names) await a.createGroup(name, PATIENT).then((node) => counter.client(node, PATIENT).add());
  const newHost = { name: "b", address: present(addresses[1], "b") };
  await expect(a.membership.add(newHost)).rejects.toThrow("Restart a with join: true");
  await a.membership.add(newHost, { ...PATIENT, force: true });
  const replicasOf = (host: typeof a) => host.status().groups.flatMap(({ name, state }) => (state === "running" ? name : []));
  await expect.poll(() => a.status().placement?.settled === true && replicasOf(b).length > 1, { timeout: 60_000 }).toBe(true);
  const held = a.group(replicasOf(b)[0] ?? "") ?? expect.unreachable();
  const surplus = async (): Promise<number[]> => {
    await nextTurn();
    collect();
    return [machines, nodes].map((all) => all.filter((each) => each.deref() !== undefined).length - replicasOf(a).length);
  };
  await expect.poll(surplus, { timeout: 60_000, interval: 500 }).toEqual([0, 1]);

  await a.retire("b");
  expect(await counter.client(held, PATIENT).add()).toBe(2);
});
