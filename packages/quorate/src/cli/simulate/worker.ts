/** One thread of `quorate simulate`. Runs the seeds it is given, one at a time, and reports each result. */
import { parentPort, workerData } from "node:worker_threads";
import { errorMessage } from "@quorate/raft/internal/helpers";
import { drawPlan, Finding, type Plan, type RunReport, runPlan } from "@quorate/raft/sim";
import { isBuiltIn, loadWorkload } from "./workloads.js";

export interface Task {
  readonly seed: number;
  readonly nodes: number | null;
}

export type Outcome =
  | { readonly type: "report"; readonly report: RunReport }
  | { readonly type: "finding"; readonly plan: Plan; readonly at: number; readonly complaint: string }
  | { readonly type: "broken"; readonly seed: number; readonly message: string };

const given = workerData as string;
const workload = await loadWorkload(given);

// Collecting a stack for every injected disk error is slow. A user's commands need stacks, to report where they threw.
if (isBuiltIn(given)) Error.stackTraceLimit = 0;

function runTask({ seed, nodes }: Task): Outcome {
  try {
    const outcome = runPlan(drawPlan(seed, { ...(nodes !== null && { nodes }), slowNetworks: isBuiltIn(given) }), workload);
    if (!(outcome instanceof Finding)) return { type: "report", report: outcome };
    return { type: "finding", plan: outcome.plan, at: outcome.at, complaint: outcome.complaint };
  } catch (error) {
    return { type: "broken", seed, message: errorMessage(error) };
  }
}

parentPort?.on("message", (task: Task) => parentPort?.postMessage(runTask(task)));
