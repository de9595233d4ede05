/** Tables of loads. `npm run suite -- slow` runs each on every kind of state machine, and other runs take the kinds in turn. */
import { sampled } from "@quorate/test-support";
import { expect, test } from "vitest";
import { type LoadShape, OpenLoad } from "./open-load.js";
import { type Setting, SlowCluster } from "./slow-cluster.js";

const IS_FULL = process.env["SLOW_SEEDS"] !== undefined;
const BASE = { seed: 1, members: 3, mbit: 1000, roundTripMs: 2, syncMs: 1 };
export const CROWDED_LINK = { mbit: 10, roundTripMs: 60, commandMicros: 0 };

export type Script = (world: ReturnType<typeof setUp>) => unknown;

export interface Scenario extends Partial<Setting>, LoadShape {
  readonly kinds?: readonly ("classic" | "versioned" | "blocking")[];
  /** In commands per second. Default 125. */
  readonly capacity?: number;
  /** The members that receive calls, where 0 is the leader. Default: all. */
  readonly via?: readonly number[];
  /** Skips the warm-up. */
  readonly isCold?: boolean;
  /** The time of a sync after the warm-up. */
  readonly diskMs?: number;
  readonly before?: Script;
  /** Keeps the scenario in every sample, because no other scenario covers its subject. */
  readonly isAlwaysRun?: boolean;
}

export function setUp({ capacity = 125, via, isCold, diskMs, before, ...given }: Scenario) {
  const cluster = new SlowCluster({ ...BASE, commandMicros: 1e6 / capacity, ...given });
  const nodes = cluster.groups.flatMap((group) => cluster.roles(group).map((name) => cluster.node(name, group)));
  const [leader = expect.unreachable(), follower = expect.unreachable()] = nodes;
  const load = new OpenLoad(cluster, nodes, given);
  load.targets = via ?? load.targets;
  if (isCold !== true) load.offer(Math.min(10, capacity / 10), 2);
  expect(load.finish()).toBe(0);
  // A leader with a very slow disk would step down.
  if (diskMs !== undefined) cluster.setSyncTime(diskMs, cluster.roles().slice(diskMs > 400 ? 1 : 0));
  const countIn = (sum: number, group: string): number =>
    sum +
    ((cluster.node("a", group).running ?? expect.unreachable()).runner.machine as unknown as { state: { count: number } }).state
      .count;
  const applied = (): number =>
    given.isVersioned === true ? cluster.groups.reduce(countIn, 0) : Math.max(...cluster.executed.values());
  const world = { cluster, nodes, leader, follower, load, capacity, applied };
  before?.(world);
  return world;
}

/** One command in `count` does all the work. */
export function slowEvery(count: number): Script {
  return ({ cluster, capacity }) => (cluster.costOf = (nth) => (nth % count === 0 ? (count * 1e6) / capacity : 0));
}

export function testScenarios<Given extends Scenario>(run: (given: Given) => void, table: Record<string, NoInfer<Given>>): void {
  const sample = sampled(Object.keys(table));
  for (const [position, [title, given]] of Object.entries(table).entries()) {
    if (given.isAlwaysRun !== true && !sample.includes(title)) continue;
    const { kinds = ["classic", "versioned"] } = given;
    for (const kind of IS_FULL ? kinds : [kinds[position % kinds.length]])
      test(`${title} (${kind})`, () => run({ ...given, isVersioned: kind === "versioned", isBlocking: kind === "blocking" }));
  }
}
