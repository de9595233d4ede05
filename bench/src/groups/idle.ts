/** The CPU time and memory of groups in which nothing happens, compared with groups that never quiesce, and with none. */
import { setTimeout as pause } from "node:timers/promises";
import { count } from "../markdown.js";
import { cpuSecondsOf } from "../process-cpu.js";
import { withHosts } from "./hosts.js";

function measure(directory: string, groups: number, idleHeartbeatMs: number, seconds: number) {
  return withHosts(directory, { groups, machine: "versioned", idleHeartbeatMs }, async (hosts) => {
    const members = Object.values(hosts);
    // The runtime keeps compiling and collecting for a while.
    await pause((seconds * 1000) / 4);
    const cpu = (): number => members.reduce((sum, { pid }) => sum + cpuSecondsOf(pid), 0);
    const before = cpu();
    await pause(seconds * 1000);
    const cpuShare = (cpu() - before) / seconds;
    const memories = await Promise.all(members.map((member) => member.call("memory")));
    return { cpuShare, memory: memories.reduce((sum, memory) => sum + memory) / members.length };
  });
}

export async function idleTable(directory: string, groups: number, seconds: number): Promise<string[]> {
  const lines = ["| Idle groups | CPU of all hosts (100% is one core) | Memory per host |", "|---|---|---|"];
  for (const [title, size, idleHeartbeatMs] of [
    ["None", 0, 60_000],
    [count(groups), groups, 60_000],
    [`${count(groups)}, without quiescence`, groups, 0],
  ] as const) {
    const { cpuShare, memory } = await measure(directory, size, idleHeartbeatMs, seconds);
    lines.push(`| ${title} | ${(cpuShare * 100).toFixed(1)}% | ${count(memory / 2 ** 20)} MiB |`);
  }
  return lines;
}
