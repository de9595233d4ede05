/**
 * Runs a workload with many seeds, shrinks the first failure, and describes it in a few lines.
 *
 *   const result = simulate({ workload: myWorkload, seeds: 200 });
 *   if (result.failure !== null) throw new Error(result.failure.timeline.join("\n"));
 */

import type { Micros } from "../core/types.js";
import { checkOptionNames, invalid } from "../runtime/api/given-options.js";
import { checkFactory, createMachine } from "../runtime/api/machine-factory.js";
import {
  BOOLEAN,
  checkedLater,
  FUNCTION,
  listOf,
  numberFrom,
  type OptionRule,
  objectOf,
  oneOf,
  readOption,
  readOptions,
  recordLike,
  STRING,
  wholeFrom,
  withMethods,
} from "../runtime/api/option-rules.js";
import { MAX_INITIAL_MEMBERS } from "../runtime/api/options.js";
import type { StateMachine } from "../runtime/api/state-machine.js";
import type { Observer } from "./cluster.js";
import { ALL_KINDS } from "./plans/draw-incidents.js";
import { drawPlan, type PlanLimits } from "./plans/draw-plan.js";
import type { Plan } from "./plans/plan.js";
import { shrink } from "./plans/shrink.js";
import { type Definitions, definitionsOf } from "./plans/workload-plan.js";
import type { TraceRecord } from "./reference/index.js";
import type { Situation } from "./reports/coverage.js";
import { SITUATIONS } from "./reports/coverage.js";
import { Evidence } from "./reports/evidence.js";
import { RunTimeline } from "./reports/run-timeline.js";
import type { Workload } from "./workloads/workload.js";
import { Finding, type RunReport, World } from "./world.js";

/** Options of `simulate`. */
export interface SimulationOptions<Machine extends StateMachine, State = unknown> extends PlanLimits {
  readonly workload: Workload<Machine, State>;
  /** The number of runs. Default 100. */
  readonly seeds?: number;
  /** The first seed, a non-negative integer. Later runs use consecutive seeds. Default 1. */
  readonly firstSeed?: number;
  /** Called after each run. Return false to end the simulation early. */
  readonly onRun?: (report: RunReport) => boolean | undefined;
}

const RULES: { readonly [Name in keyof SimulationOptions<StateMachine>]-?: OptionRule } = {
  workload: recordLike("{ name, stateMachine, operation }"),
  seeds: wholeFrom(1),
  firstSeed: wholeFrom(0),
  onRun: FUNCTION,
  nodes: wholeFrom(1, MAX_INITIAL_MEMBERS),
  stormMicros: numberFrom(0),
  kinds: listOf(oneOf(...ALL_KINDS)),
  leases: BOOLEAN,
  clocks: oneOf("within", "outside"),
  standby: wholeFrom(0),
  slowNetworks: BOOLEAN,
};
const WORKLOAD_RULES = {
  ...checkedLater(["stateMachine"]),
  name: STRING,
  deploys: listOf(FUNCTION),
  operation: FUNCTION,
  model: withMethods("a model, such as registerModel()", "init", "step", "identity"),
  invariant: FUNCTION,
  program: FUNCTION,
  eventually: objectOf("eventually", { what: STRING, holds: FUNCTION }),
};

/** A failure, and the plan that reproduces it. */
export interface SimulationFailure {
  readonly seed: number;
  /** The failure message of the original run, before shrinking. */
  readonly complaint: string;
  /** The smallest plan that still fails in this way, and the time of its failure. */
  readonly plan: Plan;
  readonly at: Micros;
  /** What happened, in at most ten lines. The last one is what went wrong. */
  readonly timeline: readonly string[];
  /** The commands that were applied before the failure, with their arguments and results. Limited to the last 1,000. */
  readonly commands: readonly string[];
}

/** What a simulation did and found. */
export interface SimulationResult {
  readonly runs: number;
  readonly events: number;
  readonly simulatedMicros: Micros;
  /** How often each rare situation occurred, over all runs. */
  readonly coverage: Readonly<Record<Situation, number>>;
  /** The first failure, after shrinking. Null if every run passed. */
  readonly failure: SimulationFailure | null;
}

/**
 * Runs consecutive seeds until one fails or all have passed. The same options always give the same result.
 *
 * ```ts
 * const workload = { name: "counter", stateMachine: counter, operation: () => counter.operation("add", 1) };
 * const { failure } = simulate({ workload, seeds: 100 });
 * ```
 */
export function simulate<Machine extends StateMachine, State>(options: SimulationOptions<Machine, State>): SimulationResult {
  checkOptionNames("simulate", options, Object.keys(RULES), "{ workload }");
  options = readOptions("simulate", RULES, options);
  const { workload, seeds = 100, firstSeed = 1 } = options;
  checkWorkload(workload);
  const coverage = {} as Record<Situation, number>;
  for (const name of Object.keys(SITUATIONS) as Situation[]) coverage[name] = 0;
  const total = { runs: 0, events: 0, simulatedMicros: 0 };
  for (let seed = firstSeed; seed < firstSeed + seeds; seed += 1) {
    const plan = drawPlan(seed, options);
    const outcome = runPlan(plan, workload);
    if (outcome instanceof Finding) return { ...total, coverage, failure: explainFinding(outcome, workload) };
    total.runs += 1;
    total.events += outcome.events;
    total.simulatedMicros += outcome.simulatedMicros;
    for (const name of Object.keys(SITUATIONS) as Situation[]) coverage[name] += outcome.coverage[name];
    if (options.onRun?.(outcome) === false) break;
  }
  return { ...total, coverage, failure: null };
}

/** Runs one plan. A violated guarantee is returned, and only errors in the simulator itself are thrown. */
export function runPlan<Machine extends StateMachine, State>(
  plan: Plan,
  workload: Workload<Machine, State>,
  observers: readonly Observer[] = [],
): RunReport | Finding {
  try {
    return new World({ plan, workload, observers }).run();
  } catch (error) {
    if (error instanceof Finding) return error;
    throw error;
  }
}

/** @internal Shrinks the plan of a finding, and describes what happens in it. */
export function explainFinding<Machine extends StateMachine, State>(
  finding: Finding,
  workload: Workload<Machine, State>,
  maxRuns?: number,
): SimulationFailure {
  const fails = (plan: Plan): Finding | null => {
    const outcome = runPlan(plan, workload);
    return outcome instanceof Finding ? outcome : null;
  };
  const { plan } = shrink(finding.plan, finding, fails, maxRuns);
  const explained = explainPlan(plan, workload);
  return { seed: finding.plan.seed, complaint: finding.complaint, ...explained };
}

/** Runs a failing plan once more and describes what happens. `trace` gets every step (docs/guides/simulator.md). */
export function explainPlan<Machine extends StateMachine, State>(
  plan: Plan,
  workload: Workload<Machine, State>,
  trace?: (record: TraceRecord) => void,
): Pick<SimulationFailure, "plan" | "at" | "timeline" | "commands"> {
  const timeline: RunTimeline = new RunTimeline(() => world.now);
  const evidence: Evidence = new Evidence(() => world.now);
  const world: World<Machine, State> = new World({
    plan,
    workload,
    evidence,
    observers: [timeline.observer],
    ...(trace === undefined ? {} : { trace }),
    report: (at, text) => timeline.addIncident(at, text),
  });
  try {
    world.run();
  } catch (error) {
    if (!(error instanceof Finding)) throw error;
    const { at, complaint } = error;
    return {
      plan: error.plan,
      at,
      timeline: timeline.lines(at, complaint, evidence.lines()),
      commands: evidence.commands,
    };
  }
  return { plan, at: world.now, timeline: [`nothing is wrong with the plan of seed ${plan.seed}`], commands: evidence.commands };
}

/** Validates a workload up front, so that mistakes do not surface deep inside a node or after thousands of events. */
function checkWorkload(workload: Definitions & { readonly operation: unknown }): void {
  readOptions("the workload", WORKLOAD_RULES, readOption("workload", RULES.workload, workload));
  if (typeof workload.operation !== "function")
    throw invalid("the workload has no operation function, which chooses what a client does next");
  for (const definition of definitionsOf(workload)) {
    checkFactory(definition);
    createMachine(definition);
  }
}
