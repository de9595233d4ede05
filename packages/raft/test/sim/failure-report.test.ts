/** A failure report names the commands that led to the failure, and where the members' states differ. */
import { expect, test } from "vitest";
import { defineMachine } from "../../src/index.js";
import { drawPlan, explainPlan, type Plan, simulate } from "../../src/sim/index.js";
import { copyState, differences, valueText } from "../../src/sim/reports/state-diff.js";
import { classic } from "../machine/local.js";

const CALM = { seeds: 1, standby: 0, kinds: [], stormMicros: 2_000_000 };

test("a broken invariant is reported with the last commands, their arguments and their results", () => {
  const seats = defineMachine({
    version: 1,
    initial: { booked: 0 },
    commands: { book: (state, _seat: string, _by: { name: string }) => (state.booked += 1) },
  });
  const workload = {
    name: "seats",
    stateMachine: seats,
    operation: () => seats.operation("book", "A17", { name: "Ada" }),
    invariant: ({ state }: ReturnType<typeof seats>) => (state.booked > 4 ? "overbooked" : null),
  };
  const { failure } = simulate({ workload, ...CALM, nodes: 1 });
  expect(failure?.timeline.at(-2)).toMatch(/n0 applies operation \d+ at index \d+: book\("A17", \{"name": "Ada"\}\) returns 5$/);
  // The first entry is the initial state.
  expect(failure?.commands).toHaveLength(6);
  const saved = JSON.parse(JSON.stringify(failure?.plan)) as Plan;
  expect(saved.workload).toEqual({ name: "seats", builtIn: false });
  expect(explainPlan(saved, workload).timeline).toEqual(failure?.timeline);
});

test("a divergence is traced to the command that caused it, with the path and both values", () => {
  let calls = 0;
  const seats = defineMachine({
    version: 1,
    initial: { looks: 0, seats: new Map<string, { code: number }>() },
    commands: {
      look: (state) => (state.looks += 1),
      hold: (state, seat: string) => {
        calls += 1;
        state.seats.set(seat, { code: calls });
      },
    },
  });
  const { timeline } = explainPlan(drawPlan(1, { ...CALM, nodes: 3 }), {
    name: "seats",
    stateMachine: classic(seats),
    operation: (_random, { number }) => (number % 20 === 0 ? seats.operation("hold", "A17") : seats.operation("look")),
  });
  expect(timeline.join("\n")).toMatch(/hold\("A17"\)/);
  expect(timeline.join("\n")).toMatch(/after index \d+, state\.seats\.get\("A17"\)\.code is \d+ on n\d, but \d+ on n\d/);
  expect(timeline.length).toBeLessThanOrEqual(10);
});

test("a command that stops a node is named", () => {
  const stateMachine = () => ({
    apply: (): never => {
      throw new Error("a bug");
    },
    snapshot: () => [],
    restore: () => undefined,
  });
  const operation = () => ({ f: "take", key: 7, command: Uint8Array.of(7) });
  const { failure } = simulate({ workload: { name: "throws", stateMachine, operation }, ...CALM, nodes: 1 });
  expect(failure?.timeline.slice(-2).join("\n")).toMatch(/: take\(7\)\n.*WRONG: n0 has failed: .*a bug/);
});

test.each([
  [{ list: [1, 2] }, { list: [1] }, { path: "state.list[1]", one: "2", other: "missing" }],
  [{ tags: new Set(["a"]) }, { tags: new Set() }, { path: 'state.tags.has("a")', one: "true", other: "missing" }],
  [{ "a b": Uint8Array.of(1) }, { "a b": Uint8Array.of(2) }, { path: 'state["a b"]', one: "<01>", other: "<02>" }],
  [{ at: new Date(0) }, { at: null }, { path: "state.at", one: '"1970-01-01T00:00:00.000Z"', other: "null" }],
  [
    { a: 1, b: 2 },
    { b: 2, a: 1 },
    { path: "key number 1 of state", one: ".a", other: ".b" },
  ],
])("finds where %o differs from %o", (one, other, difference) => {
  const [ours, theirs] = [copyState(one, 100)?.value, copyState(other, 100)?.value];
  expect([...differences("state", ours, theirs).values()]).toEqual([difference]);
  expect(differences("state", ours, copyState(one, 100)?.value).size).toBe(0);
});

test("cyclic and large values are truncated", () => {
  const cycle: unknown[] = [];
  cycle.push(cycle);
  expect(valueText(cycle)).toBe(`${"[".repeat(80)}…`);
  expect(copyState(cycle, 100)?.value).toEqual([undefined]);
  expect(
    copyState(
      Array.from({ length: 100 }, () => 0),
      100,
    ),
  ).toBeNull();
});
