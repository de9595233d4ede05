/** `quorate watch`. */
import type { Command } from "commander";
import { addConnection, type Connection, type ConnectionArgs, connectionOf } from "../calls/connection.js";
import { type RangeArgs, rangeOf } from "../kv/settings.js";
import { notes } from "../parsing/help-notes.js";
import { parseWhole } from "../parsing/values.js";

export interface WatchSettings extends Connection {
  readonly range: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array };
  /** The first revision to print, or 0 to print only new changes. */
  readonly startRevision: number;
  readonly json: boolean;
}

interface WatchArgs extends RangeArgs, ConnectionArgs {
  readonly rev: string;
  readonly json?: true;
}

const HELP = `
Prints three lines for each change: PUT or DELETE, the key, and the value (empty for a DELETE). With --json, prints one line for
each change. The watch resumes after a reconnect without missing a change. If the revisions that it needs have been compacted, it
prints an error and exits with 1.
`;

export function addWatch(program: Command, take: (settings: WatchSettings) => Promise<void>): void {
  const watch = program
    .command("watch")
    .description("Watch a key or a range of keys, and print each change.")
    .argument("<key>", "the key, or the start of a range")
    .argument("[end]", "the end of the range (exclusive)")
    .option("--prefix", "watch all keys that start with <key>")
    .option("--from-key", "watch all keys greater than or equal to <key>")
    .option("--rev <n>", "start at this revision; 0 watches only new changes", "0")
    .option("--json", "print one line of JSON for each change")
    .addHelpText("after", notes(HELP))
    .action((key: string, end: string | undefined, args: WatchArgs) =>
      take({
        ...connectionOf(args),
        range: rangeOf(key, end, args),
        startRevision: parseWhole("--rev", args.rev),
        json: args.json === true,
      }),
    );
  addConnection(watch);
}
