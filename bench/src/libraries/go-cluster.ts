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

export const VERSIONS = { hashicorp: "1.7.3", wal: "0.4.0", dragonboat: "3.3.8" };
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

/** Starts a program that responds to each line of numbers with one line, and exits when its input closes. */
export function startGoMember(program: string, args: readonly (string | number)[]) {
  const child = spawn(program, args.map(String), { stdio: ["pipe", "pipe", "inherit"] });
  // A member that has exited is detected by the end of its output.
  child.stdin.on("error", () => undefined);
  const exited = new Promise((resolve) => child.once("close", resolve));
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  return {
    pid: child.pid ?? 0,
    ask: async (numbers: readonly number[]): Promise<string> => {
      child.stdin.write(`${numbers.join(" ")}\n`);
      const line = await lines.next();
      if (line.done === true) throw new BenchFailure(`${program} ${args.join(" ")} has exited`);
      return line.value;
    },
    close: (): Promise<unknown> => {
      child.stdin.end();
      return exited;
    },
  };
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
  const members = links.members.map(({ listenAddress }, index) =>
    startGoMember(program, [library, workload, index, join(directory, String(index)), listenAddress, addresses.join(), accounts]),
  );
  const askLeader = async (...numbers: number[]): Promise<string> => {
    for (const deadline = Date.now() + LEADER_WITHIN_MS; Date.now() < deadline; await pause(50))
      for (const { ask } of members) {
        const line = await ask(numbers);
        if (line !== "0") return line;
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
      await Promise.all(members.map(({ close }) => close()));
    },
  };
}
