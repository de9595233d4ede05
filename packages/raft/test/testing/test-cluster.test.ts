/** `createTestCluster`, as a user's test sees it. */
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, describe, expect, test, vi } from "vitest";
import { defineMachine, type StateMachine } from "../../src/index.js";
import { parseTrace, Reference, VirtualDisk } from "../../src/sim/index.js";
import { createTestCluster } from "../../src/testing.js";
import { classic } from "../machine/local.js";

const DAY_MS = 86_400_000;

const notes = defineMachine({
  version: 1,
  initial: [] as string[],
  events: {} as { sent: string },
  commands: {
    add: (state, note: string) => state.push(note),
    addAfter(_state, ms: number) {
      this.after(ms, "add", "timer");
    },
    send(_state, note: string) {
      this.emit("sent", note);
    },
    times: () => [Date.now(), new Date()],
  },
});
const all = (state: string[]): string[] => state;
const errorOf = (call: Promise<unknown>): Promise<unknown> => call.catch((error: unknown) => error);

function byHand(result: (data: Uint8Array) => Uint8Array = (data) => data.slice()): StateMachine {
  return { apply: (entries) => entries.map(({ data }) => result(data)), snapshot: () => [], restore: () => undefined };
}

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

describe("faults", () => {
  test.each([1, 2])("a partitioned leader loses its uncommitted entry (seed %i)", async (seed) => {
    await using cluster = await createTestCluster(notes, { seed });
    const old = await cluster.leader();
    cluster.partition([old]);
    const lost = errorOf(notes.client(old).add("lost"));
    const next = await cluster.leader();
    expect(next).not.toBe(old);
    expect(await lost).toMatchObject({ outcome: "unknown" });
    const entry = cluster.log(old).at(-1);
    await notes.client(next).add("kept");
    cluster.heal();
    await cluster.settle();
    for (const node of cluster.nodes) {
      expect(cluster.log(node)).toEqual(cluster.log(next));
      expect(await notes.client(node).read(all, { consistency: "stale" })).toEqual(["kept"]);
    }
    expect(cluster.log(old)).not.toContainEqual(entry);
    expect(cluster.messages("RequestVote").at(-1)).toMatchObject({ from: next.id, term: next.status().currentTerm });
  });

  test("a crash loses what was not synced, and settles the node's calls", async () => {
    await using cluster = await createTestCluster(notes, { nodes: 1 });
    const node = await cluster.leader();
    await notes.client(node).add("synced");
    const { length } = cluster.log(node);
    const call = errorOf(notes.client(node).add("unsynced"));
    await cluster.until(() => cluster.log(node).length > length);
    const backup = errorOf(node.backup()[Symbol.asyncIterator]().next());
    const events = node.events()[Symbol.asyncIterator]().next();
    cluster.crash(node);
    expect(await call).toMatchObject({ code: "closed", outcome: "unknown" });
    expect(await backup).toBeInstanceOf(Error);
    await Promise.all([events, node.close()]);
    expect(cluster.nodes).toEqual([]);
    expect(await notes.client(await cluster.restart(node)).read(all)).toEqual(["synced"]);
  });

  test("a session's command is applied once, whichever step the leader crashes at", async () => {
    for (let steps = 0; steps < 24; steps += 3) {
      await using cluster = await createTestCluster(notes);
      const leader = await cluster.leader();
      const follower = cluster.node(leader.id === "a" ? "b" : "a");
      const client = notes.client(follower, { session: await follower.openSession() });
      const added = client.add("once");
      let left = steps;
      await cluster.until(() => left-- === 0);
      cluster.crash(leader);
      await added;
      expect(await notes.client(await cluster.restart(leader)).read(all)).toEqual(["once"]);
    }
  });

  test("a rolling deploy migrates the state, and old code then fails loudly", async () => {
    const v2 = defineMachine({
      version: 2,
      initial: [] as string[],
      migrations: { 2: (state) => void state.push("migrated") },
      commands: { count: (state) => state.length },
    });
    await using cluster = await createTestCluster(notes);
    for (const node of cluster.nodes) await cluster.restart(node, v2);
    await cluster.settle();
    expect(cluster.nodes.map((node) => node.status().machine?.stateVersion)).toEqual([2, 2, 2]);
    expect(await v2.client(await cluster.leader()).count()).toBe(1);
    await expect(cluster.restart("a", notes).then((node) => notes.client(node).read(all))).rejects.toThrow(/version 2/);
  });

  test("a new node catches up from a snapshot, and a removed one stops", async () => {
    await using cluster = await createTestCluster(notes, { nodeOptions: { snapshotLogEntries: 10, trailingEntries: 1 } });
    const leader = await cluster.leader();
    for (let count = 0; count < 30; count += 1) await notes.client(leader).add("x");
    await cluster.until(() => leader.status().firstLogIndex > 1);
    const added = await cluster.add();
    expect(await notes.client(added).read(all)).toHaveLength(30);
    expect(cluster.messages("InstallSnapshot")[0]).toMatchObject({ to: "d" });
    await leader.membership.remove(leader.id);
    await cluster.until(() => !cluster.nodes.includes(leader));
    await cluster.settle();
  });
});

describe("time", () => {
  test.each([1, 3])("commands, queries and timers follow the virtual clock on %i nodes", async (nodes) => {
    await using cluster = await createTestCluster(notes, { nodes, now: 0 });
    const client = notes.client(await cluster.leader());
    const before = cluster.now;
    const times = [...(await client.times()), await client.read(() => new Date())].map(Number);
    expect(times.filter((time) => time < before || time > cluster.now)).toEqual([]);
    await client.addAfter(30 * DAY_MS);
    await client.addAfter(5000);
    await cluster.advance(4900);
    expect(await client.read(all)).toHaveLength(0);
    await cluster.advance(100);
    expect(await client.read(all)).toHaveLength(1);
    await cluster.skip(30 * DAY_MS);
    expect(await client.read(all)).toHaveLength(2);
  });

  test("time is paused between calls, even with event handlers, and no global is changed", async () => {
    const globals = () => [Date, Date.now, Date.prototype.constructor, Math.random, setTimeout, Reflect.ownKeys(globalThis)];
    const before = globals();
    await using cluster = await createTestCluster(notes);
    let inHandler: unknown;
    for (const node of cluster.nodes) notes.handle(node, { sent: () => (inHandler = globals()) });
    await notes.client(cluster.node("a")).send("x");
    await cluster.settle();
    const { now } = cluster;
    await sleep(20);
    expect(cluster.now).toBe(now);
    expect([globals(), inHandler]).toEqual([before, before]);
  });

  test("a handler's real I/O is neither timed out nor overtaken, and its retries are virtual", async () => {
    await using cluster = await createTestCluster(notes);
    const leader = await cluster.leader();
    const errors: unknown[] = [];
    const sent = async (note: string, { attempt }: { attempt: number }): Promise<void> => {
      await sleep(50);
      if (attempt < 3) throw new Error("down");
      await notes.client(leader).add(note);
    };
    await using _handling = notes.handle(leader, { sent }, { timeoutMs: 200, onError: (error) => errors.push(error) });
    await notes.client(leader).send("x");
    await cluster.advance(5000);
    expect(errors).toEqual([new Error("down"), new Error("down")]);
    expect(await notes.client(leader).read(all)).toEqual(["x"]);
  });

  test("awaiting a watch or an event lets time pass", async () => {
    await using cluster = await createTestCluster(notes);
    const leader = await cluster.leader();
    const follower = cluster.node(leader.id === "a" ? "b" : "a");
    const watch = notes.watch(follower, all);
    expect((await watch.next()).value).toEqual([]);
    await notes.client(leader).addAfter(20);
    expect((await watch.next()).value).toEqual(["timer"]);
    cluster.crash(leader);
    for await (const { type } of follower.events()) if (type === "peerDisconnected") break;
    await cluster.close();
    expect((await watch.next()).done).toBe(true);
  });

  test("a test that waits for a handler while time is stopped gets a warning", async () => {
    const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
    await using cluster = await createTestCluster(notes);
    await notes.client(cluster.node("a")).send("x");
    await expect.poll(() => JSON.stringify(warn.mock.calls)).toContain("cluster.until()");
  });

  test("a loop of local reads lets time pass", async () => {
    await using cluster = await createTestCluster(notes, { nodes: 1 });
    const client = notes.client(cluster.node("a"));
    await client.addAfter(5);
    for (let count = 0; count < 10; count += 1) await client.read(all);
    expect(await client.read(all)).toEqual(["timer"]);
  });

  test("fake timers do not stop it", async () => {
    vi.useFakeTimers();
    await using cluster = await createTestCluster(notes);
    expect(await notes.client(cluster.node("b")).add("x")).toBe(1);
  });

  test("a wait fails at its deadline, with each node's role and term", async () => {
    await using cluster = await createTestCluster(notes, { seed: 9 });
    cluster.crash("a");
    cluster.partition(["b"]);
    await expect(cluster.leader({ timeoutMs: 5000 })).rejects.toThrow(
      /no leader was elected within 5000 ms .*seed 9.*a: down.*b: \w+ in term 1.*c: \w+ in term 1.*from the rest: b/s,
    );
    for (const condition of [async () => false, () => new Promise(() => undefined)])
      await expect(cluster.until(condition, { timeoutMs: 100 })).rejects.toThrow("the condition did not become true");
  });
});

describe("checks", () => {
  test("a seed determines the run, even beside other clusters", async () => {
    async function run(seed: number): Promise<{ trace: string; attempts: number[] }> {
      await using cluster = await createTestCluster(notes, { seed });
      const attempts: number[] = [];
      const sent = () => attempts.push(cluster.now) < 4 && Promise.reject(new Error("down"));
      for (const node of cluster.nodes) notes.handle(node, { sent }, { onError: () => undefined });
      await Promise.all(cluster.nodes.map((node) => notes.client(node).times()));
      await notes.client(cluster.node("a")).send("x");
      cluster.crash(await cluster.leader());
      await cluster.until(() => attempts.length === 4);
      return { trace: cluster.trace(), attempts };
    }
    const first = await run(1);
    const [same, other] = await Promise.all([run(1), run(2)]);
    expect(same).toEqual(first);
    expect(other.attempts).not.toEqual(first.attempts);
    const reference = new Reference();
    expect(parseTrace(first.trace).filter((record) => reference.accept(record) !== null)).toEqual([]);
  });

  test("a disk that forgets fails every later call, and close", async () => {
    vi.spyOn(VirtualDisk.prototype, "powerLoss").mockImplementation(function (this: VirtualDisk) {
      this.wipe();
    });
    const cluster = await createTestCluster(notes);
    cluster.crash("a");
    await expect(cluster.restart("a")).rejects.toThrow("a safety check failed: a took part in term 1");
    await expect(notes.client(cluster.node("b")).add("x")).rejects.toThrow("a safety check failed");
    await expect(cluster.close()).rejects.toThrow("a safety check failed");
    expect(cluster.trace().split("\n")[0]).toContain("a took part in term 1");
  });

  test("a hand-written machine that diverges fails the test", async () => {
    const cluster = await createTestCluster((id) => byHand(() => Buffer.from(id)), {
      nodeOptions: { heartbeatIntervalMs: 1000, electionTimeoutMs: 10_000 },
    });
    await cluster.node("a").propose(Uint8Array.of(1));
    await expect(cluster.close()).rejects.toThrow(/the results at \d+ differ/);
  });

  test("settle reports a node whose machine threw", async () => {
    await using cluster = await createTestCluster(() => byHand());
    await cluster.restart("c", () => byHand(() => expect.unreachable("a bug")));
    expect((await cluster.node("a").propose(Uint8Array.of(7))).result).toEqual(Uint8Array.of(7));
    await expect(cluster.settle({ timeoutMs: 1000 })).rejects.toThrow(/c: failed: .*a bug/);
  });

  test("bad input is refused with the remedy", async () => {
    await expect(createTestCluster(byHand() as never)).rejects.toThrow("a function that creates an empty state machine");
    await expect(createTestCluster(() => ({}) as never)).rejects.toThrow("it needs the methods");
    await expect(createTestCluster(notes, { nodes: 0 })).rejects.toThrow("nodes is 0");
    await expect(createTestCluster(notes, { logger: console } as never)).rejects.toThrow("in nodeOptions");
    await using cluster = await createTestCluster(notes);
    expect(() => cluster.crash(cluster.leader() as never)).toThrow("Promise: pass a node, or one of the IDs a, b, c");
    expect(() => cluster.partition(["a"], ["a"])).toThrow("lists a twice");
    expect(() => cluster.messages("requestVote" as never)).toThrow("RequestVote");
    await expect(cluster.advance(DAY_MS)).rejects.toThrow("use skip");
  });
});

describe("an unreliable network", () => {
  test("loses the given share of the messages, in the same way for one seed", async () => {
    async function losses(): Promise<boolean[]> {
      await using cluster = await createTestCluster(notes, { seed: 3 });
      cluster.setNetwork({ loss: 0.2, delayMs: [1, 20], reorder: 0.2 });
      await cluster.advance(10_000);
      return cluster.messages().map(({ lost }) => lost === true);
    }
    const first = await losses();
    expect(first.filter(Boolean).length / first.length).toBeCloseTo(0.2, 1);
    expect(await losses()).toEqual(first);
  });

  test("delays, reorders and drops", async () => {
    await using cluster = await createTestCluster(notes);
    const arrived: number[] = [];
    cluster.setNetwork({
      delayMs: 50,
      reorder: 0.3,
      drop(message) {
        if (message.from === "a" && message.to === "b") arrived.push(cluster.messages().indexOf(message));
        return message.type === "AppendEntries" && message.to === "c";
      },
    });
    const before = cluster.now;
    await notes.client(cluster.node("a")).add("x");
    expect(cluster.now - before).toBeGreaterThanOrEqual(100);
    await cluster.advance(2000);
    expect(arrived).not.toEqual(arrived.toSorted((a, b) => a - b));
    expect(cluster.log("c").length).toBeLessThan(cluster.log("a").length);
    cluster.setNetwork();
    await cluster.settle();
    expect(cluster.describeLog("c").at(-2)).toBe("2 (term 1): (last part of the initial state, version 1)");
    expect(cluster.describeLog("c").at(-1)).toBe("3 (term 1): add (state[0] = 'x')");
    expect(() => cluster.setNetwork({ loss: 10 })).toThrow("loss is 10: it must be a number from 0 to 1");
    expect(() => cluster.setNetwork({ delay: 1 } as never)).toThrow("no option delay");
  });

  test.each(["hear", "reach"])("a leader that cannot %s its followers is not returned or waited for", async (verb) => {
    await using cluster = await createTestCluster(notes);
    for (const id of "bc") cluster.cut(verb === "hear" ? id : "a", verb === "hear" ? "a" : id);
    const leader = await cluster.leader();
    expect(leader.id).not.toBe("a");
    await notes.client(leader).add("x");
    await cluster.settle();
    cluster.heal();
    await cluster.settle();
    expect(cluster.log("a")).toEqual(cluster.log(leader));
  });
});

describe("what a test sees", () => {
  const broken = (): never => expect.unreachable("a bug");
  const definition = { initial: {}, commands: { broken } } as const;
  const v1 = defineMachine({
    ...definition,
    version: 1,
    commands: {
      broken,
      arm() {
        this.after(100, "broken");
      },
    },
  });
  const v2 = defineMachine({ ...definition, version: 2, migrations: { 2: broken } });

  test.each([
    ["timer", false],
    ["timer", true],
    ["migration", false],
    ["migration", true],
  ])("a %s that throws is reported once (failOnError: %s)", async (what, failOnError) => {
    const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
    const cluster = await createTestCluster(v1, { failOnError });
    if (what === "timer") await v1.client(cluster.node("a")).arm();
    else for (const id of "abc") await cluster.restart(id, v2);
    await errorOf(cluster.advance(5000));
    expect(String(await errorOf(cluster.close()))).toContain(failOnError ? "a bug" : "undefined");
    expect(warn.mock.calls).toEqual([[expect.stringMatching(`${what}.*a bug`), "QuorateWarning"]]);
  });

  test("a divergence names its command", async () => {
    const random = defineMachine({ version: 1, initial: {}, commands: { roll: (_state, _sides: number) => Math.random() } });
    const cluster = await createTestCluster(classic(random));
    await random.client(cluster.node("a")).roll(6);
    await expect(cluster.close()).rejects.toThrow("for entry 2 (term 1): roll [6]");
  });

  test("restart changes a node's options, and checks them first", async () => {
    await using cluster = await createTestCluster(notes);
    await expect(cluster.restart("b", { nodeOptions: { snapshotLogEntries: -1 } })).rejects.toThrow("snapshotLogEntries");
    await expect(cluster.restart("b", { snapshotLogEntries: 2 } as never)).rejects.toThrow("nodeOptions");
    expect(cluster.nodes).toHaveLength(3);
    await cluster.restart("b", { nodeOptions: { snapshotLogEntries: 2 } });
    await cluster.settle();
    expect(cluster.nodes.map((node) => node.status().snapshotIndex > 0)).toEqual([false, true, false]);
  });

  test("a removed node is no longer listed", async () => {
    await using cluster = await createTestCluster(notes);
    await cluster.node("a").membership.remove("b");
    expect(cluster.nodes.map(({ id }) => id)).toEqual(["a", "c"]);
    expect(cluster.describeLog("a").at(-1)).toMatch(/: voters a, c$/);
    await cluster.advance(2000);
    expect(cluster.node("b").status().state).toBe("removed");
  });

  test("until pauses between reads", async () => {
    await using cluster = await createTestCluster(notes);
    const client = notes.client(cluster.node("a"));
    await client.addAfter(5000);
    const read = vi.fn<() => Promise<number>>(() => client.read((state) => state.length));
    await cluster.until(read);
    expect(read.mock.calls.length).toBeLessThan(100);
  });
});
