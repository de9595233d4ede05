/** Fills a state machine from a snapshot's file. */
import type { LogPosition } from "../../../core/types.js";
import type { StateMachine } from "../../api/state-machine.js";
import { perform, type Task } from "../../task.js";
import type { SnapshotChunk } from "../machine-host.js";
import type { SessionTable } from "../sessions/table.js";
import { SessionRestore } from "../sessions/table-codec.js";
import { guard } from "../user-code.js";
import type { SnapshotStore } from "./snapshot-store.js";

export interface Restored {
  readonly sessions: SessionTable;
  /** Passes the last chunk to the state machine, which completes its state. */
  readonly lastChunk: () => void;
}

/**
 * Feeds a durable snapshot to a state machine, one chunk per turn. Returns the restored sessions, and leaves the last chunk for
 * the caller to deliver.
 */
export function* restoreFrom(
  files: SnapshotStore,
  position: LogPosition,
  machine: StateMachine,
  inTurn: (body: () => void) => void,
): Task<Restored> {
  const sessions = new SessionRestore();
  let held = null as Uint8Array | null;
  const take = ({ part, bytes }: SnapshotChunk): void => {
    if (part === "sessions") return sessions.chunk(bytes);
    const before = held;
    held = bytes;
    if (before !== null) guard("restore", () => machine.restore(before, false));
  };
  guard("durable.beginRestore", () => machine.durable?.beginRestore());
  yield* perform((loaded) => files.load(position, take, inTurn, loaded));
  const last = held ?? new Uint8Array(0);
  return { sessions: sessions.finish(), lastChunk: () => guard("restore", () => machine.restore(last, true)) };
}
