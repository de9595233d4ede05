/** The two flags for the option `autoCompaction`, named as in etcd. */
import { invalidValue } from "@quorate/raft/internal";
import type { Command } from "commander";
import { parseDuration } from "../../server/options/duration.js";
import type { ServerOptions } from "../../server/options/table.js";
import { parseWhole } from "../parsing/values.js";

export interface CompactionArgs {
  readonly autoCompactionMode?: string | undefined;
  readonly autoCompactionRetention?: string | undefined;
}

export type CompactionSettings = Pick<ServerOptions, "autoCompaction">;

const HOUR_MS = 3_600_000;

export function addCompactionFlags(command: Command): void {
  command
    .option(
      "--auto-compaction-mode <mode>",
      "retain history by age (periodic) or by number of revisions (revision) (default: periodic)",
    )
    .option(
      "--auto-compaction-retention <n>",
      "how much history to retain: hours, a duration such as 30m, or a number of revisions; less is retained when space runs low; 0 disables automatic compaction (default: 1h)",
    );
}

export function compactionSettings(args: CompactionArgs): CompactionSettings {
  const { autoCompactionMode: mode = "periodic", autoCompactionRetention: retention } = args;
  if (mode !== "periodic" && mode !== "revision")
    throw invalidValue("--auto-compaction-mode", mode, "it must be periodic or revision");
  if (retention === undefined) {
    if (mode === "periodic") return {};
    throw invalidValue("--auto-compaction-mode", mode, "set --auto-compaction-retention to the number of revisions to retain");
  }
  if (mode === "revision") {
    const revisions = parseWhole("--auto-compaction-retention", retention);
    return { autoCompaction: revisions === 0 ? null : { mode, revisions } };
  }
  const periodMs = parsePeriod(retention);
  return { autoCompaction: periodMs === 0 ? null : { mode, periodMs } };
}

/** A number of hours, or a duration as in Go: 30m, 1h30m, 1.5h. */
function parsePeriod(text: string): number {
  if (/^\d{1,6}$/.test(text)) return Number(text) * HOUR_MS;
  const periodMs = parseDuration(text);
  if (periodMs === null || (periodMs > 0 && periodMs < 1000) || periodMs > 1e6 * HOUR_MS)
    throw invalidValue(
      "--auto-compaction-retention",
      text,
      `it must be a number of hours, or a duration of at least one second such as 30m or 1h30m; 0 keeps all history`,
    );
  return periodMs;
}
