/** Fifty processes open one data directory at the same time. Exactly one succeeds, and the others report why they failed. */
import { readdirSync } from "node:fs";
import { setPriority } from "node:os";
import { type Child, Processes, present, until } from "@quorate/test-support";
import { afterEach, expect, test } from "vitest";
import { Cluster, waitOpen } from "./members.js";

const STARTS = 50;
const SENTENCE = /^lock \S+\/a: EEXIST another process uses this data directory: stop it first, or choose another directory\n$/;

let processes = new Processes();
afterEach(async () => {
  await processes.endAll();
  processes = new Processes();
});

/** Starts all processes, releases them at the same time, and resolves with the one that acquires the directory. */
async function compete(cluster: Cluster): Promise<Child> {
  const children: Child[] = [];
  // Fifty processes would starve concurrent tests, so they load one at a time, and compete at a low priority.
  while (children.length < STARTS) {
    const child = cluster.start("a", { environment: { HOLD: "1" } });
    await child.waitForLine((line) => line === '{"type":"holding"}', "that it is ready");
    setPriority(child.pid, 12);
    children.push(child);
  }
  for (const child of children) child.send("go");
  await until(
    () => children.filter((child) => !child.running).length >= STARTS - 1,
    () => `all but one to end; ${children.filter((child) => child.running).length} are there`,
  );
  const winners = children.filter((child) => child.running);
  expect(winners).toHaveLength(1);
  const winner = present(winners[0], "winner");
  await waitOpen(winner);
  for (const child of children.filter((each) => each !== winner)) {
    expect(child.errors).toMatch(SENTENCE);
    expect(child.end).toEqual({ code: 3, signal: null });
    expect(child.lines).toEqual([]);
  }
  return winner;
}

test("exactly one of fifty simultaneous starts succeeds, even if a killed process left its lock behind", async () => {
  const cluster = await Cluster.make(processes, ["a"], { options: { segmentBytes: 64 * 1024 } });
  const first = await compete(cluster);
  first.kill("SIGKILL");
  expect(await first.ended).toEqual({ code: null, signal: "SIGKILL" });
  const second = await compete(cluster);
  second.kill("SIGKILL");
  await second.ended;

  // Without competition, a process starts immediately, recovers the data of both earlier runs, and cleans up when it exits.
  await cluster.restart("a");
  await cluster.leader();
  expect((await cluster.add("a", 7)).ok).toBe(true);
  expect((await cluster.status("a")).boot).toBe(3);
  await cluster.closeAll();
  expect(readdirSync(cluster.directory("a")).filter((name) => name.startsWith("lock"))).toEqual([]);
}, 600_000);
