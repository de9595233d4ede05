/** Finds the workload that `--workload` or a saved plan names: a built-in one, or the export of a user's module. */
import { pathToFileURL } from "node:url";
import { errorMessage } from "@quorate/raft/internal/helpers";
import { forgetfulRegisters, type Plan, registers, type Workload } from "@quorate/raft/sim";
import { usage } from "../failure.js";
import { shown } from "../parsing/values.js";

export const DEFAULT_WORKLOAD = registers.name;

// The forgetful registers have a bug, to show what a finding looks like.
const BUILT_IN: ReadonlyMap<string, Workload<never>> = new Map(
  [registers, forgetfulRegisters].map((workload) => [workload.name, workload as unknown as Workload<never>]),
);

export function isBuiltIn(given: string): boolean {
  return BUILT_IN.has(given);
}

export function checkWorkloadOption(given: string): void {
  if (isBuiltIn(given) || /\.[cm]?[jt]s$/.test(given)) return;
  throw usage(
    `--workload is ${shown(given)}: it must be one of ${[...BUILT_IN.keys()].join(", ")}, or a module such as ./workload.js`,
  );
}

export async function loadWorkload(given: string): Promise<Workload<never>> {
  const builtIn = BUILT_IN.get(given);
  if (builtIn !== undefined) return builtIn;
  let exported: { readonly default?: unknown; readonly workload?: unknown };
  try {
    exported = (await import(pathToFileURL(given).href)) as typeof exported;
  } catch (error) {
    throw usage(`--workload is ${shown(given)}: it cannot be loaded (${errorMessage(error)})`);
  }
  const workload = [exported.workload, exported.default].find(isWorkload);
  if (workload !== undefined) return workload;
  throw usage(
    `--workload is ${shown(given)}: it must export { name, stateMachine, operation }, by default or under the name "workload"`,
  );
}

function isWorkload(value: unknown): value is Workload<never> {
  const { name, stateMachine, operation } = (value ?? {}) as Partial<Workload<never>>;
  return typeof name === "string" && typeof stateMachine === "function" && typeof operation === "function";
}

/** Refuses any workload but the plan's own, because a run that passes with another says nothing about the failure. */
export async function workloadOfPlan(file: string, { workload: saved }: Plan, given: string | null): Promise<Workload<never>> {
  // Plans of earlier versions do not name their workload.
  if (saved === undefined) return await loadWorkload(given ?? DEFAULT_WORKLOAD);
  // The built-in workloads differ only in a bug, so either can run the other's plan.
  if (saved.builtIn && isBuiltIn(given ?? saved.name)) return await loadWorkload(given ?? saved.name);
  const workload = given === null || isBuiltIn(given) ? null : await loadWorkload(given);
  if (workload?.name === saved.name) return workload;
  const mismatch = workload === null ? "" : `, but ${given} exports ${shown(workload.name)}`;
  const remedy = saved.builtIn ? "omit --workload" : "pass the module that exports it, as in --workload ./workload.js";
  throw usage(`${file} is a plan of the workload ${shown(saved.name)}${mismatch}: ${remedy}`);
}
