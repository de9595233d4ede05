/**
 * `quorate simulate`: runs seeds on all cores until all have passed, time runs out, or one fails. The plan of a failing run is
 * shrunk, summarized, and written to a file for `--replay`.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import { printable, startWorker } from "@quorate/raft/internal";
import { errorMessage } from "@quorate/raft/internal/helpers";
import {
  explainFinding,
  explainPlan,
  Finding,
  type Plan,
  printFailedTrace,
  runPlan,
  type TraceRecord,
  type Workload,
  World,
} from "@quorate/raft/sim";
import { builtFile } from "../../api/package-files.js";
import { CommandFailure, type ExitCode, usage } from "../failure.js";
import type { SimulateSettings } from "./settings.js";
import { LONG_RUN, Tally } from "./tally.js";
import type { Outcome, Task } from "./worker.js";
import { DEFAULT_WORKLOAD, loadWorkload, workloadOfPlan } from "./workloads.js";

export interface SimulateTerminal {
  readonly print: (line: string) => void;
  /** Overwrites the current line. Null if the output is not a terminal, in which case progress is printed periodically. */
  readonly redraw: ((line: string) => void) | null;
  readonly stopRequested: Promise<string>;
}

const REDRAW_MS = 200;
const PRINT_MS = 10_000;

export async function simulateCommand(settings: SimulateSettings, terminal: SimulateTerminal): Promise<ExitCode> {
  if (settings.json !== true) return (await simulate(settings, terminal)).exitCode;
  const { exitCode, facts } = await simulate(settings, { ...terminal, print: () => {}, redraw: null });
  terminal.print(JSON.stringify(facts));
  return exitCode;
}

/** The exit code, and the data that `--json` prints. */
interface Simulated {
  readonly exitCode: ExitCode;
  readonly facts: Readonly<Record<string, unknown>>;
}

/** The settings of a search for failures, which always has a workload. */
type SearchSettings = SimulateSettings & { readonly workload: string };

function simulate(settings: SimulateSettings, terminal: SimulateTerminal): Promise<Simulated> {
  if (settings.replay !== null) return replay(settings.replay, settings, terminal);
  return search({ ...settings, workload: settings.workload ?? DEFAULT_WORKLOAD }, terminal);
}

async function search(settings: SearchSettings, terminal: SimulateTerminal): Promise<Simulated> {
  const workload = await loadWorkload(settings.workload);
  const started = performance.now();
  const tally = new Tally();
  const first = `first seed ${settings.firstSeed}`;
  terminal.print(
    `quorate simulate: ${settings.workload}, ${first}, ${settings.jobs} ${settings.jobs === 1 ? "thread" : "threads"}`,
  );
  const finding = await runSeeds(settings, tally, terminal, started);
  terminal.redraw?.("");
  // A failing run is not counted, so there is nothing to summarize if the first run failed.
  if (tally.runs > 0) for (const line of tally.summary(performance.now() - started)) terminal.print(line);
  if (settings.coverage) for (const line of tally.coverageLines()) terminal.print(line);
  const facts = { workload: settings.workload, firstSeed: settings.firstSeed, ...tally.facts(), finding: null };
  if (finding !== null)
    return { exitCode: 1, facts: { ...facts, finding: reportFinding(finding, workload, settings, terminal) } };
  const missing = tally.missing();
  if (settings.coverage && tally.runs >= LONG_RUN && missing.length > 0) {
    terminal.print(`never seen in ${tally.runs} runs: ${missing.join(", ")}: the simulation does not cover what it should`);
    return { exitCode: 1, facts };
  }
  terminal.print("nothing was found");
  return { exitCode: 0, facts };
}

/** The finding with the lowest seed, or null. */
async function runSeeds(
  settings: SearchSettings,
  tally: Tally,
  terminal: SimulateTerminal,
  started: number,
): Promise<Finding | null> {
  const deadline = settings.minutes === null ? Number.POSITIVE_INFINITY : started + settings.minutes * 60_000;
  const count = settings.seeds ?? Number.POSITIVE_INFINITY;
  let given = 0;
  let stopped = false;
  let finding: Finding | null = null;
  let broken: string | null = null;
  void terminal.stopRequested.then(() => {
    stopped = true;
  });
  const show = progressPrinter(terminal, started, () => {
    const ofTime = settings.minutes === null ? 0 : (performance.now() - started) / (settings.minutes * 60_000);
    const ofSeeds = settings.seeds === null ? 0 : tally.runs / settings.seeds;
    return tally.progress(Math.min(1, Math.max(ofTime, ofSeeds)), performance.now() - started);
  });
  const next = (): Task | null => {
    if (stopped || finding !== null || broken !== null || given >= count || performance.now() >= deadline) return null;
    given += 1;
    return { seed: settings.firstSeed + given - 1, nodes: settings.nodes };
  };
  const take = (outcome: Outcome): void => {
    if (outcome.type === "report") tally.add(outcome.report);
    else if (outcome.type === "broken") broken = `seed ${outcome.seed}: ${outcome.message}`;
    else if (finding === null || outcome.plan.seed < finding.plan.seed)
      finding = new Finding(outcome.plan, outcome.at, outcome.complaint);
    show();
  };
  await Promise.all(Array.from({ length: settings.jobs }, () => work(settings.workload, next, take)));
  if (broken !== null) throw new CommandFailure(`the simulator itself failed at ${String(broken)}`);
  return finding;
}

/** Runs one worker thread, and feeds it one seed at a time until none is left. */
function work(workload: string, next: () => Task | null, take: (outcome: Outcome) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    const worker = startWorker(
      "preloads",
      (inherited) => new Worker(builtFile("cli/simulate/worker.js"), { ...inherited, workerData: workload }),
    );
    const feed = (): void => {
      const task = next();
      if (task === null) void worker.terminate();
      else worker.postMessage(task);
    };
    worker.on("message", (outcome: Outcome) => {
      take(outcome);
      feed();
    });
    worker.on("error", reject);
    worker.on("exit", () => resolve());
    feed();
  });
}

function progressPrinter(terminal: SimulateTerminal, started: number, line: () => string): () => void {
  let shownAt = started;
  return () => {
    const now = performance.now();
    if (now - shownAt < (terminal.redraw === null ? PRINT_MS : REDRAW_MS)) return;
    shownAt = now;
    (terminal.redraw ?? terminal.print)(line());
  };
}

// ---- Findings ----

function reportFinding(
  finding: Finding,
  workload: Workload<never>,
  settings: SearchSettings,
  { print }: SimulateTerminal,
): Simulated["facts"] {
  print("");
  print(`FOUND: ${finding.message}`);
  print("");
  print("making it small …");
  const { plan, timeline, commands } = explainFinding(finding, workload);
  const { seed } = finding.plan;
  const file = writePlan(plan, settings);
  const trace = writeTrace(plan, settings, workload);
  print("");
  for (const line of timeline) print(printable(line));
  print("");
  print(`the same run:    quorate simulate --workload ${settings.workload} --seed ${seed}${nodesOption(settings)}`);
  print(`the lines above: quorate simulate --workload ${settings.workload} --replay ${file}`);
  print(`every step of it: ${trace}`);
  print("to watch it:     run quorate playground, and open that file");
  return { seed, message: finding.message, story: timeline, commands, plan: file, trace };
}

function nodesOption({ nodes }: SimulateSettings): string {
  return nodes === null ? "" : ` --nodes ${nodes}`;
}

function writePlan(plan: Plan, { out }: SimulateSettings): string {
  mkdirSync(out, { recursive: true });
  const file = join(out, `seed-${plan.seed}.plan.json`);
  writeFileSync(file, `${JSON.stringify(plan, null, 1)}\n`);
  return file;
}

function writeTrace(plan: Plan, { out }: SimulateSettings, workload: Workload<never>): string {
  const records: TraceRecord[] = [];
  let finding: string | undefined;
  const world = new World({ plan, workload, trace: (record) => records.push(record) });
  try {
    world.run();
  } catch (error) {
    if (!(error instanceof Finding)) throw error;
    finding = error.complaint;
  }
  const file = join(out, `seed-${plan.seed}.trace.jsonl`);
  writeFileSync(file, printFailedTrace(records, finding, world.culprit));
  return file;
}

async function replay(file: string, settings: SimulateSettings, { print }: SimulateTerminal): Promise<Simulated> {
  const plan = readPlan(file);
  const workload = await workloadOfPlan(file, plan, settings.workload);
  const outcome = runPlan(plan, workload);
  if (!(outcome instanceof Finding)) {
    if (plan.workload === undefined && settings.workload === null)
      throw usage(
        `${file} does not name its workload, and passes with ${workload.name}: pass the workload with which it failed as --workload`,
      );
    const run = `${outcome.events} events, event hash ${outcome.hash.toString(16)}`;
    print(`nothing is wrong with the plan in ${file} and the workload ${workload.name}: ${run}`);
    return { exitCode: 0, facts: { workload: workload.name, finding: null } };
  }
  const { timeline, commands } = explainPlan(plan, workload);
  for (const line of timeline) print(printable(line));
  const finding = { seed: plan.seed, message: outcome.message, story: timeline, commands, plan: file };
  return { exitCode: 1, facts: { workload: workload.name, finding } };
}

function readPlan(file: string): Plan {
  try {
    const plan: unknown = JSON.parse(readFileSync(file, "utf8"));
    if (typeof plan === "object" && plan !== null && "seed" in plan && "incidents" in plan && "options" in plan)
      return plan as Plan;
  } catch (error) {
    throw usage(`--replay is ${file}: it cannot be read as a plan (${errorMessage(error)})`);
  }
  throw usage(`--replay is ${file}: it does not contain a plan; pass a plan file written by quorate simulate`);
}
