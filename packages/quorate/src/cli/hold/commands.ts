/** `quorate lock` and `quorate lead`. */
import type { Command } from "commander";
import { addConnection } from "../connection.js";
import { notes } from "../help-notes.js";
import { type HoldArgs, type HoldSettings, holdSettings } from "./settings.js";

const HELP = `
COMMAND finds its fencing token in QUORATE_TOKEN, which is greater than all earlier ones. Signals and standard input are passed to it, and its exit
code is passed on. The lock is held until COMMAND and all its descendants have exited. If the lock may be lost, they all get SIGTERM,
and SIGKILL a tenth of --ttl later.

  quorate lock backups -- ./backup.sh --full
  quorate lead reports -- node reports.js

Exits with 124 if others had the lock for longer than --timeout-ms, and with 125 if it was lost, or the cluster did not answer.
`;

export function addHold(program: Command, take: (settings: HoldSettings) => Promise<void>): void {
  const add = (kind: HoldSettings["kind"], description: string): Command =>
    addConnection(program.command(kind))
      .usage("[options] <name> -- <command...>")
      .description(description)
      .argument("<name>", "the name that all who exclude each other use")
      .argument("<command...>", "the program to run, and its arguments")
      .option("--ttl <seconds>", "how long others wait if this process dies", "10")
      .option("--no-wait-children", "release the lock when the command exits, even if processes that it started still run")
      .addHelpText("after", notes(HELP))
      .action((name: string, command: string[], args: HoldArgs) => take(holdSettings(kind, name, command, args)));
  add("lock", "Run a command while nobody else has the lock.").option(
    "--timeout-ms <n>",
    "how long to wait for the lock (default: as long as it takes)",
  );
  add("lead", "Run a command in one of several places. If it can't continue, it is stopped and runs elsewhere.");
}
