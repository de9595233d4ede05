/** `npm run bench -- follower-restart`: how many puts of etcd's client for Go fail while one follower of three is restarted. */
import { spawn } from "node:child_process";
import { text } from "node:stream/consumers";
import { setTimeout as pause } from "node:timers/promises";
import { buildProgram } from "./built-programs.js";
import { BenchFailure } from "./failure.js";
import { nameOf, withBoth } from "./grpc/both.js";
import { revisionAt } from "./grpc/client.js";
import type { ServerCluster } from "./grpc/servers.js";
import { runBench } from "./one-table.js";

const BEFORE_MS = 1000;
/** The client dials a lost endpoint again after a second, and then after 1.6 more. */
const AFTER_MS = 3000;
const BACK_WITHIN_MS = 60_000;
const SIGNALS = ["SIGTERM", "SIGKILL"] as const;

interface Calls {
  readonly succeeded: number;
  readonly failed: number;
}

function buildLoad(): string {
  const program = buildProgram("build-go-load.mjs", "go-load");
  if (program === null) throw new BenchFailure("the load can't be built: it needs Go and its module proxy");
  return program;
}

async function untilServing({ kind }: ServerCluster, port: number): Promise<void> {
  for (const begun = performance.now(); performance.now() - begun < BACK_WITHIN_MS; await pause(100))
    if ((await revisionAt(port).catch(() => null)) !== null) return;
  throw new BenchFailure(`the follower of ${kind} does not serve after ${BACK_WITHIN_MS / 1000} s`);
}

async function restartOnce(cluster: ServerCluster, signal: NodeJS.Signals, program: string, callers: number): Promise<Calls> {
  const leader = await cluster.leader();
  const follower = cluster.ports.find((port) => port !== leader.port) ?? 0;
  const endpoints = cluster.ports.map((port) => `127.0.0.1:${port}`).join();
  const load = spawn(program, [endpoints, String(callers)], { stdio: ["pipe", "pipe", "inherit"] });
  const printed = text(load.stdout);
  try {
    await pause(BEFORE_MS);
    await cluster.kill(follower, signal);
    cluster.restart(follower);
    await untilServing(cluster, follower);
    await pause(AFTER_MS);
  } finally {
    load.stdin.end();
  }
  const [succeeded = 0, failed = 0] = (await printed).split(" ").map(Number);
  if (!(succeeded > 0)) throw new BenchFailure(`no put to ${cluster.kind} succeeded`);
  return { succeeded, failed };
}

await runBench({
  name: "follower-restart",
  about: "How many puts of etcd's client for Go fail while a follower is restarted, with etcd and with Quorate. Needs Go.",
  printsOnly: true,
  numbers: {
    restarts: { meaning: "restarts for each server and signal", standard: 5, low: 1, high: 100 },
    callers: { meaning: "puts that are under way at once", standard: 16, low: 1, high: 1000 },
  },
  measure({ restarts, callers }, where) {
    const program = buildLoad();
    return withBoth(where, async (clusters) => {
      const rows = [
        `| signal | server | puts from ${callers} callers | failed | failures per restart |`,
        "| --- | --- | --- | --- | --- |",
      ];
      for (const signal of SIGNALS)
        for (const cluster of clusters) {
          const all: Calls[] = [];
          while (all.length < restarts) all.push(await restartOnce(cluster, signal, program, callers));
          const total = (what: keyof Calls): number => all.reduce((sum, calls) => sum + calls[what], 0);
          const puts = (total("succeeded") + total("failed")).toLocaleString("en-US");
          const each = all.map(({ failed }) => failed).join(", ");
          rows.push(`| ${signal} | ${nameOf(cluster)} | ${puts} | ${total("failed")} | ${each} |`);
        }
      return rows;
    });
  },
});
