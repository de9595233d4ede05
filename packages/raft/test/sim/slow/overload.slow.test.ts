/**
 * Beyond its capacity, a cluster keeps acknowledging what it can do, and says which commands it did not execute
 * (docs/guides/overload.md). Below its capacity, it refuses nothing. `npm run suite -- slow` adds seeded combinations.
 */
import { describe, expect, test } from "vitest";
import { URGENT_CALLER } from "../../../src/runtime/api/node-call-options.js";
import { openClientSession } from "../../../src/runtime/group/sessions/client-session.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { type LoadShape, OpenLoad } from "./open-load.js";
import { Calls, type Setting, SlowCluster } from "./slow-cluster.js";

const SEEDS = Math.floor(Number(process.env["SLOW_SEEDS"] ?? 0) / 10);
const FIRST_SEED = Number(process.env["SLOW_FIRST_SEED"] ?? 1);
/** In commands per second. */
const CAPACITY = 125;
const BASE = { seed: 1, members: 3, mbit: 1000, roundTripMs: 2, syncMs: 1, commandMicros: 1e6 / CAPACITY };

type Case = Partial<Setting> & LoadShape & { readonly factor?: number };

function setUp(given: Case) {
  const cluster = new SlowCluster({ ...BASE, ...given });
  const nodes = cluster.groups.flatMap((group) => cluster.roles(group).map((name) => cluster.node(name, group)));
  const [leader = expect.unreachable(), follower = expect.unreachable()] = nodes;
  const load = new OpenLoad(cluster, nodes, given);
  load.offer(10, 2);
  expect(load.finish()).toBe(0);
  return { cluster, nodes, leader, follower, load };
}

function overload(given: Case): void {
  const { cluster, nodes, leader, follower, load } = setUp(given);
  const rate = (given.factor ?? 3) * CAPACITY;
  const [urgent, reads] = [new Calls(), new Calls()];
  load.offer(rate, 20);
  for (const node of [leader, follower]) {
    cluster.write(urgent, node, [URGENT_CALLER], 10, 500);
    cluster.read(reads, node, 500);
  }
  const { executed, unknown } = load.offer(rate, 15);
  expect(executed / 15 / CAPACITY).toBeGreaterThan(0.7);
  expect(unknown / executed).toBeLessThan(0.05);
  expect([...urgent.errors, ...reads.errors].map(String)).toEqual([]);
  expect(Math.min(urgent.done, reads.done)).toBeGreaterThan(5);
  const warnings = (): string => nodes.flatMap((node) => node.status().warnings).join();
  expect(warnings()).toContain("is shedding commands");

  urgent.isStopped = true;
  load.offer(CAPACITY / 2, 7);
  const failed = load.failed;
  load.offer(CAPACITY / 2, 10);
  expect([load.finish(), warnings()]).toEqual([failed, ""]);
  expect(cluster.events.filter(({ type }) => type === "termChanged")).toEqual([]);
  // Without faults, every command that was sent runs, so one more would be a false `not-executed`.
  expect(Math.max(...cluster.executed.values())).toBe(load.outcomes.executed + load.outcomes.unknown + urgent.done);
  expect(nodes.reduce((sum, node) => sum + node.proposals.meters.shed, 0)).toBe(load.shed);
}

describe.each([false, true])("versioned: %s", (isVersioned) => {
  test.each<Case>([{ factor: 2 }, { factor: 10 }, { callers: "many callers" }, { callers: "sessions" }, { timeoutMs: 1500 }])(
    "an overloaded cluster acknowledges what it commits: %j",
    (given) => overload({ ...given, isVersioned }),
  );

  test("a burst that needs most of the timeout succeeds, also after an overload", () => {
    const { cluster, load } = setUp({ isVersioned });
    load.offer(3 * CAPACITY, 12);
    const failed = load.finish();
    cluster.run(100);
    load.burst(4.5 * CAPACITY);
    expect(load.finish()).toBe(failed);
  });

  test("callers that wait for their results are not shed, although they queue for most of their timeout", () => {
    const { cluster, leader } = setUp({ isVersioned });
    const calls = new Calls();
    cluster.write(calls, leader, Array<string>(3 * CAPACITY).fill(""), 10);
    cluster.run(20_000);
    expect([calls.done > 15 * CAPACITY, calls.errors]).toEqual([true, []]);
  });

  test.each([
    { roundTripMs: 2, commandMicros: 0, rate: 300, burst: 3000 },
    { roundTripMs: 300, commandMicros: 0, rate: 300, burst: 3000 },
    { roundTripMs: 2, rate: 0.8 * CAPACITY, burst: 50 },
  ])("slow disks are no overload: %j", ({ rate, burst, ...given }) => {
    const { cluster, load } = setUp({ ...given, isVersioned });
    // A leader with such a slow disk would step down.
    const followers = cluster.roles().slice(1);
    cluster.setSyncTime(700, followers);
    load.offer(rate, 5);
    load.burst(burst);
    load.offer(rate, 8);
    cluster.setSyncTime(300, followers);
    load.offer(rate, 0.5);
    load.burst(2 * burst);
    load.offer(rate, 6);
    expect(load.finish()).toBe(0);
  });

  test("slow disks do not hide an overload", () => {
    const { cluster, load } = setUp({ isVersioned });
    cluster.setSyncTime(400);
    load.offer(3 * CAPACITY, 15);
    const { executed, unknown } = load.offer(3 * CAPACITY, 15);
    expect(executed / 15 / CAPACITY).toBeGreaterThan(0.7);
    expect(unknown / executed).toBeLessThan(0.05);
  });

  test.each(["a pause", "an election"])("%s is no overload", (cause) => {
    const { cluster, leader, load } = setUp({ isVersioned, roundTripMs: 80, commandMicros: 0 });
    const { clock } = cluster.at(cluster.roles()[1]);
    if (cause === "a pause") clock.pause();
    else leader.stepDown();
    load.offer(500, 4);
    clock.resume();
    load.offer(500, 2);
    expect(load.finish()).toBe(0);
  });
});

test("groups that share overloaded processes acknowledge what they commit", () =>
  overload({ groups: ["1", "2", "3", "4", "5"] }));

test("the margin covers the slower batches of a versioned leader with distant followers", () =>
  overload({ isVersioned: true, roundTripMs: 80, syncMs: 50, factor: 4 }));

test("a leader starts shedding although some of its own batches are quick", () =>
  overload({ isVersioned: true, roundTripMs: 80, syncMs: 0, factor: 10, callers: "sessions" }));

test.each<Case>([{ bytes: 10_000 }, { isVersioned: true, changeBytes: 10_000 }])(
  "an overloaded link carries only commands that are acknowledged: %j",
  (given) => {
    const { load } = setUp({ mbit: 10, roundTripMs: 60, commandMicros: 0, ...given });
    load.offer(3 * CAPACITY, 12);
    const { executed, unknown } = load.offer(3 * CAPACITY, 6);
    expect(executed / 6 / CAPACITY).toBeGreaterThan(0.7);
    expect(unknown / executed).toBeLessThan(0.05);
  },
);

test("groups that saturate a link together do not mistake that for a slow link", () => {
  const { load } = setUp({ groups: "0123456789".split(""), mbit: 2, roundTripMs: 20, commandMicros: 0, bytes: 2000 });
  load.offer(3 * CAPACITY, 10);
  const { executed, unknown } = load.offer(3 * CAPACITY, 5);
  expect(unknown / executed).toBeLessThan(0.05);
});

test("shedding ends after a stall, although the disks remain slower than before", () => {
  const { cluster, load } = setUp({ commandMicros: 0, timeoutMs: 1500 });
  const offer = (syncMs: number, seconds: number): void => {
    cluster.setSyncTime(syncMs);
    load.offer(300, seconds);
  };
  offer(300, 3);
  offer(900, 2);
  offer(300, 10);
  const failed = load.failed;
  expect(failed).toBeGreaterThan(0);
  offer(300, 3);
  expect(load.finish()).toBe(failed);
});

test("a new leader is not flooded with the backlog", () => {
  const { leader, load } = setUp({});
  load.offer(6 * CAPACITY, 15);
  leader.stepDown();
  load.offer(6 * CAPACITY, 8);
  expect(load.offer(6 * CAPACITY, 5).executed / 5 / CAPACITY).toBeGreaterThan(0.7);
});

test("a cold burst of small commands takes one round trip to the leader, and one to a majority", () => {
  const { cluster, follower } = setUp({ roundTripMs: 300, commandMicros: 0 });
  const load = new OpenLoad(cluster, [follower]);
  load.burst(10_000);
  cluster.run(700);
  expect(load.outcomes.executed).toBe(10_000);
});

test("urgent commands and keep-alives get through while maxPendingProposals refuses everything else", () => {
  const { cluster, leader } = setUp({ options: { maxPendingProposals: 20 } });
  const [flood, urgent] = [new OpenLoad(cluster, [leader]), new Calls()];
  const refusals = new Set<string | undefined>();
  let propose = (): unknown => null;
  openClientSession(leader, { expireAfterMs: 4000 }, (_error, session) => {
    propose = () => session?.propose(Uint8Array.of(1), undefined, (error) => refusals.add(error?.code));
  });
  cluster.run(100);
  cluster.write(urgent, leader, [URGENT_CALLER], 10, 100);
  for (let tick = 0; tick < 400; tick += 1) {
    flood.burst(20);
    propose();
    cluster.run(20);
  }
  expect([[...refusals], urgent.errors, urgent.done > 10]).toEqual([["overloaded"], [], true]);
  // A session expires only when a later session request is applied.
  flood.finish();
  refusals.clear();
  propose();
  cluster.run(500);
  expect([...refusals]).toEqual([undefined]);
  expect(leader.status().sessions).toMatchObject({ open: 1, expired: 0 });
});

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed += 1) {
  const random = new SeededRandom(seed, 1);
  const pick = <const T>(...values: T[]): T => values[random.below(values.length)] as T;
  const given = {
    seed,
    members: pick(3, 3, 5),
    isVersioned: pick(true, false),
    roundTripMs: pick(2, 20, 80),
    syncMs: pick(0, 10, 50),
    factor: pick(2, 4, 10),
    callers: pick("one caller", "many callers", "sessions"),
  };
  test(`overload: ${JSON.stringify(given)}`, () => overload(given));
}
