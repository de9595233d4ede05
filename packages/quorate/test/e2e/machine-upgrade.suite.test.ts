/** A versioned machine is upgraded one member at a time, while commands move the elements of its arrays. Batches begin after the last. */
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

test.skipIf(OLD_PROGRAM === undefined)("both builds apply each other's entries, until all members are upgraded", async () => {
  const old = (await import(new URL("../../../raft/dist/index.js", pathToFileURL(OLD_PROGRAM ?? "")).href)) as typeof current;
  const cluster = (await freePorts(3)).map((port, index) => ({ name: "abc"[index] as string, address: `127.0.0.1:${port}` }));
  const directories = cluster.map(() => processes.folder());
  const opened: { close(): Promise<void> }[] = [];
  async function open(build: typeof current, index: number) {
    const stateMachine = build.defineMachine({ version: 1, initial: { jobs: [] as Queue["jobs"] }, commands });
    const [id, directory] = [cluster[index]?.name as string, directories[index] as string];
    const node = await build.openRaftNode({ id, cluster, directory, stateMachine, electionTimeoutMs: 4000 });
    opened.push(node);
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

  function takeWithKey(timeoutMs: number): Promise<unknown> {
    const { node, stateMachine } = members[0] as (typeof members)[number];
    return stateMachine.client(node, { key: "once", timeoutMs }).take();
  }

  await add(0, 300);
  for (const index of members.keys()) {
    await workWithEachLeader();
    await members[index]?.node.close();
    members[index] = await open(current, index);
    if (index !== 1) continue;
    // With any leader, a key is refused, and a member can still return to the old build.
    for (const { id, node } of members) {
      await node.transferLeadership({ to: id, ...LONG_TIMEOUT });
      await expect(takeWithKey(500)).rejects.toMatchObject({ reason: "upgradePending", outcome: "not-executed" });
    }
    for (const build of [old, current]) {
      await members[index].node.close();
      members[index] = await open(build, index);
      await workWithEachLeader();
    }
  }
  await workWithEachLeader();
  const taken = commands.take(model);
  expect([await takeWithKey(GENEROUS_MS), await takeWithKey(GENEROUS_MS)]).toEqual([taken, taken]);
  // Copies of this many elements would not fit in an entry, and a member that is down cannot announce its release.
  for (let first = 1000; first < 6000; first += 1000) await add(first, 1000);
  await members.shift()?.node.close();
  await workWithEachLeader();
  // The old build stops instead of falling behind, and leaves its directory intact.
  await expect(open(old, 0)).rejects.toThrow("upgrade Quorate on this member");
  await opened.at(-1)?.close();
  expect(await (await open(current, 0)).client.read(idsOf)).toEqual(idsOf(model));
});
