/** What a reader needs to know of the machine to make sense of the numbers. */
import { execFileSync } from "node:child_process";
import { createRequire } from "node:module";
import { cpus, loadavg, release, totalmem, type } from "node:os";

export interface MachineFacts {
  readonly cpu: string;
  readonly cores: number;
  readonly memoryGiB: number;
  readonly kernel: string;
  readonly fileSystem: string;
  readonly node: string;
  /** The one-minute load average before the run. A value well above 0 means that the machine was busy. */
  readonly loadBefore: number;
  /** The first line of `--version`; null where the program is not installed. */
  readonly etcd: string | null;
  readonly otherEtcd: string | null;
  readonly h2load: string | null;
  readonly startedAt: string;
}

export function machineFacts(fileSystem: string, otherEtcd: string | null = null): MachineFacts {
  const all = cpus();
  return {
    cpu: all[0]?.model.trim() ?? "unknown",
    cores: all.length,
    memoryGiB: Math.round(totalmem() / 2 ** 30),
    kernel: `${type()} ${release()}`,
    fileSystem,
    node: process.version,
    loadBefore: Math.round((loadavg()[0] ?? 0) * 100) / 100,
    etcd: versionOf("etcd"),
    otherEtcd: otherEtcd === null ? null : versionOf(otherEtcd),
    h2load: versionOf("h2load"),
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
