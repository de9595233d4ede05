import { expect, test } from "vitest";
import { StrictCheck } from "../../../src/api/cluster/strict-check.js";

function clusterWith(...connected: readonly string[]) {
  return {
    id: "a",
    voters: ["a", "b", "c"],
    peers: ["b", "c", "d"].map((name) => ({ name, address: `${name}:1`, connected: connected.includes(name) })),
  };
}

test("--strict-reconfig-check counts the voters that have been connected for five seconds", () => {
  let now = 0;
  const check = new StrictCheck(() => now);
  const all = clusterWith("b", "c", "d");
  const verdicts = (cluster = all): boolean[] => [
    check.allowsAdding(cluster),
    ...["b", "c", "d"].map((name) => check.allowsRemoving(cluster, name)),
  ];
  expect(verdicts()).toEqual([false, false, false, true]);
  expect(check.allowsAdding({ ...all, voters: ["a"] })).toBe(true);
  now = 5000;
  expect(verdicts()).toEqual([true, true, true, true]);
  expect(verdicts(clusterWith("b"))).toEqual([false, false, true, true]);
  check.follow({ type: "peerConnected", name: "c", boot: 2 });
  now = 9999;
  expect(verdicts()).toEqual([false, false, false, true]);
  now = 10_000;
  expect(verdicts()).toEqual([true, true, true, true]);
  check.follow({ type: "peerConnected", name: "b:1", boot: 1 });
  expect(verdicts()).toEqual([false, false, false, true]);
});
