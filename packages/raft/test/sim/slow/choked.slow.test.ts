/** Links far below the published range (core/election/slow-leader.ts). `npm run suite -- slow` runs more seeds. */
import { describe, expect, test } from "vitest";
import { Calls, SlowCluster } from "./slow-cluster.js";

const SEEDS = Math.ceil(Number(process.env["SLOW_SEEDS"] ?? 1) / 20);
const FIRST_SEED = Number(process.env["SLOW_FIRST_SEED"] ?? 1);

const newTerms = ({ events }: SlowCluster): number =>
  new Set(events.flatMap((event) => (event.type === "termChanged" ? [event.term] : []))).size;

describe.each(Array.from({ length: SEEDS }, (_, index) => FIRST_SEED + index))("seed %i", (seed) => {
  const setting = { seed, members: seed % 3 === 0 ? 5 : 3, mbit: 100, roundTripMs: 10, syncMs: 1 };

  test.each([
    [1, 200_000, ""],
    [0.1, 20_000, ""],
    [1, 200_000, "one"],
  ])("a leader whose uplink drops to %d Mbit/s is replaced, with commands of %i bytes in group %j", (mbit, bytes, group) => {
    const cluster = new SlowCluster({ ...setting, ...(group !== "" && { groups: [group] }) });
    const [leader, follower] = cluster.roles(group);
    const calls = new Calls();
    cluster.write(calls, cluster.node(follower, group), ["", ""], bytes, 200);
    cluster.run(1000);
    cluster.choke(leader, mbit);
    const before = calls.done;
    expect(cluster.runUntil(() => calls.done > before + 10, 8000)).toBe(true);
    expect(cluster.runUntil(() => cluster.roles(group)[0] !== leader, 10_000)).toBe(true);
  });

  test("a choked follower causes no election", () => {
    const cluster = new SlowCluster(setting);
    const [leader, follower] = cluster.roles();
    const calls = new Calls();
    cluster.choke(follower, 0.1);
    cluster.write(calls, cluster.node(leader), [""], 50_000, 1000);
    cluster.run(30_000);
    expect(cluster.node(follower).status().lastApplied).toBeLessThan(15);
    expect([newTerms(cluster), calls.errors, calls.done > 25]).toEqual([0, [], true]);
  });

  test("links of 1 Mbit/s cause no election", () => {
    const cluster = new SlowCluster({ ...setting, mbit: 1 });
    const calls = new Calls();
    cluster.write(calls, cluster.node(cluster.roles()[0]), [""], 400_000, 250);
    cluster.run(20_000);
    expect([newTerms(cluster), calls.errors, calls.done]).toEqual([0, [], 5]);
  });

  test("if all links are too slow, the second leader stays and commits large commands", () => {
    const cluster = new SlowCluster({ ...setting, mbit: 0.4 });
    cluster.write(new Calls(), cluster.node(cluster.roles()[0]), [""], 200_000, 600_000, 30_000);
    cluster.run(30_000);
    expect(newTerms(cluster)).toBeGreaterThan(0);
    cluster.events.length = 0;
    const calls = new Calls();
    cluster.write(calls, cluster.node(cluster.roles()[0]), [""], 200_000);
    cluster.run(60_000);
    expect([newTerms(cluster), calls.errors, calls.done > 12]).toEqual([0, [], true]);
  });
});
