/**
 * While links and disks make progress, load causes no election, no starved read and no repeated transfer
 * (docs/guides/overload.md). Each seed draws a setting from the published range. `npm run suite -- slow` runs more seeds.
 */
import { seedCount } from "@quorate/test-support";
import { expect, test } from "vitest";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { Calls, type Setting, SlowCluster } from "./slow-cluster.js";

const SEEDS = Number(process.env["SLOW_SEEDS"] ?? seedCount(4));
const FIRST_SEED = Number(process.env["SLOW_FIRST_SEED"] ?? 1);
/** A light caller competes with heavy ones under a limit in commands (240), with a full pipeline (564), and in two groups (876). */
const HARD_SEEDS = [240, 564, 876];
/** A lock with the default TTL of 10 s survives if its renewals take less than this. */
const RENEWAL_MS = 3300;
const LOAD_MS = 7000;

/** Chooses one of the values. The last one is the hardest. */
type Pick = <T>(...values: T[]) => T;

function drawSetting(seed: number, pick: Pick): Setting {
  return {
    seed,
    members: pick(5, 3, 3, 3),
    mbit: pick(20, 10, 10, 10),
    sharesUplink: pick(true, false, false),
    roundTripMs: pick(2, 60, 150, 300, 300),
    syncMs: pick(0, 10, 50),
  };
}

function finish(cluster: SlowCluster, ...all: Calls[]): void {
  for (const calls of all) calls.isStopped = true;
  cluster.until("all calls are settled", () => all.every(({ pending }) => pending === 0));
  expect(cluster.events.filter(({ type }) => type === "termChanged" || type === "roleChanged")).toEqual([]);
}

/** Heavy writers use one or two groups, while every member reads and writes lightly. A third group wakes up during the load. */
function overload(seed: number, pick: Pick, bytes: number, writers: number): void {
  const drawn = drawSetting(seed, pick);
  const groups = pick(undefined, undefined, ["busy", "second", "idle"], ["busy", "idle"]);
  const mbit = groups?.length === 3 ? 20 : drawn.mbit;
  const setting = { ...drawn, mbit, isVersioned: pick(true, false, false), ...(groups && { groups }) };
  const [where, how] = [pick("leader", "follower", "both"), pick("one caller", "session", "many callers")];
  const what = JSON.stringify({ ...setting, bytes, writers, where, how });
  const cluster = new SlowCluster(setting);
  const [heavy, light, reads] = [new Calls(), new Calls(), new Calls()];
  const busy = cluster.groups.filter((group) => group !== "idle");
  for (const group of busy) {
    const [leader, follower] = cluster.roles(group);
    for (const name of where === "both" ? [leader, follower] : [where === "leader" ? leader : follower]) {
      const callers = Array.from({ length: writers }, (_, writer) => (how === "one caller" ? "" : `writer ${writer}`));
      if (how === "session") cluster.writeInSession(heavy, cluster.node(name, group), Math.min(writers, 64), bytes);
      else cluster.write(heavy, cluster.node(name, group), callers, bytes);
    }
  }
  cluster.run(pick(100, 1500));
  // A call waits for the commands that are already on its link, which can take longer than the default timeout if they are huge.
  const timeoutMs = bytes > 100_000 ? 15_000 : undefined;
  for (const group of cluster.groups)
    for (const name of cluster.names) {
      cluster.read(reads, cluster.node(name, group), pick(100, 2000), timeoutMs);
      cluster.write(light, cluster.node(name, group), ["light"], 50, pick(100, 2000), timeoutMs);
    }
  cluster.run(LOAD_MS);
  finish(cluster, heavy, light, reads);

  expect([...reads.errors, ...light.errors].map(String), what).toEqual([]);
  if (bytes <= 100_000) expect(light.slowestMs, what).toBeLessThan(RENEWAL_MS);
  const accepted = heavy.done + heavy.errors.filter(({ outcome }) => outcome === "unknown").length;
  expect(accepted * bytes, what).toBeGreaterThan(1_000_000);
  const copies = setting.members - (where === "leader" ? 1 : 0);
  const sent = [...cluster.bytesTo.values()].reduce((sum, each) => sum + each);
  expect(sent / (copies * accepted * bytes), what).toBeLessThan(1.2);
}

/** A follower returns to a backlog of several megabytes, in the log or in a snapshot, while writes continue. */
function catchUp(seed: number, pick: Pick, stateBytes: number): void {
  // The leader takes several snapshots during one transfer.
  const options = { snapshotLogEntries: 40, trailingEntries: 0, snapshotChunkBytes: pick(1, 2) * 1024 * 1024 };
  const setting = { ...drawSetting(seed, pick), members: 3, stateBytes, ...(stateBytes > 0 && { options }) };
  const what = JSON.stringify(setting);
  const cluster = new SlowCluster(setting);
  const [name, follower] = cluster.roles();
  const leader = cluster.node(name);
  const [backlog, writes, reads] = [new Calls(), new Calls(), new Calls()];
  const bytes = stateBytes > 0 ? 10 : pick(500_000, 20_000);
  cluster.kill(follower);
  cluster.write(backlog, leader, Array<string>(bytes > 20_000 ? 2 : 50).fill(""), bytes, 100);
  cluster.until("a backlog", () =>
    stateBytes > 0 ? (leader.running?.raft.logStart.index ?? 0) > 10 : backlog.done * bytes > 2e6,
  );
  finish(cluster, backlog);

  cluster.bytesTo.clear();
  cluster.write(writes, leader, Array<string>(100).fill(""), 10, 1000);
  cluster.read(reads, leader, 200);
  cluster.start(follower);
  const target = leader.status().commitIndex;
  const isReplicating = (): boolean =>
    [...(leader.running?.raft.progress.values() ?? [])].every(
      ({ state, matchIndex }) => state === "replicate" && matchIndex > target,
    );
  cluster.until(`the follower catches up: ${what}`, isReplicating);
  // The follower may start a pre-vote before it has reconnected.
  const installs = cluster.events.filter(({ type }) => type === "snapshotRestored").length;
  expect(
    cluster.events.splice(0).filter(({ type }) => type === "termChanged" || type === "quorumLost"),
    what,
  ).toEqual([]);
  cluster.read(reads, cluster.node(follower), 200);
  finish(cluster, writes, reads);

  expect([...reads.errors, ...writes.errors].map(String), what).toEqual([]);
  expect(installs, what).toBe(stateBytes > 0 ? 1 : 0);
  expect((cluster.bytesTo.get(follower) ?? 0) / (stateBytes + backlog.done * bytes), what).toBeLessThan(1.2);
}

const SCENARIOS: Record<string, (seed: number, pick: Pick) => void> = {
  "an import": (seed, pick) => overload(seed, pick, pick(10_000, 100_000, 100_000), pick(40, 128)),
  "huge commands": (seed, pick) => overload(seed, pick, pick(1_400_000, 2_000_000), pick(1, 3)),
  "a backlog in the log": (seed, pick) => catchUp(seed, pick, 0),
  "a snapshot": (seed, pick) => catchUp(seed, pick, 3_000_000),
};

test.each(Object.entries(SCENARIOS))("at the edge of the range: %s", (_name, run) => {
  run(1, (...values) => values.at(-1) as (typeof values)[number]);
});

for (const seed of new Set([...Array.from({ length: SEEDS }, (_, index) => FIRST_SEED + index), ...HARD_SEEDS])) {
  const [name, run] = Object.entries(SCENARIOS)[seed % 4] ?? [];
  test(`seed ${seed}: ${name}`, () => {
    const random = new SeededRandom(seed, 1);
    run?.(seed, (...values) => values[random.below(values.length)] as (typeof values)[number]);
  });
}
