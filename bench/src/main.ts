/**
 * `npm run bench -- throughput`: measures, round by round, three embedded nodes, etcd and Quorate's server, in turns and never two under load at
 * once, and shows medians and ratios.
 */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { buildProgram } from "./built-programs.js";
import { type EmbeddedCluster, openCluster } from "./embedded/cluster.js";
import type { LoadResult, ReadOrder } from "./embedded/messages.js";
import { BenchFailure } from "./failure.js";
import { checkDirectory } from "./file-system.js";
import { type GrpcResult, runPuts } from "./grpc/load.js";
import { type GrpcRead, type GrpcReadResult, prepareRanges, runRange } from "./grpc/reads.js";
import { openServers, type ServerCluster, type ServerKind, type ServerSettings } from "./grpc/servers.js";
import { type MachineFacts, machineFacts } from "./machine-facts.js";
import { type BenchOptions, HELP, parseOptions } from "./options.js";
import { writeResults } from "./output.js";
import { untilLoadSettles, untilQuiet } from "./quiet.js";
import { type Results, type Round, report, type Turn } from "./report.js";
import type { EmbeddedRead, ReadRound } from "./report-reads.js";
import { runRestarts } from "./restart.js";

const PAYLOAD_BYTES = 256;
/** Writes that wait at any moment. */
const OUTSTANDING = [1, 64, 256, 4096];
/** While clusters are prepared. */
const PREPARING = 256;
/** Reads through gRPC that do. */
const STREAMS = [1, 64, 256];
const RESTARTS = 3;

const EMBEDDED_READS = (
  [
    { where: "leader", consistency: "linearizable" },
    { where: "leader", consistency: "lease" },
    { where: "follower", consistency: "linearizable" },
  ] as const satisfies readonly { where: EmbeddedRead["where"]; consistency: ReadOrder["consistency"] }[]
).flatMap((read) => [1, 1000].map((together) => ({ ...read, together })));

const RANGES: readonly GrpcRead[] = [
  ...STREAMS.map((streams) => ({ where: "leader", serializable: false, streams }) as const),
  { where: "follower", serializable: false, streams: 64 },
  { where: "leader", serializable: true, streams: 64 },
];

async function bench(options: BenchOptions): Promise<void> {
  const fileSystem = checkDirectory(options.directory);
  const otherProgram = otherEtcd(options);
  await untilLoadSettles();
  const facts = machineFacts(fileSystem, otherProgram);
  const { kinds, leftOut } = servers(options, facts);
  const rounds: Round[] = [];
  for (let number = 1; number <= options.rounds; number += 1) {
    const embeddedReads = options.parts.has("reads") ? await runEmbeddedReads(options, number) : [];
    const { turns, ranges } = await runRound(kinds, options, number);
    rounds.push({ turns, reads: { embedded: embeddedReads, grpc: ranges } });
  }
  const restarts = options.parts.has("restart")
    ? await withDirectory(options.directory, (directory) =>
        runRestarts({
          kinds: ["embedded", ...kinds.filter((kind) => kind !== "otherEtcd")],
          entries: options.restartEntries,
          payloadBytes: PAYLOAD_BYTES,
          restarts: RESTARTS,
          directory,
          execArgv: profileWords(options),
          progress: (text) => process.stderr.write(`${text}\n`),
        }),
      )
    : [];
  const command = ["npm run bench -- throughput", ...options.words].join(" ");
  const results: Results = { command, facts, payloadBytes: PAYLOAD_BYTES, rounds, restarts, leftOut };
  const text = report(results);
  process.stdout.write(`\n${text}\n`);
  for (const file of writeResults(options.out, results, text)) process.stdout.write(`written: ${file}\n`);
}

/** The servers that can be measured here, in the order of measuring, and what can't be. */
function servers(options: BenchOptions, { etcd, otherEtcd, h2load }: MachineFacts): { kinds: ServerKind[]; leftOut: string[] } {
  if (options.parts.size === 1 && options.parts.has("embedded")) return { kinds: [], leftOut: [] };
  if (h2load === null)
    return {
      kinds: [],
      leftOut: ["everything through gRPC, of etcd and Quorate both: h2load is not installed (Debian: nghttp2-client)."],
    };
  if (etcd === null)
    return {
      kinds: ["quorate"],
      leftOut: ["etcd, and with it every ratio: it is not installed (Debian: etcd-server)."],
    };
  return { kinds: otherEtcd === null ? ["etcd", "quorate"] : ["etcd", "otherEtcd", "quorate"], leftOut: [] };
}

/** Builds it with Go if need be. */
function otherEtcd({ otherEtcd: version }: BenchOptions): string | null {
  if (version === null) return null;
  const program = buildProgram("build-etcd.mjs", version);
  if (program === null) throw new BenchFailure(`--other-etcd ${version}: this version of etcd cannot be built`);
  return program;
}

function serverSettings(kind: ServerKind, options: BenchOptions): ServerSettings {
  const program = kind === "otherEtcd" ? otherEtcd(options) : null;
  return { execArgv: profileWords(options), ...(program === null ? {} : { program }) };
}

async function runEmbeddedReads(options: BenchOptions, round: number): Promise<EmbeddedRead[]> {
  return withDirectory(options.directory, async (directory) => {
    const cluster = await openCluster(directory, { execArgv: [...options.nodeOptions, ...profileWords(options)], leases: true });
    try {
      const results: EmbeddedRead[] = [];
      const { warmUpMs, measureMs } = options;
      for (const { where, ...read } of EMBEDDED_READS) {
        const result = await cluster.read(where, { ...read, warmUpMs, measureMs });
        results.push({ where, ...result });
        progress(
          round,
          `${read.consistency} reads on the ${where}, ${read.together} at a time: ${Math.round(result.readsPerSecond)}/s`,
        );
      }
      return results;
    } finally {
      await cluster.close();
    }
  });
}

/** All clusters are up, and one at a time is loaded. */
async function runRound(
  kinds: readonly ServerKind[],
  options: BenchOptions,
  round: number,
): Promise<{ readonly turns: readonly Turn[]; readonly ranges: ReadRound["grpc"] }> {
  const { parts } = options;
  return withDirectory(options.directory, async (directory) => {
    const servers: ServerCluster[] = [];
    let nodes: EmbeddedCluster | null = null;
    const execArgv = [...options.nodeOptions, ...profileWords(options)];
    const prepared = { ...options, payloadBytes: PAYLOAD_BYTES, directory, warmUpMs: options.prepareMs };
    const turns: Turn[] = [];
    try {
      if (parts.has("embedded")) nodes = await openCluster(join(directory, "embedded"), { execArgv });
      if (parts.has("grpc") || parts.has("reads"))
        for (const kind of kinds) servers.push(await openServers(kind, join(directory, kind), serverSettings(kind, options)));
      // Reads first: etcd's get slower after many puts.
      const ranges = parts.has("reads") ? await runRanges(servers, { ...options, directory }, round) : {};
      progress(round, "all clusters are loaded for a while before they are measured");
      await nodes?.load(PREPARING, prepared);
      const written = parts.has("grpc") ? servers : [];
      for (const cluster of written) await runPuts(cluster, PREPARING, prepared);
      for (let turn = 1; turn <= options.turns; turn += 1)
        turns.push(await runWrites(nodes, written, { ...options, directory }, round));
      return { turns, ranges };
    } finally {
      await Promise.all([...(nodes === null ? [] : [nodes]), ...servers].map((cluster) => cluster.close()));
    }
  });
}

/** Each measurement of one cluster is followed by the same of the others, so that what else the machine does falls on all. */
async function runWrites(
  nodes: EmbeddedCluster | null,
  servers: readonly ServerCluster[],
  options: BenchOptions,
  round: number,
): Promise<Turn> {
  const embedded: LoadResult[] = [];
  const grpc: { [Kind in ServerKind]?: GrpcResult[] } = {};
  for (const outstanding of OUTSTANDING) {
    await untilQuiet();
    if (nodes !== null) embedded.push(await runCommits(nodes, outstanding, options, round));
    for (const cluster of servers) {
      await untilQuiet();
      const result = await runPuts(cluster, outstanding, { ...options, payloadBytes: PAYLOAD_BYTES });
      grpc[cluster.kind] = [...(grpc[cluster.kind] ?? []), result];
      progress(round, `${cluster.kind}, ${outstanding} streams: ${Math.round(result.putsPerSecond)} puts/s`);
    }
  }
  return { embedded, grpc };
}

async function runCommits(
  nodes: EmbeddedCluster,
  outstanding: number,
  { warmUpMs, measureMs }: BenchOptions,
  round: number,
): Promise<LoadResult> {
  const result = await nodes.load(outstanding, { payloadBytes: PAYLOAD_BYTES, warmUpMs, measureMs });
  progress(round, `embedded, ${outstanding} outstanding: ${Math.round(result.commitsPerSecond)} commits/s`);
  return result;
}

async function runRanges(servers: readonly ServerCluster[], options: BenchOptions, round: number): Promise<ReadRound["grpc"]> {
  const results: { [Kind in ServerKind]?: GrpcReadResult[] } = {};
  const settings = { ...options, payloadBytes: PAYLOAD_BYTES };
  for (const cluster of servers) {
    await prepareRanges(cluster, settings);
    await runRange(
      cluster,
      { where: "leader", serializable: false, streams: PREPARING },
      { ...settings, warmUpMs: options.prepareMs },
    );
  }
  for (const read of Array.from({ length: options.turns }, () => RANGES).flat())
    for (const cluster of servers) {
      const result = await runRange(cluster, read, settings);
      results[cluster.kind] = [...(results[cluster.kind] ?? []), result];
      progress(round, `${cluster.kind}, ${rangeWords(read)}: ${Math.round(result.readsPerSecond)}/s`);
    }
  return results;
}

function rangeWords({ where, serializable, streams }: GrpcRead): string {
  return `${serializable ? "serializable" : "linearizable"} ranges on the ${where}, ${streams} streams`;
}

/** The directory goes when the work has succeeded; after a failure it stays, with the logs that tell why. */
async function withDirectory<Result>(parent: string, work: (directory: string) => Promise<Result>): Promise<Result> {
  const directory = mkdtempSync(join(resolve(parent), "run-"));
  const result = await work(directory);
  rmSync(directory, { recursive: true });
  return result;
}

function profileWords({ profileDirectory }: BenchOptions): string[] {
  if (profileDirectory === null) return [];
  mkdirSync(profileDirectory, { recursive: true });
  return ["--cpu-prof", `--cpu-prof-dir=${resolve(profileDirectory)}`];
}

function progress(round: number, text: string): void {
  process.stderr.write(`round ${round}: ${text}\n`);
}

try {
  const options = parseOptions(process.argv.slice(2));
  if (options === null) process.stdout.write(HELP);
  else await bench(options);
} catch (error) {
  if (!(error instanceof BenchFailure)) throw error;
  process.stderr.write(`bench: ${error.message}\n`);
  process.exitCode = 1;
}
