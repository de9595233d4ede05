/** Changing timers and events from outside a command: `admin`, migrations, and timers during a rollout. */
import { describe, expect, test } from "vitest";
import { defineMachine, Rejection, type RepairContext } from "../../src/index.js";
import { describeCommand, LocalLeader, localNode, replayed, restored } from "./local.js";

type Shop = { stock: Map<number, { count: number }>; refunds: number };
const HOUR_MS = 3_600_000;

const shop = (version: number, size = 0, migration?: (this: RepairContext, state: Shop) => void) =>
  defineMachine({
    version,
    initial: { stock: new Map(Array.from({ length: size }, (_, index) => [index, { count: 1 }])), refunds: 0 },
    events: {} as { sold: number },
    migrations: version === 1 ? {} : { 2: migration ?? null },
    commands: {
      sell(_state, item: number) {
        this.after(HOUR_MS, "refund", item);
        this.emit("sold", item);
      },
      soon(_state, name: "refund" | "refuse") {
        this.after(0, name);
      },
      refund(state, _item?: number) {
        if (this.version < version) throw new Rejection("not yet");
        state.refunds += 1;
      },
      refuse() {
        throw new Rejection("never");
      },
    },
  });

function withSales(count: number, size = 0) {
  const v1 = shop(1, size);
  const leader = new LocalLeader(v1);
  leader.run(Array.from({ length: count }, (_, item) => v1.prepare("sell", item).command));
  const { node, status } = localNode(leader);
  return { v1, leader, status, admin: v1.admin(node) };
}

describe("admin", () => {
  test("timers and events are listed in pages, and can be removed", async () => {
    const { admin } = withSales(5);
    expect(await admin.timers({ after: 1, limit: 2 })).toEqual([
      { id: 2, dueAt: expect.any(Number), command: "refund", args: [1] },
      { id: 3, dueAt: expect.any(Number), command: "refund", args: [2] },
    ]);
    expect([await admin.cancelTimer(2), await admin.cancelTimer(2)]).toEqual([true, false]);
    expect([await admin.dropEvent(1), await admin.dropEvent(1)]).toEqual([true, false]);
    expect((await admin.timers()).map(({ id }) => id)).toEqual([1, 3, 4, 5]);
    expect(await admin.events({ limit: 1 })).toMatchObject([{ id: 2, name: "sold", payload: 1 }]);
    await expect(admin.events({ limit: 10_001 })).rejects.toThrow("limit is 10001");
  });

  test("a repair is logged as changes, and one that throws changes nothing", async () => {
    const { v1, admin, leader } = withSales(1);
    expect(await admin.repair((state) => (state.refunds = 7))).toBe(7);
    expect(describeCommand(leader.log.at(-1) as Uint8Array)).toMatch(/^\(repair\)/);
    const failing = admin.repair(function (state) {
      state.refunds = 8;
      this.dropEvent(1);
      throw new Error("a typo");
    });
    await expect(failing).rejects.toThrow("the repair failed and changed nothing: Error: a typo");
    const follower = new LocalLeader(v1, replayed(v1, leader.log));
    expect([follower.machine.state.refunds, follower.executor.status().events]).toEqual([7, 1]);
  });

  test("a repair sees the timers and events of the earlier commands in its batch", async () => {
    const { v1, leader } = withSales(1);
    const { node } = localNode(leader);
    node.propose = async (data) => ({
      result: leader.run([v1.prepare("sell", 9).command, data])[1] as Uint8Array,
      index: 1,
      term: 1,
    });
    const seen = await v1.admin(node).repair(function () {
      this.cancelTimer(1);
      return { timers: [...this.timers()], events: [...this.events()] };
    });
    expect(seen).toEqual({ timers: await v1.admin(node).timers(), events: await v1.admin(node).events() });
    expect(seen.events).toHaveLength(2);
  });

  test("a repair does not see a timer that an earlier command in its batch has canceled", async () => {
    const alarms = defineMachine({
      version: 1,
      initial: {},
      commands: {
        set(): number {
          return this.after(60_000, "set");
        },
        cancel(): boolean {
          return this.cancelTimer(1);
        },
      },
    });
    const leader = new LocalLeader(alarms);
    await leader.client.set();
    const { node } = localNode(leader);
    const cancel = alarms.prepare("cancel").command;
    node.propose = async (data) => ({ result: leader.run([cancel, data])[1] as Uint8Array, index: 1, term: 1 });
    const seen = await alarms.admin(node).repair(function () {
      return [...this.timers()];
    });
    expect(seen).toEqual([]);
  });

  test("a follower lists, but refuses a repair and says what to do", async () => {
    const { admin, status } = withSales(1);
    Object.assign(status, { role: "follower", leader: { name: "b" } });
    expect(await admin.timers()).toHaveLength(1);
    await expect(admin.repair(() => undefined)).rejects.toThrow(
      'call it on b, or first call node.transferLeadership({ to: "a" })',
    );
  });
});

describe("migrations", () => {
  function rewrite(this: RepairContext, state: Shop): void {
    for (const { id, dueAt, args } of this.timers()) {
      this.cancelTimer(id);
      this.after(dueAt - Date.now(), "refund", Number(args[0]) + 100);
    }
    for (const { id, payload } of this.events()) if (this.dropEvent(id)) this.emit("booked", payload);
    for (const item of state.stock.values()) item.count += 1;
  }

  test.each([
    ["a small state", 2, 10],
    ["a large state", 2, 40_000],
    ["more timers than fit in an entry", 3000, 10],
  ])("with %s, timers and events change atomically with the state", async (_, sales, size) => {
    const v2 = shop(2, 0, rewrite);
    const leader = new LocalLeader(v2, replayed(v2, withSales(sales, size).leader.log));
    let follower = new LocalLeader(v2, restored(v2, leader.machine));
    while (leader.leader.idleMs() <= 0) leader.apply(leader.batch());
    for (const [index, entry] of leader.log.entries()) {
      expect(await v2.admin(localNode(follower).node).events({ limit: 1 })).toMatchObject([{ name: "sold" }]);
      if (index === 1) follower = new LocalLeader(v2, restored(v2, follower.machine));
      follower.apply([entry]);
    }
    const admin = v2.admin(localNode(follower).node);
    expect(follower.executor.status()).toMatchObject({ stateVersion: 2, timers: sales, events: sales });
    expect(follower.machine.state.stock.get(3)).toEqual({ count: 2 });
    expect(await admin.timers({ limit: 1 })).toMatchObject([{ id: sales + 1, args: [100] }]);
    expect(await admin.events({ limit: 1 })).toMatchObject([{ id: sales + 1, name: "booked", payload: 0 }]);
  });

  test("a timer that a version check rejects fires after the migration, and any other rejection ends a timer", () => {
    const [v1, v2] = [shop(1), shop(2)];
    const old = new LocalLeader(v1);
    old.run([v1.prepare("soon", "refund").command, v1.prepare("soon", "refuse").command]);
    const member = { name: "b", code: { version: 2, allowed: 1 } };
    const leader = new LocalLeader(v2, replayed(v2, old.log), { members: () => [member] }).settle();
    expect(leader.executor.status()).toMatchObject({ stateVersion: 1, timers: 1 });
    expect(leader.warnings).toEqual([expect.stringContaining("the command refund was rejected after it read this.version")]);
    member.code.allowed = 2;
    expect(leader.settle().machine.state.refunds).toBe(1);
  });
});
