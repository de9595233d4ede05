/**
 * A process that resumes after a pause longer than an election timeout must not presume its peers dead (rule: late is not dead).
 * A follower reads its pending messages before it checks its timers, and a leader discovers that it was replaced.
 *
 * On a busy machine, the other processes stall too and cause legitimate elections, so these tests check only what the resumed
 * process does first. test/runtime/late-loop.test.ts shows on virtual clocks that the term does not change.
 */

import { Processes, pause } from "@quorate/test-support";
import { afterEach, expect, test } from "vitest";
import { Cluster, NAMES } from "./members.js";

const ELECTION_TIMEOUT_MS = 1000;
const OPTIONS = { electionTimeoutMs: ELECTION_TIMEOUT_MS, heartbeatIntervalMs: 100, segmentBytes: 1024 * 1024 };
const STOPPED_MS = 3 * ELECTION_TIMEOUT_MS;
const ROUNDS = 2;

let processes = new Processes();
afterEach(async () => {
  await processes.endAll();
  processes = new Processes();
});

async function running(): Promise<Cluster> {
  const cluster = await Cluster.make(processes, NAMES, { options: OPTIONS });
  await cluster.startAll();
  await cluster.leader();
  return cluster;
}

async function addUntilAcknowledged(cluster: Cluster, name: string): Promise<void> {
  while (!(await cluster.add(name, 1)).ok);
}

test("a follower that is paused for three election timeouts reads its leader's messages before it campaigns", async () => {
  const cluster = await running();
  for (let round = 0; round < ROUNDS; round += 1) {
    const { name: leader } = await cluster.leader();
    const follower = NAMES.filter((name) => name !== leader)[round % 2] ?? "";
    cluster.member(follower).kill("SIGSTOP");
    // The log goes on without it, so that there is something to read.
    for (let more = 0; more < 10; more += 1) await addUntilAcknowledged(cluster, leader);
    await pause(STOPPED_MS);
    cluster.member(follower).kill("SIGCONT");
    await cluster.value(follower);
    await cluster.caughtUp();
    // It would have ended: fixtures/member.ts watches it.
    expect(cluster.member(follower).end).toBeNull();
  }
  await cluster.closeAll();
});
test("a leader that is paused for three election timeouts is replaced, and becomes a follower when it resumes", async () => {
  const cluster = await running();
  const before = await cluster.leader();
  const rest = NAMES.filter((name) => name !== before.name);
  let value = 0;
  for (let more = 0; more < 10; more += 1) {
    expect((await cluster.add(before.name, 1)).ok).toBe(true);
    value += 1;
  }
  cluster.member(before.name).kill("SIGSTOP");
  // Asked of the stopped leader: it reads this when it goes on, believing that it leads.
  cluster.member(before.name).send("add 1000");
  await pause(STOPPED_MS);
  const between = await cluster.leader(rest);
  expect(between.term).toBeGreaterThan(before.term);
  for (const name of rest) {
    expect((await cluster.add(name, 1)).ok).toBe(true);
    value += 1;
  }
  cluster.member(before.name).kill("SIGCONT");
  const answer = JSON.parse(
    await cluster.member(before.name).waitForLine((line) => line.startsWith('{"type":"answer"'), "what became of the command"),
  ) as { readonly ok: boolean; readonly outcome?: string };
  const after = await cluster.leader();
  expect(after).toEqual(between);
  expect((await cluster.status(before.name)).role).toBe("follower");
  await cluster.caughtUp();
  const values = await Promise.all(NAMES.map((name) => cluster.value(name)));
  expect(new Set(values).size).toBe(1);
  // Every response holds; of the one command whose answer may be unknown, either is right.
  const known = answer.ok || answer.outcome === "not-executed";
  expect(known ? [answer.ok ? value + 1000 : value] : [value, value + 1000]).toContain(values[0]);
  await cluster.closeAll();
});
