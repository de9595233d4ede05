/** h2load of nghttp2, a client in C: one canned request over and over, the same for either server. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createReadStream } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { BenchFailure } from "../failure.js";
import { Histogram } from "../statistics.js";

export interface H2Load {
  readonly port: number;
  /** Like KV/Put. */
  readonly method: string;
  readonly streams: number;
  readonly connections: number;
  /** The file that holds the framed request. */
  readonly body: string;
  /** How long; or how many requests. */
  readonly forMs?: number;
  readonly requests?: number;
  readonly logFile?: string;
}

/** Returns how many bytes of answers came, headers not counted. */
export async function h2load(load: H2Load): Promise<number> {
  const { port, method, streams, connections, body, forMs, requests, logFile } = load;
  const words = [
    ...(requests === undefined ? ["--duration", `${forMs ?? 1000}ms`] : ["--requests", String(requests)]),
    ...["--clients", String(connections), "--max-concurrent-streams", String(Math.ceil(streams / connections))],
    ...["--data", body, "--header", "content-type: application/grpc", "--header", "te: trailers"],
    ...(logFile === undefined ? [] : [`--log-file=${logFile}`]),
    `http://127.0.0.1:${port}/etcdserverpb.${method}`,
  ];
  const run = spawn("h2load", words, { stdio: ["ignore", "pipe", "pipe"] });
  let output = "";
  let complaint = "";
  run.stdout.on("data", (chunk: Buffer) => {
    output += chunk.toString();
  });
  run.stderr.on("data", (chunk: Buffer) => {
    complaint += chunk.toString();
  });
  const [code] = (await once(run, "close")) as [number | null];
  if (code !== 0) throw new BenchFailure(`h2load ended with ${String(code)}: ${complaint.trim()}`);
  // Answers that were under way when it left are still being made; let them not fall into the next measurement.
  await pause(200);
  return Number(/\((\d+)\) data$/m.exec(output)?.[1] ?? 0);
}

/** Lines of h2load's log: begin in microseconds, HTTP status, duration in microseconds. */
export async function readLog(logFile: string): Promise<{ latencies: Histogram; failed: number; seconds: number }> {
  const latencies = new Histogram();
  let failed = 0;
  let first = Number.POSITIVE_INFINITY;
  let last = 0;
  for await (const line of createInterface({ input: createReadStream(logFile) })) {
    const [begin = Number.NaN, status, duration = Number.NaN] = line.split("\t").map(Number);
    if (status !== 200) {
      failed += 1;
      continue;
    }
    latencies.add(duration);
    first = Math.min(first, begin);
    last = Math.max(last, begin + duration);
  }
  return { latencies, failed, seconds: (last - first) / 1e6 };
}
