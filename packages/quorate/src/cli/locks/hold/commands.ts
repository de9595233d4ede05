/** `quorate lock` and `quorate lead`. */
import type { Command } from "commander";
import { addConnection } from "../../calls/connection.js";
import { notes } from "../../parsing/help-notes.js";
import { type HoldArgs, type HoldSettings, holdSettings } from "./settings.js";

const HELP = `
The command receives its fencing token in QUORATE_TOKEN. The token is greater than that of every earlier holder. Signals and
standard input are forwarded to the command, and quorate exits with the command's exit code. The lock is held until the command
and all its descendants have exited. If the lock may have been lost, they all receive SIGTERM, and then SIGKILL after a tenth of
--ttl.

  quorate lock backups -- ./backup.sh --full
  quorate lead reports -- node reports.js

Exits with 124 if the lock was not acquired with --try or within --timeout-ms, and with 125 if it was lost or the cluster did not
respond.
`;

export function addHold(program: Command, take: (settings: HoldSettings) => Promise<void>): void {
  const add = (kind: HoldSettings["kind"], description: string): Command =>
    addConnection(program.command(kind))
      .usage("[options] <name> -- <command...>")
      .description(description)
      .argument("<name>", "the name of the lock or election")
      .argument("<command...>", "the program to run and its arguments")
      .option("--ttl <seconds>", "the lease's time to live: how long others must wait if this process dies", "10")
      .option("--no-wait-children", "release the lock when the command exits, even if its child processes are still running")
      .addHelpText("after", notes(HELP))
      .action((name: string, command: string[], args: HoldArgs) => take(holdSettings(kind, name, command, args)));
  add("lock", "Run a command while holding a lock.")
    .option("--timeout-ms <n>", "how long to wait for the lock (default: no limit)")
    .option("--try", "do not wait: exit with 124 if the lock is held");
  add("lead", "Run a command on the elected leader. If leadership is lost, the command is stopped and the next leader runs it.");
}
