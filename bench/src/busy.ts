/** `npm run bench -- busy`: one put at a time while other threads keep all cores busy, with etcd and with Quorate in turns. */
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { setPriority } from "node:os";
import { Worker } from "node:worker_threads";
import { BenchFailure } from "./failure.js";
import { nameOf, withBoth } from "./grpc/both.js";
import { termAt } from "./grpc/client.js";
import { type GrpcResult, runPuts } from "./grpc/load.js";
import type { ServerCluster } from "./grpc/servers.js";
import { runBench } from "./one-table.js";
import { median } from "./statistics.js";

const LOAD = { payloadBytes: 256, connections: 1, warmUpMs: 200, measureMs: 3000 };
/** Node.js compiles the code of a young process while it runs. */
const PREPARE_MS = 15_000;
const HIGHER_PRIORITY = -10;

/** On Linux each thread has a priority of its own. */
async function raisePriority(cluster: ServerCluster): Promise<void> {
  for (const pid of (await cluster.leader()).pids)
    for (const thread of readdirSync(`/proc/${pid}/task`)) setPriority(Number(thread), HIGHER_PRIORITY);
}

async function rowsOf(clusters: readonly ServerCluster[], nice: number, turns: number, directory: string): Promise<string[]> {
  const termOf = async (cluster: ServerCluster): Promise<number> => termAt((await cluster.leader()).port);
  const runs = await Promise.all(
    clusters.map(async (cluster) => ({ cluster, term: await termOf(cluster), results: [] as GrpcResult[] })),
  );
  for (let turn = 0; turn < turns; turn += 1)
    for (const { cluster, results } of runs) results.push(await runPuts(cluster, 1, { ...LOAD, directory }));
  return Promise.all(
    runs.map(async ({ cluster, term, results }) => {
      const ms = (what: "p50Micros" | "p99Micros"): string =>
        `${(median(results.map((each) => each[what])) / 1000).toFixed(1)} ms`;
      return `| ${nice} | ${nameOf(cluster)} | ${ms("p50Micros")} | ${ms("p99Micros")} | ${(await termOf(cluster)) - term} |`;
    }),
  );
}

await runBench({
  name: "busy",
  about:
    "One put at a time while other threads keep all cores busy, with etcd and with Quorate. As root, also at a higher priority.",
  numbers: {
    threads: { meaning: "busy threads", standard: 25, low: 1, high: 200 },
    turns: { meaning: "measurements of each server", standard: 5, low: 1, high: 100 },
  },
  measure({ threads, turns }, where) {
    const { directory, facts } = where;
    if (facts.h2load === null) throw new BenchFailure("h2load is not installed (Debian: nghttp2-client)");
    return withBoth(where, async (clusters) => {
      for (const cluster of clusters) await runPuts(cluster, 1, { ...LOAD, directory, warmUpMs: PREPARE_MS });
      // Threads and not processes, so that they end with this one in any case.
      const busy = Array.from({ length: threads }, () => new Worker("for (;;);", { eval: true }));
      try {
        await Promise.all(busy.map((thread) => once(thread, "online")));
        const rows = await rowsOf(clusters, 0, turns, directory);
        if (process.getuid?.() === 0) {
          for (const cluster of clusters) await raisePriority(cluster);
          rows.push(...(await rowsOf(clusters, HIGHER_PRIORITY, turns, directory)));
        }
        return [
          `With ${threads} busy threads:`,
          "",
          "| nice | server | p50 | p99 | elections |",
          "| --- | --- | --- | --- | --- |",
          ...rows,
        ];
      } finally {
        await Promise.all(busy.map((thread) => thread.terminate()));
      }
    });
  },
});
