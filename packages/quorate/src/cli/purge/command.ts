/** Defines `quorate purge`. */
import type { Command } from "commander";
import { addDataOption, checkDirectory } from "../calls/connection.js";
import { usage } from "../failure.js";
import { parseWhole } from "../parsing/values.js";

const MAX_TIMEOUT_MS = 86_400_000;

export interface PurgeSettings {
  readonly directory: string;
  readonly timeoutMs: number;
  readonly json: boolean;
}

interface PurgeArgs {
  readonly data?: string;
  readonly timeoutMs?: string;
  readonly json?: true;
}

export function addPurge(program: Command, act: (settings: PurgeSettings) => Promise<void>): void {
  addDataOption(program.command("purge"))
    .description(
      "Remove deleted and overwritten data from the disks of all members now. Exits with 1 if a member, a replica or a file was out of reach.",
    )
    .option("--timeout-ms <n>", "stop waiting after this time, while the members continue (default: one day)")
    .option("--json", "print the result as one line of JSON")
    .action(({ data, timeoutMs, json }: PurgeArgs) => {
      if (data === undefined) throw usage("--data is missing: specify the data directory of any running member");
      return act({
        directory: checkDirectory(data),
        timeoutMs: timeoutMs === undefined ? MAX_TIMEOUT_MS : parseWhole("--timeout-ms", timeoutMs, 1, MAX_TIMEOUT_MS),
        json: json === true,
      });
    });
}
