/** Each initial member derives the cluster ID independently, so all members and all releases must compute the same ID. */
import { expect, test } from "vitest";
import { clusterIdOf, hexadecimal } from "../../src/runtime/cluster-id.js";

const idOf = (...of: Parameters<typeof clusterIdOf>): string => hexadecimal(clusterIdOf(...of));

test("the cluster ID depends on every setting that defines a cluster, but not on the order of the initial members", () => {
  const ids = [
    idOf(["a", "b", "c"], ""),
    idOf(["a", "bc"], ""),
    idOf(["a", "b", "c"], "token"),
    idOf(["a", "b", "c", "token"], ""),
    ...[1, 999, 1000, 1001, 65_536, 600_000].map((leaseMs) => idOf(["a", "b", "c"], "", leaseMs)),
  ];
  expect(new Set(ids).size).toBe(ids.length);
  expect(idOf(["c", "a", "b"], "")).toBe(ids[0]);
});

test("the cluster ID matches that of earlier releases, with and without leases", () => {
  expect(idOf(["a", "b", "c"], "")).toBe("d533a031967438b93a511755fde08f0f");
  expect(idOf(["a", "b", "c"], "", 1000)).toBe("15cc564d9c35e9dc70bdf12f34ce4b55");
});
