/** Three processes keep serving commands however one user function misbehaves, and their guards fail no correct command. */
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { type Child, freePorts, GENEROUS_MS, Processes } from "@quorate/test-support";
import { afterEach, expect, test } from "vitest";

const MEMBER = fileURLToPath(new URL("./fixtures/dist/unruly-member.js", import.meta.url));
/** The default time limit is half of this, which leaves a loaded machine about two seconds to spare. */
const ELECTION_TIMEOUT_MS = 4000;

interface Status {
  readonly role: string;
  readonly currentTerm: number;
  readonly events: number;
  readonly attempts: number;
}
type Member = (<Outcome>(action: string) => Promise<Outcome>) & { readonly child: Child };

const processes = new Processes();
afterEach(() => processes.endAll());

function start(id: string, cluster: readonly object[]): Member {
  const options = JSON.stringify({ id, cluster, directory: processes.folder(), electionTimeoutMs: ELECTION_TIMEOUT_MS });
  const program = processes.withBundles(MEMBER);
  const child = processes.start(id, process.execPath, [program, options]);
  const waiting: ((outcome: never) => void)[] = [];
  child.onLine((line) => {
    const response = JSON.parse(line) as { id: number; outcome: never };
    waiting[response.id]?.(response.outcome);
  });
  // A crash must fail the test's assertions, and not leave it waiting for a response.
  const exited = child.ended.then(({ code, signal }) => `${id} exited with ${signal ?? code}` as never);
  const ask = <Outcome>(action: string) =>
    Promise.race([new Promise<Outcome>((resolve) => child.send(`${waiting.push(resolve) - 1} ${action}`)), exited]);
  return Object.assign(ask, { child });
}

/** Each member has sent one ping. */
async function startCluster() {
  const cluster = (await freePorts(3)).map((port, index) => ({ name: "abc"[index] as string, address: `127.0.0.1:${port}` }));
  const members = cluster.map(({ name }) => start(name, cluster));
  const statuses = (): Promise<Status[]> => Promise.all(members.map((ask) => ask<Status>("status")));
  await Promise.all(members.map((ask) => ask("ping")));
  const before = await statuses();
  const leader = members[before.findIndex(({ role }) => role === "leader")] as Member;
  const [caller, bystander] = members.filter((ask) => ask !== leader) as [Member, Member];
  const unchanged = before.map(({ role, currentTerm }) => ({ role, currentTerm }));
  return { members, statuses, unchanged, leader, caller, bystander };
}

test("endless commands, endless queries and 100,000 failing events cause no election", { timeout: 5 * GENEROUS_MS }, async () => {
  const { members, statuses, unchanged, leader, caller, bystander } = await startCluster();
  const pings: unknown[] = [];
  const done = new AbortController();
  const pinging = (async () => {
    while (!done.signal.aborted && bystander.child.running) pings.push(await bystander("ping"));
  })();

  for (let count = 0; count < 100; count += 1) await caller("sell");
  // In a row, these block the leader for longer than the longest election timeout.
  const failures = await Promise.all(
    [1, 2].flatMap(() => [caller<string>("endless"), leader<string>("query"), leader<string>("query")]),
  );
  for (const failure of failures)
    expect(failure).toMatch(/the (command endless|query spin) failed.*it was stopped after 2000 ms \(timeLimitMs\)/);
  await expect.poll(async () => (await leader<Status>("status")).attempts, { timeout: 3 * GENEROUS_MS }).toBeGreaterThan(100_000);
  done.abort();
  await pinging;

  expect(pings.length).toBeGreaterThan(0);
  expect(pings).toEqual(pings.map((_, index) => members.length + index + 1));
  expect(await statuses()).toMatchObject(unchanged.map((status) => ({ ...status, events: 100_000 })));
});

test("correct commands survive pauses beyond the time limit", {
  timeout: 3 * GENEROUS_MS,
}, async () => {
  const { members, statuses, unchanged, leader, caller } = await startCluster();
  const results: unknown[] = [];
  const done = new AbortController();
  const load = Array.from({ length: 32 }, async () => {
    while (!done.signal.aborted && caller.child.running) results.push(await caller("split"));
  });
  const progress = async (): Promise<void> => {
    const goal = results.length + 100;
    await expect.poll(() => results.length, { timeout: GENEROUS_MS }).toBeGreaterThan(goal);
  };
  for (let pause = 0; pause < 3; pause += 1) {
    await progress();
    leader.child.kill("SIGSTOP");
    await sleep(ELECTION_TIMEOUT_MS / 2 + 100);
    leader.child.kill("SIGCONT");
  }
  await progress();
  done.abort();
  await Promise.all(load);

  expect(new Set(results)).toEqual(new Set(["2.50"]));
  for (const member of members) expect(await member("count")).toBe(members.length + results.length);
  expect(await statuses()).toMatchObject(unchanged);
});
