/** Actors for counters, scheduled jobs, `once`, leader reads, mirrors and scans. They record the results of their calls. */
import { setTimeout as sleep } from "node:timers/promises";
import type { SeededRandom } from "@quorate/raft/sim";
import type { Store } from "quorate";
import { drawOptions as drawLockOptions, hold, SHORT_TTL_MS } from "./holders.js";
import { abbreviate, type Effect } from "./records.js";
import { END, settle, type Workload } from "./workload.js";
import { drawOptions } from "./writers.js";

/** The sum of this many distinct powers of two is a safe integer. */
const INCREMENTS_PER_COUNTER = 50;

export function startRecipes(workload: Workload, client: string, store: Store): void {
  for (const operation of [increment, once, leader, scan])
    workload.spawn(`${client}.${operation.name}`, (random) =>
      workload.repeat(
        () => operation(workload, store, random),
        () => random.between(200, 1800),
      ),
    );
  workload.spawn(`${client}.schedule`, (random) => schedule(workload, store, random));
  workload.spawn(`${client}.observeLeader`, () => observeLeader(workload, store));
  workload.spawn(`watch "${client}.mirror"`, (random) => mirror(workload, store, random));
}

/** Starts several increments at once, with different timeouts, so that they share requests. */
async function increment(workload: Workload, store: Store, random: SeededRandom): Promise<boolean> {
  const { increments } = workload.records.recipes;
  const calls = Array.from({ length: 3 }, async () => {
    const index = increments.length;
    const key = `${workload.root}counter-${Math.floor(index / INCREMENTS_PER_COUNTER)}`;
    const by = 2 ** (index % INCREMENTS_PER_COUNTER);
    increments.push({ key, by, result: "unknown" });
    const { result, value } = await settle(store.increment(key, by, drawOptions(random, workload)()));
    increments[index] = { key, by, result, value };
    return result === "resolved";
  });
  return (await Promise.all(calls)).every(Boolean);
}

/** Both clients work on the first name that no call has resolved for. */
async function once(workload: Workload, store: Store, random: SeededRandom): Promise<boolean> {
  const { onces } = workload.records.recipes;
  const name = `${workload.root}once-${new Set(onces.filter(({ event }) => event === "resolved").map((each) => each.name)).size}`;
  const holdMs = random.between(0, 1000);
  const call = store.once(
    name,
    async (lock) => {
      if (lock.signal.aborted) return;
      onces.push({ name, event: "started", at: workload.tick() });
      await hold(workload, name, lock, holdMs);
      onces.push({ name, event: "ended", at: workload.tick() });
    },
    drawLockOptions(workload, random),
  );
  if ((await settle(call)).result !== "resolved") return false;
  onces.push({ name, event: "resolved", at: workload.tick() });
  return true;
}

/** After the faults, the job must run once more in one of the clients. */
async function schedule(workload: Workload, store: Store, random: SeededRandom): Promise<void> {
  const { ticks } = workload.records.recipes;
  const name = `${workload.root}job`;
  await using _job = await store.schedule(
    name,
    "* * * * * *",
    (run) => {
      ticks.push({ tick: run.tick.getTime(), token: run.token });
      return hold(workload, name, run, random.chance(150) ? 1.5 * SHORT_TTL_MS : 10);
    },
    { ttlMs: SHORT_TTL_MS },
  );
  while (!workload.isRecovering) await workload.think(1000);
  for (const before = ticks.length; ticks.length === before && !workload.isAbandoned;) await sleep(50);
}

async function leader(workload: Workload, store: Store, random: SeededRandom): Promise<boolean> {
  const name = `${workload.watched}leader`;
  const floor = workload.records.tenures.findLast((tenure) => tenure.name === name)?.token ?? 0;
  const { result, value } = await settle(store.leader(name, drawOptions(random, workload)()));
  if (value !== undefined) workload.records.recipes.leaders.push({ token: value.token, floor });
  return result === "resolved";
}

/** Only the end of the faults may end the loop. */
async function observeLeader(workload: Workload, store: Store): Promise<void> {
  let floor = 0;
  try {
    for await (const each of store.observeLeader(`${workload.watched}leader`, { signal: workload.recovery })) {
      if (each === undefined) continue;
      workload.records.recipes.leaders.push({ token: each.token, floor });
      floor = each.token + 1;
    }
  } catch (error) {
    if (!workload.isRecovering) throw error;
  }
}

async function scan(workload: Workload, store: Store, random: SeededRandom): Promise<boolean> {
  const entries: Effect[] = [];
  const read = async (): Promise<void> => {
    for await (const { key, value } of store.scan(workload.data, drawOptions(random, workload)()))
      entries.push({ key, value: abbreviate(value) });
  };
  if ((await settle(read())).result !== "resolved") return false;
  workload.records.recipes.views.push({ revision: undefined, entries });
  return true;
}

/** Samples the mirror until it shows the last write of the seed. */
async function mirror(workload: Workload, store: Store, random: SeededRandom): Promise<void> {
  await workload.think(random.below(3000));
  using map = await store.mirror(workload.data, { timeoutMs: Number.POSITIVE_INFINITY });
  for (let revision = 0; !workload.isAbandoned; await sleep(50)) {
    if (map.revision === revision) continue;
    revision = map.revision;
    const entries = Array.from(map, ([key, value]) => ({ key, value: abbreviate(value) }));
    workload.records.recipes.views.push({ revision, entries });
    if (map.get(workload.hotKey) === END) return;
  }
}
