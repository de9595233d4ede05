/** A versioned machine is upgraded and rolled back one member at a time, while commands move the elements of its arrays. */
import { pathToFileURL } from "node:url";
import * as current from "@quorate/raft";
import { freePorts, GENEROUS_MS, Processes } from "@quorate/test-support";
import { afterAll, expect, onTestFinished, test } from "vitest";

const OLD_PROGRAM = process.env["OLD_PROGRAM"];
const LONG_TIMEOUT = { timeoutMs: GENEROUS_MS };

const processes = new Processes();
afterAll(() => processes.endAll());

interface Queue {
  jobs: { id: number; payload: string }[];
}

const commands = {
  add(state: Queue, first: number, count: number): void {
    for (let id = first; id < first + count; id += 1) state.jobs.push({ id, payload: "x".repeat(500) });
  },
  take: (state: Queue) => state.jobs.shift()?.id,
  cancel(state: Queue, cancelled: number): void {
    state.jobs = state.jobs.filter(({ id }) => id !== cancelled);
  },
};

/** While a migration is held back, release 0.14.0 logs neither batches nor moves, and refuses keys. */
const CASES = [
  { what: "without a hold", options: { version: 1 } },
  { what: "with holdAtVersion", options: { version: 2, holdAtVersion: 1, heldInitial: { jobs: [] } } },
];

test.skipIf(OLD_PROGRAM === undefined).for(CASES)("both builds apply each other's entries $what", async ({ options }) => {
  const old = (await import(new URL("../../../raft/dist/index.js", pathToFileURL(OLD_PROGRAM ?? "")).href)) as typeof current;
  const cluster = (await freePorts(3)).map((port, index) => ({ name: "abc"[index] as string, address: `127.0.0.1:${port}` }));
  const directories = cluster.map(() => processes.folder());
  async function open(build: typeof current, index: number) {
    // Release 0.14.0 has no null steps.
    const migrations = build === current && options.version === 2 ? { 2: null } : {};
    const stateMachine = build.defineMachine({ ...options, migrations, initial: { jobs: [] as Queue["jobs"] }, commands });
    const [id, directory] = [cluster[index]?.name as string, directories[index] as string];
    const node = await build.openRaftNode({ id, cluster, directory, stateMachine, electionTimeoutMs: 4000 });
    onTestFinished(() => node.close({ handOver: false }));
    return {
      id,
      node,
      stateMachine,
      client: stateMachine.client(node, { ...LONG_TIMEOUT, session: await node.openSession(LONG_TIMEOUT) }),
    };
  }
  const members = await Promise.all(cluster.map((_, index) => open(old, index)));
  const model: Queue = { jobs: [] };
  const idsOf = ({ jobs }: Queue): number[] => jobs.map(({ id }) => id);
  async function add(first: number, count: number): Promise<void> {
    commands.add(model, first, count);
    await members[0]?.client.add(first, count);
  }
  async function workWithEachLeader(): Promise<void> {
    for (const { id, node, client } of members) {
      await node.transferLeadership({ to: id, ...LONG_TIMEOUT });
      expect(await client.take()).toBe(commands.take(model));
      const cancelled = model.jobs[5]?.id as number;
      commands.cancel(model, cancelled);
      await client.cancel(cancelled);
      for (const member of members) expect(await member.client.read(idsOf)).toEqual(idsOf(model));
    }
  }

  function takeWithKey(key: string, timeoutMs = GENEROUS_MS): Promise<unknown> {
    const { node, stateMachine } = members[0] as (typeof members)[number];
    return stateMachine.client(node, { key, timeoutMs }).take();
  }
  async function restart(index: number, build: typeof current): Promise<void> {
    await members[index]?.node.close();
    members[index] = await open(build, index);
  }
  async function lead(index: number): Promise<void> {
    const { id, node } = members[index] as (typeof members)[number];
    await node.transferLeadership({ to: id, ...LONG_TIMEOUT });
  }

  await add(0, 300);
  await workWithEachLeader();
  await lead(1);
  await restart(0, current);
  if ("holdAtVersion" in options)
    await expect(takeWithKey("early", 500)).rejects.toMatchObject({ reason: "upgradePending", outcome: "not-executed" });
  await lead(0);
  const taken = commands.take(model);
  // A rollback is possible until the last member has been upgraded.
  for (const build of [current, old])
    for (const index of [0, 1]) {
      expect(await takeWithKey("once")).toBe(taken);
      await restart(index, build);
      await workWithEachLeader();
    }
  expect([await takeWithKey("once"), await takeWithKey("later")]).toEqual([taken, commands.take(model)]);
  // Copies of this many elements would not fit in an entry, so the old build must have learned from the log that it may move them.
  for (let first = 1000; first < 6000; first += 1000) await add(first, 1000);
  await members[0]?.node.close();
  const [first] = members.splice(0, 1);
  await workWithEachLeader();
  members.unshift(first as (typeof members)[number]);
  for (const index of members.keys()) await restart(index, current);
  await workWithEachLeader();
});
