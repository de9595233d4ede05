/** Surveys, from which a host learns the current voters of groups for lookups, backups and the removal of hosts. */
import { expect, test, vi } from "vitest";
import { isQuorumOf, laterOf } from "../../../src/runtime/host/common/group-reports.js";
import type { Survey } from "../../../src/runtime/host/locating/group-surveys.js";
import { memberName } from "../../../src/runtime/member-id.js";
import { MAX_REPORTS } from "../../../src/runtime/wire/host-notes.js";
import { RecoveryWorld, upTo } from "./recovery-world.js";

/** Surveys all groups from a, and returns each host's number of running groups. `meanwhile` runs before any response arrives. */
function survey(world: RecoveryWorld, meanwhile = (): void => undefined): Record<string, number> {
  const result = world.result<Survey>((done) => {
    world.at("a").host.surveys.run({ groups: "all", onEnd: (ended) => done(null, ended) });
    meanwhile();
  });
  return Object.fromEntries(
    [...result].map(([id, reports]) => [memberName(id), reports.filter((each) => each.isRunning).length]),
  );
}

function withOneGroup(): RecoveryWorld {
  const world = new RecoveryWorld("abc");
  world.fill("a", "g", 1);
  return world;
}

test("a survey waits for the groups that do not fit in a host's first response", () => {
  const world = withOneGroup();
  let created = 0;
  for (const number of upTo(MAX_REPORTS)) world.at("a").host.create(`other ${number}`, null, 20_000, () => (created += 1));
  world.until("the groups exist", () => created === MAX_REPORTS);
  world.run(3000);
  expect(survey(world)).toEqual({ a: MAX_REPORTS + 1, b: MAX_REPORTS + 1, c: MAX_REPORTS + 1 });
});

test("a survey asks again if no connection was open at first", () => {
  const world = withOneGroup();
  const connectionTo = vi.spyOn(world.at("a").host.root.hostProcess.peers, "connectionTo").mockReturnValue(null);
  expect(survey(world, () => connectionTo.mockRestore())).toEqual({ a: 1, b: 1, c: 1 });
});

test("a survey ignores late responses to an earlier one", () => {
  const world = withOneGroup();
  const { root, exchange } = world.at("a").host;
  const { raft, driver } = root.running ?? expect.unreachable();
  const late = { kind: "groupsResponse", requestId: driver.newRequestId(), remaining: 0, reports: [] } as const;
  const respondLate = (): void => {
    for (const id of raft.configuration.voters) exchange.received(id, late);
  };
  expect(survey(world, respondLate)).toEqual({ a: 1, b: 1, c: 1 });
});

test("a replica that has failed is not reported as running", () => {
  const world = withOneGroup();
  world.node("b", "g").fail("its database is read-only");
  expect(survey(world)).toEqual({ a: 1, b: 0, c: 1 });
});

const REPORT = { group: 1, isRunning: true, lastTerm: 2, lastIndex: 5, voters: ["a", "b", "c"], votersOutgoing: [] };

test.each([
  { lastTerm: 1, lastIndex: 9 },
  { lastTerm: 2, lastIndex: 4 },
])("a log that ends at 5/2 is later than one that ends at $lastIndex/$lastTerm", (end) => {
  const older = { ...REPORT, ...end };
  expect([laterOf(older, REPORT), laterOf(REPORT, older)]).toEqual([REPORT, REPORT]);
});

test("a quorum of a joint configuration needs both halves", () => {
  const joint = { ...REPORT, votersOutgoing: ["c", "d", "e"] };
  expect(["ab", "cd", "acd"].map((ids) => isQuorumOf(joint, (id) => ids.includes(id)))).toEqual([false, false, true]);
});
