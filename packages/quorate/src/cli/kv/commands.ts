/** The commands for keys and values, with the names and options of etcdctl. */
import type { Command } from "commander";
import { addConnection, type ConnectionArgs, connectionOf } from "../connection.js";
import { notes } from "../help-notes.js";
import { parseWhole } from "../values.js";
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

interface SharedArgs extends ConnectionArgs {
  readonly timeoutMs: string;
  readonly json?: true;
}

type Take = (settings: KvSettings) => Promise<void>;

const TXN_HELP = `
The transaction is read from standard input. It has three parts, each followed by an empty line: comparisons, operations if all
comparisons hold, and operations otherwise:
  value("color") = "red"
  mod("color") > "7"

  put color green
  get --prefix co

  del color

Comparisons are of value, version, create and mod (revisions), with =, !=, < or >. Operations are get, put and del, with their options.
`;

const OUTPUT_HELP = `
Prints keys and values as they are, a line for each; with --json what is not UTF-8 is {"base64": "…"}. See docs/reference/command-line.md.
`;

/** Defines the commands that an operation in a transaction may use. Calls `take` with the parsed operation. */
export function addOperations(
  program: Command,
  take: (operation: KvOperation, args: SharedArgs) => void | Promise<void>,
): readonly Command[] {
  const get = program
    .command("get")
    .description("Print a key and its value, or a range of keys.")
    .argument("<key>", "the key, or the first of a range")
    .argument("[end]", "where the range ends; this key is not in it")
    .option("--prefix", "every key that begins with <key>")
    .option("--from-key", "every key from <key> on")
    .option("--rev <n>", "as it was at this revision; 0: now", "0")
    .option("--limit <n>", "print no more than so many; 0: all", "0")
    .option("--keys-only", "print no values")
    .option("--count-only", "print how many there are")
    .option("--print-value-only", "print only keys")
    .option("--sort-by <field>", "KEY, VERSION, CREATE, MODIFY or VALUE")
    .option("--order <order>", "ASCEND or DESCEND")
    .option("--consistency <l|s>", "l: linearizable; s: this node's data, which may be old", "l")
    .action((key: string, end: string | undefined, args: GetArgs & SharedArgs) => take(getOperation(key, end, args), args));
  const put = program
    .command("put")
    .description("Write a key.")
    .argument("<key>")
    .argument("[value]", "the value; if missing or -, it is read from standard input; after -- it may begin with a dash")
    .option("--prev-kv", "print the previous value")
    .action((key: string, value: string | undefined, args: PutArgs & SharedArgs) => take(putOperation(key, value, args), args));
  const del = program
    .command("del")
    .description("Delete a key, or a range of keys, and print how many.")
    .argument("<key>", "the key, or the first of a range")
    .argument("[end]", "where the range ends; this key is not in it")
    .option("--prefix", "every key that begins with <key>")
    .option("--from-key", "every key from <key> on")
    .option("--prev-kv", "print the previous values")
    .action((key: string, end: string | undefined, args: DelArgs & SharedArgs) => take(delOperation(key, end, args), args));
  return [get, put, del];
}

export function addKv(program: Command, take: Take): void {
  const ask = (command: KvCommand, args: SharedArgs): Promise<void> =>
    take({
      ...connectionOf(args),
      timeoutMs: parseWhole("--timeout-ms", args.timeoutMs, 1, 3_600_000),
      json: args.json === true,
      command,
    });
  const operations = addOperations(program, ask);
  for (const operation of operations) operation.addHelpText("after", notes(OUTPUT_HELP));
  const txn = program
    .command("txn")
    .description("Compare and change several keys at once.")
    .option("-i, --interactive", "prompt for each part, as at a terminal")
    .addHelpText("after", notes(TXN_HELP))
    .action((args: SharedArgs & { readonly interactive?: true }) =>
      ask({ kind: "txn", interactive: args.interactive === true }, args),
    );
  const compact = program
    .command("compact")
    .alias("compaction")
    .description("Remove the history of keys before a revision.")
    .argument("<revision>")
    .option("--physical", "wait until the memory is free")
    .action((revision: string, args: SharedArgs & { readonly physical?: true }) => {
      const request = { revision: parseWhole("the revision", revision), physical: args.physical === true };
      return ask({ kind: "compact", request }, args);
    });
  const alarm = program.command("alarm").description("Show the alarms of a cluster, or end them.").helpCommand(false);
  const list = alarm
    .command("list")
    .description("Print the active alarms.")
    .action((args: SharedArgs) => ask({ kind: "alarm", action: "list" }, args));
  const disarm = alarm
    .command("disarm")
    .description("End all alarms. An alarm whose cause is still there comes back.")
    .action((args: SharedArgs) => ask({ kind: "alarm", action: "disarm" }, args));
  for (const command of [...operations, txn, compact, list, disarm]) {
    addConnection(command)
      .option("--timeout-ms <n>", "how long to wait for an answer", "5000")
      .option("--json", "print one line of JSON");
  }
}
