// The longer runs of tests that also run short: `node scripts/long.mjs power --seeds 1000`,
// `node scripts/long.mjs crash --seeds 5`, `node scripts/long.mjs kill --kills 200`, `node scripts/long.mjs growth --megabytes 10000`, `node scripts/long.mjs members --rounds 3`.
import { spawnSync } from "node:child_process";
import { parseArgs } from "node:util";

/**
 * `options` take a positive integer and `programs` the name or path of an executable. Both map to environment variables.
 * @type {Record<string, { files: string[], options: Record<string, string>, programs?: Record<string, string>, defaults: Record<string, string> }>}
 */
const RUNS = {
  power: {
    files: ["packages/raft/test/sim/power.test.ts", "packages/raft/test/sim/power-more.test.ts"],
    options: { seeds: "POWER_SEEDS", "first-seed": "POWER_FIRST_SEED" },
    defaults: { POWER_SEEDS: "1000" },
  },
  crash: {
    files: ["packages/raft/test/sim/crash-points"],
    options: { seeds: "CRASH_SEEDS", "first-seed": "CRASH_FIRST_SEED" },
    defaults: { CRASH_SEEDS: "1" },
  },
  groups: {
    files: ["packages/raft/test/sim/groups"],
    options: { seeds: "GROUP_SEEDS", "first-seed": "GROUP_FIRST_SEED" },
    defaults: { GROUP_SEEDS: "200" },
  },
  members: {
    files: ["packages/quorate/test/proof/replace.test.ts"],
    options: { rounds: "ROUNDS" },
    defaults: { ROUNDS: "1", GAP: "1" },
  },
  growth: {
    files: ["packages/quorate/test/proof/growth.test.ts", "packages/quorate/test/server/overwriting.test.ts"],
    options: { megabytes: "MEGABYTES" },
    defaults: { MEGABYTES: "2000", SIMULATED_SECONDS: "3600" },
  },
  store: {
    files: ["packages/quorate/test/sim/watches.test.ts", "packages/quorate/test/sim/leases.test.ts"],
    options: { seeds: "WATCH_SEEDS", "first-seed": "WATCH_FIRST_SEED" },
    defaults: { WATCH_SEEDS: "200" },
  },
  beside: {
    files: ["packages/quorate/test/server/beside-etcd.test.ts"],
    options: { requests: "BESIDE_REQUESTS", seed: "BESIDE_SEED" },
    defaults: { BESIDE_REQUESTS: "1000000" },
  },
  watches: {
    files: ["packages/quorate/test/proof/watches.test.ts"],
    options: { leaders: "LEADERS" },
    defaults: { LEADERS: "100" },
  },
  faults: {
    files: ["packages/quorate/test/faults/seeds.test.ts"],
    options: { seeds: "FAULT_SEEDS", "first-seed": "FAULT_FIRST_SEED" },
    programs: { etcd: "FAULT_ETCD" },
    defaults: { FAULT_SEEDS: "500" },
  },
  kill: { files: ["packages/quorate/test/proof/kill.test.ts"], options: { kills: "KILLS" }, defaults: { KILLS: "200" } },
};

const [name, ...rest] = process.argv.slice(2);
const run = name !== undefined && Object.hasOwn(RUNS, name) ? RUNS[name] : undefined;
if (run === undefined) {
  console.error(`long: "${name ?? ""}" is none of ${Object.keys(RUNS).join(", ")}`);
  process.exit(2);
}
const environment = { ...run.defaults };
try {
  const { values } = parseArgs({
    args: rest,
    options: Object.fromEntries(Object.keys({ ...run.options, ...run.programs }).map((option) => [option, { type: "string" }])),
  });
  for (const [option, variable] of Object.entries(run.options)) {
    const value = values[option];
    if (value === undefined) continue;
    if (typeof value !== "string" || !/^[1-9]\d{0,8}$/.test(value))
      throw new Error(`--${option} is "${value}": give a whole number from 1 on`);
    environment[variable] = value;
  }
  for (const [option, variable] of Object.entries(run.programs ?? {})) {
    const value = values[option];
    if (typeof value !== "string") continue;
    if (spawnSync(value, ["--version"]).status !== 0)
      throw new Error(`--${option} is "${value}", which could not be run: give the name or path of an executable`);
    environment[variable] = value;
  }
} catch (error) {
  console.error(`long: ${error instanceof Error ? error.message : String(error)}`);
  process.exit(2);
}
const { status } = spawnSync(process.execPath, ["node_modules/vitest/vitest.mjs", "run", ...run.files], {
  stdio: "inherit",
  env: { ...process.env, TESTS: "all", ...environment },
});
process.exit(status ?? 1);
