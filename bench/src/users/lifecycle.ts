/** What a cluster costs apart from requests: restarting, idling, and adding a member. */
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { Processes } from "@quorate/test-support";
import { measureCatchUp } from "../catch-up/measure.js";
import { BenchFailure } from "../failure.js";
import { hasLeader, revisionAt } from "../grpc/client.js";
import type { ServerCluster } from "../grpc/servers.js";
import { untilQuiet } from "../quiet.js";
import { type Puts, runPuts } from "./go-puts.js";
import { megabytesOf, openCluster, SERVERS, startCpuClock, type Workload, withEach } from "./workload.js";

const SERVES_WITHIN_MS = 120_000;
const POLL_MS = 20;

/** The second row adds its keys to those of the first, in transactions, because single puts would take etcd minutes. */
const FILLS: readonly (Puts & { readonly id: string; readonly keys: string })[] = [
  { id: "restart-100k", keys: "100,000", connections: 4, callers: 256, requests: 100_000 },
  { id: "restart-1m", keys: "1,000,000", connections: 4, callers: 8, requests: 9000, keysPerRequest: 100 },
];

/** The seconds from starting the killed process until it serves a linearizable read. */
async function restart(cluster: ServerCluster): Promise<number> {
  const [port = 0] = cluster.ports;
  const revision = await revisionAt(port);
  await cluster.kill(port);
  const begun = performance.now();
  cluster.restart(port);
  // etcd lets a read that arrives before its election wait for seconds.
  const read = async (): Promise<number | null> => ((await hasLeader(port)) ? revisionAt(port) : null);
  while (performance.now() - begun < SERVES_WITHIN_MS) {
    const found = await read().catch(() => null);
    if (found === revision) return (performance.now() - begun) / 1000;
    if (found !== null) throw new BenchFailure(`${cluster.kind} was at revision ${revision}, and after a restart at ${found}`);
    await pause(POLL_MS);
  }
  throw new BenchFailure(`${cluster.kind} does not serve ${SERVES_WITHIN_MS / 1000} s after a restart`);
}

export const RESTARTS: Workload = {
  rows: FILLS.map(({ id, keys }) => ({ id, title: `Restart of a single node, ${keys} keys`, unit: "s" })),
  systems: SERVERS,
  async run(systems, setup) {
    const fills = FILLS.slice(0, FILLS.findLastIndex(({ id }) => setup.rows.has(id)) + 1);
    for (const system of systems) {
      const cluster = await openCluster(system, setup, 1);
      try {
        for (const fill of fills) {
          await runPuts(cluster, setup, fill);
          if (!setup.rows.has(fill.id)) continue;
          await untilQuiet();
          for (let round = 0; round < setup.rounds; round += 1) setup.record(fill.id, system, { value: await restart(cluster) });
        }
      } finally {
        await cluster.close();
      }
    }
  },
};

const SETTLE_MS = 3000;
const IDLE_MS = 5000;

export const IDLE: Workload = {
  rows: [
    { id: "idle", title: "Idle CPU of three servers", unit: "% of a core" },
    { id: "idle-memory", title: "Idle memory of the largest server", unit: "MB" },
  ],
  systems: SERVERS,
  run: (systems, setup) =>
    withEach(
      systems,
      (system) => openCluster(system, setup),
      async (clusters) => {
        const all = await Promise.all(clusters.map(async (cluster) => ({ kind: cluster.kind, ...(await cluster.leader()) })));
        const processes = new Processes();
        try {
          const bare = processes.start("node", process.execPath, ["--eval", "process.stdin.resume()"]);
          await pause(SETTLE_MS);
          for (let round = 0; round < setup.rounds; round += 1) {
            const clocks = all.map(({ kind, pids }) => ({ kind, cpu: startCpuClock(pids) }));
            const begun = performance.now();
            await pause(IDLE_MS);
            for (const { kind, cpu } of clocks) setup.record("idle", kind, { value: cpu() / 10 / (performance.now() - begun) });
            for (const { kind, pids } of all)
              setup.record("idle-memory", kind, { value: Math.max(...pids.map((pid) => megabytesOf(pid))) });
            setup.record("idle-memory", "node", { value: megabytesOf(bare.pid) });
          }
        } finally {
          await processes.endAll();
        }
      },
    ),
};

const STATE_MIB = 1024;

export const CATCH_UP: Workload = {
  rows: [{ id: "catch-up", title: "A new member catches up on 1 GiB", unit: "MB/s" }],
  systems: ["quorate"],
  async run(_systems, setup) {
    const directory = mkdtempSync(join(setup.directory, "catch-up-"));
    const { catchUpSeconds, copySeconds } = await measureCatchUp(STATE_MIB, directory, setup.execArgv);
    rmSync(directory, { recursive: true, force: true });
    const megabytes = (STATE_MIB * 2 ** 20) / 1e6;
    setup.record("catch-up", "quorate", { value: megabytes / catchUpSeconds });
    setup.record("catch-up", "copy", { value: megabytes / copySeconds });
  },
};
