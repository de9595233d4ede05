/** When a new group is refused because the cluster or a host is full. */
import { expect, test } from "vitest";
import { notExecuted } from "../../../src/runtime/group/outcomes.js";
import type { GroupHost } from "../../../src/runtime/host/group-host.js";
import { Capacity } from "../../../src/runtime/host/placement/capacity.js";
import type { EndCreation } from "../../../src/runtime/host/placement/pending-creations.js";
import type { RaftError, StateMachine } from "../../../src/runtime/index.js";
import { memberId } from "../../../src/runtime/member-id.js";
import { Fleet } from "./fleet.js";
import { upTo } from "./recovery-world.js";

const [A = "", B = "", C = ""] = ["a", "b", "c"].map((name) => memberId(name, 1n));

function hostWith({ groups = 20_000, own = 0, surveyed = 0 }) {
  const machine = { size: groups, removing: new Map(), placement: null, find: () => null, isTaken: () => false };
  const root = {
    running: { runner: { machine }, raft: { id: A, configuration: { members: [A, B, C].map((id) => ({ id })) } } },
    whenStopped: new Set(),
    clock: { now: () => 0 },
  };
  return { root, replicaCount: own, surveys: { replicaCounts: new Map([[B, surveyed]]) } } as unknown as GroupHost<StateMachine>;
}

test.each([
  [{ own: 9999, surveyed: 9999 }, undefined],
  [{ groups: 100_000 }, "there are already 100000 groups (maxGroups)"],
  [{ own: 10_000 }, "a already has 10000 replicas, the limit of a host: pass other hosts in members"],
  [{ own: 10_000, surveyed: 10_400 }, "a, b already have 10000 replicas"],
])("%o", (state, message) => {
  const capacity = new Capacity(hostWith(state), 100_000);
  const refusal = { code: "overloaded", outcome: "not-executed", message: expect.stringContaining(message ?? "") };
  expect([capacity.reserve("new", [A, B])]).toMatchObject([message === undefined ? expect.any(Function) : refusal]);
});

test("a full host does not matter to a group without it, and each pending name counts once", () => {
  const capacity = new Capacity(hostWith({ own: 10_000, surveyed: 9999 }), 100_000);
  const ends = [capacity.reserve("first", [B, C]), capacity.reserve("first", [B, C])] as EndCreation[];
  for (const end of ends) {
    expect(capacity.reserve("second", [B, C])).toMatchObject({ message: expect.stringMatching(/^b already has/) });
    end(notExecuted("timeout", "no leader"));
  }
  expect(capacity.reserve("second", [B, C])).toBeTypeOf("function");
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

/** Starts a creation through `via`. Its `error` is undefined until it has ended. */
function begin(fleet: Fleet, via: string, name: string, members: readonly string[] | null = null) {
  const call: { error?: RaftError | null; abort?: () => void } = {};
  const giveUp = fleet.at(via).host.create(name, members, 20_000, (error) => {
    call.error = error;
  });
  return Object.assign(call, { abort: () => giveUp?.("aborted") });
}

test("concurrent creations count against maxGroups, and a name that exists is still found", () => {
  const fleet = new Fleet("abc", 1, { options: { maxGroups: 5 } });
  const calls = ["g0", "new1", ...upTo(20).map((number) => `new${number}`), "g0"].map((name) => begin(fleet, "b", name));
  fleet.run(2000);
  expect(calls.map(({ error }) => error?.code ?? error)).toEqual([...Array(6).fill(null), ...Array(16).fill("overloaded"), null]);
  expect(calls[6]?.error?.message).toContain("there are already 5 groups (maxGroups), including 4 whose creation is in progress");
  expect(fleet.at("c").host.size).toBe(5);
});

test.each(["commits", "is lost"])("an aborted creation counts until it %s", (fate) => {
  const fleet = new Fleet("abc", 0, { options: { maxGroups: 1 } });
  const leader = fleet.at("a").host.root.leader()?.name ?? "";
  const { root } = fleet.at(leader).host;
  const followers = ["a", "b", "c"].filter((name) => name !== leader);
  const before = root.running?.raft.lastLogIndex ?? 0;
  for (const name of followers) fleet.kill(name);
  const first = begin(fleet, leader, "first");
  fleet.until("the leader has appended it", () => root.running?.raft.lastLogIndex === before + 1);
  first.abort();
  expect(first.error).toMatchObject({ code: "aborted", outcome: "unknown" });
  fleet.run(20_000);
  expect(begin(fleet, leader, "second").error).toMatchObject({ code: "overloaded" });

  // With one follower, only the old leader can win, because its log is longer. Two followers elect a leader without it.
  const links =
    fate === "is lost"
      ? followers.flatMap(
          (name) =>
            [
              [leader, name],
              [name, leader],
            ] as const,
        )
      : [];
  const heals = links.map(([from, to]) => fleet.network.cut(fleet.at(from).address, fleet.at(to).address));
  for (const name of fate === "commits" ? followers.slice(1) : followers) fleet.start(name);
  fleet.run(10_000);
  for (const heal of heals) heal();
  fleet.run(10_000);
  const second = begin(fleet, leader, "second");
  fleet.run(10_000);
  expect(second.error?.code ?? second.error).toBe(fate === "commits" ? "overloaded" : null);
  expect(
    fleet
      .api(leader)
      .status()
      .groups.map(({ name }) => name),
  ).toEqual([fate === "commits" ? "first" : "second"]);
});

test("a group counts against another host before that host has reported it", () => {
  const fleet = new Fleet("abc", 0, { options: { maxGroups: 100_000 } });
  Object.defineProperty(fleet.at("b").host, "replicaCount", { get: () => 9998 });
  for (const [name, member] of [
    ["survey", "c"],
    ["first", "b"],
    ["second", "b"],
  ] as const)
    fleet.create("a", name, [member]);
  expect(() => fleet.create("a", "third", ["b"])).toThrow("b already has 10000 replicas");
});

test("groups that come and go do not fill a host that is down", () => {
  const fleet = new Fleet("abc", 0, { options: { maxGroups: 100_000 } });
  Object.defineProperty(fleet.at("b").host, "replicaCount", { get: () => 9998 });
  fleet.create("a", "survey", ["c"]);
  fleet.kill("b");
  fleet.run(5000);
  for (const number of upTo(3)) {
    expect(() => fleet.create("a", `g${number}`)).not.toThrow();
    fleet.result((done) => fleet.at("a").host.remove(`g${number}`, {}, done));
  }
});
