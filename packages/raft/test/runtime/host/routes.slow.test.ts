/** Routed calls between virtual hosts. ../../sim/groups checks their outcomes under random faults. */
import { describe, expect, it, vi } from "vitest";
import { type DefinedMachine, defineMachine, type GroupRoute, type RaftError, Rejection } from "../../../src/index.js";
import { showGroup } from "../../../src/platform/control/groups.js";
import { submitChange } from "../../../src/runtime/group/requests.js";
import { FAIR_WEATHER } from "../../../src/sim/ports/virtual-network.js";
import { Fleet } from "./fleet.js";
import { CHANGE } from "./recovery-world.js";
import { commandOf, type VirtualHostsOptions } from "./virtual-hosts.js";

const QUERIES = {
  count: (state: State, _tag?: number) => state.orders.length,
  orders: (state: State) => state.orders,
  crash: (state: State) => (state.orders[999] as string).length,
  text: (_state: State, length: number) => "x".repeat(length),
};
type State = { orders: string[] };

const define = (more: object = {}) =>
  defineMachine({
    version: 1,
    initial: { orders: [] as string[] },
    commands: {
      order(state, item: string): number {
        if (item === "") throw new Rejection("no item", { orders: state.orders.length });
        return state.orders.push(item);
      },
    },
    queries: QUERIES,
    ...more,
  });
const shop = define();

/** Group g0 is on a, b and c. */
class Shops extends Fleet {
  constructor({ options, ...given }: VirtualHostsOptions = {}, groups = 1) {
    super("abcde", groups, { ...given, options: { stateMachine: shop as never, ...options } });
  }

  route(host: string, group = "g0") {
    return this.api(host).route(group) as GroupRoute<DefinedMachine<State>>;
  }

  shop(host: string, group = "g0", timeoutMs = 5000) {
    return shop.at(this.route(host, group), { timeoutMs });
  }

  errorOf(call: Promise<unknown>): Promise<RaftError> {
    return this.settled(
      call.then(
        (result) => expect.unreachable(`it returned ${result}`),
        (error: RaftError) => error,
      ),
    );
  }

  leader(group = "g0"): string {
    return (
      this.hosts.find(({ host, clock }) => clock.isAlive && host.find(group)?.node.running?.raft.role === "leader")?.name ?? ""
    );
  }

  /** Calls g0 through each host, back to back, until `stop` is called. That returns the errors, and the number of orders. */
  load(hosts: string) {
    const state = { isRunning: true, orders: 0, errors: [] as string[] };
    const run = async (host: string): Promise<void> => {
      while (state.isRunning) {
        const calls = [
          this.shop(host)
            .order(host)
            .then(() => (state.orders += 1)),
          this.shop(host).count(),
        ];
        await Promise.all(calls).catch((error: Error) => state.errors.push(`${host}: ${error.message}`));
      }
    };
    const ended = Promise.all(Array.from(hosts.repeat(3)).map(run));
    return async () => {
      state.isRunning = false;
      await this.settled(ended);
      return state;
    };
  }

  /** Runs one step of the world at a time, so that calls are in flight at every moment of a procedure. */
  async during(start: (done: () => void) => unknown): Promise<void> {
    const state = { isDone: false };
    start(() => Object.assign(state, { isDone: true }));
    for (let after = 0, end = this.now + 30; after < 50; after += state.isDone ? 1 : 0) {
      if (this.now > end) throw new Error("the procedure hangs");
      this.run(0.3);
      await new Promise(setImmediate);
    }
  }

  /** Collects the values of a watch. Watches with different tags cannot share a request. */
  watch(host: string, signal?: AbortSignal, tag?: number) {
    const seen = { values: [] as number[], end: null as unknown };
    const follow = async (): Promise<void> => {
      for await (const count of shop.watchQuery(this.route(host), "count", { args: [tag], ...(signal && { signal }) }))
        seen.values.push(count);
    };
    void follow()
      .then(
        () => "ended",
        (error: unknown) => error,
      )
      .then((end) => Object.assign(seen, { end }));
    return seen;
  }

  cut(one: string, others: string, bothWays = true): () => void {
    const pairs = Array.from(others).flatMap(
      (other) => [[one, other], ...(bothWays ? [[other, one]] : [])] as [string, string][],
    );
    const heals = pairs.map(([from, to]) => this.network.cut(this.at(from).address, this.at(to).address));
    return () => heals.map((heal) => heal());
  }
}

describe("a call", () => {
  it("gives the same results and errors on every host, and opens no group", async () => {
    const world = new Shops();
    await world.settled(world.shop("e").order("anvil"));
    const outcomes = await world.settled(
      Promise.all(
        Array.from("abcde").map(async (host) => {
          const calls = world.shop(host);
          const large = calls.order("x".repeat(3 * 2 ** 20));
          const all = await Promise.allSettled([
            calls.orders(),
            calls.order(""),
            calls.crash(),
            large,
            world.shop(host, "g9").count(),
          ]);
          const fieldsOf = (error: Error): object => Object.assign({ message: error.message }, error);
          return all.map((each) => (each.status === "fulfilled" ? each.value : fieldsOf(each.reason as Error)));
        }),
      ),
    );
    expect(outcomes[0]).toMatchObject([
      ["anvil"],
      { name: "Rejection", details: { orders: 1 } },
      { name: "CommandError" },
      { code: "tooLarge", outcome: "not-executed" },
      { code: "closed", reason: "groupNotFound", value: "g9", outcome: "not-executed", retry: "never" },
    ]);
    for (const outcome of outcomes) expect(outcome).toEqual(outcomes[0]);
    expect([...world.at("e").host.groups]).toEqual([]);
    const metrics = world.api("e").metrics({ groups: [] });
    expect(metrics.match(/host_routed_calls_total\{.*/g)?.map((line) => line.replace(/.*outcome=/, ""))).toEqual([
      '"executed"} 4',
      '"not-executed"} 2',
      '"unknown"} 0',
    ]);
  });

  it("works with a byte-level state machine, and copies the command", async () => {
    const world = new Fleet("abcde", 1);
    const command = commandOf(7);
    const called = world.api("e").route("g0").propose(command);
    command.fill(0);
    expect((await world.settled(called)).result).toEqual(commandOf(7));
  });

  it("refuses what needs a replica's node", async () => {
    const route = new Shops().route("a");
    await expect(route.propose(commandOf(1), { onlyInTerm: 1 } as never)).rejects.toThrow(
      "onlyInTerm does not work with a route",
    );
    await expect(route.propose("text" as never)).rejects.toThrow("it must be a Uint8Array");
    for (const method of [shop.client, shop.watch, shop.handle, shop.admin])
      expect(() => method(route as never, {} as never)).toThrow("needs the node of a replica, but was given a route");
  });

  it("sees the logged initial state, not that of the serving host", async () => {
    const world = new Shops({ each: (host) => ({ stateMachine: define({ initial: { orders: [host] } }) as never }) }, 0);
    world.create("a", "g0", ["a", "b", "c"]);
    const all = await world.settled(Promise.all(Array.from("abcde").map((host) => world.shop(host).orders())));
    expect(all).toEqual(Array.from(all, () => [world.leader()]));
  });

  it("needs only its group's quorum, but a majority of the hosts to report that there is no group", async () => {
    const world = new Shops();
    for (const host of "cde") world.kill(host);
    await world.pass(3000);
    expect(await world.settled(world.shop("a").order("anvil"))).toBe(1);
    expect(await world.errorOf(world.shop("a", "g9").count())).toMatchObject({ code: "timeout", outcome: "not-executed" });
  });

  it("leaves a replica that has lost its leader, and avoids it from then on", async () => {
    const world = new Shops();
    const lonely = Array.from("abc").find((host) => host !== world.leader()) ?? "";
    world.cut(lonely, world.leader());
    expect(await world.settled(world.shop(lonely).count())).toBe(0);
    const startedAt = world.now;
    expect(await world.settled(world.shop(lonely).order("anvil"))).toBe(1);
    expect(world.now - startedAt).toBeLessThan(0.1);
  });

  it("is given back by a replica without a leader, and times out with the reasons", async () => {
    const world = new Shops();
    for (const host of "bc") world.kill(host);
    await world.pass(3000);
    expect(await world.errorOf(world.shop("e").order("anvil"))).toMatchObject({ code: "timeout", outcome: "not-executed" });
    world.kill("a");
    await world.pass(100);
    expect((await world.errorOf(world.shop("e").order("anvil"))).message).toMatch(/Host a: it is down. Host b: it is down/);
  });

  it("reports an unknown outcome if its host is lost, while a query moves on", async () => {
    const world = new Shops();
    await world.settled(world.shop("e").order("anvil"));
    world.at(world.leader()).clock.pause();
    const [lost, count] = [world.errorOf(world.shop("e").order("rocket")), world.shop("e").count()];
    expect(await lost).toMatchObject({ code: "leadershipLost", outcome: "unknown", retry: "now" });
    expect(await world.settled(count)).toBe(1);
  });

  it.each([40, 160, 240, 780])("times out after %i ms, and no later, if its host does not respond", async (timeoutMs) => {
    const world = new Shops();
    await world.settled(world.shop("e").order("anvil"));
    world.at(world.leader()).clock.pause();
    const failed = vi.fn<(error: unknown) => void>();
    world.shop("e", "g0", timeoutMs).order("rocket").catch(failed);
    // `pass` can overshoot if a cancelled timer precedes the end of a step.
    const { clock } = world.at("e");
    const passExactly = async (ms: number): Promise<void> => {
      const timer = vi.fn<() => void>();
      clock.setTimer(clock.now() + 1000 * ms, timer);
      world.until("the time has passed", () => timer.mock.calls.length > 0);
      await new Promise(setImmediate);
    };
    await passExactly(timeoutMs - 20);
    expect(failed).not.toHaveBeenCalled();
    // A host rounds its timers up by at most an eighth of a heartbeat interval.
    await passExactly(40);
    expect(failed.mock.calls).toMatchObject([[{ code: "timeout", outcome: "unknown" }]]);
  });

  it("gets its reply after the connection for it has been replaced", async () => {
    const world = new Shops();
    await world.settled(world.shop("e").order("anvil"));
    const leader = world.at(world.leader());
    leader.virtualDisk.faults.extraSyncMicros = 50_000;
    for (const host of "abc") world.at(host).virtualDisk.faults.extraSyncMicros = 20_000;
    const ordered = world.shop("e").order("rocket");
    await world.pass(1);
    world.network.reset(leader.address, world.at("e").address);
    expect(await world.settled(ordered)).toBe(2);
  });

  it("that waits for its connection is never sent once it has been aborted", async () => {
    const world = new Shops();
    await world.settled(world.shop("e").order("anvil"));
    const stop = new AbortController();
    const large = Array.from({ length: 10 }, () => shop.at(world.route("e"), { signal: stop.signal }).order("x".repeat(2 ** 20)));
    stop.abort();
    const outcomes = await Promise.all(large.map(async (call) => (await world.errorOf(call)).outcome));
    await world.pass(3000);
    expect(outcomes).toContain("not-executed");
    expect(await world.settled(world.shop("e").count())).toBe(1 + outcomes.filter((each) => each === "unknown").length);
  });

  it("on a host whose list lags neither denies that a group exists, nor passes to its successor", async () => {
    const world = new Shops();
    world.at("e").clock.pause();
    await world.pass(3000);
    await world.settled(world.api("a").removeGroup("g0"));
    world.create("a", "g0", ["a", "b", "c"]);
    const heal = world.cut("e", "abcd");
    world.at("e").clock.resume();
    const failed = world.errorOf(world.shop("e").order("anvil"));
    heal();
    expect(await failed).toMatchObject({ code: "notLeader", outcome: "not-executed", retry: "now" });
    expect(await world.settled(world.shop("e").order("rocket"))).toBe(1);
  });

  it("can be aborted, and then tells whether it was sent", async () => {
    const world = new Shops();
    const call = (group: string) => {
      const stop = new AbortController();
      const called = shop.at(world.route("e", group), { signal: stop.signal }).order("anvil");
      stop.abort();
      return world.errorOf(called);
    };
    expect(await call("g0")).toMatchObject({ code: "aborted", outcome: "unknown" });
    expect(await call("g9")).toMatchObject({ code: "aborted", outcome: "not-executed" });
  });
});

describe("no call fails", () => {
  const seeds = [1, 2, 3, 4, 5, 6];
  const JITTER = { ...FAIR_WEATHER, delayHigh: 10_000 };

  it.each(seeds)("right after its group was created (seed %i)", async (seed) => {
    const world = new Shops({ seed }, 0);
    const created = world.api("e").createGroup("g0", { members: ["a", "b", "c"] });
    const calls = created.then(() =>
      Promise.all(Array.from("abcde").flatMap((host) => [world.shop(host).order(host), world.shop(host).count()])),
    );
    await world.during((done) => void calls.finally(done));
    expect(await calls).toHaveLength(10);
  });

  it.each(seeds)("while its group moves (seed %i)", async (seed) => {
    const world = new Shops({ seed });
    if (seed % 2 === 0) world.network.setWeather(JITTER);
    const stop = world.load("abcde");
    for (const step of ["-a +d", "-b +e", "-c +a", "+b", "-d", "+c", "-e"]) {
      const namesAfter = (sign: string) => step.split(" ").flatMap(([first, name = ""]) => (first === sign ? name : []));
      const add = namesAfter("+").map((name) => ({ name, address: world.at(name).address }));
      while (world.leader() === "") await world.pass(20);
      const change = { kind: "members", remove: namesAfter("-"), add } as const;
      await world.during((done) => submitChange(world.node(world.leader(), "g0"), change, CHANGE, done));
    }
    const { errors, orders } = await stop();
    expect(errors).toEqual([]);
    expect(await world.settled(world.shop("d").count())).toBe(orders);
  });

  it.each(seeds)("while the voters restart gracefully (seed %i)", async (seed) => {
    const world = new Shops({ seed });
    if (seed % 2 === 0) world.network.setWeather(JITTER);
    const stop = world.load("de");
    for (const host of "abc") {
      await world.pass(100);
      const own = Promise.all([world.shop(host).order(host), world.shop(host).count()]);
      const startedAt = world.now;
      await world.during((done) => world.at(host).host.close(done, true));
      expect(world.now - startedAt).toBeLessThan(0.5);
      await own;
      world.kill(host);
      world.start(host);
      await world.pass(1000);
    }
    const { errors, orders } = await stop();
    expect(errors).toEqual([]);
    expect(await world.settled(world.shop("d").count())).toBe(orders + 3);
  });
});

it("a leader refuses the commands of a follower that it is removing, but not a duplicate of one that it has appended", async () => {
  const world = new Shops();
  const leader = world.node(world.leader(), "g0");
  const follower = Array.from("abc").find((host) => host !== world.leader()) ?? "";
  const received = vi.spyOn(leader, "received");
  await world.settled(world.shop(follower).order("anvil"));
  const request = received.mock.calls.find(
    ([, payload]) => payload.kind === "message" && payload.message.type === "ProposeRequest",
  );
  const responses = vi.spyOn(world.node(follower, "g0"), "received");
  submitChange(leader, { kind: "members", remove: [follower] }, CHANGE, () => undefined);
  world.until("the removal has begun", () => leader.running?.raft.configuration.voters.length === 2);
  leader.received(...(request as Parameters<typeof leader.received>));
  const ordered = world.shop(follower).order("rocket");
  expect(await world.settled(ordered)).toBe(2);
  const refusals = responses.mock.calls.flatMap(([, payload]) =>
    payload.kind === "message" && payload.message.type === "ProposeResponse" ? payload.message.refusal : [],
  );
  expect(refusals).toEqual(["notLeader"]);
});

describe("during a deploy", () => {
  it("a host with outdated code routes to one that can serve, and does not call its replica local", async () => {
    const v2 = define({ version: 2, migrations: { 2: null } });
    let outdated = "";
    const world = new Shops({ each: (host) => (host === outdated ? {} : { stateMachine: v2 as never }) });
    expect(await world.settled(world.shop("a").count())).toBe(0);
    outdated = "b";
    world.kill("b");
    world.start("b");
    world.run(5000);
    expect(await world.settled(world.shop("b").order("anvil"))).toBe(1);
    expect(await world.settled(world.shop("b").count())).toBe(1);
    expect(await world.settled(world.api("b").locate("g0"))).toEqual({ voters: ["a", "b", "c"], local: false });
  });

  it("a query goes to a voter that has it, or says that none has", async () => {
    const older = define({ queries: { orders: QUERIES.orders } });
    const world = new Shops({ each: (host) => ("ab".includes(host) ? { stateMachine: older as never } : {}) });
    for (const host of "abcde") expect(await world.settled(world.shop(host).count())).toBe(0);
    world.kill("c");
    const { message } = await world.errorOf(world.shop("e").count());
    expect(message).toMatch(/Host a: this member's state machine has no query "count": deploy code that defines it/);
  });
});

describe("a watch", () => {
  it("follows its group through moves and crashes, and lets it quiesce", async () => {
    const world = new Shops();
    const watches = [world.watch("a"), world.watch("e")];
    const order = async (): Promise<void> => {
      await world.pass(3000);
      await world.settled(world.shop("d").order("anvil"));
      await world.pass(200);
    };
    await order();
    world.move("a", "g0", { add: "d", remove: "a" });
    await order();
    world.kill(world.leader());
    await order();
    const wakes: unknown[] = [];
    await world.pass(5000);
    world.listen(world.node(world.leader(), "g0"), (event) => wakes.push(event.type));
    await world.pass(35_000);
    expect(wakes.filter((type) => type !== "peerDisconnected")).toEqual([]);
    expect(watches).toEqual([0, 1].map(() => ({ values: [0, 1, 2, 3], end: null })));
  });

  it("never goes back when it moves to a replica that lags", async () => {
    const count = vi.fn<typeof QUERIES.count>(QUERIES.count);
    const options = { stateMachine: define({ queries: { ...QUERIES, count } }) as never };
    const world = new Shops({ options, each: (host) => (host === "a" ? { priority: 9 } : {}) });
    await world.settled(world.shop("e").order("anvil"));
    const heal = world.cut("b", "ac");
    const watch = world.watch("e");
    await world.settled(world.shop("e").order("rocket"));
    await world.pass(100);
    world.cut("e", "ac");
    count.mockClear();
    await world.pass(5000);
    // The caller's host would discard a stale result anyway, but would then retry in a tight loop.
    expect(count).not.toHaveReturnedWith(1);
    heal();
    await world.pass(3000);
    await world.settled(world.shop("d").order("magnet"));
    await world.pass(3000);
    expect(watch).toEqual({ values: [1, 2, 3], end: null });
  });

  it("stops running its query on another host once it is returned during a wait", async () => {
    let runs = 0;
    const counted = define({ queries: { ...QUERIES, count: () => Math.min(++runs, 1) } });
    const world = new Shops({ options: { stateMachine: counted as never } });
    const watch = counted.watchQuery(world.route("e"), "count");
    await world.settled(watch.next());
    const pending = watch.next();
    await world.pass(100);
    expect(await Promise.all([watch.return(), pending])).toEqual([{ done: true }, { done: true }]);
    await world.pass(30_000);
    const before = runs;
    await world.settled(world.shop("e").order("anvil"));
    await world.pass(100);
    expect(runs).toBe(before);
  });

  it("never passes to a group of the same name while its consumer is busy", async () => {
    const world = new Shops();
    const watch = shop.watchQuery(world.route("e"), "count");
    expect((await world.settled(watch.next())).value).toBe(0);
    await world.settled(world.api("c").removeGroup("g0"));
    world.create("a", "g0", ["a", "b", "c"]);
    for (const item of "abcdef") await world.settled(world.shop("e").order(item));
    expect((await world.settled(watch.next())).done).toBe(true);
  });

  it("leaves a replica whose disk hangs", async () => {
    const world = new Shops();
    const stalled = Array.from("abc").find((host) => host !== world.leader()) ?? "";
    const watch = world.watch(stalled);
    await world.settled(world.shop("e").count());
    await world.pass(100);
    world.at(stalled).virtualDisk.faults.extraSyncMicros = 3_600_000_000;
    for (let count = 0; count < 20; count += 1) {
      await world.settled(world.shop("e").order("anvil"));
      await world.pass(500);
    }
    expect(watch.values.at(-1)).toBe(20);
    expect(await world.settled(world.shop(stalled).order("rocket"))).toBe(21);
  });

  it("throws if its own host fails, and a failed host that serves one leaves no timer behind", async () => {
    const world = new Shops();
    const leader = world.at(world.leader());
    const [own, remote] = [world.watch(leader.name), world.watch("e")];
    await world.pass(100);
    await world.settled(world.shop("e").order("anvil"));
    await world.pass(100);
    leader.clock.asNode(() => leader.host.root.fail("its disk is broken"));
    await world.pass(5000);
    expect(own.end).toMatchObject({ code: "failed", message: expect.stringContaining("its disk is broken") as string });
    expect(remote.end).toBeNull();
    const timers = vi.spyOn(leader.clock, "setTimer");
    await world.pass(1000);
    expect(timers).not.toHaveBeenCalled();
  });

  it("ends with its group, its signal or its host", async () => {
    const world = new Shops();
    const stop = new AbortController();
    const watches = [world.watch("b", stop.signal), world.watch("d"), world.watch("a"), world.watch("e")];
    await world.pass(200);
    stop.abort();
    world.close("d");
    await world.pass(20);
    expect(watches.map(({ end }) => end)).toEqual(["ended", "ended", null, null]);
    await world.settled(world.api("c").removeGroup("g0"));
    const late = world.watch("e");
    await world.pass(100);
    world.create("a", "g0", ["a", "b", "c"]);
    await world.settled(world.shop("e").order("anvil"));
    expect(watches).toEqual(Array.from(watches, () => ({ values: [0], end: "ended" })));
    expect(late.end).toMatchObject({ reason: "groupNotFound" });
  });
});

describe("beyond a limit, a call is refused at once", () => {
  const refusal = (option: string) => ({ code: "overloaded", outcome: "not-executed", message: expect.stringContaining(option) });

  it("and a group without a quorum leaves capacity for the others", async () => {
    const world = new Shops({ options: { maxPendingProposals: 8 } }, 3);
    for (const host of "ab") world.kill(host);
    await world.pass(3000);
    const stuck = Array.from({ length: 8 }, () => world.shop("e").order("anvil"));
    await expect(world.shop("e").count()).rejects.toMatchObject(refusal("maxPendingProposals"));
    expect(await world.settled(world.shop("e", "g2").order("anvil"))).toBe(1);
    for (const { status } of await world.settled(Promise.allSettled(stuck))) expect(status).toBe("rejected");
  });

  it("for bytes", async () => {
    const world = new Shops({ options: { maxPendingBytes: 100_000 } });
    const first = world.shop("e").order("x".repeat(100_000));
    await expect(world.shop("e").order("anvil")).rejects.toMatchObject(refusal("maxPendingBytes"));
    await world.settled(Promise.allSettled([first]));
    expect(await world.settled(world.shop("e").order("anvil"))).toBeGreaterThan(0);
  });

  it("for watches, while the accepted ones continue, and leave room for reads", async () => {
    const world = new Shops({ options: { maxPendingReads: 4 } });
    const watches = Array.from({ length: 5 }, (_, tag) => world.watch("e", undefined, tag));
    await world.pass(100);
    expect(await world.settled(shop.client(world.api(world.leader()).group("g0") as never).read(() => "served"))).toBe("served");
    await world.settled(world.shop("e").order("anvil"));
    await world.pass(2500);
    expect(watches.pop()?.end).toMatchObject(refusal("maxPendingReads"));
    expect(watches).toEqual(Array.from(watches, () => ({ values: [0, 1], end: null })));
  });
});

describe("no election is caused, and the unsent bytes stay bounded", () => {
  /** Returns the terms of group 0 and g0 on every host. */
  const termsOf = (world: Shops) =>
    world.hosts.map(({ host, name }) => [host.root.running?.raft, ...world.cores(name)].map((raft) => raft?.currentTerm));

  it("by large results on a slow link", async () => {
    const world = new Shops();
    await world.settled(world.shop("e").order("anvil"));
    const before = termsOf(world);
    world.network.setWeather({ ...FAIR_WEATHER, links: { bytesPerSecond: [20e6], latency: 1000, receiptMicros: 400_000 } });
    const calls = Array.from({ length: 120 }, () =>
      world
        .shop("e", "g0", 20_000)
        .text(2 ** 20)
        .then(
          () => "served",
          ({ code }: RaftError) => code,
        ),
    );
    const outcomes = await world.settled(Promise.all(calls));
    expect(new Set(outcomes)).toEqual(new Set(["served", "overloaded"]));
    expect(termsOf(world)).toEqual(before);
  });

  it.each([
    ["large commands", 2 ** 20, 1, "overloaded not-executed"],
    ["commands with large results", 1, 2 ** 20, "resultUnavailable executed"],
  ])("by a flood of %s", async (_what, commandBytes, resultBytes, excess) => {
    const result = new Uint8Array(resultBytes);
    const machine = () => ({
      apply: (entries: readonly unknown[]) => entries.map(() => result),
      snapshot: () => [],
      restore() {},
    });
    const world = new Shops({ options: { stateMachine: machine as never } });
    const before = termsOf(world);
    const calls = Array.from({ length: 80 }, () =>
      world
        .route("e")
        .propose(new Uint8Array(commandBytes))
        .then(
          () => "served",
          ({ code, outcome }: RaftError) => `${code} ${outcome}`,
        ),
    );
    expect(new Set(await world.settled(Promise.all(calls)))).toEqual(new Set(["served", excess]));
    expect(termsOf(world)).toEqual(before);
  });

  it("by 10,000 watches", async () => {
    const world = new Shops();
    const before = termsOf(world);
    const watches = Array.from({ length: 10_000 }, (_, tag) => world.watch("e", undefined, tag));
    await world.pass(200);
    await world.settled(world.shop("d").order("anvil"));
    await world.pass(200);
    expect(new Set(watches.map(({ values, end }) => `${values.join()} ${String(end)}`))).toEqual(new Set(["0,1 null"]));
    expect(termsOf(world)).toEqual(before);
  });
});

it("an inspection shows the old state of a replica whose migration has failed", async () => {
  const broken = define({ version: 2, migrations: { 2: (state: State) => (state.orders[999] as string).length } });
  let stateMachine = shop;
  const world = new Shops({ each: () => ({ stateMachine: stateMachine as never }) });
  await world.settled(world.shop("e").order("anvil"));
  stateMachine = broken;
  for (const name of "abc") world.kill(name);
  for (const name of "abc") world.start(name);
  await world.pass(8000);
  expect(await world.errorOf(world.shop("e").order("rope"))).toMatchObject({ reason: "migrationFailed" });
  const { machine } = await world.settled(showGroup(world.at("e").host, "g0", {}));
  expect(machine).toMatchObject({ version: 2, stateVersion: 1, state: { orders: ["anvil"] } });
});
