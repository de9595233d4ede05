/** `quorate simulate` end to end: worker threads, the summary, reporting and replaying a failure, and invalid arguments. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { drawPlan, parseTrace } from "@quorate/raft/sim";
import { CLI, Processes, RAFT_BUNDLE } from "@quorate/test-support";
import { afterEach, beforeEach, expect, it } from "vitest";

let processes: Processes;
let folder: string;

beforeEach(() => {
  processes = new Processes();
  folder = processes.folder();
});

afterEach(() => processes.endAll());

async function simulate(...words: readonly string[]): Promise<{ code: number | null; out: string; errors: string }> {
  const child = processes.node("quorate simulate", CLI, ["simulate", "--out", folder, ...words]);
  const { code } = await child.ended;
  return { code, out: child.lines.join("\n"), errors: child.errors };
}

it("runs seeds on several threads, prints a summary, and shows which rare situations occurred", async () => {
  const { code, out, errors } = await simulate("--seeds", "4", "--first-seed", "1", "--jobs", "2", "--coverage");
  expect({ code, errors }).toEqual({ code: 0, errors: "" });
  expect(out).toMatch(/^quorate simulate: registers, first seed 1, 2 threads$/m);
  expect(out).toMatch(/^4 seeds, [\d,]+ events \(median [\d,]+ a seed\), [\d,]+ events\/s, [\d,]+ seeds\/h$/m);
  expect(out).toMatch(/^electionWon +[\d,]+ +4 {2}a leader was elected$/m);
  expect(out).toMatch(/^nothing was found$/m);
});

it("the playground guide's command has a finding, which is described in at most ten lines, saved, and replayed", async () => {
  const guide = readFileSync(new URL("../../../../docs/guides/playground.md", import.meta.url), "utf8");
  const words = /^npx quorate simulate (.*)$/m.exec(guide)?.[1]?.split(" ") ?? [];
  // Any change to the simulator changes what each seed does, so the command must search.
  expect(words).not.toContain("--seed");
  const { code, out } = await simulate(...words);
  expect(code).toBe(1);
  const [, story = ""] = out.split("making it small …\n\n");
  const lines = (story.split("\n\n")[0] ?? "").split("\n");
  expect(lines.length).toBeLessThanOrEqual(10);
  expect(lines.at(-1)).toMatch(/WRONG: .*(different result|differs)/);
  const [, seed = ""] = /--seed (\d+)/.exec(out) ?? [];
  const file = join(folder, `seed-${seed}.plan.json`);
  expect(existsSync(file)).toBe(true);
  const trace = parseTrace(readFileSync(join(folder, `seed-${seed}.trace.jsonl`), "utf8"));
  expect(trace.length).toBeGreaterThan(100);
  expect(trace[0]).toMatchObject({ type: "start" });
  const [header = ""] = readFileSync(join(folder, `seed-${seed}.trace.jsonl`), "utf8").split("\n", 1);
  const { finding, records, culprit } = JSON.parse(header) as { finding: string; records: number; culprit: { node: string } };
  expect(lines.at(-1)).toContain(finding);
  expect(finding).toContain(`${culprit.node} `);
  expect(records).toBe(trace.length);

  const again = await simulate("--replay", file);
  expect(again.code).toBe(1);
  expect(again.out.split("\n")).toEqual(lines);
  const json = await simulate("--workload", "forgetful-registers", "--replay", file, "--json");
  expect(json.code).toBe(1);
  expect(JSON.parse(json.out)).toMatchObject({ finding: { seed: Number(seed), story: lines } });
  const right = await simulate("--workload", "registers", "--replay", file);
  expect(right).toMatchObject({ code: 0, errors: "" });
  expect(right.out).toMatch(/^nothing is wrong with the plan/);
  expect(Object.keys(JSON.parse(readFileSync(file, "utf8")) as object)).toContain("incidents");
});

/** Writes a module whose workload breaks its invariant with the third booking. */
function writeWorkload(name: string): string {
  const file = join(folder, `${name}.mjs`);
  const source = `import { defineMachine } from "${RAFT_BUNDLE}";
    const seats = defineMachine({ version: 1, initial: { booked: 0 }, commands: { book: (state) => ++state.booked } });
    export default {
      name: "${name}",
      stateMachine: seats,
      operation: () => seats.operation("book", "A\\u009b17"),
      invariant: ({ state }) => (state.booked > 2 ? "overbooked" : null),
    };`;
  writeFileSync(file, source);
  return file;
}

it.each(["seats", "registers"])("replays the plan of a custom workload named %s only with its module", async (name) => {
  const module = writeWorkload(name);
  const found = await simulate("--workload", module, "--seed", "1", "--nodes", "1", "--jobs", "1");
  expect(found).toMatchObject({ code: 1, errors: "" });
  const plan = join(folder, "seed-1.plan.json");
  expect(found.out).toContain(`quorate simulate --workload ${module} --replay ${plan}`);

  const replayed = await simulate("--workload", module, "--replay", plan);
  expect(replayed.code).toBe(1);
  expect(replayed.out).toMatch(/book\("A\\u009b17"\) returns 3\n.*WRONG: the state of n0 is wrong: overbooked$/);
  for (const words of [[], ["--workload", "registers"], ["--workload", writeWorkload("other")]]) {
    const refused = await simulate("--replay", plan, ...words);
    expect(refused).toMatchObject({ code: 2, out: "" });
    expect(refused.errors).toContain(`is a plan of the workload "${name}"`);
  }
});

it("gives no verdict if a plan that does not name its workload passes with the default", async () => {
  const file = join(folder, "old.plan.json");
  writeFileSync(file, JSON.stringify(drawPlan(1, { nodes: 1, stormMicros: 1_000_000 })));
  const assumed = await simulate("--replay", file);
  expect(assumed.code).toBe(2);
  expect(assumed.errors).toMatch(/does not name its workload, and passes with registers/);
  expect((await simulate("--replay", file, "--workload", writeWorkload("seats"))).code).toBe(1);
});

it("refuses a module that is missing or exports no workload", async () => {
  const file = join(folder, "empty.mjs");
  expect(await simulate("--workload", file)).toMatchObject({ code: 2, errors: expect.stringContaining("cannot be loaded") });
  writeFileSync(file, "export const other = 1;");
  expect(await simulate("--workload", file)).toMatchObject({ code: 2, errors: expect.stringContaining("it must export") });
});

it("a file without a plan is rejected with a one-line error", async () => {
  const file = join(folder, "nonsense.json");
  writeFileSync(file, "[1, 2]");
  const { code, out, errors } = await simulate("--replay", file);
  expect({ code, out }).toEqual({ code: 2, out: "" });
  expect(errors).toMatch(
    /^quorate: --replay is .*nonsense.json: it does not contain a plan; pass a plan file written by quorate simulate\n$/,
  );
});
