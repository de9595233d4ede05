/**
 * Changes the application state on its way into a new cluster. The result is stored as a snapshot rather than as a command: every
 * member then receives the same bytes, and a version that does not know the change cannot skip it.
 */
import { EMPTY_BYTES } from "../../core/types.js";
import { type Executor, executorOf } from "../api/executor.js";
import { checkFactory, createMachine } from "../api/machine-factory.js";
import { Refusal } from "../api/refusal.js";
import type { StateMachine } from "../api/state-machine.js";
import { MachineRunner } from "../group/machine/machine-runner.js";
import { guard, StateMachineFailure } from "../group/machine/user-code.js";
import { SessionRestore } from "../group/session-table/table-codec.js";
import { BodyReader } from "../group/snapshots/snapshot-body.js";
import type { Task } from "../task.js";
import type { SourceState } from "./fresh-directory.js";

/** A change that `restoreDirectory` or `recoverDirectory` makes to the state before the new cluster starts from it. */
export interface StateRewrite<Machine extends StateMachine = StateMachine> {
  /** Creates an empty in-memory state machine, into which the snapshot and the log are replayed. */
  readonly stateMachine: () => Machine;
  /** Modifies the replayed state, such as `machine.state`, synchronously. If it throws, nothing is written. */
  change(machine: Machine): void;
}

/** The executor of a versioned machine, whose state is otherwise read-only. */
export interface Rewritable {
  /** Makes the state readable at its current version, as `holdAtVersion` would. */
  holdMigrations(): void;
  /** Calls `change` while the state is writable, and keeps the result. */
  rewrite(change: () => unknown): void;
}

/** Bounds the memory for the results of commands, which are discarded. */
const ENTRIES_PER_BATCH = 1024;

/** Replays `state` and applies the change. Writes nothing. */
export function* rewritten(state: SourceState, rewrite: StateRewrite | undefined): Task<SourceState> {
  if (rewrite === undefined) return state;
  const { machine, host } = yield* replayed(state, rewrite.stateMachine);
  refuseMissingStep(executorOf(machine));
  const executor = executorOf(machine) as Partial<Rewritable> | undefined;
  if (executor?.rewrite === undefined) rewrite.change(machine);
  else executor.rewrite(() => rewrite.change(machine));
  return { ...state, replacement: host.freeze() };
}

/** No node with this code could serve the new directory. Other key paths are left to the node, because `change` may supply them. */
function refuseMissingStep(executor: Executor | null | undefined): void {
  if (executor?.isUnfit === true && Math.max(1, executor.status().stateVersion) < (executor.oldestVersion ?? 1))
    throw new Refusal(`stateMachine cannot run on this data, because ${executor.refusal}. Nothing was changed`);
}

/** Replays `state` into a new in-memory state machine. */
export function* replayed<Machine extends StateMachine>(
  state: SourceState,
  stateMachine: () => Machine,
): Task<{ readonly machine: Machine; readonly host: MachineRunner<StateMachine> }> {
  checkFactory(stateMachine);
  const machine = createMachine(stateMachine);
  if (machine.durable !== undefined)
    throw new Refusal("stateMachine returned a machine with durable storage: only an in-memory state machine can be rewritten");
  try {
    const host = yield* replay(state, machine);
    // Offline code is written for the stored version, whichever definition loads it.
    (executorOf(machine) as Partial<Rewritable> | undefined)?.holdMigrations?.();
    return { machine, host };
  } catch (error) {
    if (error instanceof StateMachineFailure) throw new Refusal(`the data cannot be replayed: ${error.message}`);
    throw error;
  }
}

function* replay({ snapshot, entries }: SourceState, machine: StateMachine): Task<MachineRunner<StateMachine>> {
  const sessions = new SessionRestore();
  if (snapshot !== null) {
    const reader = new BodyReader();
    // Each chunk is held back until the next one arrives, because `restore` must be told which chunk is the last.
    let held = null as Uint8Array | null;
    yield* snapshot.body(function* (input) {
      for (const { part, bytes } of reader.push(input)) {
        if (part === "sessions") {
          sessions.chunk(bytes);
          continue;
        }
        const previous = held;
        held = bytes;
        if (previous !== null) guard("restore", () => machine.restore(previous, false));
      }
    });
    reader.finish();
    guard("restore", () => machine.restore(held ?? EMPTY_BYTES, true));
  }
  const host = new MachineRunner(machine, sessions.finish());
  for (let start = 0; start < entries.length; start += ENTRIES_PER_BATCH) {
    host.apply(entries.slice(start, start + ENTRIES_PER_BATCH), () => undefined);
    while (host.isBusy) host.applyNext();
  }
  return host;
}
