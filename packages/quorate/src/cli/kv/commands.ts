/** The commands for keys and values, with the names and options of etcdctl. */
import type { Command } from "commander";
import { addCallOptions, type CallArgs, callSettings } from "../calls/connection.js";
import { notes } from "../parsing/help-notes.js";
import { parseWhole } from "../parsing/values.js";
import {
  type DelArgs,
  delOperation,
  type GetArgs,
  getOperation,
  type KvCommand,
  type KvOperation,
  type KvSettings,
  type PutArgs,
  putOperation,
} from "./settings.js";

type Take = (settings: KvSettings) => Promise<void>;

const TXN_HELP = `
The transaction is read from standard input. It has three parts, each followed by an empty line: the comparisons, the operations
to run if all comparisons succeed, and the operations to run otherwise:

  value("color") = "red"
  mod("color") > "7"

  put color green
  get --prefix co

  del color

A comparison tests value, version, create (the creation revision) or mod (the modification revision) with =, !=, < or >. An
operation is get, put or del, with that command's options.
`;

const OUTPUT_HELP = `
Prints raw keys and values, each on its own line. With --json, data that is not valid UTF-8 is printed as {"base64": "…"}. See
docs/reference/command-line.md.
`;

/** Defines the commands that an operation in a transaction may use. Calls `take` with the parsed operation. */
export function addOperations(
  program: Command,
  take: (operation: KvOperation, args: CallArgs) => void | Promise<void>,
): readonly Command[] {
  const get = program
    .command("get")
    .description("Get a key or a range of keys.")
    .argument("<key>", "the key, or the start of a range")
    .argument("[end]", "the end of the range (exclusive)")
    .option("--prefix", "get all keys that start with <key>")
    .option("--from-key", "get all keys greater than or equal to <key>")
    .option("--rev <n>", "read at this revision; 0 reads the latest", "0")
    .option("--limit <n>", "the maximum number of keys; 0 means no limit", "0")
    .option("--keys-only", "print only the keys")
    .option("--count-only", "print only the number of keys")
    .option("--print-value-only", "print only the values")
    .option("--sort-by <field>", "sort by KEY, VERSION, CREATE, MODIFY or VALUE")
    .option("--order <order>", "the sort order: ASCEND or DESCEND")
    .option("--consistency <l|s>", "l for a linearizable read, or s for a serializable read, which may be stale", "l")
    .action((key: string, end: string | undefined, args: GetArgs & CallArgs) => take(getOperation(key, end, args), args));
  const put = program
    .command("put")
    .description("Set the value of a key.")
    .argument("<key>")
    .argument("[value]", "the value, read from standard input if omitted or -; put -- before a value that starts with a dash")
    .option("--prev-kv", "print the previous key and value")
    .action((key: string, value: string | undefined, args: PutArgs & CallArgs) => take(putOperation(key, value, args), args));
  const del = program
    .command("del")
    .description("Delete a key or a range of keys, and print the number deleted.")
    .argument("<key>", "the key, or the start of a range")
    .argument("[end]", "the end of the range (exclusive)")
    .option("--prefix", "delete all keys that start with <key>")
    .option("--from-key", "delete all keys greater than or equal to <key>")
    .option("--prev-kv", "print the deleted keys and values")
    .action((key: string, end: string | undefined, args: DelArgs & CallArgs) => take(delOperation(key, end, args), args));
  return [get, put, del];
}

export function addKv(program: Command, take: Take): void {
  const ask = (command: KvCommand, args: CallArgs): Promise<void> => take({ ...callSettings(args), command });
  const operations = addOperations(program, ask);
  for (const operation of operations) operation.addHelpText("after", notes(OUTPUT_HELP));
  const txn = program
    .command("txn")
    .description("Run a transaction: compare keys, then read or write them atomically.")
    .option("-i, --interactive", "prompt for each part, even if standard input is not a terminal")
    .addHelpText("after", notes(TXN_HELP))
    .action((args: CallArgs & { readonly interactive?: true }) =>
      ask({ kind: "txn", interactive: args.interactive === true }, args),
    );
  const compact = program
    .command("compact")
    .alias("compaction")
    .description("Discard the history before a revision.")
    .argument("<revision>")
    .option("--physical", "wait until the memory has been reclaimed")
    .action((revision: string, args: CallArgs & { readonly physical?: true }) => {
      const request = { revision: parseWhole("the revision", revision), physical: args.physical === true };
      return ask({ kind: "compact", request }, args);
    });
  const alarm = program.command("alarm").description("List or disarm the cluster's alarms.").helpCommand(false);
  const list = alarm
    .command("list")
    .description("List the active alarms.")
    .action((args: CallArgs) => ask({ kind: "alarm", action: "list" }, args));
  const disarm = alarm
    .command("disarm")
    .description("Disarm all alarms. An alarm is raised again if its cause persists.")
    .action((args: CallArgs) => ask({ kind: "alarm", action: "disarm" }, args));
  for (const command of [...operations, txn, compact, list, disarm]) addCallOptions(command);
}
