/** The latency of a lightly loaded cluster, whose processes sleep between requests and whose code V8 has not optimized. */
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { setPriority } from "node:os";
import { Worker } from "node:worker_threads";
import type { ServerCluster } from "../grpc/servers.js";
import { runPuts } from "./go-puts.js";
import { openCluster, SERVERS, type Setup, startCpuClock, type Workload, withEach } from "./workload.js";

const LOAD = { connections: 1, callers: 1, perSecond: 20, seconds: 4 };
const BUSY_THREADS = 25;
const HIGHER_PRIORITY = -10;

async function measure(id: string, clusters: readonly ServerCluster[], setup: Setup): Promise<void> {
  if (!setup.rows.has(id)) return;
  for (let round = 0; round < setup.rounds; round += 1) {
    for (const cluster of clusters) {
      const cpu = startCpuClock((await cluster.leader()).pids);
      const { percentilesMs, requests } = await runPuts(cluster, setup, LOAD);
      setup.record(id, cluster.kind, { value: percentilesMs[0], serverMicros: cpu() / requests });
    }
  }
}

/** On Linux, each thread has its own priority. */
async function raisePriority(cluster: ServerCluster): Promise<void> {
  for (const pid of (await cluster.leader()).pids)
    for (const thread of readdirSync(`/proc/${pid}/task`)) setPriority(Number(thread), HIGHER_PRIORITY);
}

export const PACED: Workload = {
  rows: [
    { id: "paced", title: `Median latency at ${LOAD.perSecond} puts/s, idle machine`, unit: "ms" },
    { id: "paced-busy", title: `Median latency at ${LOAD.perSecond} puts/s, ${BUSY_THREADS} busy threads`, unit: "ms" },
    {
      id: "paced-nice",
      title: `Median latency at ${LOAD.perSecond} puts/s, ${BUSY_THREADS} busy threads, servers at nice ${HIGHER_PRIORITY}`,
      unit: "ms",
    },
  ],
  systems: SERVERS,
  run: (systems, setup) =>
    withEach(
      systems,
      (system) => openCluster(system, setup),
      async (clusters) => {
        await measure("paced", clusters, setup);
        if (!setup.rows.has("paced-busy") && !setup.rows.has("paced-nice")) return;
        // Threads instead of processes, so that they cannot outlive the benchmark.
        const busy = Array.from({ length: BUSY_THREADS }, () => new Worker("for (;;);", { eval: true }));
        try {
          await Promise.all(busy.map((thread) => once(thread, "online")));
          await measure("paced-busy", clusters, setup);
          // Only root may raise a priority.
          if (process.getuid?.() !== 0) return;
          for (const cluster of clusters) await raisePriority(cluster);
          await measure("paced-nice", clusters, setup);
        } finally {
          await Promise.all(busy.map((thread) => thread.terminate()));
        }
      },
    ),
};
