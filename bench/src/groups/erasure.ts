/** Six hosts with many small groups and a large one purge their disks under load, and then stay idle for several periods. */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { count } from "../markdown.js";
import { withCluster } from "./hosts.js";
import { ALL, BASELINE_MS, calm, settled, underLoad } from "./placement.js";

/** A day takes too long, so the hosts are restarted with this period before they stay idle. */
const PERIOD_MS = 8000;
const IDLE_PERIODS = 2;

/** The size of the files that were modified since this time. */
function bytesChanged(directory: string, since: number): number {
  return readdirSync(directory, { recursive: true, encoding: "utf8" })
    .flatMap((path) => statSync(join(directory, path), { throwIfNoEntry: false }) ?? [])
    .reduce((sum, stats) => sum + (stats.isFile() && stats.mtimeMs >= since ? stats.size : 0), 0);
}

export function erasureTables(directory: string, groups: number, largeMiB: number, perSecond: number): Promise<string[]> {
  return withCluster(directory, ALL, { machine: "versioned", placement: { replicas: 3 } }, async (members, start) => {
    await settled(members, ALL.length);
    await members.a.call(
      "fill",
      Array.from({ length: groups }, (_, index) => `tenant-${index}`),
      0,
    );
    await members.a.call("fill", ["large"], largeMiB);
    await settled(members, ALL.length);
    const purge = async (): Promise<void> => {
      const { outOfReach } = await members.a.call("purge");
      if (outOfReach.length > 0) throw new Error(`the purge was incomplete: ${JSON.stringify(outOfReach)}`);
    };
    const phases = [
      await underLoad(members, perSecond, "Without a purge", () => pause(BASELINE_MS)),
      await underLoad(members, perSecond, "A purge after every group was written", purge),
      await underLoad(members, perSecond, "A second purge, at once", purge),
    ];

    await Promise.all(ALL.map((name) => members[name].call("close").then(() => members[name].kill())));
    await Promise.all(ALL.map((name) => start(name, { purgePeriodMs: PERIOD_MS })));
    await settled(members, ALL.length);
    await calm(members);
    // Every election has added an entry, and the automatic purge of those entries can take longer than such a short period.
    await purge();
    const idleSince = Date.now();
    await pause(IDLE_PERIODS * PERIOD_MS);
    return [
      `| ${count(groups)} small groups and one of ${count(largeMiB)} MiB on six hosts, ${count(perSecond)} routed writes per second | Time | Failed calls | Median / p99 |`,
      "|---|---|---|---|",
      ...phases,
      "",
      `While idle for ${IDLE_PERIODS} periods of ${count(PERIOD_MS / 1000)} s, the hosts wrote ${count(bytesChanged(directory, idleSince))} bytes.`,
    ];
  });
}
