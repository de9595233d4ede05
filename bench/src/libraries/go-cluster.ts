/** Three members of another Raft library, in processes of go-raft/main.go. */
import { spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { buildProgram } from "../built-programs.js";
import { openLinks } from "../delayed-links.js";
import type { LoadSettings, PacedCluster } from "../embedded/cluster.js";
import { ACCOUNTS } from "../embedded/wallets.js";
import { BenchFailure } from "../failure.js";
import type { Percentiles } from "../statistics.js";

const VERSIONS = { hashicorp: "1.7.3", wal: "0.4.0", dragonboat: "3.3.8" };
export const PEERS = [
  { name: "hashicorp", title: `hashicorp/raft ${VERSIONS.hashicorp} with raft-wal ${VERSIONS.wal}` },
  { name: "dragonboat", title: `Dragonboat ${VERSIONS.dragonboat}` },
] as const;
const LEADER_WITHIN_MS = 20_000;

export type Workload = "counter" | "wallets";

export interface LoadedCluster {
  load(inFlight: number, settings: LoadSettings): Promise<{ readonly commitsPerSecond: number }>;
  close(): Promise<void>;
}

export function buildGoMember(): string {
  const program = buildProgram("build-go-raft.mjs", Object.values(VERSIONS).join());
  if (program === null) throw new BenchFailure("the other libraries could not be built: install Go");
  return program;
}

export async function openGoCluster(
  program: string,
  library: "hashicorp" | "dragonboat",
  workload: Workload,
  directory: string,
  roundTripMs: number,
  accounts = ACCOUNTS,
): Promise<LoadedCluster & PacedCluster> {
  const links = await openLinks(3, roundTripMs);
  const addresses = links.members.map(({ address }) => address);
  const members = links.members.map(({ listenAddress }, index) => {
    const words = [library, workload, String(index), join(directory, String(index)), listenAddress, addresses.join()];
    const child = spawn(program, [...words, String(accounts)], { stdio: ["pipe", "pipe", "inherit"] });
    // A member that has exited is detected by the end of its output.
    child.stdin.on("error", () => undefined);
    const exited = new Promise((resolve) => child.once("close", resolve));
    return { pid: child.pid ?? 0, input: child.stdin, lines: createInterface(child.stdout)[Symbol.asyncIterator](), exited };
  });
  const askLeader = async (...numbers: number[]): Promise<string> => {
    for (const deadline = Date.now() + LEADER_WITHIN_MS; Date.now() < deadline; await pause(50))
      for (const { input, lines } of members) {
        input.write(`${numbers.join(" ")}\n`);
        const line = await lines.next();
        if (line.done === true) throw new BenchFailure(`a member of ${library} has exited`);
        if (line.value !== "0") return line.value;
      }
    throw new BenchFailure(`${library} has no leader after ${LEADER_WITHIN_MS / 1000} s`);
  };
  return {
    pids: () => members.map(({ pid }) => pid),
    load: async (inFlight, { payloadBytes, warmUpMs, measureMs }) => ({
      commitsPerSecond: Number(await askLeader(inFlight, payloadBytes, warmUpMs, measureMs, 0)),
    }),
    pace: async (perSecond, seconds) => JSON.parse(await askLeader(0, 0, 0, seconds * 1000, perSecond)) as Percentiles,
    async close() {
      links.close();
      for (const { input } of members) input.end();
      await Promise.all(members.map(({ exited }) => exited));
    },
  };
}
