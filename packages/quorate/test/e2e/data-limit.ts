/** Starts servers under RLIMIT_DATA. */
import { execFileSync, spawnSync } from "node:child_process";

export const canLimit = spawnSync("prlimit", ["--version"]).status === 0;

/** The bytes that count against RLIMIT_DATA, given the text of /proc/PID/status. */
export function dataBytesIn(status: string): number {
  return 1024 * Number(/VmData:\s+(\d+)/.exec(status)?.[1]);
}

/** Node.js reserves 512 MiB for compiled code at startup, which counts against the limit but can hold no data. */
export function reservedBytes(): number {
  const reservation = 512 * 2 ** 20;
  const program = 'require("node:fs").readFileSync("/proc/self/status", "utf8")';
  return dataBytesIn(execFileSync(process.execPath, ["--print", program], { encoding: "utf8" })) > reservation ? reservation : 0;
}

/** The arguments of `prlimit` that leave a Node.js program this much memory. */
export function limitedTo(bytes: number, ...args: readonly string[]): string[] {
  return [`--data=${reservedBytes() + bytes}`, process.execPath, ...args];
}
