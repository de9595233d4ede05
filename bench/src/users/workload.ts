/** What the workloads of `npm run bench -- users` have in common. */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { openServers, type ServerCluster, type ServerKind } from "../grpc/servers.js";
import { threadSecondsOf } from "../process-cpu.js";

/** `copy`, `node` and `data` are the baselines of the rows for catch-up, memory and disk use. */
export type System = ServerKind | "redis" | "postgres" | "copy" | "node" | "data";
export const SERVERS: readonly ServerKind[] = ["quorate", "etcd"];

export interface Row {
  readonly id: string;
  readonly title: string;
  readonly unit: "/s" | "MB/s" | "MB" | "s" | "ms" | "% of a core";
}

export interface Sample {
  readonly value: number;
  /** CPU time per operation, of all servers together and of a Node.js client. */
  readonly serverMicros?: number;
  readonly clientMicros?: number;
}

export interface Setup {
  readonly directory: string;
  readonly rounds: number;
  readonly rows: ReadonlySet<string>;
  /** For Node.js processes whose profile is wanted. */
  readonly execArgv: readonly string[];
  /** The paths of the servers. Empty if they are not available. */
  readonly etcd: string;
  readonly postgres: string;
  /** The path of the Go load generator. */
  readonly goPuts: string;
  /** The `dist` folder of the package that users install. */
  readonly installed: URL;
  record(row: string, system: System, sample: Sample): void;
}

/** One or more rows that are measured together. */
export interface Workload {
  readonly rows: readonly Row[];
  readonly systems: readonly System[];
  run(systems: readonly System[], setup: Setup): Promise<void>;
}

/** The servers that a Node.js client connects to. */
export interface Servers {
  readonly ports: readonly number[];
  readonly password?: string;
  pids(): readonly number[];
  close(): Promise<void>;
}

/** Starts a cluster on default settings. Closing it removes its data. */
export async function openCluster(system: System, setup: Setup, members = 3): Promise<ServerCluster> {
  const kind = SERVERS.find((each) => each === system);
  if (kind === undefined) throw new Error(`${system} is not an etcd-compatible server`);
  const directory = mkdtempSync(join(setup.directory, `${kind}-`));
  const program = kind === "etcd" ? setup.etcd : fileURLToPath(new URL("cli/main.js", setup.installed));
  const cluster = await openServers(kind, directory, { execArgv: setup.execArgv, members, program });
  return {
    ...cluster,
    async close() {
      await cluster.close();
      rmSync(directory, { recursive: true, force: true });
    },
  };
}

/** Opens something for each system, and closes all of them after `use`. */
export async function withEach<Opened extends { close(): Promise<void> }>(
  systems: readonly System[],
  open: (system: System) => Promise<Opened>,
  use: (opened: readonly Opened[]) => Promise<void>,
): Promise<void> {
  const results = await Promise.allSettled(systems.map(open));
  const opened = results.flatMap((result) => (result.status === "fulfilled" ? [result.value] : []));
  try {
    for (const result of results) if (result.status === "rejected") throw result.reason;
    await use(opened);
  } finally {
    await Promise.all(opened.map((each) => each.close()));
  }
}

/** Returns a function that gives the CPU time that the processes have used since, in microseconds. */
export function startCpuClock(pids: readonly number[]): () => number {
  const read = (): number => 1e6 * pids.reduce((sum, pid) => sum + threadSecondsOf(pid), 0);
  const before = read();
  return () => read() - before;
}

/** The resident memory of a process: now, or at its peak. */
export function megabytesOf(pid: number, field: "VmRSS" | "VmHWM" = "VmRSS"): number {
  return (Number(new RegExp(`${field}:\\s+(\\d+)`).exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) * 1024) / 1e6;
}
