/** `npm run bench -- users`: the workloads that applications and operators notice, compared with etcd, Redlock and PostgreSQL in one run. */
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { buildPackages, buildProgram, ETCD } from "./built-programs.js";
import { BenchFailure } from "./failure.js";
import { checkDirectory } from "./file-system.js";
import { describeRun, machineFacts } from "./machine-facts.js";
import { type Given, parse, text, whole } from "./options.js";
import { updateDocument } from "./output.js";
import { DISK_USE } from "./users/disk-use.js";
import { FRESH_PUTS } from "./users/go-puts.js";
import { CATCH_UP, IDLE, RESTARTS } from "./users/lifecycle.js";
import { NODE_CLIENTS } from "./users/node-clients.js";
import { PACED } from "./users/paced.js";
import { findPostgres } from "./users/postgres.js";
import { cpuReport, type Names, type RowResult, report } from "./users/report.js";
import type { Setup, System } from "./users/workload.js";

const WORKLOADS = [...NODE_CLIENTS, FRESH_PUTS, RESTARTS, IDLE, DISK_USE, CATCH_UP, PACED];
const ROWS = WORKLOADS.flatMap(({ rows }) => rows);
const PEERS = ["etcd", "redis", "postgres"] as const;

const HELP = `Usage: npm run bench -- users [options]

Measures the bundled packages of Quorate, etcd, Redlock and PostgreSQL on default settings.
A peer that is missing is skipped.

  --rows <list>            rows to measure, separated by commas (default: all)
  --peers <list>           any of ${PEERS.join(", ")}, or none (default: all)
  --etcd <version>         the etcd version, which is built with Go (default ${ETCD})
  --rounds <n>             measurements per row, of which the median is shown (default 3)
  --json                   print every measurement as JSON instead of the tables
  --dir <directory>        where the servers keep their data; must be on a disk (default bench-data)
  --cpu-prof <directory>   write CPU profiles of the Node.js processes there
  --update-docs            put the first table into docs/reference/benchmarks.md
  --help                   this text

Rows:
${ROWS.map(({ id, title }) => `  ${id.padEnd(24)} ${title}`).join("\n")}
`;

function selection(given: Given, option: string, known: readonly string[]): Set<string> {
  const value = given[option];
  const selected = typeof value === "string" ? value.split(",").map((word) => word.trim()) : known;
  const unknown = selected.find((word) => !known.includes(word));
  if (unknown !== undefined) throw new BenchFailure(`--${option} contains "${unknown}": choose from ${known.join(", ")}`);
  return new Set(selected);
}

function versionOf(program: string | null): string | null {
  if (program === null) return null;
  return /\d+(\.\d+)+/.exec(spawnSync(program, ["--version"], { encoding: "utf8" }).stdout ?? "")?.[0] ?? null;
}

function progress(message: string): void {
  process.stderr.write(`${message}\n`);
}

async function bench(given: Given): Promise<void> {
  const ids = ROWS.map(({ id }) => id);
  const rows = selection(given, "rows", ids);
  const peers = selection(given, "peers", [...PEERS, "none"]);
  const rounds = whole(given, "rounds", 3, 1, 100);
  const profile = text(given, "cpu-prof");
  const parent = resolve(text(given, "dir") ?? "bench-data");
  const etcd = peers.has("etcd") ? buildProgram("build-etcd.mjs", text(given, "etcd") ?? ETCD) : null;
  const postgres = findPostgres();
  const versions = { etcd: versionOf(etcd), redis: versionOf("redis-server"), postgres: versionOf(postgres) };
  const available = new Set<System>(["quorate"]);
  for (const peer of PEERS) {
    if (!peers.has(peer)) continue;
    if (versions[peer] === null) progress(`skipped: ${peer} is not available (Debian: golang, redis-server, postgresql)`);
    else available.add(peer);
  }
  const names: Names = {
    quorate: "Quorate",
    etcd: `etcd ${versions.etcd}`,
    redis: `Redlock on Redis ${versions.redis}`,
    postgres: `PostgreSQL ${versions.postgres} advisory locks, not replicated`,
    copy: "File copy",
    node: "Bare Node.js process",
    data: "Keys and values",
  };
  const workloads = WORKLOADS.filter((workload) => workload.rows.some(({ id }) => rows.has(id)));
  const needsGo = [FRESH_PUTS, RESTARTS, PACED].some((workload) => workloads.includes(workload));
  const goPuts = needsGo ? buildProgram("build-go-load.mjs", "go-puts") : "";
  if (goPuts === null)
    throw new BenchFailure("the rows put-*, restart-* and paced* need Go: install it, or select others with --rows");

  mkdirSync(parent, { recursive: true });
  const facts = machineFacts(checkDirectory(parent));
  const results = ROWS.filter(({ id }) => rows.has(id)).map((row): RowResult => ({ ...row, samples: {} }));
  const setup: Setup = {
    directory: mkdtempSync(join(parent, "users-")),
    rounds,
    rows,
    execArgv: profile === null ? [] : ["--cpu-prof", `--cpu-prof-dir=${resolve(profile)}`],
    etcd: etcd ?? "",
    postgres: postgres ?? "",
    goPuts,
    installed: buildPackages(),
    record(id, system, sample) {
      const row = results.find((each) => each.id === id);
      if (row === undefined) return;
      row.samples[system] = [...(row.samples[system] ?? []), sample];
      progress(`${id}, ${names[system]}: ${sample.value.toFixed(2)} ${row.unit}`);
    },
  };
  try {
    for (const workload of workloads) {
      const systems = workload.systems.filter((system) => available.has(system));
      await workload.run(systems, setup);
    }
  } finally {
    rmSync(setup.directory, { recursive: true, force: true });
  }
  const table = `${[...report(results, names), "", describeRun(facts)].join("\n")}\n`;
  const tables = table + cpuReport(results, names).join("\n");
  process.stdout.write(given["json"] === true ? `${JSON.stringify({ facts, versions, rows: results }, null, 2)}\n` : tables);
  if (given["update-docs"] === true) updateDocument(table, "users");
}

try {
  const given = parse(process.argv.slice(2), ["rows", "peers", "etcd", "rounds", "dir", "cpu-prof"], ["json"]);
  if (given["help"] === true) process.stdout.write(HELP);
  else await bench(given);
} catch (error) {
  if (!(error instanceof BenchFailure)) throw error;
  progress(`bench users: ${error.message}`);
  process.exitCode = 1;
}
