/**
 * `npm run bench -- groups`: what Raft groups cost in which nothing happens. Three processes with a thousand groups each; the same with groups
 * that never rest, and with none at all, in one run.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { freePorts } from "@quorate/test-support";
import { BenchFailure } from "./failure.js";
import { ForkedNode } from "./forked-node.js";
import type { GroupsAnswer, GroupsQuestion } from "./groups/member.js";
import { runBench } from "./one-table.js";
import { cpuSecondsOf } from "./process-cpu.js";

const NAMES = ["a", "b", "c"] as const;
const READY_WITHIN_MS = 300_000;

interface Measured {
  readonly groups: number;
  readonly quiescent: number;
  /** Of one core, by all three. */
  readonly cpuShare: number;
  readonly memory: number;
}

type Member = ForkedNode<GroupsQuestion, GroupsAnswer>;

const MEMBER = new URL("./groups/member.js", import.meta.url);

async function measure(parent: string, groups: number, idleHeartbeatMs: number, seconds: number): Promise<Measured> {
  const directory = mkdtempSync(join(parent, "groups-"));
  const ports = await freePorts(NAMES.length);
  const cluster = NAMES.map((name, index) => ({ name, address: `127.0.0.1:${ports[index] ?? 0}` }));
  const members = NAMES.map((name): Member => new ForkedNode(name, MEMBER, ["--expose-gc"], ({ error }) => error));
  try {
    await Promise.all(
      members.map((member, index) => {
        const id = NAMES[index] ?? "a";
        return member.request({ open: { id, cluster, directory: join(directory, id), idleHeartbeatMs } });
      }),
    );
    const [first] = members;
    if (first !== undefined && groups > 0) await first.request({ make: groups });
    await ready(members, groups, idleHeartbeatMs > 0);
    const cpu = (): number => members.reduce((sum, { pid }) => sum + cpuSecondsOf(pid), 0);
    const before = cpu();
    const begun = performance.now();
    await pause(seconds * 1000);
    const cpuShare = (cpu() - before) / ((performance.now() - begun) / 1000);
    const statuses = await Promise.all(members.map((member) => member.request("look")));
    return {
      groups,
      quiescent: Math.min(...statuses.map(({ quiescent = 0 }) => quiescent)),
      cpuShare,
      memory: statuses.reduce((sum, { memory = 0 }) => sum + memory, 0) / statuses.length,
    };
  } finally {
    await Promise.all(members.map((member) => member.kill()));
    rmSync(directory, { recursive: true, force: true });
  }
}

/** All have all groups, and where they may rest, they do. */
async function ready(members: readonly Member[], groups: number, mayRest: boolean): Promise<void> {
  for (const begun = performance.now(); performance.now() - begun < READY_WITHIN_MS; await pause(500)) {
    const statuses = await Promise.all(members.map((member) => member.request("look")));
    if (statuses.every((status) => status.groups === groups && (!mayRest || status.quiescent === groups))) return;
  }
  throw new BenchFailure(`${groups} groups are not ready after ${READY_WITHIN_MS / 1000} s`);
}

await runBench({
  name: "groups",
  about: "What Raft groups cost in which nothing happens: CPU and memory of three processes that have them all.",
  numbers: {
    groups: { meaning: "groups in each process", standard: 1000, low: 1, high: 2000 },
    seconds: { meaning: "how long each measurement lasts", standard: 20, low: 1, high: 600 },
  },
  async measure({ groups, seconds }, { directory }) {
    const none = await measure(directory, 0, 60_000, seconds);
    const rest = await measure(directory, groups, 60_000, seconds);
    const awake = await measure(directory, groups, 0, seconds);
    const row = (what: string, { cpuShare, memory }: Measured): string => {
      const more = (memory - none.memory) / 1024 / groups;
      const each = ((cpuShare - none.cpuShare) * 1e6) / groups;
      const costs = what === "none" ? "| | |" : `| ${Math.max(0, each).toFixed(1)} µs/s | ${more.toFixed(0)} KiB |`;
      return `| ${what} | ${(cpuShare * 100).toFixed(1)} % | ${(memory / 2 ** 20).toFixed(0)} MiB ${costs}`;
    };
    return [
      "| groups per process | total CPU (100 % = one core) | memory per process | CPU per group | memory per group |",
      "| --- | --- | --- | --- | --- |",
      row("none", none),
      row(`${groups}, idle`, rest),
      row(`${groups}, idle, quiescence off`, awake),
    ];
  },
});
