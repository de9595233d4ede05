/** Three members of another Raft library, in processes of go-raft/main.go. */
import { spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { openLinks } from "../delayed-links.js";
import type { LoadSettings } from "../embedded/cluster.js";
import { BenchFailure } from "../failure.js";

const LEADER_WITHIN_MS = 20_000;

export type Workload = "counter" | "wallets";

export interface LoadedCluster {
  load(inFlight: number, settings: LoadSettings): Promise<{ readonly commitsPerSecond: number }>;
  close(): Promise<void>;
}

export async function openGoCluster(
  program: string,
  library: "hashicorp" | "dragonboat",
  workload: Workload,
  directory: string,
  roundTripMs: number,
): Promise<LoadedCluster> {
  const links = await openLinks(3, roundTripMs);
  const addresses = links.members.map(({ address }) => address);
  const members = links.members.map(({ listenAddress }, index) => {
    const words = [library, workload, String(index), join(directory, String(index)), listenAddress, addresses.join()];
    const child = spawn(program, words, { stdio: ["pipe", "pipe", "inherit"] });
    // A member that has exited is detected by the end of its output.
    child.stdin.on("error", () => undefined);
    const exited = new Promise((resolve) => child.once("close", resolve));
    return { input: child.stdin, lines: createInterface(child.stdout)[Symbol.asyncIterator](), exited };
  });
  return {
    async load(inFlight, { payloadBytes, warmUpMs, measureMs }) {
      for (const deadline = Date.now() + LEADER_WITHIN_MS; Date.now() < deadline; await pause(50))
        for (const { input, lines } of members) {
          input.write(`${inFlight} ${payloadBytes} ${warmUpMs} ${measureMs}\n`);
          const line = await lines.next();
          if (line.done === true) throw new BenchFailure(`a member of ${library} has exited`);
          if (Number(line.value) > 0) return { commitsPerSecond: Number(line.value) };
        }
      throw new BenchFailure(`${library} has no leader after ${LEADER_WITHIN_MS / 1000} s`);
    },
    async close() {
      links.close();
      for (const { input } of members) input.end();
      await Promise.all(members.map(({ exited }) => exited));
    },
  };
}
