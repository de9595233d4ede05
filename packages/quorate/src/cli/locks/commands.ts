/** `quorate locks` and `quorate unlock`. */
import { type Command, Option } from "commander";
import { LOCK_KINDS, type LockStatus } from "../../protocol/recipes/layout.js";
import { addConnection, type Connection, type ConnectionArgs, connectionOf } from "../calls/connection.js";
import { notes } from "../parsing/help-notes.js";
import { parseWhole } from "../parsing/values.js";

export interface LocksSettings extends Connection {
  /** With `evict`, the whole name. */
  readonly prefix: string;
  readonly json: boolean;
  /** The holder that `unlock` evicts. */
  readonly evict?: { readonly token: number; readonly kind?: LockStatus["kind"] | undefined };
}

interface LocksArgs extends ConnectionArgs {
  readonly json?: true;
}

const HELP = `
Lists locks, elections, semaphores, and the runs of once and schedule that are in progress. The holder of an election's lock is
its leader. Waiters appear in the order in which they will be served. Without a prefix, the command reads the name of every key.
`;

const UNLOCK_HELP = `
Takes the name and the token from quorate locks. If that holder is gone, the command changes nothing and exits with 1. It never
deletes data, waiters or a later holder.
`;

export function addLocks(program: Command, take: (settings: LocksSettings) => Promise<void>): void {
  const locks = program
    .command("locks")
    .description("List the holders and waiters of locks and elections.")
    .argument("[prefix]", "list only the names that start with this text")
    .option("--json", "print JSON")
    .addHelpText("after", notes(HELP))
    .action((prefix: string | undefined, args: LocksArgs) =>
      take({ ...connectionOf(args), prefix: prefix ?? "", json: args.json === true }),
    );
  addConnection(locks);
  const unlock = program
    .command("unlock")
    .description("Evict one holder of a lock, an election or a semaphore.")
    .argument("<name>", "the name of the lock")
    .requiredOption("--token <token>", "the holder's fencing token, as quorate locks shows it")
    .addOption(new Option("--kind <kind>", "needed only if several kinds have this name and token").choices(LOCK_KINDS))
    .option("--json", "print JSON")
    .addHelpText("after", notes(UNLOCK_HELP))
    .action((name: string, args: LocksArgs & { readonly token: string; readonly kind?: LockStatus["kind"] }) => {
      const evict = { token: parseWhole("--token", args.token, 1), kind: args.kind };
      return take({ ...connectionOf(args), prefix: name, json: args.json === true, evict });
    });
  addConnection(unlock);
}
