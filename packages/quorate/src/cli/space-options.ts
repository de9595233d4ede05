/** The quota and compaction options. The `--auto-compaction-…` flags have the same names as in etcd. */
import { parseDuration } from "./duration.js";
import { usage } from "./failure.js";
import { parseWhole, shown } from "./values.js";

export interface SpaceArgs {
  readonly quotaBytes?: string;
  readonly autoCompactionMode?: string;
  readonly autoCompactionRetention?: string;
}

/** An absent field selects the server's default. */
export interface SpaceSettings {
  readonly quotaBytes?: number;
  /** Null disables automatic compaction. */
  readonly autoCompaction?:
    | { readonly mode: "periodic"; readonly periodMs: number }
    | { readonly mode: "revision"; readonly revisions: number }
    | null;
}

const HOUR_MS = 3_600_000;

export function spaceSettings({ quotaBytes, autoCompactionMode, autoCompactionRetention }: SpaceArgs): SpaceSettings {
  return {
    ...(quotaBytes !== undefined && { quotaBytes: parseWhole("--quota-bytes", quotaBytes, 1) }),
    ...compaction(autoCompactionMode, autoCompactionRetention),
  };
}

function compaction(mode = "periodic", retention: string | undefined): Pick<SpaceSettings, "autoCompaction"> {
  if (mode !== "periodic" && mode !== "revision")
    throw usage(`--auto-compaction-mode is ${shown(mode)}: it must be periodic or revision`);
  if (retention === undefined) {
    if (mode === "periodic") return {};
    throw usage("--auto-compaction-mode is revision: set --auto-compaction-retention to the number of revisions to retain");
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
    throw usage(
      `--auto-compaction-retention is ${shown(text)}: it must be a number of hours, or a duration of at least one second such as 30m or 1h30m; 0 keeps all history`,
    );
  return periodMs;
}

/** The options as they were given, for the command line of a node. */
export function spaceArguments({ quotaBytes, autoCompactionMode, autoCompactionRetention }: SpaceArgs): readonly string[] {
  const given = [
    ["--quota-bytes", quotaBytes],
    ["--auto-compaction-mode", autoCompactionMode],
    ["--auto-compaction-retention", autoCompactionRetention],
  ] as const;
  return given.flatMap(([option, value]) => (value === undefined ? [] : [option, value]));
}
