/** The options of `npm run bench -- throughput`. */
import { parseArgs } from "node:util";
import { BenchFailure } from "./failure.js";

const PARTS = ["embedded", "grpc", "reads", "restart"] as const;
export type Part = (typeof PARTS)[number];

export interface BenchOptions {
  readonly parts: ReadonlySet<Part>;
  readonly measureMs: number;
  readonly warmUpMs: number;
  /** Load for each cluster before anything is measured. */
  readonly prepareMs: number;
  /** Options of Node.js for the embedded nodes. */
  readonly nodeOptions: readonly string[];
  readonly rounds: number;
  /** How often each load through gRPC, and each of commits, is measured in a round. */
  readonly turns: number;
  readonly connections: number;
  /** How many entries the log holds that a member is restarted with. */
  readonly restartEntries: number;
  /** The version of another etcd that is measured too; null: none. */
  readonly otherEtcd: string | null;
  readonly directory: string;
  readonly out: string;
  /** Where CPU profiles of our processes are written; null: none are taken. */
  readonly profileDirectory: string | null;
  /** What was given that others can repeat, to be kept beside the numbers. */
  readonly words: readonly string[];
}

export const HELP = `Usage: npm run bench -- throughput [options]

Commits and reads of three embedded nodes, puts and reads through gRPC, and a restart with a long log; beside etcd where it
is installed. With the defaults it takes about forty minutes.

  --only <part,part>       of embedded (commits), grpc (puts), reads (both), restart
  --seconds <n>            how long each measurement lasts (default 3; 0.2 to 600)
  --warm-up <n>            seconds of load before it (default 4)
  --prepare <n>            seconds of load for each cluster before the first measurement (default 15; 0.1 to 600): Node.js
                           compiles the code of a young process while it runs
  --node-options <words>   options of Node.js for the embedded nodes (default: none)
  --rounds <n>             how often everything is measured; medians are shown (default 3; 1 to 100)
  --turns <n>              how often writes and ranges are measured in each round (default 2; 1 to 100): a single measurement may
                           be a third above or below the next one
  --connections <n>        connections that the gRPC streams are spread over (default 4; 1 to 256)
  --restart-entries <n>    entries in the log at the restart (default 1000000; 1000 to 10000000)
  --other-etcd <version>   another etcd to measure too, such as 3.7.4; built with Go, once
  --dir <directory>        where the data of the nodes goes while it runs; on a disk (default bench-data)
  --out <directory>        where the results go (default bench-results)
  --cpu-prof <directory>   write CPU profiles of the nodes there; slows them down a little
  --help                   this text
`;

/** Null: the help was asked for. */
export function parseOptions(words: readonly string[]): BenchOptions | null {
  const given = parse(words, [
    "only",
    "seconds",
    "warm-up",
    "prepare",
    "node-options",
    "rounds",
    "turns",
    "connections",
    "restart-entries",
    "other-etcd",
    "dir",
    "out",
    "cpu-prof",
  ]);
  if (given["help"] === true) return null;
  if (given["update-docs"] === true) throw new BenchFailure("this benchmark has no table in the docs: omit --update-docs");
  return {
    parts: new Set(parts(given["only"])),
    measureMs: number(given, "seconds", 3, 0.2, 600) * 1000,
    warmUpMs: number(given, "warm-up", 4, 0.1, 600) * 1000,
    prepareMs: number(given, "prepare", 15, 0.1, 600) * 1000,
    nodeOptions: String(given["node-options"] ?? "")
      .split(" ")
      .filter((word) => word !== ""),
    rounds: whole(given, "rounds", 3, 1, 100),
    turns: whole(given, "turns", 2, 1, 100),
    connections: whole(given, "connections", 4, 1, 256),
    restartEntries: whole(given, "restart-entries", 1_000_000, 1000, 10_000_000),
    otherEtcd: text(given, "other-etcd"),
    directory: text(given, "dir") ?? "bench-data",
    out: text(given, "out") ?? "bench-results",
    profileDirectory: text(given, "cpu-prof"),
    words: words.filter((word, index) => !isPathOption(word.split("=")[0]) && !isPathOption(words[index - 1])),
  };
}

/** Names a directory of this machine. */
function isPathOption(option: string | undefined): boolean {
  return option === "--dir" || option === "--out" || option === "--cpu-prof";
}

function parts(only: string | boolean | undefined): readonly Part[] {
  if (typeof only !== "string") return PARTS;
  return only.split(",").map((word) => {
    const part = PARTS.find((each) => each === word.trim());
    if (part === undefined) throw new BenchFailure(`--only is ${JSON.stringify(only)}: it may name ${PARTS.join(", ")}`);
    return part;
  });
}

export type Given = Readonly<Record<string, string | boolean | undefined>>;

/** `valued`: the options that take a word. Every benchmark has `--update-docs` and `--help`. */
export function parse(words: readonly string[], valued: readonly string[], flags: readonly string[] = []): Given {
  try {
    return parseArgs({
      args: [...words],
      strict: true,
      options: {
        ...Object.fromEntries(valued.map((name) => [name, { type: "string" as const }])),
        ...Object.fromEntries(flags.map((name) => [name, { type: "boolean" as const }])),
        "update-docs": { type: "boolean" },
        help: { type: "boolean" },
      },
    }).values;
  } catch (error) {
    throw new BenchFailure(`${error instanceof Error ? error.message : String(error)} (see --help)`);
  }
}

export function text(given: Given, name: string): string | null {
  const value = given[name];
  if (value === "") throw new BenchFailure(`--${name} is empty: name a directory`);
  return typeof value === "string" ? value : null;
}

function number(given: Given, name: string, standard: number, low: number, high: number): number {
  const words = given[name];
  const value = words === undefined ? standard : words === "" ? Number.NaN : Number(words);
  if (!(value >= low && value <= high))
    throw new BenchFailure(`--${name} is "${words}": it must be a number from ${low} to ${high}`);
  return value;
}

export function whole(given: Given, name: string, standard: number, low: number, high: number): number {
  const value = number(given, name, standard, low, high);
  if (!Number.isInteger(value)) throw new BenchFailure(`--${name} is "${given[name]}": it must be a whole number`);
  return value;
}
