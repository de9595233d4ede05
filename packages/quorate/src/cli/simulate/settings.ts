/** Parses the options of `quorate simulate`. */
import { usage } from "../failure.js";
import { parseWhole } from "../parsing/values.js";
import { checkWorkloadOption } from "./workloads.js";

export interface SimulateArgs {
  readonly seeds?: string;
  readonly seed?: string;
  readonly firstSeed?: string;
  readonly minutes?: string;
  readonly nodes?: string;
  readonly jobs?: string;
  readonly workload?: string;
  readonly out: string;
  readonly replay?: string;
  readonly coverage?: true;
  readonly json?: true;
}

export interface SimulateSettings {
  /** The maximum number of runs, or null to run until `minutes` have passed. */
  readonly seeds: number | null;
  readonly minutes: number | null;
  readonly firstSeed: number;
  readonly nodes: number | null;
  readonly jobs: number;
  /** The name of a built-in workload, or the path of a module. Null selects the default, or the workload of the replayed plan. */
  readonly workload: string | null;
  /** Where to write the plan and the trace of a finding. */
  readonly out: string;
  /** A file with a plan to run once. */
  readonly replay: string | null;
  readonly coverage: boolean;
  /** Print only the result, as JSON. */
  readonly json?: true;
}

const DEFAULT_SEEDS = 100;
const MAX_SEED = 2 ** 48;

/** `freshSeed` generates the first seed if none is given. `cores` is the default number of parallel runs. */
export function simulateSettings(args: SimulateArgs, freshSeed: () => number, cores: number): SimulateSettings {
  if (args.workload !== undefined) checkWorkloadOption(args.workload);
  const minutes = args.minutes === undefined ? null : parseWhole("--minutes", args.minutes, 1, 100_000);
  const one = args.seed === undefined ? null : parseWhole("--seed", args.seed, 0, MAX_SEED);
  if (one !== null && (args.firstSeed !== undefined || args.seeds !== undefined || minutes !== null))
    throw usage("--seed runs a single seed: omit --first-seed, --seeds and --minutes");
  const seeds = args.seeds === undefined ? null : parseWhole("--seeds", args.seeds, 1, 1_000_000_000);
  return {
    seeds: one !== null ? 1 : (seeds ?? (minutes === null ? DEFAULT_SEEDS : null)),
    minutes,
    firstSeed: one ?? (args.firstSeed === undefined ? freshSeed() : parseWhole("--first-seed", args.firstSeed, 0, MAX_SEED)),
    nodes: args.nodes === undefined ? null : parseWhole("--nodes", args.nodes, 1, 7),
    jobs: args.jobs === undefined ? Math.max(1, Math.min(cores, 64)) : parseWhole("--jobs", args.jobs, 1, 64),
    workload: args.workload ?? null,
    out: args.out,
    replay: args.replay ?? null,
    coverage: args.coverage === true,
    ...(args.json === true && { json: true }),
  };
}
