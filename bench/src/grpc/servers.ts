/** Three processes of etcd, or of Quorate's server, on loopback, each with a directory of its own on the same disk. */
import { mkdirSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { type Child, etcdArguments, freePorts, Processes } from "@quorate/test-support";
import { BenchFailure } from "../failure.js";
import { leads } from "./client.js";

const NAMES = ["a", "b", "c"] as const;
const LEADER_WITHIN_MS = 60_000;
const STOPPED_WITHIN_MS = 10_000;
/** How many characters of a server's log an error message quotes. */
const LOG_TAIL = 2000;

export type ServerKind = "etcd" | "quorate";

export interface ServerCluster {
  readonly kind: ServerKind;
  /** The client port of the leader, and all pids, the leader's first. */
  leader(): Promise<{ readonly port: number; readonly pids: readonly number[] }>;
  /** The client ports of all members. */
  readonly ports: readonly number[];
  /** Sends SIGKILL, or another signal, to the member with this client port; resolves when it has ended. */
  kill(port: number, signal?: NodeJS.Signals): Promise<void>;
  /** Starts the one that was killed again, on the same directory and ports. */
  restart(port: number): void;
  close(): Promise<void>;
}

interface Server {
  /** The client port. */
  readonly port: number;
  readonly child: Child;
}

interface ServerSetup {
  readonly name: string;
  readonly directory: string;
  readonly clientPort: number;
  /** name -> peer port of every member. */
  readonly peers: ReadonlyMap<string, number>;
  readonly keepsLog: boolean;
  readonly program: string;
}

export interface ServerSettings {
  /** Options of Node.js for our servers, like --cpu-prof. */
  readonly execArgv?: readonly string[];
  /** No snapshots: the log keeps every entry. Default false. */
  readonly keepsLog?: boolean;
  /** From 1 to 3. Default 3. */
  readonly members?: number;
  /** The server's program. Default: this checkout's, or the `etcd` on PATH. */
  readonly program?: string;
  /** Further command-line options for each server. */
  readonly words?: readonly string[];
}

const OWN_PROGRAM = join(dirname(createRequire(import.meta.url).resolve("quorate/package.json")), "dist/cli/main.js");

interface CommandLine {
  readonly program: string;
  readonly words: readonly string[];
}

const commandLines: { readonly [Kind in ServerKind]: (setup: ServerSetup) => CommandLine } = {
  etcd: ({ name, directory, clientPort, peers, keepsLog, program }) => {
    const peerUrls = Object.fromEntries([...peers].map(([other, port]) => [other, `http://127.0.0.1:${port}`]));
    return {
      program,
      words: [
        ...etcdArguments({ name, directory, clientUrl: `http://127.0.0.1:${clientPort}`, peerUrls }),
        ...["--initial-cluster-state", "new", "--initial-cluster-token", "bench"],
        // The standard quota of 2 GB would end a long run.
        ...["--quota-backend-bytes", String(8 * 2 ** 30), "--logger", "zap"],
        ...(keepsLog ? ["--snapshot-count", "1000000000"] : []),
      ],
    };
  },
  quorate: ({ name, directory, clientPort, peers, keepsLog, program }) => ({
    program: process.execPath,
    words: [
      ...[program, "serve"],
      ...["--name", name, "--data", directory, "--client-listen", `127.0.0.1:${clientPort}`],
      ...["--cluster", [...peers].map(([other, port]) => `${other}=127.0.0.1:${port}`).join(",")],
      ...(keepsLog ? ["--snapshot-entries", "1000000000", "--snapshot-bytes", String(2 ** 36)] : []),
    ],
  }),
};

export async function openServers(
  kind: ServerKind,
  directory: string,
  {
    execArgv = [],
    keepsLog = false,
    members = NAMES.length,
    program: file = kind === "quorate" ? OWN_PROGRAM : "etcd",
    words: more = [],
  }: ServerSettings = {},
): Promise<ServerCluster> {
  const ports = await freePorts(2 * NAMES.length);
  const peers = new Map(NAMES.slice(0, members).map((name, index) => [name, ports[index] ?? 0]));
  mkdirSync(directory, { recursive: true });
  const processes = new Processes();
  const start = (index: number): Server => {
    const name = NAMES[index] ?? "a";
    const clientPort = ports[NAMES.length + index] ?? 0;
    const where = { name, directory: join(directory, name), clientPort, peers, keepsLog, program: file };
    const { program, words } = commandLines[kind](where);
    return {
      port: clientPort,
      child: processes.start(name, program, [...(kind === "quorate" ? execArgv : []), ...words, ...more]),
    };
  };
  const servers = NAMES.slice(0, members).map((_, index) => start(index));
  const indexOf = (port: number): number => servers.findIndex((server) => server.port === port);
  const cluster: ServerCluster = {
    kind,
    leader: () => leaderOf(kind, servers),
    ports: servers.map(({ port }) => port),
    async kill(port, signal = "SIGKILL") {
      const child = servers[indexOf(port)]?.child;
      child?.kill(signal);
      await child?.ended;
    },
    restart(port) {
      servers[indexOf(port)] = start(indexOf(port));
    },
    async close() {
      await Promise.all(servers.map(({ child }) => stop(child)));
      await processes.endAll();
    },
  };
  try {
    await cluster.leader();
    return cluster;
  } catch (error) {
    await cluster.close();
    throw error;
  }
}

async function leaderOf(kind: ServerKind, servers: readonly Server[]): Promise<{ port: number; pids: number[] }> {
  const giveUpAt = Date.now() + LEADER_WITHIN_MS;
  let reason = "";
  while (Date.now() < giveUpAt) {
    for (const server of servers) {
      const { name, end, errors } = server.child;
      if (end !== null)
        throw new BenchFailure(
          `${kind} node ${name} exited with ${end.signal ?? `code ${end.code}`}: ${errors.slice(-LOG_TAIL)}`,
        );
      try {
        if (await leads(server.port))
          return {
            port: server.port,
            pids: [server, ...servers.filter((other) => other !== server)].map(({ child }) => child.pid),
          };
      } catch (error) {
        reason = error instanceof Error ? error.message : String(error);
      }
    }
    await pause(100);
  }
  throw new BenchFailure(
    `${kind} has no leader after ${LEADER_WITHIN_MS / 1000} s (${reason}); one log ends with: ${servers[0]?.child.errors.slice(-LOG_TAIL)}`,
  );
}

/** Tries SIGTERM first, so that Node.js writes its CPU profile. */
async function stop(child: Child): Promise<void> {
  child.kill("SIGTERM");
  const timer = setTimeout(() => child.kill("SIGKILL"), STOPPED_WITHIN_MS);
  await child.ended;
  clearTimeout(timer);
}
