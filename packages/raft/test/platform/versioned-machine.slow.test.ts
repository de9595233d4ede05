/** Versioned machines on real nodes: forwarding, sessions, deploys, watches and events. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts, GENEROUS_MS } from "@quorate/test-support";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import {
  type DefinedMachine,
  defineMachine,
  type EventContext,
  importDirectory,
  openRaftNode,
  type RaftNode,
  type RaftNodeOptions,
  Rejection,
} from "../../src/index.js";
import { executorOf } from "../../src/runtime/api/executor.js";
import type { Ports } from "../../src/runtime/index.js";
import { classic } from "../machine/local.js";

const LONG_TIMEOUT = { timeoutMs: GENEROUS_MS };
const eventually = <Value>(read: () => Value) => expect.poll(read, { timeout: GENEROUS_MS });

type Node<State> = RaftNode<DefinedMachine<State>>;

async function startCluster(size: number, tuning: Partial<RaftNodeOptions> = {}) {
  const directory = mkdtempSync(join(tmpdir(), "quorate-versioned-"));
  const cluster = (await freePorts(size)).map((port, index) => ({ name: "abc"[index] as string, address: `127.0.0.1:${port}` }));
  const nodes = new Map<string, RaftNode>();
  onTestFinished(async () => {
    await Promise.all(Array.from(nodes.values(), (node) => node.close({ handOver: false })));
    rmSync(directory, { recursive: true });
  });
  /** The members that drop everything that they receive. */
  const deaf = new Set<string>();
  const wrapPortsOf = (id: string) => (ports: Ports) => {
    const start = ports.transport.start.bind(ports.transport);
    ports.transport.start = (handler) => {
      const received = handler.received.bind(handler);
      start(Object.assign(handler, { received: (...args: Parameters<typeof received>) => deaf.has(id) || received(...args) }));
    };
    return ports;
  };
  /** Starts a member, or restarts it with another definition. */
  const deploy = async <State>(id: string, stateMachine: () => DefinedMachine<State>): Promise<Node<State>> => {
    await nodes.get(id)?.close();
    const node = await openRaftNode(
      { ...tuning, id, cluster, directory: join(directory, id), stateMachine },
      { wrapPorts: wrapPortsOf(id) },
    );
    nodes.set(id, node);
    return node;
  };
  const deployAll = async <State>(stateMachine: () => DefinedMachine<State>) => {
    const opened = await Promise.all(cluster.map(({ name }) => deploy(name, stateMachine)));
    await lead(opened[0] as Node<State>);
    return opened as [Node<State>, Node<State>, Node<State>];
  };
  return { deploy, deployAll, deaf, directory, cluster };
}

async function lead(node: RaftNode): Promise<void> {
  const { id } = node.status();
  await eventually(() => node.transferLeadership({ to: id })).toBe(id);
}

function counter(options: { version: number; holdAtVersion?: number }, onRun = (): void => undefined) {
  return defineMachine({
    ...options,
    migrations: options.version === 1 ? {} : { 2: null },
    initial: { count: 0 },
    commands: {
      add(state, by: number) {
        onRun();
        if (by < 0) throw new Rejection("negative");
        state.count += by;
        return state.count;
      },
    },
  });
}

describe("commands", () => {
  test("commands from every member run once, on the leader, and a restart runs none", async () => {
    const { deploy, deployAll } = await startCluster(3);
    const onRun = vi.fn<() => void>();
    const machine = counter({ version: 1 }, onRun);
    const nodes = await deployAll(machine);
    const results = await Promise.all(
      nodes.flatMap((node) => Array.from({ length: 300 }, () => machine.client(node, LONG_TIMEOUT).add(1))),
    );
    expect(new Set(results).size).toBe(900);
    expect(await machine.client(await deploy("b", machine), LONG_TIMEOUT).read(({ count }) => count)).toBe(900);
    expect(onRun).toHaveBeenCalledTimes(900);
  });

  test("a retry in a session gets the first result without running, and an expired session affects no other command", async () => {
    const { deployAll } = await startCluster(3);
    const onRun = vi.fn<() => void>();
    const machine = counter({ version: 1 }, onRun);
    const [a, b] = await deployAll(machine);
    const { id } = await b.openSession({ keepAlive: false, ...LONG_TIMEOUT });
    const expired = await b.openSession({ keepAlive: false, expireAfterMs: 1, ...LONG_TIMEOUT });
    await machine.client(b, LONG_TIMEOUT).read(() => null);
    const { command, decode } = machine.prepare("add", 1);
    const attempt = async (node: RaftNode, session: number, sequence: number): Promise<number> =>
      decode((await node.propose(command, { session: { id: session, sequence, lowestWaiting: 1 }, ...LONG_TIMEOUT })).result);
    const openedAt = performance.now();
    await eventually(() => performance.now() - openedAt).toBeGreaterThan(100);
    const batch = await Promise.allSettled([attempt(b, expired.id, 1), attempt(b, id, 1), attempt(b, id, 1), attempt(b, id, 2)]);
    expect(batch).toMatchObject([{ reason: { code: "sessionExpired" } }, { value: 1 }, { value: 1 }, { value: 2 }]);
    expect(await attempt(a, id, 1)).toBe(1);
    expect(onRun).toHaveBeenCalledTimes(2);
  });

  test("a leader without a quorum neither rejects a command nor shows its changes", async () => {
    const { deployAll } = await startCluster(3, { electionTimeoutMs: GENEROUS_MS });
    const machine = counter({ version: 1 });
    const [a, b, c] = await deployAll(machine);
    await machine.client(a, LONG_TIMEOUT).add(1);
    await Promise.all([b.close(), c.close()]);
    const impatient = machine.client(a, { timeoutMs: 200 });
    const outcomes = await Promise.allSettled([impatient.add(-1), impatient.add(5)]);
    expect(outcomes).toMatchObject([{ reason: { code: "timeout" } }, { reason: { code: "timeout" } }]);
    expect(await machine.client(a, LONG_TIMEOUT).read(({ count }) => count, { consistency: "stale" })).toBe(1);
  });

  test("a batch of slow commands lets the event loop run between them", async () => {
    const { deployAll } = await startCluster(1);
    const seenAt = new Set<number>();
    let turns = 0;
    const machine = counter({ version: 1 }, () => {
      seenAt.add(turns);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 11);
    });
    const [node] = await deployAll(machine);
    const ticker = setInterval(() => (turns += 1), 1);
    onTestFinished(() => clearInterval(ticker));
    await Promise.all(Array.from({ length: 10 }, () => machine.client(node, LONG_TIMEOUT).add(1)));
    // The node can run twice in one iteration of the event loop: from a timer, and from setImmediate.
    expect(seenAt.size).toBeGreaterThanOrEqual(5);
  });

  test("a batch that exceeds maxPendingBytes refuses its remaining commands", async () => {
    const { deployAll } = await startCluster(1, { maxPendingBytes: 4096, maxEntryBytes: 4096 });
    const machine = defineMachine({
      version: 1,
      initial: [] as string[],
      commands: { grow: (list) => list.push("x".repeat(3000)) },
    });
    const client = machine.client((await deployAll(machine))[0], LONG_TIMEOUT);
    const outcomes = await Promise.allSettled([client.grow(), client.grow(), client.grow()]);
    expect(outcomes).toMatchObject([{ value: 1 }, { value: 2 }, { reason: { code: "overloaded", outcome: "not-executed" } }]);
  });

  test("the first read of a new cluster returns the initial state that is logged", async () => {
    const { deploy } = await startCluster(3);
    const machines = ["a", "b", "c"].map((name) => defineMachine({ version: 1, initial: { name }, commands: { noop() {} } }));
    const reads = machines.map(async (machine) =>
      machine.client(await deploy(machine().state.name, machine), LONG_TIMEOUT).read(({ name }) => name),
    );
    expect(new Set(await Promise.all(reads)).size).toBe(1);
  });

  test("a maxEntryBytes that cannot hold an error is refused", async () => {
    const { deploy } = await startCluster(1, { maxEntryBytes: 100 });
    await expect(deploy("a", counter({ version: 1 }))).rejects.toThrow(
      "maxEntryBytes is 100: a versioned state machine needs at least 1024",
    );
  });
});

describe("time limits", () => {
  const block = (ms: number): void => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

  test("a single member has no default limit", async () => {
    const { deployAll } = await startCluster(1, { electionTimeoutMs: 200, heartbeatIntervalMs: 20 });
    const machine = counter({ version: 1 }, () => block(300));
    const client = machine.client((await deployAll(machine))[0], LONG_TIMEOUT);
    expect(await client.add(1)).toBe(1);
    expect(await client.read(({ count }) => block(300) ?? count)).toBe(1);
  });

  test("a slow query or watch fails alone", async () => {
    const machine = defineMachine({ version: 1, timeLimitMs: 250, initial: { count: 7 }, commands: { noop() {} } });
    const [node] = await (await startCluster(1)).deployAll(machine);
    const { read } = machine.client(node, LONG_TIMEOUT);
    const report = (state: { count: number }): void => {
      while (state.count > 0) block(10);
    };
    const message = expect.stringContaining("the query report failed: it was stopped after 250 ms (timeLimitMs)");
    for (const consistency of ["linearizable", "lease", "stale"] as const) {
      const queries = [({ count }: { count: number }) => count, report, () => 8];
      expect(await Promise.allSettled(queries.map((query) => read<unknown>(query, { consistency })))).toMatchObject([
        { value: 7 },
        { reason: { code: "timeout", retry: "never", message } },
        { value: 8 },
      ]);
    }
    await expect(machine.watch(node, report).next()).rejects.toMatchObject({ message });
  });

  test("a repair runs on the leader, reaches every member, and is refused elsewhere", async () => {
    const machine = counter({ version: 1 });
    const [a, b] = await (await startCluster(3)).deployAll(machine);
    expect(await machine.admin(a, LONG_TIMEOUT).repair((state) => (state.count = 5))).toBe(5);
    await expect(machine.admin(b, LONG_TIMEOUT).repair((state) => (state.count = 6))).rejects.toMatchObject({
      code: "notLeader",
      leader: { name: "a" },
    });
    expect(await machine.client(b, LONG_TIMEOUT).read(({ count }) => count)).toBe(5);
  });
});

test("a divergence is printed without a logger", async () => {
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);
  onTestFinished(() => warn.mockRestore());
  let calls = 0;
  const machine = defineMachine({ version: 1, initial: { last: 0 }, commands: { draw: (state) => (state.last = ++calls) } });
  const [a] = await (await startCluster(3)).deployAll(classic(machine));
  await machine.client(a, LONG_TIMEOUT).draw();
  await eventually(() => warn.mock.calls).toContainEqual([expect.stringContaining("have diverged"), "QuorateWarning"]);
});

describe("deploys", () => {
  test("a member that is rolled back after the migration refuses calls, says why, and does not keep leading", async () => {
    const { deploy, deployAll } = await startCluster(3);
    const [v1, v2] = [counter({ version: 1 }), counter({ version: 2 })];
    await v1.client((await deployAll(v1))[0], LONG_TIMEOUT).add(1);
    const a = await deploy("a", v2);
    await deploy("b", counter({ version: 2, holdAtVersion: 1 }));
    await lead(a);
    await v2.client(a, LONG_TIMEOUT).add(1);
    await eventually(() => a.status().machine).toEqual({
      version: 2,
      stateVersion: 1,
      timers: 0,
      events: 0,
      waitingFor: ["b", "c"],
    });
    await deploy("b", v2);
    await deploy("c", v2);
    await eventually(() => a.status().machine?.stateVersion).toBe(2);

    const old = await deploy("c", v1);
    const outdated = { code: "outdated", outcome: "not-executed", message: expect.stringContaining("deploy version 2 or later") };
    await expect(v1.client(old, LONG_TIMEOUT).read(({ count }) => count)).rejects.toMatchObject(outdated);
    await expect(v1.client(old, LONG_TIMEOUT).add(1)).rejects.toMatchObject(outdated);
    expect(old.readiness()).toEqual({ ready: false, reason: outdated.message });
    expect(old.status().warnings).toContainEqual(outdated.message);
    await lead(old);
    await eventually(() => old.status().role).toBe("follower");
    expect(await v2.client(a, { session: await a.openSession(LONG_TIMEOUT), ...LONG_TIMEOUT }).add(1)).toBe(3);
  });

  test("a classic cluster that was stopped is converted once a majority is back, and its old log is dropped", async () => {
    const { deploy, deployAll } = await startCluster(3);
    const machine = counter({ version: 1 });
    const old = await deployAll(classic(machine));
    await machine.client(old[2], LONG_TIMEOUT).add(2);
    const { lastLogIndex } = old[2].status();
    await Promise.all(old.map((node) => node.close()));
    const [a, b] = await Promise.all([deploy("a", machine), deploy("b", machine)]);
    expect(await machine.client(a, { session: await a.openSession(LONG_TIMEOUT), ...LONG_TIMEOUT }).add(1)).toBe(3);
    for (const node of [a, b, await deploy("c", machine)]) {
      await eventually(() => node.status().machine?.stateVersion).toBe(1);
      expect(node.status().firstLogIndex).toBeGreaterThan(lastLogIndex);
      expect(await machine.client(node, LONG_TIMEOUT).read(({ count }) => count)).toBe(3);
    }
  });

  test("edited commands are refused if the log leads from an older snapshot to a different state", async () => {
    const { deploy } = await startCluster(1, { snapshotLogEntries: 10, trailingEntries: 15 });
    const original = counter({ version: 1 });
    const old = await deploy("a", classic(original));
    const client = original.client(old, { session: await old.openSession(LONG_TIMEOUT), ...LONG_TIMEOUT });
    let count = 0;
    const hasHistory = ({ firstLogIndex, snapshotIndex, lastApplied } = old.status()): boolean =>
      firstLogIndex > 1 && lastApplied > snapshotIndex && lastApplied < snapshotIndex + 5;
    while (!hasHistory()) count = await client.add(1);
    const commands = { add: (state: { count: number }, by: number) => (state.count += 2 * by) };
    await expect(deploy("a", defineMachine({ version: 1, initial: { count: 0 }, commands }))).rejects.toThrow("have changed");
    expect(await original.client(await deploy("a", original), LONG_TIMEOUT).add(1)).toBe(count + 1);
  });
});

test("a cluster that is imported from a versioned machine starts with that machine's initial state and version", async () => {
  const { deployAll, directory, cluster } = await startCluster(3, { clusterToken: "imported" });
  const imported = defineMachine({ version: 2, initial: { count: 41 }, commands: { noop() {} } });
  for (const { name } of cluster)
    await importDirectory(join(directory, name), { name, cluster, token: "imported" }, async () => imported());
  const machine = counter({ version: 2 });
  const [, b] = await deployAll(machine);
  expect(await machine.client(b, LONG_TIMEOUT).add(1)).toBe(42);
  expect(b.status().machine?.stateVersion).toBe(2);
});

describe("watch", () => {
  test("it yields the current result, skips to the latest, and ends with the node", async () => {
    const { deployAll } = await startCluster(3);
    const machine = counter({ version: 1 });
    const [a, b] = await deployAll(machine);
    await machine.client(a, LONG_TIMEOUT).add(10);
    const tens = machine.watch(b, ({ count }) => ({ tens: Math.floor(count / 10) }));
    expect((await tens.next()).value).toEqual({ tens: 1 });
    const next = tens.next();
    for (const by of [1, 1, 8]) await machine.client(a, LONG_TIMEOUT).add(by);
    expect((await next).value).toEqual({ tens: 2 });
    for (const by of [10, 10]) await machine.client(b, LONG_TIMEOUT).add(by);
    expect((await tens.next()).value).toEqual({ tens: 4 });
    const last = tens.next();
    await b.close();
    expect((await last).done).toBe(true);
  });

  test("it continues when a snapshot replaces the state, and ends when its signal is aborted", async () => {
    const { deployAll, deaf } = await startCluster(3, { snapshotLogEntries: 5, trailingEntries: 0 });
    const machine = counter({ version: 1 });
    const [a, , c] = await deployAll(machine);
    const stop = new AbortController();
    const seen: number[] = [];
    const watching = (async () => {
      for await (const count of machine.watch(c, (state) => state.count, { signal: stop.signal })) seen.push(count);
    })();
    await eventually(() => seen).toEqual([0]);
    const instances = new Set();
    await c.read((instance) => void instances.add(executorOf(instance)), LONG_TIMEOUT);
    deaf.add("c");
    let count = 0;
    while (a.status().firstLogIndex < 20) count = await machine.client(a, LONG_TIMEOUT).add(1);
    deaf.clear();
    await eventually(() => seen.at(-1)).toBe(count);
    expect(await c.read((instance) => instances.has(executorOf(instance)), LONG_TIMEOUT)).toBe(false);
    stop.abort();
    await watching;
  });
});

describe("timers and events", () => {
  const post = defineMachine({
    version: 1,
    initial: { sent: 0 },
    events: {} as { letter: { to: string } },
    commands: {
      send(state, to: string) {
        state.sent += 1;
        this.emit("letter", { to });
      },
      sendLater(_state, to: string, delayMs: number) {
        this.after(delayMs, "send", to);
      },
    },
  });

  test("a timer survives its leader, and an event that was in progress is delivered again with the same key", async () => {
    const { deployAll } = await startCluster(3);
    const [a, b, c] = await deployAll(post);
    const started: { key: string; signal: AbortSignal }[] = [];
    const handled: [string, string][] = [];
    post.handle(a, { letter: (_, context) => new Promise(() => started.push(context)) });
    for (const node of [b, c]) post.handle(node, { letter: ({ to }, { key }) => handled.push([to, key]) });
    await post.client(b, LONG_TIMEOUT).send("ada");
    await eventually(() => started.length).toBe(1);
    await post.client(b, LONG_TIMEOUT).sendLater("bob", 500);
    await a.close({ handOver: false });
    await eventually(() => b.status().machine).toMatchObject({ timers: 0, events: 0 });
    expect(new Map(handled).get("ada")).toBe(started[0]?.key);
    expect([...new Map(handled).keys()]).toEqual(["ada", "bob"]);
    expect(started[0]?.signal.aborted).toBe(true);
    expect(await post.client(c, LONG_TIMEOUT).read(({ sent }) => sent)).toBe(2);
  });

  test("a handler that throws or times out is retried, and does not delay other events", async () => {
    const [node] = await (await startCluster(1)).deployAll(post);
    const handled: string[] = [];
    const errors: string[] = [];
    const letter = async ({ to }: { to: string }, { attempt }: { attempt: number }): Promise<void> => {
      if (to === "flaky" && attempt === 1) throw new Error("refused");
      if (to === "flaky" && attempt === 2) await new Promise(() => undefined);
      handled.push(to);
    };
    await Promise.all(["flaky", "fine"].map((to) => post.client(node, LONG_TIMEOUT).send(to)));
    const onError = (error: unknown): number => errors.push((error as Error).message);
    post.handle(node, { letter }, { retryDelayMs: 5, timeoutMs: 50, onError });
    await eventually(() => node.status().machine?.events).toBe(0);
    expect(handled).toEqual(["fine", "flaky"]);
    expect(errors).toEqual(["refused", "the handler did not finish within timeoutMs (50)"]);
    expect(() => post.handle(node, { letter })).toThrow("handle was already called for this node");
  });

  test("concurrency is limited, and close waits for the running handlers and records their success", async () => {
    const [node] = await (await startCluster(1)).deployAll(post);
    await Promise.all(["a", "b", "c", "d", "e"].map((to) => post.client(node, LONG_TIMEOUT).send(to)));
    const letter = vi.fn<(payload: unknown, context: EventContext) => unknown>(
      (_, { signal }) => new Promise((done) => signal.addEventListener("abort", done)),
    );
    const handling = post.handle(node, { letter }, { concurrency: 2 });
    await eventually(() => letter.mock.calls.length).toBe(2);
    await handling.close({ timeoutMs: 0 });
    expect([letter.mock.calls.length, node.status().machine?.events]).toEqual([2, 3]);
  });
});
