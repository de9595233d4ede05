/**
 * `npm run bench:against -- REVISION`: what a commit or a read costs the leader in CPU time, in this build and in an older one that is built
 * beside it. Both are loaded in turns, in short pairs, so that whatever else the machine does falls on both; the median of the
 * pairs' ratios is judged. CPU time is the system's own account of the process, which is steady where elapsed time is not.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import type { PeerTlsOptions } from "@quorate/raft";
import { Authority } from "@quorate/test-support";
import { type Build, thisBuild, withBuild, yesterday } from "./against/checkout.js";
import { runPuts, STREAMS } from "./against/puts.js";
import { openCluster } from "./embedded/cluster.js";
import { BenchFailure } from "./failure.js";
import { checkDirectory } from "./file-system.js";
import { openServers } from "./grpc/servers.js";
import { median } from "./statistics.js";

const HELP = `Usage: npm run bench:against -- [revision] [options]

CPU time of the leader for each commit or read, of this build and of an older one, in turns.

  revision                 a commit, tag or branch, which is built in a temporary directory; or a directory with a built
                           checkout ("." compares this build with itself). Default: the newest commit that is a day old
  --only <part>            embedded, reads or grpc (default: all)
  --pairs <n>              how often both are measured (default 25; 5 to 1000)
  --tls                    the members of this build speak TLS with each other; for embedded commits alone
  --limit <ratio>          fails when this build costs more than so many times the other
  --dir <directory>        where the data of the nodes goes while it runs; on a disk (default bench-data)
  --help                   this text
`;

const OUTSTANDING = 256;
const PAYLOAD_BYTES = 256;
/** The size of a round in each part. */
const COMMITS = 20_000;
const PUTS = 5000;
const READ_MS = 1000;

interface Loaded {
  /** Runs one round of calls. Returns the leader's CPU time for each, in microseconds. */
  measure(): Promise<number>;
  close(): Promise<void>;
}

const PARTS = {
  embedded: {
    title: `embedded commit, ${OUTSTANDING} outstanding`,
    async open({ library }: Build, directory: string, tls: PeerTlsOptions | null): Promise<Loaded> {
      const cluster = await openCluster(directory, { library, ...(tls !== null && { tls }) });
      return {
        measure: async () => (await cluster.fill(COMMITS, PAYLOAD_BYTES, OUTSTANDING)) / COMMITS,
        close: () => cluster.close(),
      };
    },
  },
  reads: {
    title: `linearizable read, ${OUTSTANDING} together`,
    async open({ library }: Build, directory: string): Promise<Loaded> {
      const cluster = await openCluster(directory, { library });
      const order = { consistency: "linearizable", together: OUTSTANDING, warmUpMs: 0, measureMs: READ_MS } as const;
      const measure = async (): Promise<number> => (await cluster.read("leader", order)).cpuMicrosPerRead[0] ?? Number.NaN;
      return { measure, close: () => cluster.close() };
    },
  },
  grpc: {
    title: `put through gRPC, ${STREAMS} streams`,
    async open({ program }: Build, directory: string): Promise<Loaded> {
      const cluster = await openServers("quorate", directory, { program });
      return { measure: async () => (await runPuts(cluster, PUTS, PAYLOAD_BYTES)) / PUTS, close: () => cluster.close() };
    },
  },
} as const;
type Part = keyof typeof PARTS;

interface Comparison {
  readonly part: Part;
  readonly ours: readonly number[];
  readonly theirs: readonly number[];
  readonly ratios: readonly number[];
}

async function compare(part: Part, other: Build, pairs: number, parent: string, hasTls: boolean): Promise<Comparison> {
  const directory = mkdtempSync(join(parent, "against-"));
  const opened: Loaded[] = [];
  const ours: number[] = [];
  const theirs: number[] = [];
  try {
    const tls = hasTls ? new Authority(directory, "ca").issue("node") : null;
    for (const [index, build] of [thisBuild, other].entries())
      opened.push(await PARTS[part].open(build, join(directory, `${index}`), index === 0 ? tls : null));
    const [we, they] = opened as [Loaded, Loaded];
    // The first two rounds compile the code.
    for (const each of [...opened, ...opened]) await each.measure();
    for (let pair = 0; pair < pairs; pair += 1) {
      const turns = [async () => ours.push(await we.measure()), async () => theirs.push(await they.measure())];
      // Neither is always the first of its pair.
      for (const turn of pair % 2 === 0 ? turns : turns.reverse()) await turn();
    }
  } finally {
    await Promise.all(opened.map((each) => each.close()));
    rmSync(directory, { recursive: true, force: true });
  }
  return { part, ours, theirs, ratios: ours.map((cost, pair) => cost / (theirs[pair] ?? Number.NaN)) };
}

function table(comparisons: readonly Comparison[], other: Build): string {
  const micros = (costs: readonly number[]): string => `${median(costs).toFixed(1)} µs`;
  return [
    `| CPU time of the leader for each | this build | ${other.name} | ratio | pairs: least, most |`,
    "| --- | --- | --- | --- | --- |",
    ...comparisons.map(
      ({ part, ours, theirs, ratios }) =>
        `| ${PARTS[part].title} | ${micros(ours)} | ${micros(theirs)} | ${median(ratios).toFixed(2)} | ${Math.min(...ratios).toFixed(2)}, ${Math.max(...ratios).toFixed(2)} |`,
    ),
    "",
  ].join("\n");
}

function numberOf(name: string, text: string | undefined, standard: number, low: number, high: number): number {
  const value = text === undefined ? standard : text === "" ? Number.NaN : Number(text);
  if (value >= low && value <= high) return value;
  throw new BenchFailure(`--${name} is "${text}": it must be a number from ${low} to ${high}`);
}

function parse(words: readonly string[]) {
  try {
    const text = { type: "string" } as const;
    return parseArgs({
      args: [...words],
      allowPositionals: true,
      options: { only: text, pairs: text, limit: text, dir: text, tls: { type: "boolean" }, help: { type: "boolean" } },
    });
  } catch (error) {
    throw new BenchFailure(`${error instanceof Error ? error.message : String(error)} (see --help)`);
  }
}

async function main(words: readonly string[]): Promise<void> {
  const { values, positionals } = parse(words);
  if (values.help === true) {
    process.stdout.write(HELP);
    return;
  }
  if (positionals.length > 1) throw new BenchFailure(`${positionals.length} revisions are named: one is compared with`);
  const hasTls = values.tls === true;
  const only = values.only ?? (hasTls ? "embedded" : undefined);
  if (hasTls && only !== "embedded")
    throw new BenchFailure(`--only is "${only}" and --tls is given, which is for embedded alone`);
  const parts = (Object.keys(PARTS) as Part[]).filter((part) => only === undefined || part === only);
  if (parts.length === 0) throw new BenchFailure(`--only is "${values.only}": it is embedded, reads or grpc`);
  // Five pairs are too few for a default: on a busy machine, fourteen runs of a build against itself gave ratios from 0.94 to 1.34.
  const pairs = Math.floor(numberOf("pairs", values.pairs, 25, 5, 1000));
  const limit = numberOf("limit", values.limit, Number.POSITIVE_INFINITY, 0.01, Number.POSITIVE_INFINITY);
  const directory = resolve(values.dir ?? "bench-data");
  checkDirectory(directory);
  const revision = positionals[0] ?? yesterday();
  if (revision === null) {
    process.stdout.write("skipped: this copy of the repository has no commit that is a day old\n");
    return;
  }
  await withBuild(revision, async (other) => {
    const comparisons: Comparison[] = [];
    for (const part of parts) comparisons.push(await compare(part, other, pairs, directory, hasTls));
    process.stdout.write(table(comparisons, other));
    for (const { part, ratios } of comparisons) {
      // Written so that a ratio that is no number fails too.
      if (median(ratios) <= limit) continue;
      process.stderr.write(
        `bench:against: ${PARTS[part].title}: ${median(ratios).toFixed(2)} times ${other.name}, above ${limit}\n`,
      );
      process.exitCode = 1;
    }
  });
}

try {
  await main(process.argv.slice(2));
} catch (error) {
  if (!(error instanceof BenchFailure)) throw error;
  process.stderr.write(`bench:against: ${error.message}\n`);
  process.exitCode = 1;
}
