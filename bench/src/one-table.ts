/**
 * What the benchmarks that end in one table have in common: whole numbers as options, a directory on a real disk that is gone afterwards,
 * and a place in the published results (output.ts).
 */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { BenchFailure } from "./failure.js";
import { checkDirectory } from "./file-system.js";
import { describeRun, type MachineFacts, machineFacts } from "./machine-facts.js";
import { parse, text, whole } from "./options.js";
import { updateDocument } from "./output.js";

interface WholeNumber {
  readonly meaning: string;
  readonly standard: number;
  readonly low: number;
  readonly high: number;
}

export interface Bench<Name extends string> {
  /** The command is `npm run bench -- <name>`. */
  readonly name: string;
  readonly about: string;
  readonly numbers: Readonly<Record<Name, WholeNumber>>;
  /** Its processes are ended in a way that leaves CPU profiles. */
  readonly hasProfiles?: true;
  /** Its result has no place in the document. */
  readonly printsOnly?: true;
  /** Gives the table, or several tables by name. Each of those has its own place, so a run that skips one leaves it as it is. */
  measure(numbers: Readonly<Record<Name, number>>, where: Where): Promise<Table | Map<string, Table>>;
}

/** The lines of a table, and what there is to say below it. */
export type Table = readonly string[];

export interface Where {
  /** Empty, and removed afterwards. */
  readonly directory: string;
  readonly facts: MachineFacts;
  /** For Node.js processes whose profile is wanted. */
  readonly execArgv: readonly string[];
}

export async function runBench<Name extends string>(bench: Bench<Name>): Promise<void> {
  try {
    await run(bench, process.argv.slice(2));
  } catch (error) {
    if (!(error instanceof BenchFailure)) throw error;
    process.stderr.write(`bench ${bench.name}: ${error.message}\n`);
    process.exitCode = 1;
  }
}

async function run<Name extends string>(bench: Bench<Name>, words: readonly string[]): Promise<void> {
  const { name, numbers } = bench;
  const names = Object.keys(numbers) as Name[];
  const given = parse(words, [...names, "dir", ...(bench.hasProfiles === true ? ["cpu-prof"] : [])]);
  if (given["help"] === true) {
    process.stdout.write(help(bench));
    return;
  }
  if (given["update-docs"] === true && bench.printsOnly === true)
    throw new BenchFailure("this benchmark has no table in the docs: omit --update-docs");
  const values = Object.fromEntries(
    names.map((each) => [each, whole(given, each, numbers[each].standard, numbers[each].low, numbers[each].high)]),
  ) as Record<Name, number>;
  const parent = resolve(text(given, "dir") ?? "bench-data");
  const profile = text(given, "cpu-prof");
  mkdirSync(parent, { recursive: true });
  const facts = machineFacts(checkDirectory(parent));
  const directory = mkdtempSync(join(parent, `${name}-`));
  try {
    const execArgv = profile === null ? [] : ["--cpu-prof", `--cpu-prof-dir=${resolve(profile)}`];
    const result = await bench.measure(values, { directory, facts, execArgv });
    const tables = result instanceof Map ? result : new Map([[name, result]]);
    const stamped = (lines: Table): string => `${[...lines, "", describeRun(facts)].join("\n")}\n`;
    process.stdout.write(stamped([[...tables.values()].map((lines) => lines.join("\n")).join("\n\n")]));
    if (given["update-docs"] === true) for (const [part, lines] of tables) updateDocument(stamped(lines), part);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

function help<Name extends string>({ name, about, numbers, hasProfiles, printsOnly }: Bench<Name>): string {
  const options = Object.entries<WholeNumber>(numbers).map(([option, { meaning, standard, low, high }]) => [
    `--${option} <n>`,
    `${meaning} (default ${standard}; ${low} to ${high})`,
  ]);
  options.push(
    ["--dir <directory>", "where the data of the nodes goes while it runs; on a disk (default bench-data)"],
    ...(printsOnly === true ? [] : [["--update-docs", "publish the results in docs/reference/benchmarks.md or bench/README.md"]]),
    ...(hasProfiles === true ? [["--cpu-prof <directory>", "write CPU profiles of the nodes there"]] : []),
    ["--help", "this text"],
  );
  const lines = options.map(([option = "", meaning]) => `  ${option.padEnd(24)} ${meaning}`);
  return `Usage: npm run bench -- ${name} [options]\n\n${about}\n\n${lines.join("\n")}\n`;
}
