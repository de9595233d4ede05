/** Scheduled jobs and counters while real processes and leaders are killed. */
import { join } from "node:path";
import { type Child, freePorts, Processes, until } from "@quorate/test-support";
import { startCluster } from "quorate/testing";
import { afterAll, expect, test } from "vitest";

const processes = new Processes();
afterAll(() => processes.endAll());

const TTL_MS = 3000;
/** The `kill` suite runs more. */
const LEADER_KILLS = Number(process.env["LEADER_KILLS"] ?? 2);

/** On any input, the process sets its clock ahead so that it wins a tick, and then stays in that run. */
const MEMBER = `
import { openStore } from "quorate";
const [name, cluster, directory] = process.argv.slice(1);
const store = await openStore({ name, cluster, directory });
const realNow = Date.now;
let isVictim = false;
process.stdin.once("data", () => {
  isVictim = true;
  Date.now = () => realNow() + 300;
});
await store.schedule("job", "* * * * * *", async ({ tick, token, signal }) => {
  console.log(JSON.stringify({ name, tick: tick.getTime(), token, at: realNow(), hangs: isVictim }));
  if (isVictim) await new Promise((resolve) => signal.addEventListener("abort", resolve));
}, { ttlMs: ${TTL_MS} });
console.log("scheduled");
`;

interface Run {
  readonly name: string;
  readonly tick: number;
  readonly token: number;
  readonly at: number;
  readonly hangs: boolean;
}

test.concurrent("three processes schedule a job every second, and are killed in turn during a run", async () => {
  const names = ["a", "b", "c"];
  const [ports, folder] = [await freePorts(3), processes.folder()];
  const cluster = names.map((name, index) => `${name}=127.0.0.1:${ports[index]}`).join();
  const runs: Run[] = [];
  const start = async (name: string): Promise<Child> => {
    const child = processes.start(name, process.execPath, [
      "--input-type=module",
      "-e",
      MEMBER,
      name,
      cluster,
      join(folder, name),
    ]);
    await child.waitForLine((line) => line === "scheduled", "that it has scheduled the job");
    child.onLine((line) => runs.push(JSON.parse(line) as Run));
    return child;
  };
  const untilRuns = (what: string, isReached: () => boolean): Promise<void> =>
    until(isReached, () => `${what} in ${JSON.stringify(runs)}`);

  for (const victim of await Promise.all(names.map(start))) {
    victim.send("hang");
    await untilRuns("a run of the victim", () => runs.at(-1)?.hangs === true);
    victim.kill("SIGKILL");
    await victim.ended;
    const before = runs.length;
    const restarted = start(victim.name);
    await untilRuns("two consecutive ticks", () =>
      runs.slice(before).some(({ tick }, index, all) => all[index + 1]?.tick === tick + 1000),
    );
    await restarted;
  }

  const ordered = runs.toSorted((one, other) => one.token - other.token);
  expect([...new Set(ordered.filter(({ hangs }) => hangs).map(({ name }) => name))]).toEqual(names);
  for (const [index, run] of ordered.entries()) {
    // No tick runs twice, not even an interrupted one.
    expect(run.tick).toBeGreaterThan(ordered[index - 1]?.tick ?? 0);
    expect(run.at).toBeGreaterThanOrEqual(run.tick - 300);
    // An interrupted run blocks the job until its lease expires, and the ticks in between are not made up for.
    if (ordered[index - 1]?.hangs === true) expect(run.tick - (ordered[index - 1]?.tick ?? 0)).toBeGreaterThan(1000);
  }
});

test.concurrent(`${LEADER_KILLS} leader kills under 64 concurrent incrementers give the exact total, and no caller sees an error`, {
  timeout: 400_000,
}, async () => {
  await using cluster = await startCluster({ nodes: 3, electionTimeoutMs: 200 });
  const stores = Array.from({ length: 4 }, () => cluster.connect());
  const values: number[] = [];
  const errors: unknown[] = [];
  let isOver = false;
  const incrementers = stores.flatMap((store) =>
    Array.from({ length: 16 }, async () => {
      while (!isOver)
        await store.increment("total").then(
          (value) => values.push(value),
          (error: unknown) => errors.push(error),
        );
    }),
  );
  try {
    for (let kills = 0; kills < LEADER_KILLS; kills += 1) {
      const before = values.length;
      await until(
        () => values.length >= before + 64 || errors.length > 0,
        () => "increments to succeed",
      );
      const leader = await cluster.waitForLeader();
      await leader.kill();
      await cluster.waitForLeader();
      await leader.restart();
    }
  } finally {
    isOver = true;
    await Promise.all(incrementers);
  }
  expect(errors).toEqual([]);
  expect(await stores[0]?.get("total")).toBe(String(values.length));
  expect(values.sort((a, b) => a - b).filter((value, index) => value !== index + 1)).toEqual([]);
});
