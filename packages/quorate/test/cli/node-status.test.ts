/** Where `quorate status` prints the problems of a host. */
import { expect, test } from "vitest";
import { type NodeReport, renderNodeStatus } from "../../src/cli/status/node-view.js";

function linesFor(count: number): string[] {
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
  return renderNodeStatus({ endpoint: "data", status, ready: false, reason: "waiting", groups } as unknown as NodeReport);
}

const PROBLEMS = ["not ready: waiting", "group t1 says: its machine threw"];

test("problems directly follow the host's row", () => {
  const lines = linesFor(3);
  expect(lines.slice(2, 4)).toEqual(PROBLEMS);
  expect(lines.at(-1)).toMatch(/^t2 /);
});

test("they are repeated below a table that fills a terminal", () => {
  const lines = linesFor(300);
  expect([lines.slice(2, 4), lines.slice(-2)]).toEqual([PROBLEMS, PROBLEMS]);
});
