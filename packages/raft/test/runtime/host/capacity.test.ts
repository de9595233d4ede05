/** When a new group is refused because the cluster or a host is full. */
import { expect, test } from "vitest";
import { Capacity, warningOfOlderHosts } from "../../../src/runtime/host/capacity.js";
import { type GroupHost, memberId, type StateMachine } from "../../../src/runtime/index.js";
import { Fleet } from "./fleet.js";

const [A = "", B = "", C = ""] = ["a", "b", "c"].map((name) => memberId(name, 1n));

function hostWith({ groups = 20_000, own = 0, surveyed = 0, versionOfC = 13 }) {
  const machine = { size: groups };
  const root = {
    running: { runner: { machine }, raft: { id: A, configuration: { members: [A, B, C].map((id) => ({ id })) } } },
    hostProcess: { peers: { helloOf: (id: string) => ({ version: id === C ? versionOfC : 13 }) } },
    clock: { now: () => 0 },
  };
  return { root, replicaCount: own, surveys: { replicaCounts: new Map([[B, surveyed]]) } } as unknown as GroupHost<StateMachine>;
}

test.each([
  [{ own: 9999, surveyed: 9999 }, undefined],
  [{ groups: 100_000 }, "there are already 100000 groups (maxGroups)"],
  [{ own: 10_000 }, "a already has 10000 replicas, the limit of a host: pass other hosts in members"],
  [{ own: 10_000, surveyed: 10_400 }, "a, b already have 10000 replicas"],
  [{ groups: 9999, versionOfC: 12 }, undefined],
  [{ groups: 10_000, versionOfC: 12 }, "more than 10000 groups need release 0.12.0 on every host: upgrade c"],
])("%o", (state, message) => {
  const capacity = new Capacity(hostWith(state), 100_000);
  const refusal = { code: "overloaded", outcome: "not-executed", message: expect.stringContaining(message ?? "") };
  expect([capacity.reserve("new", [A, B])]).toMatchObject([message === undefined ? expect.any(Function) : refusal]);
});

test("a full host does not matter to a group without it, and each pending name counts once", () => {
  const capacity = new Capacity(hostWith({ own: 10_000, surveyed: 9999 }), 100_000);
  const release = capacity.reserve("first", [B, C]) as () => void;
  expect(capacity.reserve("first", [B, C])).toBeTypeOf("function");
  expect(capacity.reserve("second", [B, C])).toMatchObject({ message: expect.stringMatching(/^b already has/) });
  release();
  expect(capacity.reserve("second", [B, C])).toBeTypeOf("function");
});

test("an older host is reported once there are more groups than it can open", () => {
  expect(warningOfOlderHosts(hostWith({ groups: 10_000, versionOfC: 12 }).root)).toBeNull();
  expect(warningOfOlderHosts(hostWith({ groups: 10_001, versionOfC: 12 }).root)).toMatch(/upgrade c$/);
});

test("a host that only creates groups learns that another is full, and that it no longer is", () => {
  const fleet = new Fleet("abc", 0, { options: { maxGroups: 100_000 } });
  let count = 10_000;
  Object.defineProperty(fleet.at("b").host, "replicaCount", { get: () => count });
  fleet.create("a", "first", ["c"]);
  fleet.run(1000);
  count = 0;
  expect(() => fleet.create("a", "first", ["b"]), "an existing name").not.toThrow();
  expect(() => fleet.create("a", "second", ["b"])).toThrow("b already has 10000 replicas");
  fleet.run(100);
  fleet.create("a", "second", ["b"]);
  fleet.write("b", "second", 1);
  expect([fleet.at("c").host.replicaCount, fleet.at("a").host.replicaCount]).toEqual([1, 0]);
});
