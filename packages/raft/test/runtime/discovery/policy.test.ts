import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { type Configuration, NO_CONFIGURATION } from "../../../src/core/membership/configuration.js";
import { changed } from "../../../src/core/membership/membership-change.js";
import {
  type ClusterView,
  isReadyMember,
  type MemberHealth,
  type MembershipPolicy,
  mustStay,
  planMembership,
} from "../../../src/runtime/discovery/policy.js";

const POLICY: MembershipPolicy = { voters: 3, minVoters: 1, stabilizationMs: 2000, replaceAfterMs: 10_000 };

const HEALTH = {
  stable: { healthyMs: 2000, silentMs: null, leavingMs: null },
  fresh: { healthyMs: 1999, silentMs: null, leavingMs: null },
  behind: { healthyMs: null, silentMs: null, leavingMs: null },
  silent: { healthyMs: null, silentMs: 9999, leavingMs: null },
  dead: { healthyMs: null, silentMs: 10_000, leavingMs: null },
  leaving: { healthyMs: null, silentMs: null, leavingMs: 0 },
  impatient: { healthyMs: null, silentMs: null, leavingMs: 3000 },
} satisfies Record<string, MemberHealth>;
type Members = Record<string, keyof typeof HEALTH>;

const record = (id: string, address = `${id}:1`) => ({ id, name: id, address });

function viewOf(
  voters: Members,
  standbys: Members = {},
  rest: Partial<ClusterView> = {},
  more: Partial<Configuration> = {},
): ClusterView {
  const all = Object.entries({ ...voters, ...standbys });
  const members = all.map(([id]) => record(id));
  return {
    configuration: { ...NO_CONFIGURATION, voters: Object.keys(voters), learners: Object.keys(standbys), members, ...more },
    health: new Map(all.map(([id, health]) => [id, HEALTH[health]])),
    candidates: [],
    ...rest,
  };
}

/** The planned change in brief: "+d" promotes, "-c" demotes, "add x" and "remove x" concern standbys. */
function plan(view: ClusterView, policy: Partial<MembershipPolicy> = {}): string {
  const change = planMembership(view, { ...POLICY, ...policy });
  if (change === null) return "";
  if (change.kind !== "members") return change.kind;
  expect(change.add).toEqual([]);
  return [
    ...change.promote.map((id) => `+${id}`),
    ...change.demote.map((id) => `-${id}`),
    ...change.addLearners.map(({ id }) => `add ${id}`),
    ...change.remove.map((id) => `remove ${id}`),
  ].join(" ");
}

const THREE: Members = { a: "stable", b: "stable", c: "stable" };

describe("voters", () => {
  test.each<[string, Members, Members, string]>([
    ["a complete cluster is left alone", THREE, { d: "stable" }, ""],
    ["stable standbys fill vacancies", { a: "stable" }, { b: "stable", c: "stable", d: "stable" }, "+b +c"],
    ["a standby that is new, behind or leaving does not vote", { a: "stable" }, { b: "fresh", c: "behind", d: "leaving" }, ""],
    ["a silent voter has a grace period", { ...THREE, c: "silent" }, { d: "stable" }, ""],
    ["a failed voter is swapped in one change", { ...THREE, c: "dead" }, { d: "stable" }, "+d -c"],
    ["a failure alone never shrinks the voter set", { ...THREE, c: "dead" }, { d: "behind" }, ""],
    ["a minority changes nothing", { a: "stable", b: "dead", c: "dead" }, { d: "stable", e: "dead" }, ""],
    ["a departing voter is swapped", { ...THREE, a: "leaving" }, { d: "stable" }, "+d -a"],
    ["without a substitute, departures shrink the voter set", { a: "leaving", b: "leaving", c: "stable" }, {}, "-a -b"],
    ["a departure waits for a substitute that is nearly stable", { ...THREE, a: "leaving" }, { d: "fresh" }, ""],
    ["a departure does not wait long for a substitute", { ...THREE, a: "impatient" }, { d: "fresh" }, "-a"],
    ["a departure does not leave the quorum to a silent voter", { a: "leaving", b: "stable", c: "silent" }, {}, "-a -c"],
    ["a full shutdown keeps the voters", { a: "leaving", b: "leaving", c: "leaving" }, {}, ""],
    ["the last voter never hands over to a silent one", { a: "leaving", b: "leaving", c: "silent" }, {}, ""],
  ])("%s", (_title, voters, standbys, expected) => {
    expect(plan(viewOf(voters, standbys))).toBe(expected);
  });

  test("while a voter is unresponsive, vacancies are filled only if the cluster then tolerates a failure", () => {
    const five = (c: Members[string], standbys: Members) => plan(viewOf({ ...THREE, c }, standbys), { voters: 5 });
    expect(five("silent", { d: "stable" })).toBe("");
    expect(five("silent", { d: "stable", e: "stable" })).toBe("+d +e");
    expect(five("dead", { d: "stable" })).toBe("+d -c");
    expect(five("stable", { d: "stable" })).toBe("+d");
  });

  test("the number of voters never shrinks below minVoters", () => {
    expect(plan(viewOf({ a: "leaving", b: "leaving", c: "stable" }), { minVoters: 2 })).toBe("-a");
    expect(plan(viewOf({ ...THREE, a: "leaving" }), { minVoters: 3 })).toBe("");
    expect(plan(viewOf({ a: "leaving", b: "stable", c: "silent" }), { minVoters: 2 })).toBe("");
  });

  test("an unresponsive voter whose address has a new owner is replaced without the grace period", () => {
    const candidates = [record("d", "c:1")];
    const members = [record("a"), record("b"), record("c"), ...candidates];
    expect(plan(viewOf({ ...THREE, c: "silent" }, { d: "stable" }, { candidates }, { members }))).toBe("+d -c");
    expect(plan(viewOf(THREE, { d: "stable" }, { candidates }, { members }))).toBe("");
  });

  test("a promotion is canceled if its standby becomes unavailable", () => {
    const staged = { promote: ["d"], demote: [], remove: [] };
    const plans = (["stable", "silent", "leaving"] as const).map((d) => plan(viewOf(THREE, { d }, {}, { staged })));
    expect(plans).toEqual(["", "cancel", "cancel"]);
  });
});

describe("standbys", () => {
  test("a candidate joins as a standby, even if a vote is needed", () => {
    expect(plan(viewOf({ a: "stable" }, {}, { candidates: [record("b"), record("c")] }))).toBe("add b add c");
  });

  test("a failed standby is removed, unless it still responds to probes", () => {
    expect(plan(viewOf(THREE, { d: "silent", e: "dead" }))).toBe("remove e");
    expect(plan(viewOf(THREE, { e: "dead" }, { candidates: [record("e")] }))).toBe("");
  });

  test("a full cluster frees capacity by removing unresponsive standbys early", () => {
    const standbys: Members = Object.fromEntries(Array.from({ length: 61 }, (_, n) => [`s${n}`, "stable"]));
    const candidates = [record("x"), record("y")];
    expect(plan(viewOf(THREE, standbys, { candidates }))).toBe("");
    expect(plan(viewOf(THREE, { ...standbys, s0: "silent" }, { candidates }))).toBe("add x remove s0");
  });

  test("a member that has moved is readdressed, but two copies of a member are not followed", () => {
    expect(plan(viewOf(THREE, {}, { candidates: [record("b", "new:1")] }))).toBe("readdress");
    expect(plan(viewOf(THREE, {}, { candidates: [record("b", "new:1"), record("b")] }))).toBe("");
  });
});

test.each<[Members, Members, boolean]>([
  [THREE, { d: "stable" }, true],
  [THREE, { d: "fresh" }, false],
  [{ a: "stable", b: "stable" }, { d: "stable" }, false],
  [{ ...THREE, c: "silent" }, { d: "stable" }, false],
  [{ ...THREE, c: "leaving" }, { d: "stable" }, false],
  [{ a: "stable", d: "fresh" }, {}, true],
])("readiness of d with voters %j and standbys %j: %s", (voters, standbys, expected) => {
  expect(isReadyMember(viewOf(voters, standbys), POLICY, "d")).toBe(expected);
});

test("a departing member stays only while a change is in progress or can still replace it", () => {
  expect(mustStay(viewOf({ ...THREE, a: "leaving" }, { d: "fresh" }), POLICY, "a")).toBe(true);
  expect(mustStay(viewOf({ a: "leaving" }), POLICY, "a")).toBe(false);
  expect(mustStay(viewOf(THREE, { d: "leaving" }), POLICY, "d")).toBe(false);
  expect(mustStay(viewOf(THREE, { d: "leaving" }, {}, { votersOutgoing: ["a", "b", "d"] }), POLICY, "d")).toBe(true);
});

test("every planned change is valid, and leaves a responsive majority", async () => {
  const health = fc.constantFrom(...(Object.keys(HEALTH) as (keyof typeof HEALTH)[]));
  const members = (prefix: string, minLength: number) =>
    fc
      .array(health, { minLength, maxLength: 7 })
      .map((all): Members => Object.fromEntries(all.map((each, n) => [`${prefix}${n}`, each])));
  const property = fc.property(members("v", 1), members("s", 0), fc.constantFrom(1, 3, 5), (voters, standbys, wanted) => {
    const view = viewOf(voters, standbys);
    const change = planMembership(view, { ...POLICY, voters: wanted });
    if (change?.kind !== "members") return;
    expect(changed(view.configuration, change)).toBeTypeOf("object");
    const after = [...view.configuration.voters.filter((id) => !change.demote.includes(id)), ...change.promote];
    expect(after.filter((id) => view.health.get(id)?.silentMs === null).length * 2).toBeGreaterThan(after.length);
    const hasDeparture = change.demote.some((id) => view.health.get(id)?.leavingMs !== null);
    expect(hasDeparture || after.length >= view.configuration.voters.length).toBe(true);
  });
  await fc.assert(property, { seed: 1, numRuns: 3000 });
});
