/**
 * Followers must detect a killed leader from its broken and refused connections. The election timeout is longer than the test
 * waits, so it cannot be what triggers the election.
 */

import { Processes, pause } from "@quorate/test-support";
import { afterEach, expect, test } from "vitest";
import { Cluster, NAMES } from "./members.js";

const ELECTION_TIMEOUT_MS = 600_000;
/** The transport treats a broken connection as evidence only if it had been open for two seconds. */
const LASTED_MS = 2500;

let processes = new Processes();
afterEach(async () => {
  await processes.endAll();
  processes = new Processes();
});

test("a killed leader is replaced in less than an election timeout, and writes continue", async () => {
  const options = { electionTimeoutMs: ELECTION_TIMEOUT_MS, heartbeatIntervalMs: 100, segmentBytes: 1024 * 1024 };
  const cluster = await Cluster.make(processes, NAMES, { options });
  await cluster.startAll();
  let written = 0;
  for (let kills = 1; kills <= 3; kills += 1) {
    const { name, term } = await cluster.leader();
    expect((await cluster.add(name, 1)).ok).toBe(true);
    written += 1;
    await pause(LASTED_MS);
    const rest = NAMES.filter((each) => each !== name);
    cluster.member(name).kill("SIGKILL");
    await cluster.member(name).ended;
    const next = await cluster.leader(rest);
    expect(next.term).toBeGreaterThan(term);
    expect((await cluster.add(rest[0] ?? "", 1)).ok).toBe(true);
    written += 1;
    await cluster.restart(name);
    await cluster.leader();
    expect(await cluster.value(name)).toBe(written);
  }
  await cluster.closeAll();
});
