/** Six hosts back up their groups under load, and six new ones restore them. */
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { until } from "@quorate/test-support";
import { count } from "../markdown.js";
import { READY_WITHIN_MS, withCluster } from "./hosts.js";
import { ALL, settled } from "./placement.js";

const FEW_GROUPS = 47;
const SETTINGS = { machine: "versioned", placement: { replicas: 3 } } as const;
/** The load runs this long before the backup, so that its own memory does not count. */
const WARM_UP_MS = 10_000;

async function timed<Result>(work: Promise<Result>): Promise<[seconds: string, Result]> {
  const start = performance.now();
  const result = await work;
  return [`${((performance.now() - start) / 1000).toFixed(1)} s`, result];
}

async function rowOf(directory: string, groups: number, largeMiB: number, perSecond: number): Promise<string> {
  const backup = mkdtempSync(join(directory, "backup-"));
  try {
    const cells = await withCluster(directory, ALL, SETTINGS, async (members) => {
      const { a, b } = members;
      await settled(members, ALL.length);
      const names = Array.from({ length: groups }, (_, index) => `tenant-${index}`);
      await a.call("fill", names, 0);
      await a.call("fill", ["large"], largeMiB);
      await settled(members, ALL.length);
      await a.call("startRouting", perSecond, "ping");
      await pause(WARM_UP_MS);
      const longestDelay = async () => Math.max(...(await Promise.all(ALL.map((name) => members[name].call("longestDelay")))));
      await longestDelay();
      const [time, { bytes, extraBytes }] = await timed(b.call("backUp", backup));
      const { calls, failures, p99 } = await a.call("stopRouting");
      for (const message of new Set(failures)) process.stderr.write(`during the backup: ${message}\n`);
      await until(
        async () => (await Promise.all(ALL.map((name) => members[name].call("totals")))).every(({ events }) => events === 0),
        () => "the last events",
        READY_WITHIN_MS,
        250,
      );
      const [size, memory] = [bytes, extraBytes].map((each) => `${count(each / 2 ** 20)} MiB`);
      return [
        size,
        time,
        `${count(await longestDelay())} ms`,
        `${failures.length} of ${count(calls)}`,
        `${count(p99)} ms`,
        memory,
      ];
    });
    const [restoreTime] = await withCluster(directory, ALL, SETTINGS, async (members) => {
      await settled(members, ALL.length);
      return timed(members.a.call("restore", backup));
    });
    const title = `${count(groups)} small groups and one of ${count(largeMiB)} MiB`;
    return `| ${[title, ...cells, restoreTime].join(" | ")} |`;
  } finally {
    rmSync(backup, { recursive: true, force: true });
  }
}

export async function backupTable(directory: string, groups: number, largeMiB: number, perSecond: number): Promise<string[]> {
  return [
    `| Six hosts, ${count(perSecond)} routed writes per second | Size | Backup | Pause of handlers | Failed calls | p99 | Extra memory of the writing host | Restore |`,
    "|---|---|---|---|---|---|---|---|",
    await rowOf(directory, FEW_GROUPS, largeMiB, perSecond),
    await rowOf(directory, groups, largeMiB, perSecond),
  ];
}
