import { expect, test } from "vitest";
import { NO_CONFIGURATION } from "../../../src/core/membership/configuration.js";
import { Progress } from "../../../src/core/replication/progress.js";
import { Autopilot, type AutopilotParts } from "../../../src/runtime/discovery/autopilot.js";

const TIMEOUT = 1_000_000;

/** A leader that commits 100 entries per election timeout, with one responsive standby. */
function leader() {
  const members = ["a", "b"].map((id) => ({ id, name: id, address: `${id}:1` }));
  const standby = Object.assign(new Progress("b", 0, 0), { state: "replicate" });
  const configuration = { ...NO_CONFIGURATION, voters: ["a"], learners: ["b"], members };
  const raft = { id: "a", role: "leader", currentTerm: 1, commitIndex: 1000, configuration, progress: new Map([["b", standby]]) };
  let now = 0;
  const parts = { raft, clock: { now: () => now }, electionMicros: TIMEOUT, candidates: () => [], zoneOf: () => "" };
  const autopilot = new Autopilot(parts as unknown as AutopilotParts);
  /** Returns how long the standby has been healthy, after this many election timeouts at this lag. */
  const run = (timeouts: number, lag: number): number | null | undefined => {
    for (let quarter = 0; quarter < 4 * timeouts; quarter += 1) {
      now += TIMEOUT / 4;
      raft.commitIndex += 25;
      Object.assign(standby, { lastContact: now, matchIndex: raft.commitIndex - lag });
      autopilot.view();
    }
    return autopilot.view()?.health.get("b")?.healthyMs;
  };
  return { raft, standby, run };
}

test("a standby is healthy only while it lags by less than an election timeout", () => {
  const { run } = leader();
  expect(run(3, 200)).toBeNull();
  expect(run(3, 50)).toBe(2750);
  expect(run(0.25, 200)).toBeNull();
  expect(run(1, 0)).toBe(750);
});

test("a standby that is receiving a snapshot is not healthy", () => {
  const { standby, run } = leader();
  Object.assign(standby, { state: "snapshot" });
  expect(run(3, 0)).toBeNull();
});

test("observations from an earlier term do not count", () => {
  const { raft, run } = leader();
  expect(run(3, 0)).toBe(2750);
  raft.currentTerm += 1;
  expect(run(1, 0)).toBe(750);
});
