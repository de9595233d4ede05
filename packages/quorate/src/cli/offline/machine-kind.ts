/** Tells the key-value store's data from that of a program's own state machine, which uses the same file formats. */
import { sampleData } from "@quorate/raft/internal/node";
import { isStoreSnapshot } from "../../store/index.js";
import { CommandFailure } from "../failure.js";
import { storeCommandText } from "./entry-text.js";

/**
 * Whether a backup or data directory belongs to a custom state machine. Data without a snapshot or a command counts as the store's.
 * The majority of the commands decides, because the store's log may contain some that this version cannot read.
 */
export async function holdsCustomMachine(path: string): Promise<boolean> {
  const { chunk, commands } = await sampleData(path);
  if (chunk !== null) return !isStoreSnapshot(chunk);
  return 2 * commands.filter((command) => storeCommandText(command) === null).length > commands.length;
}

/** The error for an operation that only the store supports. `consequence` says what follows for the user. */
export function notTheStore(path: string, consequence: string): CommandFailure {
  return new CommandFailure(`${path} holds the data of a custom state machine, not of the key-value store: ${consequence}`);
}
