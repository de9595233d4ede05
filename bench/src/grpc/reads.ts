/**
 * Ranges of one key, by h2load, on either server: linearizable and serializable ones on the leader, linearizable ones on a
 * follower. They are measured before any load of puts, on one key with one version. That they were answered, and not refused,
 * is told by the bytes that came: each answer holds the value.
 */
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BenchFailure } from "../failure.js";
import { cpuSecondsOf } from "../process-cpu.js";
import { h2load, readLog } from "./h2load.js";
import type { GrpcSettings } from "./load.js";
import type { ServerCluster } from "./servers.js";
import { frame, putRequest, rangeRequest } from "./wire.js";

export interface GrpcRead {
  readonly where: "leader" | "follower";
  readonly serializable: boolean;
  readonly streams: number;
}

export interface GrpcReadResult extends GrpcRead {
  readonly reads: number;
  readonly readsPerSecond: number;
  readonly p50Micros: number;
  readonly p99Micros: number;
  /** Microseconds of CPU for each read: the leader, the other two. */
  readonly cpuMicrosPerRead: readonly number[];
}

const KEY = "bench";

/** Puts the key that is read. */
export async function prepareRanges(cluster: ServerCluster, settings: GrpcSettings): Promise<void> {
  const body = join(settings.directory, "request.bin");
  const { port } = await cluster.leader();
  writeFileSync(body, frame(putRequest(KEY, settings.payloadBytes)));
  await h2load({ port, method: "KV/Put", streams: 1, connections: 1, body, requests: 1 });
}

export async function runRange(cluster: ServerCluster, read: GrpcRead, settings: GrpcSettings): Promise<GrpcReadResult> {
  const body = join(settings.directory, "request.bin");
  const { port: leader, pids } = await cluster.leader();
  const port = read.where === "leader" ? leader : (cluster.ports.find((other) => other !== leader) ?? leader);
  const { streams, serializable } = read;
  const connections = Math.min(settings.connections, streams);
  const logFile = join(settings.directory, "h2load.tsv");
  writeFileSync(body, frame(rangeRequest(KEY, serializable)));
  const load = { port, method: "KV/Range", streams, connections, body };
  await h2load({ ...load, forMs: settings.warmUpMs });
  const cpuBefore = pids.map(cpuSecondsOf);
  const bytes = await h2load({ ...load, forMs: settings.measureMs, logFile });
  const cpu = pids.map((pid, index) => cpuSecondsOf(pid) - (cpuBefore[index] ?? 0));
  const { latencies, failed, seconds } = await readLog(logFile);
  rmSync(logFile, { force: true });
  const reads = latencies.count;
  if (failed > 0 || reads === 0 || bytes < reads * settings.payloadBytes)
    throw new BenchFailure(
      `${cluster.kind}, ranges at ${streams} streams: ${reads} answered with ${bytes} bytes, ${failed} refused; numbers of failed reads mean nothing`,
    );
  return {
    ...read,
    reads,
    readsPerSecond: reads / seconds,
    p50Micros: latencies.quantile(0.5),
    p99Micros: latencies.quantile(0.99),
    cpuMicrosPerRead: cpu.map((used) => (used * 1e6) / reads),
  };
}
