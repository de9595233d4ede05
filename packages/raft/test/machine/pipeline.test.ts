/** A leader runs batches ahead of its applied state. The simulator and the differential tests cover random pipelines. */
import { afterEach, describe, expect, test, vi } from "vitest";
import { defineMachine } from "../../src/index.js";
import { PendingTree } from "../../src/machine/drafts/pending-tree.js";
import { submitProposal } from "../../src/runtime/group/requests.js";
import type { SessionRequest } from "../../src/runtime/group/session-table/request.js";
import { SessionTable } from "../../src/runtime/group/session-table/table.js";
import { SeededRandom } from "../../src/sim/index.js";
import { sessionEntry } from "../runtime/group/sessions/table-script.js";
import { VirtualNodes } from "../runtime/virtual-nodes.js";
import { distantCluster, ROUND_TRIP_MS } from "./distant.js";
import { LocalLeader, replayed } from "./local.js";

afterEach(() => void vi.restoreAllMocks());

const range = (length: number, first = 1): number[] => Array.from({ length }, (_, index) => first + index);

const counterOf = (onAdd = (): void => undefined) =>
  defineMachine({
    version: 1,
    initial: { count: 0, rung: [] as string[], queue: range(300, -299).map((id) => ({ id, next: id + 1 })) },
    limits: { timers: 2 },
    commands: {
      /** Returns the new count only if a long queue, which keeps moving, agrees with it. */
      add(state) {
        onAdd();
        const id = state.queue.at(-1)?.next ?? 0;
        state.queue.push({ id, next: id + 1 });
        return ++state.count === id && state.queue.shift()?.id === id - 300 ? id : -1;
      },
      echo: (_state, bytes: number) => "x".repeat(bytes),
      ring: (state, name: string) => void state.rung.push(name),
      set(_state, delayMs: number, name: string): number {
        return this.after(delayMs, "ring", name);
      },
      cancel(_state, id: number): boolean {
        return this.cancelTimer(id);
      },
      tick(state): void {
        state.rung.push("tick");
        this.after(0, "tick");
      },
    },
  });
const counter = counterOf();
const add = counter.prepare("add");

/** Calls `call` every 5 ms, so that the log is never fully applied. */
async function steadily<Result>(cluster: { advance(ms: number): Promise<void> }, count: number, call: () => Promise<Result>) {
  const calls: Promise<Result>[] = [];
  while (calls.push(call()) < count) await cluster.advance(5);
  return calls;
}

describe("under steady writes", () => {
  test.each([false, true])("each takes one round trip, even beside a recurring timer (session: %s)", async (hasSession) => {
    const { cluster, leader } = await distantCluster(counter);
    const client = counter.client(leader, hasSession ? { session: await leader.openSession() } : {});
    await client.tick();
    const calls = await steadily(cluster, 60, async () => {
      const start = cluster.now;
      return { count: await client.add(), ms: cluster.now - start };
    });
    const { count, rung } = await client.read((state) => state, { consistency: "stale" });
    expect(count).toBeLessThanOrEqual(60 - ROUND_TRIP_MS / 5);
    expect(rung.length).toBeOneOf([9, 10, 11]);
    const results = await Promise.all(calls);
    expect(results.map((each) => each.count)).toEqual(range(60));
    // The virtual disk has an occasional slow sync.
    expect(results.map(({ ms }) => ms).sort((one, other) => one - other)[54]).toBeLessThanOrEqual(1.1 * ROUND_TRIP_MS);
  });

  test("leadership can be transferred", async () => {
    const { cluster, leader, follower } = await distantCluster(counter);
    const client = counter.client(leader);
    const before = await steadily(cluster, 10, client.add);
    const transfer = leader.transferLeadership({ to: follower.id });
    const after = await steadily(cluster, 30, client.add);
    expect(follower.status().role).toBe("leader");
    await transfer;
    expect(await Promise.all([...before, ...after])).toEqual(range(40));
  });

  test("entries that exceed maxPendingBytes only together wait instead of being refused", async () => {
    const { cluster, leader } = await distantCluster(counter, { nodeOptions: { maxEntryBytes: 8192, maxPendingBytes: 8192 } });
    const results = await Promise.all(await steadily(cluster, 3, () => counter.client(leader).echo(5000)));
    expect(results.map(({ length }) => length)).toEqual([5000, 5000, 5000]);
  });
});

test.each([
  [16, [16]],
  [200, [100, 100]],
])("%i simultaneous commands are sent in batches of %j, within one round trip", async (count, sizes) => {
  const { cluster, leader, follower } = await distantCluster(counter);
  const before = cluster.messages("AppendEntries").length;
  const calls = range(count).map(() => counter.client(leader).add());
  await cluster.advance(ROUND_TRIP_MS / 2);
  const sent = cluster.messages("AppendEntries").slice(before);
  expect(sent.filter(({ to }) => to === follower.id).map(({ entries }) => entries.length)).toEqual(sizes);
  expect(await Promise.all(calls)).toEqual(range(count));
});

test("a batch that takes several turns sees each entry once, although some are applied meanwhile", () => {
  const random = new SeededRandom(1);
  const cluster: VirtualNodes = new VirtualNodes(["a", "b", "c"], {}, (name) => ({
    stateMachine: counterOf(() => {
      if (!random.chance(200)) return;
      cluster.node(name).clock.jump(10_000);
      cluster.node(name).clock.takes(500);
    }) as never,
  }));
  const { host } = cluster.node(cluster.lead());
  const results: unknown[] = [];
  for (let call = 0; call < 400; call += 1) {
    submitProposal(host, add.command, 60_000, (error, done) => results.push(error ?? add.decode(done?.result as Uint8Array)));
    if (random.chance(100)) cluster.run(1);
  }
  cluster.until("the calls have ended", () => results.length === 400);
  expect(results).toEqual(range(400));
});

describe("a pipeline", () => {
  const start = () => new LocalLeader(counter, undefined, { maxEntryBytes: 2 ** 21 }).settle();
  const set = (delayMs: number, name: string) => counter.prepare("set", delayMs, name).command;

  test("ends once an entry is lost, as that of an expired session is, and its timers fire again", () => {
    const now = vi.spyOn(Date, "now").mockReturnValue(0);
    const running = start();
    running.run([set(10, "due")]);
    running.batch([add.command]);
    now.mockReturnValue(10);
    const [, result] = running.apply(running.batch([add.command], true));
    expect(() => add.decode(result as Uint8Array)).toThrow(expect.objectContaining({ outcome: "not-executed" }));
    expect(running.leader.mayRunAhead()).toBe(false);
    running.run([add.command]);
    expect(running.machine.state).toMatchObject({ count: 1, rung: ["due"] });
  });

  test("fires timers in the order of their deadlines, even if the earlier one is not applied yet", () => {
    const now = vi.spyOn(Date, "now").mockReturnValue(0);
    const running = start();
    running.run([set(10, "second")]);
    const entries = running.batch([set(5, "first")]);
    now.mockReturnValue(10);
    expect(running.leader.idleMs(true)).toBe(Number.POSITIVE_INFINITY);
    running.apply([...entries, ...running.batch([add.command], true)]);
    expect(running.settle().machine.state.rung).toEqual(["first", "second"]);
  });

  test("numbers timers consecutively, and does not count canceled ones toward the limit", () => {
    const commands = range(30).flatMap((id) => [set(60_000, "never"), counter.prepare("cancel", id).command]);
    const results = start().pipelined(commands, new SeededRandom(1));
    expect(results.map((result) => add.decode(result as Uint8Array))).toEqual(range(30).flatMap((id) => [id, true]));
  });

  test("shows each command a long array as the earlier ones have shifted, rearranged and written it", () => {
    type Row = { id: number };
    const edits = {
      shift: (rows: Row[], id: number) => rows.push({ id }) && rows.shift(),
      write: (rows: Row[], id: number) => (rows[id % 5] = { id }),
      writeAndShift(rows: Row[], id: number) {
        rows[0] = { id };
        rows.shift();
      },
      update: (rows: Row[], id: number) => ((rows[id % 5] as Row).id = id),
      insert: (rows: Row[], id: number) => rows.splice(2, 0, { id }),
      reverse: (rows: Row[]) => rows.reverse(),
    };
    const edit = (state: { rows: Row[] }, name: keyof typeof edits, id: number): string => {
      edits[name](state.rows, id);
      return [...state.rows.slice(0, 6), ...state.rows.slice(-6)].map((row) => row.id).join();
    };
    const initial = { rows: range(300, -300).map((id) => ({ id })) };
    const table = defineMachine({ version: 1, initial, commands: { edit } });
    const names = ["shift", "shift", ...Object.keys(edits)] as (keyof typeof edits)[];
    for (const seed of range(4)) {
      const random = new SeededRandom(seed);
      const steps = range(60).map((id) => [random.pick(names) ?? "shift", id] as const);
      const calls = steps.map((step) => table.prepare("edit", ...step));
      const running = new LocalLeader(table).settle();
      const results = running.pipelined(
        calls.map(({ command }) => command),
        random,
      );
      const model = structuredClone(initial);
      expect(calls.map((call, at) => call.decode(results[at] as Uint8Array))).toEqual(steps.map((step) => edit(model, ...step)));
      expect(running.machine.read((state) => state)).toEqual(model);
    }
  });

  test("lets one command set several timers, and cancel each of them once", async () => {
    const alarms = defineMachine({
      version: 1,
      initial: {},
      commands: {
        ring() {},
        set(): unknown[] {
          const [first, second] = [this.after(60_000, "ring"), this.after(60_000, "ring")];
          return [first, second, this.cancelTimer(first), this.cancelTimer(first), this.cancelTimer(second + 1)];
        },
      },
    });
    const { client, executor } = new LocalLeader(alarms);
    expect([await client.set(), executor.status().timers]).toEqual([[1, 2, true, false, false], 1]);
  });

  test("counts a timer as ended while its own command runs", async () => {
    const now = vi.spyOn(Date, "now").mockReturnValue(0);
    const clock = defineMachine({
      version: 1,
      initial: { timer: 0, canceled: [] as boolean[] },
      commands: {
        tick(state): void {
          state.canceled.push(this.cancelTimer(state.timer));
          state.timer = this.after(10, "tick");
        },
      },
    });
    const running = new LocalLeader(clock);
    await running.client.tick();
    now.mockReturnValue(10);
    expect(running.settle().machine.state.canceled).toEqual([false, false]);
  });

  test("drains for a new version, and nothing runs ahead of that, even if a member leaves", () => {
    const next = defineMachine({
      version: 2,
      migrations: { 2: null },
      initial: { count: 0 },
      commands: { add: (state) => (state.count += 1) },
    });
    const code = { version: 2, allowed: 1 };
    const running = new LocalLeader(next, replayed(next, start().log), { members: () => [{ name: "b", code }] });
    const entries = running.batch([add.command]);
    expect(running.leader.mayRunAhead()).toBe(true);
    code.allowed = 2;
    expect(running.leader.mayRunAhead()).toBe(false);
    running.apply(entries);
    const migration = running.batch();
    code.allowed = 1;
    expect(() => running.leader.begin(true)).toThrow("a batch runs ahead only of an open pipeline");
    running.apply(migration);
    expect([running.machine.state.count, running.executor.status().stateVersion]).toEqual([1, 2]);
  });

  test("stops growing at 1 MiB", () => {
    const running = start();
    const { command } = counter.prepare("echo", 600_000);
    const first = running.batch([command]);
    running.batch([command], true);
    expect(running.leader.mayRunAhead()).toBe(false);
    running.apply(first);
    expect(running.leader.mayRunAhead()).toBe(true);
  });

  test("of many tiny batches never waits, and is swept in linear time", () => {
    const running = start();
    const entries = range(200).flatMap((count) => running.batch([add.command], count > 1));
    const sweep = vi.spyOn(PendingTree.prototype, "sweep");
    for (let step = 0; step < 1000; step += 1) {
      running.apply(entries.splice(0, 1));
      expect(running.leader.mayRunAhead()).toBe(true);
      entries.push(...running.batch([add.command], true));
    }
    expect(sweep.mock.calls.length).toBeOneOf([4, 5]);
  });

  test("asserts that its entries fit the applied state", () => {
    const running = start();
    running.batch([add.command]);
    new LocalLeader(counter, running.machine).run([add.command]);
    expect(() => running.leader.mayRunAhead()).toThrow("only a pipeline's own entries change its base");
    const change = { path: ["missing"], deleted: [], members: [], length: 0 };
    expect(() => new PendingTree().stage({}, change)).toThrow("an unapplied change has a container");
  });
});

test("the session forecast replays unapplied requests at the times of their stamps", () => {
  const open: SessionRequest = { kind: "open", expireAfter: 100, maxSessions: 1, maxRequests: 9, maxResultBytes: 9 };
  const call = (sequence: number): SessionRequest => ({
    kind: "command",
    session: 1,
    sequence,
    lowestWaiting: 1,
    command: add.command,
  });
  const forecast = (firstCallAt: number, now: number) => {
    const table = new SessionTable();
    table.begin(sessionEntry(1, 1, 0, open));
    const decide = table.forecast(1);
    decide(call(1), firstCallAt);
    return [decide(call(1), now), decide(call(2), now)];
  };
  expect(forecast(90, 190)).toEqual(["respond", "run"]);
  expect(forecast(90, 191)).toEqual(["expired", "expired"]);
  expect(forecast(101, 102)).toEqual(["expired", "expired"]);
});

test("a reelected leader runs a session's command whose first entry was lost with its previous term", async () => {
  const { cluster, leader, follower } = await distantCluster(counter);
  const { id } = await leader.openSession();
  const call = (sequence: number) => leader.propose(add.command, { session: { id, sequence, lowestWaiting: 1 }, timeoutMs: 500 });
  cluster.partition([leader]);
  const lost = await Promise.allSettled(range(10).map(call));
  expect(lost.filter(({ status }) => status === "fulfilled")).toEqual([]);
  await cluster.advance(5000);
  cluster.heal();
  await cluster.settle();
  await follower.transferLeadership({ to: leader.id });
  expect(add.decode((await call(10)).result)).toBe(1);
});
