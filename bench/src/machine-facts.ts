/** What a reader needs to know of the machine to make sense of the numbers. */
import { execFileSync } from "node:child_process";
import { createRequire } from "node:module";
import { cpus } from "node:os";

export interface MachineFacts {
  readonly cpu: string;
  readonly cores: number;
  readonly fileSystem: string;
  readonly node: string;
  /** The first line of `--version`; null where the program is not installed. */
  readonly etcd: string | null;
  readonly startedAt: string;
}

export function machineFacts(fileSystem: string): MachineFacts {
  const all = cpus();
  return {
    cpu: all[0]?.model.trim() ?? "unknown",
    cores: all.length,
    fileSystem,
    node: process.version,
    etcd: versionOf("etcd"),
    startedAt: new Date().toISOString(),
  };
}

/** The workspace has the version of the packages. */
export const RELEASE = `Quorate ${(createRequire(import.meta.url)("../package.json") as { version: string }).version}`;

/** The line below a table. */
export function describeRun({ startedAt, cores, cpu, fileSystem, node }: MachineFacts): string {
  return `${RELEASE}, ${startedAt.slice(0, 10)}; ${cores} × ${cpu}, ${fileSystem}, Node.js ${node}`;
}

function versionOf(program: string): string | null {
  try {
    return execFileSync(program, ["--version"], { encoding: "utf8", stdio: ["ignore", "pipe", "ignore"] }).split("\n")[0] ?? "";
  } catch {
    return null;
  }
}
