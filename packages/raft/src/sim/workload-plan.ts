/** The parts of a plan that depend on its workload. */
import type { Plan } from "./plan.js";
import { forgetfulRegisters, registers } from "./registers.js";

/** Records the workload in a plan that may be saved, so that a replay can refuse to run it with another. */
export function planOf(plan: Plan, workload: { readonly name: string }): Plan {
  // A workload that is derived from a built-in one may have kept its name.
  const builtIn = workload === registers || workload === forgetfulRegisters;
  return { ...plan, workload: { name: workload.name, builtIn } };
}
