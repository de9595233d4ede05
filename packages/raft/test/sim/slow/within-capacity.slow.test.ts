/** Overload control must fail no call of a load that the cluster can carry, even if it measures that load wrongly at first. */
import { expect } from "vitest";
import { CROWDED_LINK, type Scenario, type Script, setUp, slowEvery, testScenarios } from "./load-scenarios.js";
import { OpenLoad } from "./open-load.js";
import { Calls } from "./slow-cluster.js";

const FAR_AND_CHEAP = { roundTripMs: 300, commandMicros: 0 };
const HAND_WRITTEN = ["classic", "blocking"] as const;
const FIXED_COST = { batchMicros: 100_000, commandMicros: 1, via: [0], isCold: true, kinds: HAND_WRITTEN };

function steady(share: number, seconds = 20): Script {
  return ({ load, capacity }) => load.offer(share * capacity, seconds);
}

function burst(count: number, withinMs = 5000): Script {
  return ({ cluster, load }) => {
    load.burst(count);
    cluster.until("the burst is over", () => load.pending === 0, withinMs);
  };
}

function cost(micros: number): Script {
  return ({ cluster }) => (cluster.costOf = () => micros);
}

function fixedCost(micros: number): Script {
  return ({ cluster }) => (cluster.batchMicros = micros);
}

function pauseFollower(ms: number): Script {
  return ({ cluster }) => cluster.at(cluster.roles()[1]).spend(1000 * ms);
}

/** The next command on the leader (0) or a follower includes a garbage collection. */
function collect(role: number, ms: number): Script {
  return ({ cluster }) => {
    const [{ costOf }, member = ""] = [cluster, cluster.roles()[role]];
    const next = (cluster.executed.get(member) ?? 0) + 1;
    cluster.costOf = (nth, name) => (name === member && nth === next ? 1000 * ms : costOf(nth, name));
  };
}

const waitingCallers: Script = ({ cluster, leader, capacity }) => {
  const calls = new Calls();
  cluster.write(calls, leader, Array<string>(3 * capacity).fill(""), 10);
  cluster.run(20_000);
  expect([calls.done > 15 * capacity, calls.errors]).toEqual([true, []]);
};

const importBehind: Script = ({ cluster, leader, load }) => {
  const patient = new OpenLoad(cluster, [leader], { timeoutMs: 60_000 });
  load.burst(450);
  cluster.run(10);
  patient.burst(2000);
  expect(patient.finish()).toBe(0);
};

const smallBurstLater: Script = ({ cluster, leader, follower }) => {
  new OpenLoad(cluster, [leader], {}).offer(1, 30);
  const hurried = new OpenLoad(cluster, [follower], { timeoutMs: 1000 });
  hurried.burst(1000);
  expect(hurried.finish()).toBe(0);
};

function failsNothing({ steps, ...given }: Scenario & { readonly steps: readonly Script[] }): void {
  const world = setUp(given);
  for (const step of steps) step(world);
  expect(world.load.finish()).toBe(0);
}

testScenarios(failsNothing, {
  "a cold burst on the leader takes one round trip": { ...FAR_AND_CHEAP, isCold: true, via: [0], steps: [burst(10_000, 400)] },
  "a cold burst on a follower takes two": { ...FAR_AND_CHEAP, isCold: true, via: [1], steps: [burst(10_000, 700)] },
  "a warm burst on a follower takes two": { ...FAR_AND_CHEAP, via: [1], steps: [burst(10_000, 700)] },
  "a burst after a slow command": { ...FAR_AND_CHEAP, via: [1], steps: [cost(200_000), burst(1), cost(0), burst(10_000, 900)] },
  "commands turn cheap": { roundTripMs: 300, via: [1], steps: [steady(0.8, 5), cost(0), burst(10_000)] },
  "commands turn cheaper": { roundTripMs: 300, via: [1], steps: [steady(0.8, 5), cost(1000), burst(2500)] },
  "a burst of 4.5 s": { steps: [burst(562)] },
  "a burst of 4.5 s on a follower": { via: [1], steps: [burst(562)] },
  "a burst of 4 s on a distant follower": { roundTripMs: 300, via: [1], kinds: ["versioned"], steps: [burst(500)] },
  "a burst on one member after an even load": { steps: [steady(0.8, 8), ({ load }) => (load.targets = [1]), burst(550)] },
  "a burst that fills a link for 4 s": { ...CROWDED_LINK, bytes: 10_000, steps: [burst(500)] },
  "a burst ahead of a patient import": { via: [0], steps: [importBehind] },
  "a short spike": { steps: [steady(2, 3.5), steady(0.5, 10)] },
  "callers that queue for 3 s": { steps: [waitingCallers] },
  "95% of the capacity": { steps: [steady(0.95)] },
  "slow disks": { diskMs: 300, steps: [steady(0.8)] },
  "very slow disks": { diskMs: 700, steps: [steady(0.8)] },
  "very slow disks, through the leader": { diskMs: 700, via: [0], steps: [steady(0.8)] },
  "very slow disks, through a follower": { diskMs: 700, via: [1], steps: [steady(0.8)] },
  "very slow disks and long links": { diskMs: 700, roundTripMs: 300, steps: [steady(0.8)] },
  "slow disks and short timeouts": { diskMs: 300, timeoutMs: 1500, steps: [steady(0.8)] },
  "slow disks are not a full link": {
    commandMicros: 0,
    diskMs: 150,
    timeoutMs: 1000,
    bytes: 1000,
    via: [1],
    steps: [steady(3.2, 12)],
  },
  "an import whose costly part takes most of the timeout": {
    roundTripMs: 80,
    via: [1],
    isCold: true,
    kinds: ["classic"],
    steps: [
      ({ cluster }) => (cluster.costOf = (nth) => (nth <= 380 ? 10_000 : 0)),
      ...Array<Script>(30).fill(burst(1)),
      burst(2350),
    ],
  },
  "bursts on very slow disks": { ...FAR_AND_CHEAP, diskMs: 700, steps: [steady(2, 5), burst(3000), steady(2, 8), burst(6000)] },
  "long links": { roundTripMs: 300, steps: [steady(0.8)] },
  "short timeouts": { timeoutMs: 500, steps: [steady(0.8)] },
  "1 MB/s on long links, with short timeouts": { ...FAR_AND_CHEAP, via: [0], timeoutMs: 500, bytes: 1000, steps: [steady(8, 8)] },
  "an election": { steps: [steady(0.6, 5), ({ leader }) => leader.stepDown(), steady(0.6)] },
  "a pause": { roundTripMs: 80, commandMicros: 0, steps: [steady(4, 2), pauseFollower(4000), steady(4, 8)] },
  "a pause with large commands": {
    roundTripMs: 80,
    commandMicros: 0,
    bytes: 100_000,
    steps: [pauseFollower(3000), steady(0.24, 8)],
  },
  "a garbage collection on a follower": { kinds: HAND_WRITTEN, steps: [steady(0.7, 5), collect(1, 2500), steady(0.7)] },
  "a burst after a garbage collection": { ...FAR_AND_CHEAP, steps: [collect(0, 700), steady(0.4, 1), burst(10_000)] },
  "rare slow commands": { before: slowEvery(50), steps: [steady(0.6)] },
  "only a fixed cost per batch": {
    batchMicros: 120_000,
    commandMicros: 1,
    kinds: HAND_WRITTEN,
    steps: [burst(3000), steady(8, 5)],
  },
  "a fixed cost after equal batches": { ...FIXED_COST, steps: [...Array<Script>(20).fill(burst(16)), burst(3000)] },
  "a fixed cost after single calls": {
    ...FIXED_COST,
    timeoutMs: 1000,
    steps: [...Array<Script>(20).fill(burst(1)), burst(2000)],
  },
  "a fixed cost that has just appeared": {
    ...FIXED_COST,
    batchMicros: 0,
    timeoutMs: 1000,
    steps: [steady(2, 3), fixedCost(100_000), ...Array<Script>(5).fill(burst(1)), burst(2000)],
  },
  "a fixed cost that appears on slow disks and long links": {
    roundTripMs: 300,
    diskMs: 300,
    commandMicros: 10,
    kinds: ["blocking"],
    steps: [burst(500), fixedCost(250_000), burst(1), burst(1), burst(2000)],
  },
  "costly commands ahead of cheap ones": {
    via: [0],
    isCold: true,
    steps: [({ cluster }) => (cluster.costOf = (nth) => (nth <= 32 ? 95_000 : 0)), burst(2), burst(2000)],
  },
  "a cheap burst long after costly commands": {
    roundTripMs: 300,
    via: [1],
    steps: [steady(0.8, 5), ({ cluster }) => cluster.run(600_000), cost(0), burst(1000, 700)],
  },
  "small commands long after large ones, while another member writes": {
    ...CROWDED_LINK,
    roundTripMs: 300,
    bytes: 100_000,
    via: [1],
    steps: [burst(15), burst(20), smallBurstLater],
  },
  "a fixed cost beside costly commands": { batchMicros: 30_000, kinds: HAND_WRITTEN, steps: [steady(0.85)] },
  "a busy application": { commandMicros: 2500, steps: [({ cluster }) => cluster.shareThreads(20, 8), steady(0.6)] },
  "an application with long turns": { kinds: ["blocking"], steps: [({ cluster }) => cluster.shareThreads(100, 1), steady(0.5)] },
});
