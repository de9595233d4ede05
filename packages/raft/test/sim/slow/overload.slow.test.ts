/** Beyond its capacity, a cluster keeps acknowledging what it can do, and says which commands it did not execute. */
import { expect, test } from "vitest";
import { URGENT_CALLER } from "../../../src/runtime/api/node-call-options.js";
import { openClientSession } from "../../../src/runtime/group/sessions/client-session.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { CROWDED_LINK, type Scenario, type Script, setUp, slowEvery, testScenarios } from "./load-scenarios.js";
import { OpenLoad } from "./open-load.js";
import { Calls } from "./slow-cluster.js";

const SEEDS = Math.floor(Number(process.env["SLOW_SEEDS"] ?? 0) / 10);
const FIRST_SEED = Number(process.env["SLOW_FIRST_SEED"] ?? 1);

interface Overload extends Scenario {
  /** The offered load, as a multiple of the capacity. Default 3. */
  readonly factor?: number;
  /** Runs ten seconds into the overload. */
  readonly during?: Script;
  readonly elects?: boolean;
  /** How long the backlog may take to drain afterwards. Default 7. */
  readonly drainSeconds?: number;
}

function overload(given: Overload): void {
  const world = setUp(given);
  const { cluster, nodes, leader, follower, load, capacity } = world;
  const rate = (given.factor ?? 3) * capacity;
  const [urgent, reads] = [new Calls(), new Calls()];
  load.offer(rate, 10);
  given.during?.(world);
  load.offer(rate, 10);
  // At the onset of the overload, less than two seconds of work may end with an unknown outcome.
  expect(load.outcomes.unknown / capacity).toBeLessThan(2);
  for (const node of [leader, follower]) {
    cluster.write(urgent, node, [URGENT_CALLER], 10, 500);
    cluster.read(reads, node, 500);
  }
  const { executed, unknown } = load.offer(rate, 15);
  expect(executed / 15 / capacity).toBeGreaterThan(0.7);
  expect(unknown / executed).toBeLessThan(0.05);
  expect([...urgent.errors, ...reads.errors].map(String)).toEqual([]);
  expect(Math.min(urgent.done, reads.done)).toBeGreaterThan(5);
  const warnings = (): string => nodes.flatMap((node) => node.status().warnings).join();
  expect(warnings()).toContain("is shedding commands");

  urgent.isStopped = true;
  load.offer(capacity / 2, given.drainSeconds ?? 7);
  const failed = load.failed;
  load.offer(capacity / 2, 10);
  expect([load.finish(), warnings()]).toEqual([failed, ""]);
  expect(nodes.reduce((sum, node) => sum + node.proposals.meters.shed, 0)).toBe(load.shed);
  expect(cluster.events.some(({ type }) => type === "termChanged")).toBe(given.elects === true);
  // One more command than was sent would be a false `not-executed`. Without an election, all that were sent are applied.
  const sent = load.outcomes.executed + load.outcomes.unknown + urgent.done;
  cluster.run(1000);
  if (given.elects === true) expect(world.applied()).toBeLessThanOrEqual(sent);
  else expect(world.applied()).toBe(sent);
}

testScenarios<Overload>(overload, {
  "1.2 times the capacity": { factor: 1.2 },
  "twice the capacity": { factor: 2 },
  "ten times the capacity": { factor: 10 },
  "twice, through the leader": { factor: 2, via: [0] },
  "ten times, through the leader": { factor: 10, via: [0] },
  "twice, through the followers": { factor: 2, via: [1, 2] },
  "ten times, through the followers": { factor: 10, via: [1, 2] },
  "ten times, on a new cluster": { factor: 10, isCold: true },
  sessions: { callers: "sessions", isAlwaysRun: true },
  "many callers": { callers: "many callers" },
  "twice, with short timeouts": { factor: 2, timeoutMs: 500 },
  "ten times, with short timeouts": { factor: 10, timeoutMs: 500 },
  "mixed timeouts": { timeoutMs: [1000, 10_000], drainSeconds: 15 },
  "twice, on long links": { factor: 2, roundTripMs: 300 },
  "ten times, on long links": { factor: 10, roundTripMs: 300 },
  "slow disks": { diskMs: 300 },
  "very slow disks": { diskMs: 700 },
  "an election": { during: ({ leader }) => leader.stepDown(), elects: true, isAlwaysRun: true },
  "five members": { members: 5 },
  "five groups": { groups: "12345".split(""), kinds: ["classic"], isAlwaysRun: true },
  "five versioned groups": { groups: "12345".split(""), kinds: ["versioned"], isAlwaysRun: true },
  "quick commands": { capacity: 2000 },
  "slow commands": { capacity: 10 },
  "mixed costs": { before: slowEvery(10) },
  "rare slow commands": { before: slowEvery(30) },
  "followers join late": { via: [0], during: ({ load }) => (load.targets = [0, 1, 2]) },
  "commands turn costly": {
    commandMicros: 10,
    before({ cluster, load }) {
      load.offer(375, 3);
      cluster.costOf = () => 8000;
    },
  },
  "ten times, after thousands of cheap commands": {
    factor: 10,
    commandMicros: 10,
    before({ cluster, load }) {
      load.offer(5000, 3);
      load.finish();
      cluster.costOf = () => 8000;
    },
  },
  "a busy application": { commandMicros: 2500, before: ({ cluster }) => cluster.shareThreads(20, 8) },
  "a full link": { ...CROWDED_LINK, bytes: 10_000 },
  "ten groups on a slow link": { groups: "0123456789".split(""), mbit: 2, roundTripMs: 20, commandMicros: 0, bytes: 2000 },
  "large changes": { ...CROWDED_LINK, changeBytes: 10_000, kinds: ["versioned"], isAlwaysRun: true },
  "apply without steps": { kinds: ["blocking"], isAlwaysRun: true },
  "a fixed cost per batch": { batchMicros: 50_000, kinds: ["classic"] },
  "one slow follower": {
    kinds: ["classic"],
    before({ cluster }) {
      const [slow, recoversAt] = [cluster.roles()[2], cluster.now + 35];
      cluster.costOf = (_, name) => (name !== slow ? 8000 : cluster.now < recoversAt ? 16_000 : 0);
    },
  },
});

test.each([false, true])("a burst that needs most of the timeout succeeds after an overload (versioned: %s)", (isVersioned) => {
  const { cluster, load, capacity } = setUp({ isVersioned });
  load.offer(3 * capacity, 12);
  const failed = load.finish();
  cluster.run(100);
  load.burst(4.5 * capacity);
  expect(load.finish()).toBe(failed);
});

test("light callers cannot fill the pipeline with commands that time out", () => {
  const { cluster, follower, load } = setUp({ roundTripMs: 80, commandMicros: 0, via: [1], isCold: true });
  load.burst(100);
  load.finish();
  cluster.costOf = () => 33_000;
  const tenants = new OpenLoad(cluster, [follower], { callers: "100 tenants", bytes: 1040, timeoutMs: 2500 });
  tenants.offer(300, 20);
  const { executed, unknown } = tenants.offer(300, 20);
  expect(executed).toBeGreaterThan(0.7 * 600);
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
  expect(leader.proposals.meters.shed).toBeGreaterThanOrEqual(flood.failed);
  expect(leader.status().warnings.join()).toContain("(maxPendingProposals)");
  expect(cluster.events.filter(({ type }) => type === "warning")).toHaveLength(1);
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
