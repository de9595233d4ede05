/** Programs that use earlier names of the simulator's exports keep working. */
import { type Contact, type DiskTrouble, Platter, type PlatterOptions, tellPlan, VirtualDisk } from "@quorate/raft/sim";
import { expect, expectTypeOf, test } from "vitest";
import type { StateMachine } from "../../src/index.js";
import {
  type DiskFaults,
  drawPlan,
  explainFinding,
  Finding,
  type ReachableNode,
  registers,
  runPlan,
  Scheduler,
  SeededRandom,
  type VirtualDiskOptions,
  World,
} from "../../src/sim/index.js";

test("Platter is an alias of VirtualDisk, and `trouble` of `faults`", () => {
  const scheduler = new Scheduler();
  const options: PlatterOptions = { scheduler, random: new SeededRandom(1), location: "/disk" };
  const disk = new Platter(options);
  const seen: string[] = [];
  disk.onTrouble = (what) => seen.push(what);
  disk.trouble.full = true;
  let code: string | undefined;
  disk.mount().open("file", "create", (error) => {
    code = error?.code;
  });
  scheduler.runUntil(() => code !== undefined, 1_000_000);
  expect(disk).toBeInstanceOf(VirtualDisk);
  expect([code, disk.faults.full, seen, disk.onTrouble === disk.onFault]).toEqual(["ENOSPC", true, ["full"], true]);
  disk.trouble = { ...disk.trouble, full: false };
  expect(disk.faults.full).toBe(false);
});

test("the old type names are aliases of the new ones", () => {
  expectTypeOf<DiskTrouble>().toEqualTypeOf<DiskFaults>();
  expectTypeOf<PlatterOptions>().toEqualTypeOf<VirtualDiskOptions>();
  expectTypeOf<Contact<StateMachine>>().toEqualTypeOf<ReachableNode<StateMachine>>();
});

test("`owed`, `told`, `tellPlan` and `story` work like `eventually`, `report`, `explainPlan` and `timeline`", () => {
  const plan = drawPlan(1, { nodes: 1, stormMicros: 1_000_000, kinds: [], standby: 0 });
  const workload = { ...registers, owed: { what: "a miracle", isPaid: () => false } };
  const finding = runPlan(plan, workload);
  if (!(finding instanceof Finding)) throw new Error("nothing was found");
  expect(finding.complaint).toMatch(/^this did not happen within .* s: a miracle/);
  const { story } = tellPlan(plan, workload);
  expect(story.at(-1)).toContain("a miracle");
  const failure = explainFinding(finding, workload, 1);
  expect(failure.story).toEqual(failure.timeline);
  const reported: string[] = [];
  new World({ plan, workload: registers, told: (_at, text) => reported.push(text) }).run();
  expect(reported).toContain("all nodes lose power for the last time");
});
