/** Puts through etcd's Go client, and their throughput on a freshly started cluster. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { BenchFailure } from "../failure.js";
import type { ServerCluster } from "../grpc/servers.js";
import type { Percentiles } from "../statistics.js";
import { megabytesOf, openCluster, type Row, SERVERS, type Setup, startCpuClock, type Workload } from "./workload.js";

export interface Puts {
  readonly connections: number;
  readonly callers: number;
  /** The load ends at whichever limit it reaches first. */
  readonly requests?: number;
  readonly seconds?: number;
  readonly valueBytes?: number;
  readonly keysPerRequest?: number;
  /** The rate of all callers together. Default: no limit. */
  readonly perSecond?: number;
}

interface PutsDone {
  readonly requests: number;
  readonly seconds: number;
  readonly percentilesMs: Percentiles;
}

export async function runPuts({ ports, kind }: ServerCluster, setup: Pick<Setup, "goPuts">, puts: Puts): Promise<PutsDone> {
  const { connections, callers, requests = 1e9, seconds = 600, valueBytes = 256, keysPerRequest = 1, perSecond = 0 } = puts;
  const endpoints = ports.map((port) => `127.0.0.1:${port}`).join();
  const words = [endpoints, connections, callers, requests, seconds, valueBytes, keysPerRequest, perSecond].map(String);
  const { stdout } = await promisify(execFile)(setup.goPuts, words).catch((error: Error) => {
    throw new BenchFailure(`puts to ${kind} failed: ${error.message}`);
  });
  return JSON.parse(stdout) as PutsDone;
}

/** Each round starts a cluster and runs these in order. */
const FRESH: readonly (Puts & { readonly id: string; readonly title: string })[] = [
  { id: "put-1", title: "Puts from Go, 1 client, freshly started cluster", connections: 1, callers: 1, seconds: 5 },
  { id: "put-16", title: "Puts from Go, 16 clients", connections: 16, callers: 16, requests: 20_000 },
  { id: "put-1000", title: "Puts from Go, 1,000 clients", connections: 100, callers: 1000, requests: 150_000 },
  { id: "put-1-warm", title: "Puts from Go, 1 client, after those loads", connections: 1, callers: 1, seconds: 5 },
  {
    id: "put-256k",
    title: "Puts from Go, 8 clients, 256 KiB values",
    connections: 4,
    callers: 8,
    requests: 600,
    valueBytes: 262_144,
  },
];

export const FRESH_PUTS: Workload = {
  rows: [
    ...FRESH.map(({ id, title }): Row => ({ id, title, unit: "/s" })),
    { id: "put-memory", title: "Peak memory of the largest server under those puts", unit: "MB" },
  ],
  systems: SERVERS,
  async run(systems, setup) {
    // A row's predecessors warm up the cluster, so they run even if they were not selected.
    const steps = FRESH.slice(0, FRESH.findLastIndex(({ id }) => setup.rows.has(id) || setup.rows.has("put-memory")) + 1);
    for (let round = 0; round < setup.rounds; round += 1) {
      for (const system of systems) {
        const cluster = await openCluster(system, setup);
        try {
          const { pids } = await cluster.leader();
          for (const step of steps) {
            const cpu = startCpuClock(pids);
            const { requests, seconds } = await runPuts(cluster, setup, step);
            setup.record(step.id, system, { value: requests / seconds, serverMicros: cpu() / requests });
          }
          setup.record("put-memory", system, { value: Math.max(...pids.map((pid) => megabytesOf(pid, "VmHWM"))) });
        } finally {
          await cluster.close();
        }
      }
    }
  },
};
