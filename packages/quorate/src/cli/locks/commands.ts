/** `quorate locks`. */
import type { Command } from "commander";
import { addConnection, type Connection, type ConnectionArgs, connectionOf } from "../connection.js";
import { notes } from "../help-notes.js";

export interface LocksSettings extends Connection {
  readonly prefix: string;
  readonly json: boolean;
}

const HELP = `
Lists locks, elections, semaphores, and the runs of once and schedule that are in progress. The holder of an election's lock is
its leader. Waiters appear in the order in which they will be served. Without a prefix, the command reads the name of every key.
`;

export function addLocks(program: Command, take: (settings: LocksSettings) => Promise<void>): void {
  const locks = program
    .command("locks")
    .description("List the holders and waiters of locks and elections.")
    .argument("[prefix]", "list only the names that start with this text")
    .option("--json", "print JSON")
    .addHelpText("after", notes(HELP))
    .action((prefix: string | undefined, args: ConnectionArgs & { readonly json?: true }) =>
      take({ ...connectionOf(args), prefix: prefix ?? "", json: args.json === true }),
    );
  addConnection(locks);
}
