/** Defines `quorate group list` and `quorate group show`. */
import type { Command } from "commander";
import { addDataOption, checkDirectory } from "../calls/connection.js";
import { usage } from "../failure.js";
import { parseWhole } from "../parsing/values.js";

export interface GroupSettings {
  readonly directory: string;
  /** The group to show, or null to list them all. */
  readonly name: string | null;
  readonly timeoutMs: number;
  readonly json: boolean;
}

interface GroupArgs {
  readonly data?: string;
  readonly timeoutMs: string;
  readonly json?: true;
}

export function addGroupViews(group: Command, take: (settings: GroupSettings) => Promise<void>): void {
  const sub = (syntax: string, description: string): Command =>
    addDataOption(group.command(syntax).description(description))
      .option("--timeout-ms <n>", "the timeout for the whole command", "5000")
      .option("--json", "print one line of JSON");
  const act = (name: string | null, { data, timeoutMs, json }: GroupArgs): Promise<void> => {
    if (data === undefined) throw usage("--data is missing: specify the data directory of any running host");
    return take({
      directory: checkDirectory(data),
      name,
      timeoutMs: parseWhole("--timeout-ms", timeoutMs, 1, 600_000),
      json: json === true,
    });
  };
  sub("list", "List all groups and objects of the cluster, with their voters.").action((args: GroupArgs) => act(null, args));
  sub(
    "show <name>",
    "Show a group's voters, up to 64 KiB of its state, and its first 20 timers and events. An object's name is KIND/NAME.",
  ).action((name: string, args: GroupArgs) => act(name, args));
}
