/**
 * Refuses to replay a classic machine's log with commands that have been edited, which would silently change acknowledged results.
 *
 * The log does not say which code has written it. But if it reaches back to an older snapshot, or to its beginning, unchanged commands
 * must lead from there to the newest snapshot.
 */
import type { SnapshotMetadata } from "../../../core/output.js";
import { executorOf } from "../../api/executor.js";
import type { StateMachine } from "../../api/state-machine.js";
import type { RecoveredGroup } from "../../log/group-log.js";
import { perform, type Task } from "../../task.js";
import { MachineRunner } from "../machine/machine-runner.js";
import { notExecuted } from "../outcomes.js";
import { restoreFrom } from "./restore.js";
import type { SnapshotStore } from "./snapshot-store.js";

const ENTRIES_PER_TURN = 256;

export interface StoredHistory {
  readonly files: SnapshotStore;
  readonly snapshot: SnapshotMetadata;
  readonly recovered: RecoveredGroup;
  readonly newMachine: () => StateMachine;
  readonly inTurn: (body: () => void) => void;
}

/** `machine` has been restored from the newest snapshot. */
export function* checkReplay(machine: StateMachine, history: StoredHistory): Task<void> {
  const executor = executorOf(machine);
  if (executor?.hasStateOf === undefined || executor.status().stateVersion > 0) return;
  const { start, entries } = history.recovered;
  const { lastIncludedIndex: end, lastIncludedTerm } = history.snapshot;
  const mustReplay = entries.some(({ index, type }) => index > end && (type === "command" || type === "session"));
  if (!mustReplay || entries[end - start.index - 1]?.term !== lastIncludedTerm) return;
  let replayed: StateMachine | null;
  try {
    replayed = yield* replayUpTo(end, history);
  } catch {
    // A damaged older snapshot, or a command that is no longer needed, says nothing about the entries that are.
    return;
  }
  if (replayed === null || executor.hasStateOf(replayed)) return;
  throw notExecuted(
    "dataDirectory",
    `the log of this classic machine no longer leads to its snapshot at index ${end}, so its commands or initial have changed, and would change the results of later entries: restore the original code, and add only version: 1. If the commands are not deterministic, convert the cluster on release 0.13.0`,
  );
}

/** Returns null if the log does not reach back far enough. */
function* replayUpTo(end: number, { files, recovered, newMachine, inTurn }: StoredHistory): Task<StateMachine | null> {
  const { start, entries } = recovered;
  const older = files.positions.findLast(({ index }) => index >= start.index && index < end);
  if (older === undefined && start.index > 0) return null;
  const machine = newMachine();
  const restored = older === undefined ? undefined : yield* restoreFrom(files, older, machine, inTurn);
  restored?.lastChunk();
  const runner = new MachineRunner(machine, restored?.sessions);
  for (let index = older?.index ?? 0; index < end; index += ENTRIES_PER_TURN) {
    runner.apply(entries.slice(index - start.index, Math.min(index + ENTRIES_PER_TURN, end) - start.index), () => undefined);
    while (runner.isBusy) runner.applyNext();
    yield* perform((done) => inTurn(() => done(null)));
  }
  return machine;
}
