/** Three processes keep their leader and serve commands, whatever one command, query or event handler does. */
import { fileURLToPath } from "node:url";
import { freePorts, GENEROUS_MS, Processes } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";

const MEMBER = fileURLToPath(new URL("./fixtures/dist/unruly-member.js", import.meta.url));
/** The default time limit is half of this, which leaves a loaded machine about two seconds to spare. */
const ELECTION_TIMEOUT_MS = 4000;

interface Status {
  readonly role: string;
  readonly currentTerm: number;
  readonly events: number;
  readonly attempts: number;
}
type Ask = <Outcome>(action: string) => Promise<Outcome>;

const processes = new Processes();
afterAll(() => processes.endAll());

function start(id: string, cluster: readonly object[]): Ask {
  const options = { id, cluster, directory: processes.folder(), electionTimeoutMs: ELECTION_TIMEOUT_MS };
  const child = processes.node(id, MEMBER, [JSON.stringify(options)]);
  const waiting: ((outcome: never) => void)[] = [];
  child.onLine((line) => {
    const response = JSON.parse(line) as { id: number; outcome: never };
    waiting[response.id]?.(response.outcome);
  });
  return (action) => new Promise((resolve) => child.send(`${waiting.push(resolve) - 1} ${action}`));
}

test("endless commands, endless queries and 100,000 failing events cause no election", { timeout: 5 * GENEROUS_MS }, async () => {
  const cluster = (await freePorts(3)).map((port, index) => ({ name: "abc"[index] as string, address: `127.0.0.1:${port}` }));
  const members = cluster.map(({ name }) => start(name, cluster));
  const statuses = (): Promise<Status[]> => Promise.all(members.map((ask) => ask<Status>("status")));
  await Promise.all(members.map((ask) => ask("ping")));
  const before = await statuses();
  const leader = members[before.findIndex(({ role }) => role === "leader")] as Ask;
  const [caller, bystander] = members.filter((ask) => ask !== leader) as [Ask, Ask];

  const pings: unknown[] = [];
  const done = new AbortController();
  const pinging = (async () => {
    while (!done.signal.aborted) pings.push(await bystander("ping"));
  })();

  for (let count = 0; count < 100; count += 1) await caller("sell");
  // In a row, these block the leader for longer than the longest election timeout.
  const failures = await Promise.all([1, 2, 3].flatMap(() => [caller<string>("endless"), leader<string>("query")]));
  for (const failure of failures)
    expect(failure).toMatch(/the (command endless|query spin) failed.*it was stopped after 2000 ms \(timeLimitMs\)/);
  await expect.poll(async () => (await leader<Status>("status")).attempts, { timeout: 3 * GENEROUS_MS }).toBeGreaterThan(100_000);
  done.abort();
  await pinging;

  expect(pings.length).toBeGreaterThan(0);
  expect(pings).toEqual(pings.map((_, index) => members.length + index + 1));
  expect(await statuses()).toMatchObject(before.map(({ role, currentTerm }) => ({ role, currentTerm, events: 100_000 })));
});
