/** How `quorate status` prints the groups and problems of a host. */
import { expect, test } from "vitest";
import { type NodeReport, renderNodeStatus } from "../../src/cli/status/node-view.js";

function linesFor(count: number, rest: object = {}): string[] {
  const configuration = { index: 1, committed: true, joint: false, staged: null };
  const lists = { members: [], peers: [], voters: [], learners: [], warnings: [] };
  const status = {
    id: "a",
    incarnation: "1",
    clusterId: "1",
    state: "running",
    role: "leader",
    leader: null,
    configuration,
    ...lists,
  };
  const groups = Array.from({ length: count }, (_, index) => ({
    ...lists,
    name: `t${index}`,
    state: "running",
    role: "follower",
    failure: index === 1 ? "its machine threw" : null,
  }));
  return renderNodeStatus({
    endpoint: "data",
    status,
    ready: false,
    reason: "waiting",
    groups,
    ...rest,
  } as unknown as NodeReport);
}

const PROBLEMS = ["not ready: waiting", "group t1 says: its machine threw"];

test("problems directly follow the host's row", () => {
  const lines = linesFor(3);
  expect(lines.slice(2, 4)).toEqual(PROBLEMS);
  expect(lines.at(-1)).toMatch(/^t2 /);
});

test("many groups share one row, so that the problems stay in view", () => {
  const lines = linesFor(300);
  expect(lines.slice(2, 4)).toEqual(PROBLEMS);
  expect(lines.length).toBeLessThan(15);
  expect(lines.at(-1)).toMatch(/^\(none\) +300 +300 +0 /);
});

test("a kind has one row, which includes the objects with groups of their own, and its problems are limited", () => {
  const replica = { kind: "cart", state: "running", role: "follower", leader: "b", voters: [], failure: null, warnings: [] };
  const groups = [
    ...Array.from({ length: 30 }, (_, index) => ({ ...replica, name: `/cart/${index}/32`, warnings: [`problem ${index}`] })),
    { ...replica, name: "/cart/30/32", state: "joining", leader: null },
    { ...replica, name: "/cart/31/32", leader: null },
    { ...replica, name: "cart/old", role: "leader" },
  ];
  const kinds = [{ kind: "cart", shards: 31, objects: 5000, bytes: 850_000, unmigrated: 1200, stateVersion: 1 }];
  const lines = linesFor(0, { groups, kinds, objectLimitBytes: 1_000_000 });
  expect(lines.filter((line) => line.includes("says: problem"))).toHaveLength(20);
  expect(lines).toContain("and 10 more: see quorate status --json");
  expect(lines.slice(-3)).toEqual([
    "KIND  GROUPS  REPLICAS  LEADING  LEADERLESS  OBJECTS    BYTES  VERSION  TO MIGRATE",
    "cart      33        32        1           1    5,001  850,000        1       1,200",
    "the objects on this host take 85% of its limit of 1,000,000 bytes",
  ]);
});
