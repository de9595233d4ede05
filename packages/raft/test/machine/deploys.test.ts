/** Code runs only on the state that it was written for. The clocks are virtual. */
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { type DefinedMachine, defineMachine, plainCopy, type RaftError } from "../../src/index.js";
import { backgroundOf } from "../../src/machine/api/timing.js";
import { clockOf } from "../../src/runtime/api/typed-call.js";
import type { Clock } from "../../src/runtime/ports.js";
import { createTestCluster } from "../../src/testing/test-cluster.js";
import { brokenCents, cents, dollars, heldCents, type Release, withNotes } from "./bank.js";
import { LocalLeader, restored } from "./local.js";

const PENDING = { reason: "migrationPending", outcome: "not-executed" };
const FAILED = { reason: "migrationFailed", outcome: "not-executed", message: expect.stringContaining("a bug in the migration") };

/** A cluster with $5, which `a` leads. */
async function start(first: Release, nodes = 3, nodeOptions = {}) {
  const cluster = await createTestCluster(first, { nodes, seed: 1, failOnError: false, nodeOptions });
  onTestFinished(() => cluster.close());
  await (await cluster.leader()).transferLeadership({ to: "a" });
  await first.client(cluster.node("a")).deposit(0);
  let deposits = 0;
  return {
    cluster,
    deposit: (id: string) => first.client(cluster.node(id)).deposit(++deposits),
    status: (id: string) => cluster.node(id).status(),
    version: (id: string) => cluster.node(id).status().machine?.stateVersion,
    async deploy(release: Release, ...ids: string[]): Promise<void> {
      for (const id of ids) {
        await cluster.node(id).close();
        await cluster.restart(id, release);
        await cluster.until(() => cluster.node(id).readiness().ready);
      }
    },
  };
}

describe("leadership", () => {
  test("commands run on the old code until the last old voter closes, and then wait for no timeout", async () => {
    const { cluster, deploy, deposit, status, version } = await start(withNotes);
    await deploy(cents, "a", "b");
    const { currentTerm } = status("c");
    await cluster.advance(10_000);
    expect(await deposit("a")).toEqual({ dollars: 10, deposits: 2, version: 2 });
    expect(status("c")).toMatchObject({ role: "leader", currentTerm });
    const before = cluster.now;
    await cluster.node("c").close();
    expect(await deposit("a")).toEqual({ dollars: 15, deposits: 3, version: 3 });
    expect([version("a"), status("a").currentTerm]).toEqual([3, currentTerm + 1]);
    expect(cluster.now - before).toBeLessThan(500);
  });

  test("an old leader that closes with commands in flight does not get the leadership back", async () => {
    const { cluster, deploy, deposit, status } = await start(withNotes);
    await deploy(cents, "b", "c");
    const { currentTerm } = status("a");
    await Promise.all([deposit("a"), deposit("a"), cluster.node("a").close()]);
    expect(await deposit("b")).toMatchObject({ dollars: 20, version: 3 });
    expect(status("b").currentTerm).toBe(currentTerm + 1);
  });

  // Any one follower could win by chance, so each of them has the old code in turn.
  const FOLLOWERS = ["b", "c", "d", "e"];
  const DEPARTURES = ["close", "crash"].flatMap((how) => FOLLOWERS.map((old) => [how, old] as const));
  test.each(DEPARTURES)("after a %s of the leader, the next one is %s, which has the old code", async (how, old) => {
    const { cluster, deploy, status } = await start(withNotes, 5);
    await deploy(cents, ...FOLLOWERS.filter((id) => id !== old));
    const { currentTerm } = status("a");
    if (how === "close") await cluster.node("a").close();
    else cluster.crash("a");
    await cluster.advance(5000);
    expect(status(old)).toMatchObject({ role: "leader", currentTerm: currentTerm + 1, machine: { stateVersion: 2 } });
  });

  test("a leader that is ahead runs no command, timer or handler, and transfers even to a voter with priority 0", async () => {
    const { cluster, deploy, deposit, status } = await start(withNotes);
    await cluster.restart("c", { nodeOptions: { priority: 0 } });
    await deploy(cents, "b");
    await withNotes.client(cluster.node("a")).announce();
    await withNotes.client(cluster.node("a")).depositLater(-1, 1);
    const handled: number[] = [];
    cents.handle(cluster.node("b"), { announced: (balance) => handled.push(balance) });
    cluster.setNetwork({ delayMs: 20 });
    await cluster.node("a").close();
    expect(await deposit("b")).toMatchObject({ version: 2 });
    expect(await withNotes.at(cluster.node("c")).statement()).toMatchObject({ dollars: 15, deposits: 3 });
    expect([status("c").role, handled]).toEqual(["leader", []]);
  });

  test("a leader that is ahead waits for the announcement of an old voter", async () => {
    const { cluster, deploy, deposit, status } = await start(withNotes);
    await deploy(cents, "b", "c");
    cluster.crash("a");
    await cluster.until(() => [status("b").role, status("c").role].includes("leader"));
    await cluster.advance(200);
    await cluster.restart("a");
    expect(await deposit("b")).toMatchObject({ dollars: 10, version: 2 });
  });

  test("a member that never returns does not hold up the migration", async () => {
    const { cluster, deploy, deposit } = await start(dollars);
    await deploy(cents, "b", "c");
    cluster.crash("a");
    await cluster.leader();
    expect(await deposit("b")).toEqual({ dollars: 10, deposits: 2, version: 3 });
  });

  test.each([
    [["b", "c"], 3],
    [["b"], 2],
  ])("if transfers keep failing while %j are ahead, the state gets version %i", async (ahead, expected) => {
    const { cluster, deploy, version } = await start(withNotes);
    await deploy(cents, ...ahead);
    cluster.setNetwork({ drop: ({ type, from }) => type === "TimeoutNow" && from === "b" });
    await cluster.node("a").transferLeadership({ to: "b" });
    await cluster.advance(1500);
    expect(version("b")).toBe(2);
    await cluster.advance(10_000);
    expect(version("b")).toBe(expected);
    cluster.setNetwork();
    expect(await withNotes.client(cluster.node("b")).deposit(1)).toMatchObject({ dollars: 10, version: expected });
  });

  test("a canary cannot migrate a group of two", async () => {
    const { cluster, deploy, deposit } = await start(withNotes, 2);
    await deploy(cents, "b");
    // The pending command keeps `a` running for long enough to commit a migration.
    await Promise.all([expect(deposit("a")).rejects.toMatchObject({ code: "closed" }), cluster.node("a").close()]);
    await expect(deposit("b")).rejects.toMatchObject({ outcome: "not-executed" });
    await cluster.restart("a");
    await cluster.leader();
    expect(await deposit("b")).toMatchObject({ dollars: 10, version: 2 });
  });

  test("a held release is not ahead", async () => {
    const { cluster, deploy, deposit, version } = await start(withNotes);
    await deploy(heldCents, "a", "b", "c");
    await deploy(cents, "a", "b");
    expect(await deposit("a")).toEqual({ dollars: 10, deposits: 2, version: 3 });
    expect(await heldCents.at(cluster.node("c")).statement()).toMatchObject({ dollars: 10 });
    expect(version("a")).toBe(2);
  });
});

describe("a failed migration", () => {
  test.each([
    ["a rollback", withNotes, ["b"]],
    ["a fix", cents, ["a", "b", "c"]],
  ])("fails calls on every member, and holds timers until %s", async (_title, remedy, ids) => {
    const { cluster, deploy, deposit } = await start(withNotes);
    await withNotes.client(cluster.node("a")).depositLater(-1, 20_000);
    await deploy(brokenCents, "a", "b", "c");
    await cluster.advance(20_000);
    for (const node of cluster.nodes) {
      await expect(deposit(node.id)).rejects.toMatchObject(FAILED);
      await expect(cents.at(node).statement()).rejects.toMatchObject(FAILED);
      expect([node.readiness().ready, node.status().machine?.timers]).toEqual([true, 1]);
    }
    await deploy(remedy, ...ids);
    expect(await deposit("a")).toMatchObject({ dollars: 15, deposits: 3 });
  });

  test("leaves the version unchanged, even if versions without a migration precede it", () => {
    const definition = { initial: {}, commands: { noop() {} } };
    const skipping = defineMachine({ ...definition, version: 3, migrations: { 2: null, 3: () => void JSON.parse("{") } });
    const old = new LocalLeader(defineMachine({ ...definition, version: 1 })).settle();
    expect(new LocalLeader(skipping, restored(skipping, old.machine)).settle().executor.status().stateVersion).toBe(1);
  });
});

describe("reads of a member that is ahead", () => {
  test("wait for the migration, even if they catch the error, and watches do so without a deadline", async () => {
    const { cluster, deploy } = await start(withNotes);
    await deploy(cents, "b", "c");
    const node = cluster.node("b");
    const watched = cents.watch(node, cents.statement).next();
    await expect(cents.client(node).read(cents.statement)).rejects.toMatchObject({ ...PENDING, code: "timeout" });
    await cluster.advance(20_000);
    const balance = (machine: ReturnType<Release>): number => {
      try {
        return machine.state.balance;
      } catch {
        return -1;
      }
    };
    const reads = (["linearizable", "lease", "stale"] as const).map((consistency) => node.read(balance, { consistency }));
    const statement = cents.at(node).statement();
    await cluster.advance(1000);
    await cluster.node("a").close();
    expect(await Promise.all(reads)).toEqual([500, 500, 500]);
    expect([await statement, (await watched).value]).toMatchObject([{ dollars: 5 }, { dollars: 5 }]);
  });

  test("leave space for the readiness check, and can be aborted", async () => {
    const { cluster, deploy } = await start(withNotes, 3, { maxPendingReads: 8 });
    await deploy(cents, "b");
    const [node, stop] = [cluster.node("b"), new AbortController()];
    const client = cents.client(node, { timeoutMs: 60_000, signal: stop.signal });
    const codes: Promise<unknown>[] = [];
    for (let count = 0; count < 8; count += 1) {
      codes.push(client.read(cents.statement).catch((error: { code: string }) => error.code));
      await cluster.advance(50);
    }
    await cluster.advance(20_000);
    expect(node.readiness().ready).toBe(true);
    stop.abort();
    expect(new Set(await Promise.all(codes))).toEqual(new Set(["aborted", "overloaded"]));
  });

  type State = Record<string, unknown>;
  function ahead(migration: (this: { timers(): unknown }, state: State) => unknown): DefinedMachine<State> {
    const definition = { initial: { old: [1] } as State, commands: { noop() {} } };
    const old = new LocalLeader(defineMachine({ ...definition, version: 1 })).settle();
    return restored(defineMachine({ ...definition, version: 2, migrations: { 2: migration } }), old.machine);
  }

  test.each<[string, (state: State) => unknown]>([
    ["Reflect.set", (state) => Reflect.set(state, "added", [])],
    ["an arrow function", (state) => (state["added"] = [])],
    ["Object.assign", (state) => Object.assign(state, { added: 1 })],
  ])("go on if %s only adds a key, unless they touch it", (_title, migration) => {
    const machine = ahead(migration);
    expect([machine.state["old"], machine.read((state) => structuredClone(state["old"]))]).toEqual([[1], [1]]);
    const touching: ((state: State) => unknown)[] = [
      (state) => state["added"],
      (state) => "added" in state,
      (state) => Object.hasOwn(state, "added"),
      Object.keys,
      plainCopy,
    ];
    for (const query of touching) expect(() => query(machine.state)).toThrow(expect.objectContaining(PENDING));
    for (const query of [...touching, (state: State) => state, (state: State) => structuredClone(state)])
      expect(() => machine.read(query)).toThrow(expect.objectContaining(PENDING));
  });

  test.each<[string, Parameters<typeof ahead>[0]]>([
    ["assigns an existing key", (state) => (state["old"] = [])],
    ["reads a key", (state) => (state["added"] = state["old"])],
    ["deletes a key", (state) => delete state["old"]],
    ["returns a new root", () => ({ old: [2] })],
    [
      "catches the probe's error",
      (state) => {
        try {
          (state["old"] as number[]).push(2);
        } catch {}
      },
    ],
    [
      "uses its context",
      function () {
        this.timers();
      },
    ],
  ])("are all refused if the migration %s", (_title, migration) => {
    const machine = ahead(migration);
    expect(() => machine.state).toThrow(expect.objectContaining(PENDING));
    expect(() => machine.read((state) => state["old"])).toThrow(expect.objectContaining(PENDING));
  });

  test("a read that times out just after the migration names the migration, and not a missing majority", async () => {
    const { cluster, deploy } = await start(withNotes);
    await deploy(cents, "b", "c");
    cluster.setNetwork({ delayMs: 20 });
    // The deadlines are closer together than a round trip, so some fall between the migration and the read's repetition.
    const reads = Array.from({ length: 100 }, (_, index) =>
      cents
        .client(cluster.node("b"))
        .read(cents.statement, { timeoutMs: 1000 + 10 * index })
        .then(
          () => "served",
          (error: RaftError) => error.reason,
        ),
    );
    await cluster.advance(1000);
    await cluster.node("a").close();
    await cluster.advance(1000);
    expect(new Set(await Promise.all(reads))).toEqual(new Set(["migrationPending", "served"]));
  });

  test("a query that exceeds the time limit after a long wait for the migration still names the limit", async () => {
    const { cluster, deploy } = await start(withNotes);
    await deploy(cents, "b", "c");
    // A test cluster turns the time limit off, in its clocks and in the wrappers of its nodes.
    const node = backgroundOf(cluster.node("b")).node as never;
    const clock = clockOf(node) as Clock;
    Object.assign(clock, { stopwatch: undefined });
    const slow = (state: object) => {
      let time = clock.now();
      using _ = vi.spyOn(clock, "now").mockImplementation(() => (time += 1000));
      for (let step = 0; step < 1_000_000; step += 1) Reflect.get(state, "deposits");
    };
    const failed = cents
      .client(node)
      .read(slow, { timeoutMs: 3000 })
      .catch((error: unknown) => error);
    await cluster.advance(2000);
    await cluster.node("a").close();
    await cluster.advance(1000);
    expect(await failed).toMatchObject({ code: "timeout", retry: "never", message: expect.stringContaining("timeLimitMs") });
  });
});
