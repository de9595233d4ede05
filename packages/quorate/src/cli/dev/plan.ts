/**
 * The names, ports and directories of the cluster that `quorate dev` runs. The ports match the local cluster in etcd's Procfile
 * (clients at 2379, 22379, 32379; peers at 2380, 22380, 32380), so that instructions written for etcd work here too.
 */

import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { totalmem } from "node:os";
import { dirname, join, resolve } from "node:path";
import { z } from "zod";
import { cgroupMemoryLimit } from "../../server/memory/cgroup.js";
import { SERVER_OPTIONS } from "../../server/options/table.js";
import type { CertificateFiles } from "../../server/tls/generate.js";
import { CommandFailure, usage } from "../failure.js";
import { parseWhole } from "../parsing/values.js";
import { type CompactionArgs, compactionSettings } from "../serve/compaction-options.js";

export interface DevArgs extends CompactionArgs {
  readonly quotaBytes?: string;
  readonly nodes: string;
  readonly data: string;
  readonly baseClientPort: string;
  readonly basePeerPort: string;
  readonly tls?: true;
}

export interface NodePlan {
  readonly name: string;
  readonly clientAddress: string;
  readonly peerAddress: string;
  readonly directory: string;
}

export interface DevPlan {
  /** An absolute path. */
  readonly directory: string;
  readonly basePeerPort: number;
  readonly nodes: readonly NodePlan[];
  /** Null without `--tls`. */
  readonly tls: (CertificateFiles & { readonly caFile: string }) | null;
  /** Additional command-line options for each node. */
  readonly options: readonly string[];
}

const MAX_DEV_NODES = 5;
const HOST = "127.0.0.1";
/** The second node's ports are two steps above the first's, as in etcd's example. */
const PORT_STEP = 10_000;
const MAX_BASE_FOR_STEPS = 65_535 - MAX_DEV_NODES * PORT_STEP;
/** Used if the normal step would exceed the last port. */
const SHORT_STEP = 10;
const MAX_BASE_PORT = 65_535 - (MAX_DEV_NODES - 1) * SHORT_STEP;

function portsFrom(base: number, count: number): readonly number[] {
  return Array.from({ length: count }, (_, index) => {
    if (base > MAX_BASE_FOR_STEPS) return base + index * SHORT_STEP;
    return index === 0 ? base : base + (index + 1) * PORT_STEP;
  });
}

export function devPlan(args: DevArgs): DevPlan {
  const count = parseWhole("--nodes", args.nodes, 1, MAX_DEV_NODES);
  const baseClientPort = parseWhole("--base-client-port", args.baseClientPort, 1, MAX_BASE_PORT);
  const basePeerPort = parseWhole("--base-peer-port", args.basePeerPort, 1, MAX_BASE_PORT);
  const clientPorts = portsFrom(baseClientPort, count);
  const peerPorts = portsFrom(basePeerPort, count);
  const shared = clientPorts.find((port) => peerPorts.includes(port));
  if (shared !== undefined) {
    throw usage(
      `--base-client-port is ${baseClientPort} and --base-peer-port is ${basePeerPort}: port ${shared} would be used twice; choose consecutive ports, such as ${baseClientPort} and ${baseClientPort + 1}`,
    );
  }
  if (args.data === "") throw usage("--data is empty: specify the directory for the nodes' data");
  const directory = resolve(args.data);
  const nodes = Array.from({ length: count }, (_, index): NodePlan => {
    const name = String.fromCharCode("a".charCodeAt(0) + index);
    return {
      name,
      clientAddress: `${HOST}:${clientPorts[index]}`,
      peerAddress: `${HOST}:${peerPorts[index]}`,
      directory: join(directory, name),
    };
  });
  // Validate these options here, so that an error is reported once instead of by every node.
  compactionSettings(args);
  if (args.quotaBytes !== undefined) SERVER_OPTIONS.quotaBytes.parse?.("quotaBytes", args.quotaBytes);
  const file = (name: string): string => join(directory, "tls", name);
  const tls = args.tls === true ? { caFile: file("ca.crt"), certFile: file("node.crt"), keyFile: file("node.key") } : null;
  return { directory, basePeerPort, nodes, tls, options: [...memoryArguments(count), ...spaceArguments(args)] };
}

/** The nodes share the memory of one machine. */
function memoryArguments(nodes: number): readonly string[] {
  const machine = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY, cgroupMemoryLimit());
  return ["--memory-bytes", String(Math.floor(machine / nodes))];
}

/** The arguments that start a node of the plan. */
export function serveArguments(plan: DevPlan, node: NodePlan): readonly string[] {
  const cluster = plan.nodes.map(({ name, peerAddress }) => `${name}=${peerAddress}`).join(",");
  const own = ["--name", node.name, "--cluster", cluster, "--data", node.directory, "--client-listen", node.clientAddress];
  return ["serve", ...own, "--console-actions", ...tlsArguments(plan.tls), ...plan.options];
}

/** The flags as they were given, for the command line of a node. */
function spaceArguments({ quotaBytes, autoCompactionMode, autoCompactionRetention }: DevArgs): readonly string[] {
  const given = [
    ["--quota-bytes", quotaBytes],
    ["--auto-compaction-mode", autoCompactionMode],
    ["--auto-compaction-retention", autoCompactionRetention],
  ] as const;
  return given.flatMap(([option, value]) => (value === undefined ? [] : [option, value]));
}

function tlsArguments(tls: DevPlan["tls"]): readonly string[] {
  if (tls === null) return [];
  const { caFile, certFile, keyFile } = tls;
  const peers = ["--peer-cert-file", certFile, "--peer-key-file", keyFile, "--peer-trusted-ca-file", caFile];
  return ["--cert-file", certFile, "--key-file", keyFile, ...peers];
}

/** The settings that must match on the next run, because `dev` cannot change the members or addresses of an existing cluster. */
const kept = z.object({ nodes: z.number().int(), basePeerPort: z.number().int() });
const KEPT_FILE = "dev.json";

/** Creates the directory, or checks that the existing cluster in it matches the plan. */
export function prepareDirectory(plan: DevPlan): void {
  const file = join(plan.directory, KEPT_FILE);
  if (existsSync(file)) {
    checkKept(plan, file);
    return;
  }
  createDirectory(plan.directory);
  writeFileSync(file, `${JSON.stringify({ nodes: plan.nodes.length, basePeerPort: plan.basePeerPort })}\n`);
}

/**
 * Creates one level at a time, because mkdir's `recursive` option hangs if the system keeps failing with ENOENT (as under /proc).
 */
function createDirectory(path: string): void {
  try {
    mkdirSync(path);
  } catch (error) {
    const code = error instanceof Error && "code" in error ? error.code : null;
    if (code === "EEXIST" && statSync(path).isDirectory()) return;
    if (code !== "ENOENT" || dirname(path) === path) throw error;
    createDirectory(dirname(path));
    mkdirSync(path);
  }
}

function checkKept(plan: DevPlan, file: string): void {
  const found = kept.safeParse(parseJson(readFileSync(file, "utf8")));
  if (!found.success) throw new CommandFailure(`${file} was not written by quorate dev: choose another directory with --data`);
  const { nodes, basePeerPort } = found.data;
  if (nodes !== plan.nodes.length || basePeerPort !== plan.basePeerPort) {
    throw usage(
      `${plan.directory} contains a cluster that was created with --nodes ${nodes} --base-peer-port ${basePeerPort}: use the same options, or choose another directory with --data`,
    );
  }
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

/** Fails with the first port that is in use. */
export async function checkPortsFree(plan: DevPlan): Promise<void> {
  for (const { name, clientAddress, peerAddress } of plan.nodes) {
    for (const [purpose, address, option] of [
      ["clients", clientAddress, "--base-client-port"],
      ["peers", peerAddress, "--base-peer-port"],
    ] as const) {
      const problem = await whyNotFree(Number(address.slice(HOST.length + 1)));
      if (problem === "EADDRINUSE") {
        throw new CommandFailure(
          `port ${address}, for the ${purpose} of node ${name}, is in use: stop the program that listens there (another quorate dev, or an etcd?), or choose other ports with ${option}`,
        );
      }
      if (problem !== null) {
        throw new CommandFailure(
          `port ${address}, for the ${purpose} of node ${name}, is unavailable (${problem}): choose other ports with ${option}`,
        );
      }
    }
  }
}

function whyNotFree(port: number): Promise<string | null> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    server.listen(port, HOST, () => server.close(() => resolve(null)));
  });
}
