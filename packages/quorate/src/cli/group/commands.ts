/** Defines `quorate group list` and `quorate group show`. */
import type { Command } from "commander";
import { addDataOption, checkDirectory } from "../calls/connection.js";
import { usage } from "../failure.js";
import { parseWhole } from "../parsing/values.js";

export interface GroupSettings {
  readonly directory: string;
  readonly view: "list" | "stuck" | "show";
  /** The group to show, or the prefix of the names to list. */
  readonly name: string;
  readonly timeoutMs: number;
  readonly json: boolean;
}

interface GroupArgs {
  readonly data?: string;
  readonly timeoutMs: string;
  readonly json?: true;
  readonly stuck?: true;
}

export function addGroupViews(group: Command, take: (settings: GroupSettings) => Promise<void>): void {
  const sub = (syntax: string, description: string): Command =>
    addDataOption(group.command(syntax).description(description))
      .option("--timeout-ms <n>", "the timeout for each request", "5000")
      .option("--json", "print one line of JSON");
  const act = (view: GroupSettings["view"], name: string, { data, timeoutMs, json }: GroupArgs): Promise<void> => {
    if (data === undefined) throw usage("--data is missing: specify the data directory of any running host");
    return take({
      directory: checkDirectory(data),
      view,
      name,
      timeoutMs: parseWhole("--timeout-ms", timeoutMs, 1, 600_000),
      json: json === true,
    });
  };
  sub("list [prefix]", "List the cluster's groups, shards and objects, with their voters. An object's name is KIND/NAME.")
    .option("--stuck", "list only those whose oldest event or due timer keeps failing, with the last error")
    .action((prefix: string | undefined, args: GroupArgs) => act(args.stuck === true ? "stuck" : "list", prefix ?? "", args));
  sub(
    "show <name>",
    "Show a group or an object: its voters, up to 64 KiB of its state, its first 20 timers and events, and why they fail.",
  ).action((name: string, args: GroupArgs) => act("show", name, args));
}
