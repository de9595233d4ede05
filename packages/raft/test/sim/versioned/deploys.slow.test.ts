/** What the simulator offers to users of versioned machines: reproducible clocks and randomness, and deploys. */
import crypto, { getRandomValues, randomBytes, randomInt, randomUUID } from "node:crypto";
import { expect, test } from "vitest";
import { type DefinedMachine, defineMachine } from "../../../src/index.js";
import {
  drawPlan,
  explainFinding,
  explainPlan,
  Finding,
  type Plan,
  registers,
  runPlan,
  simulate,
  type Workload,
} from "../../../src/sim/index.js";
import { World } from "../../../src/sim/world.js";
import { classic } from "../../machine/local.js";

const CALM = { nodes: 3, standby: 0, kinds: [], stormMicros: 300_000 };

const SOURCES = {
  "Date.now": () => Date.now(),
  "new Date": () => new Date(),
  Date: () => Date(),
  "performance.now": () => performance.now(),
  "Math.random": () => Math.random(),
  randomUUID: () => randomUUID(),
  "the global randomUUID": () => globalThis.crypto.randomUUID(),
  getRandomValues: () => [...getRandomValues(new Uint32Array(2))],
  randomBytes: () => randomBytes(8),
  randomInt: () => [randomInt(2 ** 40), crypto.randomInt(5, 7)],
};
type Drawn = Record<string, unknown>;

function drawAll(): Drawn {
  return Object.fromEntries(Object.entries(SOURCES).map(([name, draw]) => [name, draw()]));
}

/** What the first command and the migration of a run have read. */
function drawnIn(plan: Plan): { command: Drawn; migration: Drawn } {
  const initial = { command: {} as Drawn, migration: {} as Drawn };
  const commands = {
    draw(state: typeof initial) {
      if (Object.keys(state.command).length === 0) state.command = drawAll();
    },
  };
  const first = defineMachine({ version: 1, initial, commands });
  const second = defineMachine({ version: 2, initial, commands, migrations: { 2: (state) => (state.migration = drawAll()) } });
  let last = initial;
  const workload: Workload<DefinedMachine<typeof initial>> = {
    name: "draws",
    stateMachine: first,
    deploys: [second],
    operation: () => first.operation("draw"),
    invariant(machine) {
      last = machine.read((state) => state);
      return null;
    },
  };
  new World({ plan, workload }).run();
  return last;
}

test("the seed determines what commands and migrations read from clocks and random sources", () => {
  const [once, again, other] = [1, 1, 2].map((seed) => drawnIn(drawPlan(seed, CALM)));
  expect(again).toEqual(once);
  expect(Object.keys(once?.migration ?? {})).toEqual(Object.keys(SOURCES));
  expect(other?.migration["randomUUID"]).not.toEqual(once?.migration["randomUUID"]);
  expect(once?.command["new Date"]).toEqual(new Date(once?.command["Date.now"] as number));
  expect(once?.command["Date"]).toMatch(/2029|2030/);
  expect(once?.command["randomUUID"]).toMatch(/^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/);
});

test("a node's wall clock can be skewed", () => {
  const plan: Plan = { ...drawPlan(1, CALM), workload: { name: "draws", builtIn: false } };
  const [exact = 0, ahead = 0] = [0, 5000].map((ms) => drawnIn({ ...plan, skewMs: [ms, ms, ms] }).command["Date.now"] as number);
  expect(ahead - exact).toBe(5000);
});

test("other code sees the real globals during a run, and a failing run restores them", () => {
  const globals = () => [Date, Date.now, Math.random, performance.now, randomUUID, randomBytes, globalThis.crypto.randomUUID];
  const before = globals();
  const started = Date.now();
  const machine = defineMachine({ version: 1, initial: { n: 0 }, commands: { add: (state: { n: number }) => (state.n += 1) } });
  const workload = {
    name: "fails",
    stateMachine: machine,
    operation: () => machine.operation("add"),
    invariant: () => (Math.abs(Date.now() - started) < 3_600_000 ? "the time is real" : null),
  };
  expect(() => new World({ plan: drawPlan(1, CALM), workload }).run()).toThrow("the time is real");
  expect(globals()).toEqual(before);
});

test("a held release that needs its migration is found, shrunk and replayed", () => {
  type State = { n: number; log?: number[] };
  const first = defineMachine({ version: 1, initial: { n: 0 }, commands: { add: (state: State) => (state.n += 1) } });
  const initial: State = { n: 0, log: [] };
  const second = defineMachine({
    version: 2,
    holdAtVersion: 1,
    initial,
    migrations: { 2: (state) => (state.log = []) },
    commands: { add: (state: State) => (state.log as number[]).push(state.n) },
  });
  const workload = { name: "early", stateMachine: first, deploys: [second], operation: () => first.operation("add") };
  // The bug shows only if an upgraded member leads while clients are active.
  let finding: unknown = null;
  for (let seed = 1; seed <= 10 && !(finding instanceof Finding); seed += 1)
    finding = runPlan(drawPlan(seed, { ...CALM, stormMicros: 3_000_000 }), workload);
  const failure = finding instanceof Finding ? explainFinding(finding, workload, 20) : null;
  expect(failure?.timeline.at(-1)).toMatch(/the command add failed .*deploys\.slow\.test\.[jt]s.*The state still has version 1/);
  expect(failure?.timeline.join("\n")).toMatch(/n\d is upgraded to deploys\[0\]/);
  expect(failure?.plan.incidents.length).toBeLessThanOrEqual(2);
  expect(explainPlan(JSON.parse(JSON.stringify(failure?.plan)) as Plan, workload).timeline).toEqual(failure?.timeline);
});

test("a changed rule makes a byte-level machine diverge, but not a defined one", () => {
  const adding = (by: number) => defineMachine({ version: 1, initial: { n: 0 }, commands: { add: (state) => (state.n += by) } });
  const complaintOf = (stateMachine: () => DefinedMachine<object>, changed: typeof stateMachine): string | undefined => {
    const workload = { name: "changed", stateMachine, deploys: [changed], operation: () => adding(1).operation("add") };
    return explainPlan(drawPlan(1, CALM), workload).timeline.at(-1);
  };
  expect(complaintOf(classic(adding(1)), classic(adding(2)))).toMatch(/WRONG: .*different result/);
  expect(complaintOf(adding(1), adding(2))).toMatch(/^nothing is wrong/);
});

test("a migration that fails is reported with its reason", () => {
  const definition = { initial: { n: 0 }, commands: { add: (state: { n: number }) => (state.n += 1) } };
  const first = defineMachine({ version: 1, ...definition });
  const broken = defineMachine({ version: 2, ...definition, migrations: { 2: () => void JSON.parse("{") } });
  const workload = { name: "broken", stateMachine: first, deploys: [broken], operation: () => first.operation("add") };
  const { timeline } = explainPlan(drawPlan(1, CALM), workload);
  expect(timeline.at(-1)).toMatch(/the migration to version 2 failed and changed nothing: SyntaxError/);
});

test.each<[string, { version: number; initial: { n: number; limit?: number }; migrations?: Record<number, null> }, RegExp]>([
  ["adds a key without a new version", { version: 1, initial: { n: 0, limit: 1 } }, /initial adds state\.limit/],
  ["adds a key in a null step", { version: 2, initial: { n: 0, limit: 1 }, migrations: { 2: null } }, /adds state\.limit/],
  ["lacks a step", { version: 3, initial: { n: 0 }, migrations: { 3: null } }, /migrations lacks step 2/],
])("a release that %s is reported with its reason", (_title, options, reason) => {
  const commands = { add: (state: { n: number }) => (state.n += 1) };
  const first = defineMachine({ version: 1, initial: { n: 0 }, commands });
  const deploys = [defineMachine({ ...options, commands })];
  const workload = { name: "unfit", stateMachine: first, deploys, operation: () => first.operation("add") };
  expect(explainPlan(drawPlan(1, CALM), workload).timeline.at(-1)).toMatch(reason);
});

test("deploys must be a list of definitions", () => {
  expect(() => simulate({ workload: { ...registers, deploys: registers.stateMachine as never } })).toThrow("it must be a list");
});
