/**
 * The same load on either server: h2load, a client in C, sends one canned Put over and over. It tells nothing of the status
 * that gRPC puts into the trailers, so the store's revision, which must have risen by at least as many puts as were
 * counted, tells whether they were real.
 */
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BenchFailure } from "../failure.js";
import { cpuSecondsOf } from "../process-cpu.js";
import { revisionAt } from "./client.js";
import { h2load, readLog } from "./h2load.js";
import type { ServerCluster } from "./servers.js";
import { frame, putRequest } from "./wire.js";

export interface GrpcSettings {
  readonly payloadBytes: number;
  readonly warmUpMs: number;
  readonly measureMs: number;
  /** At most so many connections share the streams. */
  readonly connections: number;
  /** For the canned request and h2load's log. */
  readonly directory: string;
}

export interface GrpcResult {
  readonly streams: number;
  readonly connections: number;
  readonly puts: number;
  readonly putsPerSecond: number;
  readonly p50Micros: number;
  readonly p99Micros: number;
  readonly p999Micros: number;
  /** Microseconds of CPU for each put: the leader, the other two. */
  readonly cpuMicrosPerPut: readonly number[];
}

export async function runPuts(cluster: ServerCluster, streams: number, settings: GrpcSettings): Promise<GrpcResult> {
  const { port, pids } = await cluster.leader();
  const body = join(settings.directory, "put.bin");
  const logFile = join(settings.directory, "h2load.tsv");
  writeFileSync(body, frame(putRequest("bench", settings.payloadBytes)));
  const connections = Math.min(settings.connections, streams);
  const load = { port, method: "KV/Put", streams, connections, body };
  await h2load({ ...load, forMs: settings.warmUpMs });
  const revisionBefore = await revisionAt(port);
  const cpuBefore = pids.map(cpuSecondsOf);
  await h2load({ ...load, forMs: settings.measureMs, logFile });
  const cpu = pids.map((pid, index) => cpuSecondsOf(pid) - (cpuBefore[index] ?? 0));
  const made = (await revisionAt(port)) - revisionBefore;
  const log = await readLog(logFile);
  rmSync(logFile, { force: true });
  const puts = log.latencies.count;
  if (log.failed > 0 || puts === 0 || made < puts) {
    throw new BenchFailure(
      `${cluster.kind} at ${streams} streams: ${puts} puts answered, ${log.failed} refused, the revision rose by ${made}; numbers of failed puts mean nothing`,
    );
  }
  return {
    streams,
    connections,
    puts,
    putsPerSecond: puts / log.seconds,
    p50Micros: log.latencies.quantile(0.5),
    p99Micros: log.latencies.quantile(0.99),
    p999Micros: log.latencies.quantile(0.999),
    // By what the store has done: puts whose answer came after the end have cost CPU as well.
    cpuMicrosPerPut: cpu.map((used) => (used * 1e6) / made),
  };
}
