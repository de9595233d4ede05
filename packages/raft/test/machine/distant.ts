/** A test cluster whose members are in different regions. */
import { onTestFinished } from "vitest";
import type { StateMachine } from "../../src/index.js";
import { FAIR_WEATHER } from "../../src/sim/ports/virtual-network.js";
import { createTestCluster, type TestClusterOptions } from "../../src/testing.js";

export const ROUND_TRIP_MS = 30;

export async function distantCluster<Machine extends StateMachine>(machine: () => Machine, options?: TestClusterOptions) {
  const usual = { links: undefined, ...FAIR_WEATHER };
  const links = { bytesPerSecond: [1e9], latency: 500 * ROUND_TRIP_MS, receiptMicros: 400_000 };
  Object.assign(FAIR_WEATHER, { delayHigh: FAIR_WEATHER.delayLow, links });
  onTestFinished(() => void Object.assign(FAIR_WEATHER, usual));
  const cluster = await createTestCluster(machine, { seed: 1, ...options });
  onTestFinished(() => cluster.close());
  await cluster.settle();
  const leader = await cluster.leader();
  return { cluster, leader, follower: cluster.node(leader.id === "a" ? "b" : "a") };
}
