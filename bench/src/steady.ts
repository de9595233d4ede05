/** `npm run bench -- steady`: the latency and the cost of writes at a fixed rate far below the capacity, with a small and a large state. */
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { buildPackages, buildProgram, ETCD } from "./built-programs.js";
import { openCluster, type PacedCluster } from "./embedded/cluster.js";
import { BenchFailure } from "./failure.js";
import { openServers, type ServerKind } from "./grpc/servers.js";
import { buildGoMember, openGoCluster, PEERS } from "./libraries/go-cluster.js";
import { count } from "./markdown.js";
import { runBench, type Where } from "./one-table.js";
import { median } from "./statistics.js";
import { runPuts } from "./users/go-puts.js";
import { megabytesOf, startCpuClock } from "./users/workload.js";

/** At a low rate, Node.js compiles for about this long, which would otherwise cause most of the tail. */
const WARM_UP_SECONDS = 30;
const KEYS_PER_REQUEST = 100;
const COLUMNS = [
  "Records",
  "p50",
  "p90",
  "p99",
  "p99.9",
  "p99, freshly started",
  "CPU per write",
  "Written per write",
  "Peak memory",
];

interface System {
  readonly title: string;
  open(directory: string, records: number): Promise<PacedCluster>;
}

function libraries(installed: URL, { execArgv }: Where): readonly System[] {
  const program = buildGoMember();
  const library = new URL("../../@quorate/raft/dist/index.js", installed).href;
  return [
    ...PEERS.map(
      ({ name, title }): System => ({
        title,
        open: (directory, accounts) => openGoCluster(program, name, "wallets", directory, 0, accounts),
      }),
    ),
    {
      title: "Quorate with defineMachine",
      open: (directory, accounts) => openCluster(directory, { execArgv, library, machine: "versioned wallets", accounts }),
    },
  ];
}

function servers(installed: URL, { execArgv }: Where): readonly System[] {
  const [etcd, goPuts] = [buildProgram("build-etcd.mjs", ETCD), buildProgram("build-go-load.mjs", "go-puts")];
  if (etcd === null || goPuts === null) throw new BenchFailure("etcd and its client could not be built: install Go");
  const server = (title: string, kind: ServerKind, program: string): System => ({
    title,
    async open(directory, keys) {
      const cluster = await openServers(kind, directory, { execArgv, program });
      try {
        const { pids } = await cluster.leader();
        const fill = { connections: 1, callers: 4, requests: keys / KEYS_PER_REQUEST, keysPerRequest: KEYS_PER_REQUEST };
        await runPuts(cluster, { goPuts }, fill);
        return {
          pids: () => pids,
          async pace(perSecond, seconds) {
            // There are enough callers to keep the rate through a stall of a second.
            const puts = { connections: 1, callers: perSecond, perSecond, requests: perSecond * seconds };
            return (await runPuts(cluster, { goPuts }, puts)).percentilesMs;
          },
          close: () => cluster.close(),
        };
      } catch (error) {
        await cluster.close();
        throw error;
      }
    },
  });
  return [server(`etcd ${ETCD}`, "etcd", etcd), server("Quorate", "quorate", fileURLToPath(new URL("cli/main.js", installed)))];
}

/** Counts the bytes of all write calls, to files and to sockets. */
function bytesWrittenBy(pid: number): number {
  return Number(/^wchar: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, "utf8"))?.[1]);
}

/** Returns the figures of one row. CPU time is the sum of all members, whereas bytes and memory are those of the worst. */
async function measureOnce(cluster: PacedCluster, perSecond: number, seconds: number): Promise<readonly number[]> {
  const [, , freshP99] = await cluster.pace(perSecond, WARM_UP_SECONDS);
  const pids = cluster.pids();
  const [cpu, before] = [startCpuClock(pids), pids.map(bytesWrittenBy)];
  const latency = await cluster.pace(perSecond, seconds);
  const written = Math.max(...pids.map((pid, index) => bytesWrittenBy(pid) - (before[index] ?? 0)));
  const writes = perSecond * seconds;
  return [
    ...latency,
    freshP99,
    cpu() / writes / 1000,
    written / writes / 1000,
    Math.max(...pids.map((pid) => megabytesOf(pid, "VmHWM"))),
  ];
}

function cellsOf(samples: readonly (readonly number[])[]): string[] {
  return ["ms", "ms", "ms", "ms", "ms", "ms", "KB", "MB"].map((unit, column) => {
    const value = median(samples.map((sample) => sample[column] ?? Number.NaN));
    return `${value < 10 ? value.toFixed(1) : count(value)} ${unit}`;
  });
}

await runBench({
  name: "steady",
  about: "Compares the library with the Go libraries, and the server with etcd, at a fixed write rate. It needs Go.",
  numbers: {
    rounds: { meaning: "rounds in which the systems take turns; the median is shown", standard: 3, low: 1, high: 100 },
    seconds: { meaning: "the length of each measurement", standard: 150, low: 1, high: 600 },
    "transfer-rate": { meaning: "commands per second, or 0 to skip the libraries", standard: 500, low: 0, high: 5000 },
    "put-rate": { meaning: "puts per second, or 0 to skip the servers", standard: 300, low: 0, high: 5000 },
    sizes: { meaning: "2 for a small and a large state, or 1 for only the small one", standard: 2, low: 1, high: 2 },
  },
  hasProfiles: true,
  async measure({ rounds, seconds, sizes, "transfer-rate": transfers, "put-rate": puts }, where) {
    const installed = buildPackages();
    const directory = join(where.directory, "cluster");
    const lines: string[] = [];
    for (const [perSecond, what, systemsOf, recordCounts] of [
      [transfers, "transfers", libraries, [1000, 500_000]],
      [puts, "puts", servers, [1000, 100_000]],
    ] as const) {
      if (perSecond === 0) continue;
      const systems = systemsOf(installed, where);
      const rows = recordCounts
        .slice(0, sizes)
        .flatMap((records) => systems.map((system) => ({ system, records, samples: [] as (readonly number[])[] })));
      for (let round = 0; round < rounds; round += 1)
        for (const { system, records, samples } of rows) {
          const cluster = await system.open(directory, records);
          try {
            samples.push(await measureOnce(cluster, perSecond, seconds));
          } finally {
            await cluster.close();
          }
          rmSync(directory, { recursive: true, force: true });
          process.stderr.write(`${system.title}, ${count(records)} records: ${cellsOf(samples.slice(-1)).join(", ")}\n`);
        }
      const head = [`${count(perSecond)} ${what} per second`, ...COLUMNS];
      const body = rows.map(({ system, records, samples }) => [system.title, count(records), ...cellsOf(samples)]);
      lines.push(...[head, head.map(() => "---"), ...body].map((cells) => `| ${cells.join(" | ")} |`), "");
    }
    return [...lines, `Measured with \`--rounds ${rounds} --seconds ${seconds}\`.`];
  },
});
