/**
 * The tiers, from cheap to costly: each is a command that runs some of the tests on a copy of the package and fails when
 * the copy is wrong. A new tier is one more element of TIERS.
 */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { stripVTControlCharacters } from "node:util";
import type { Finished } from "./command.js";
import { PACKAGE } from "./paths.js";
import type { Sandbox } from "./sandbox.js";

export interface Tier {
  readonly name: string;
  /** What it is, for the documentation. */
  readonly what: string;
  /** Where its imports begin, below the package. */
  readonly entries: (packageFolder: string) => readonly string[];
  /** Limits the tier to the bugs in these files, so that a costly tier can come first. */
  readonly files?: RegExp;
  /** Its entries are files of tests, and each can run alone. */
  readonly entriesAreTests: boolean;
  /** Runs these entries. */
  readonly command: (sandbox: Sandbox, entries: readonly string[], seeds: number) => readonly string[];
  readonly env?: (seeds: number) => Readonly<Record<string, string>>;
  /** Seeds that it tries, unless the command line says otherwise. Not there: it has none. */
  readonly seeds?: number;
  /** What was wrong, in one line, and after how many seeds. */
  readonly verdict: (finished: Finished, sandbox: Sandbox) => Verdict;
  /** Detects a hang, so it is far above what the correct build takes on a busy machine. */
  readonly deadlineMs: number;
}

export interface Verdict {
  readonly reason: string;
  /** The ordinal of the seed that failed; null where there are none. */
  readonly seeds: number | null;
  /** The file of tests that failed. */
  readonly entry?: string;
}

export const TIERS: readonly Tier[] = [
  {
    ...vitest(
      "versioned",
      "versioned machines in the simulator, under faults and rolling deploys",
      ["sim/versioned/seeds.test.ts"],
      { deadlineMs: 300_000 },
    ),
    files: /^(machine\/versioned\/|runtime\/group\/(execution|code-versions)\.ts)/,
    seeds: 12,
    env: (seeds) => ({ VERSIONED_SEEDS: String(seeds) }),
  },
  vitest("machine", "tests of defineMachine", ["machine"], { deadlineMs: 120_000 }),
  // Without the golden scripts: those are rewritten with `--update`, so a rule must not rest on them alone.
  vitest("core", "tests of the core, without its golden scripts", ["core"], {
    except: ["random-cluster.test.ts", "golden.test.ts"],
    deadlineMs: 180_000,
  }),
  vitest("runtime", "tests of the log, the files and the wire", ["runtime"], { deadlineMs: 300_000 }),
  vitest("platform", "tests of the transport over TCP", ["platform"], { deadlineMs: 120_000 }),
  {
    ...vitest("random", "the core alone, under random faults", ["core/random-cluster.test.ts"], { deadlineMs: 180_000 }),
    seeds: 300,
    env: (seeds) => ({ CORE_SEEDS: String(seeds) }),
  },
  vitest("reference", "the reference model, checking each step of the core", ["sim/reference"], {
    deadlineMs: 240_000,
  }),
  {
    name: "simulator",
    what: "whole nodes with simulated disk, network and clock faults",
    seeds: 60,
    entries: () => ["src/sim/index.ts"],
    entriesAreTests: false,
    command: ({ folder }, _entries, seeds) => [
      process.execPath,
      fileURLToPath(new URL("./seeds.js", import.meta.url)),
      join(folder, PACKAGE, "dist/sim/index.js"),
      String(seeds),
    ],
    verdict: ({ output }) => {
      const seeds = /^killed after (\d+) seeds: /m.exec(output);
      return {
        reason: firstLine(seeds === null ? output : output.slice(seeds.index + seeds[0].length)),
        seeds: asNumber(seeds?.[1]),
      };
    },
    deadlineMs: 300_000,
  },
  {
    ...vitest(
      "groups",
      "many groups in one process, under random faults",
      ["runtime/log/log-groups.test.ts", "runtime/raft-host.test.ts", "runtime/process", "sim/groups"],
      {
        deadlineMs: 300_000,
      },
    ),
    seeds: 15,
    env: (seeds) => ({ GROUP_SEEDS: String(seeds) }),
  },
  {
    ...vitest(
      "deployment",
      "self-managing clusters in chosen situations, and under random deploys, scaling and faults",
      ["runtime/discovery", "sim/deployment"],
      { deadlineMs: 300_000 },
    ),
    seeds: 30,
    env: (seeds) => ({ DEPLOYMENT_SEEDS: String(seeds) }),
  },
  vitest("crash points", "a crash after every disk operation of scripted workloads", ["sim/crash-points"], {
    deadlineMs: 300_000,
  }),
];

/** The same tier without golden scripts: those are rewritten with `--update`, so a rule should not rest on them alone. */
export function leavingOutGolden(tier: Tier): Tier {
  return {
    ...tier,
    entries: (packageFolder) => tier.entries(packageFolder).filter((entry) => !entry.endsWith("golden.test.ts")),
  };
}

/** The tests of some folders or files below test/, run from source; they end at the first failure. */
function vitest(
  name: string,
  what: string,
  paths: readonly string[],
  { except = [], deadlineMs }: { readonly except?: readonly string[]; readonly deadlineMs: number },
): Tier {
  const report = "report.json";
  return {
    name,
    what,
    entries: (packageFolder) =>
      paths
        .flatMap((path) =>
          path.endsWith(".ts")
            ? [`test/${path}`]
            : readdirSync(join(packageFolder, "test", path), { recursive: true, encoding: "utf8" }).map(
                (file) => `test/${path}/${file}`,
              ),
        )
        .filter((path) => path.endsWith(".test.ts") && !except.some((each) => path.endsWith(each))),
    entriesAreTests: true,
    // Each by its name: what is excluded on the command line is ignored where the configuration has projects.
    command: ({ folder }, entries) => [
      process.execPath,
      join(folder, "node_modules/vitest/vitest.mjs"),
      "run",
      "--bail=1",
      "--maxWorkers=1",
      "--reporter=json",
      `--outputFile=${report}`,
      ...entries.map((entry) => `${PACKAGE}/${entry}`),
    ],
    verdict: ({ output }, sandbox) => {
      const text = sandbox.take(report);
      const failure = text === null ? null : firstFailure(JSON.parse(text) as VitestReport);
      if (failure === null) return { reason: firstLine(output), seeds: null };
      return {
        reason: `${failure.name}: ${inShort(failure.message)}`,
        seeds: asNumber(/\bseed (\d+):/.exec(failure.message)?.[1]),
        entry: failure.file.replace(/^.*\/test\//, "test/"),
      };
    },
    deadlineMs,
  };
}

interface VitestReport {
  readonly testResults: readonly {
    readonly name: string;
    readonly status: string;
    readonly message: string;
    readonly assertionResults: readonly {
      readonly title: string;
      readonly status: string;
      readonly failureMessages: readonly string[] | null;
    }[];
  }[];
}

interface Failure {
  readonly file: string;
  readonly name: string;
  readonly message: string;
}

function firstFailure({ testResults }: VitestReport): Failure | null {
  for (const { name: file, assertionResults } of testResults)
    for (const { title, status, failureMessages } of assertionResults)
      if (status === "failed") return { file, name: title, message: failureMessages?.[0] ?? "" };
  const broken = testResults.find(({ status }) => status === "failed");
  if (broken === undefined) return null;
  return { file: broken.name, name: broken.name.replace(/^.*\/test\//, ""), message: broken.message };
}

/** A golden script's message names the script once more, and says only that. */
function inShort(message: string): string {
  const line = firstLine(message);
  return /^Snapshot .* mismatched$/.test(line) ? "the script gives something else" : line;
}

function asNumber(text: string | undefined): number | null {
  return text === undefined ? null : Number(text);
}

const LINE_CHARACTERS = 160;

export function firstLine(text: string): string {
  const line = stripVTControlCharacters(text)
    .split("\n")
    .map((each) => each.trim())
    .find((each) => each !== "");
  return (line ?? "it ended without a word").replace(/^(Assertion)?Error: /, "").slice(0, LINE_CHARACTERS);
}
