/** Takes a group from its stored data to the callback of `open`, which lifecycle.ts holds meanwhile. */
import { InvariantViolation } from "../../core/invariants.js";
import type { Raft } from "../../core/raft.js";
import type { Executor } from "../api/executor.js";
import { asOpeningError } from "../api/given-options.js";
import { DAY_MS } from "../api/node-call-options.js";
import type { StateMachine } from "../api/state-machine.js";
import { GROUP } from "../log/group-log.js";
import { REMEDY } from "../log/remedy.js";
import { asError, perform, runTask, type Task } from "../task.js";
import type { ProcessServices } from "./context.js";
import type { Lifecycle } from "./lifecycle.js";
import { notExecuted } from "./outcomes.js";
import { type RequestTarget, submitRead } from "./requests.js";
import { closeDirectory, type DirectoryUser } from "./shutdown.js";
import { canLeadAlone, type StartedGroup } from "./start-group.js";
import type { LoadedState, StateLoader } from "./state-loader.js";
import type { NodeStorage, StoredGroup } from "./storage.js";

/** A group with fewer entries starts too quickly to be worth a turn of its own. */
const LONG_LOG_ENTRIES = 1000;

interface OpeningGroup<Machine extends StateMachine> extends DirectoryUser {
  readonly hostProcess: DirectoryUser["hostProcess"] &
    Pick<ProcessServices, "background"> & { storageOf(group: StoredGroup): Task<NodeStorage> };
  readonly loader: StateLoader<Machine>;
  readonly running: StartedGroup<Machine> | null;
  storage: NodeStorage | null;
  close(done: () => void): void;
}

/** Validates the directory, the log and the newest intact snapshot, in that order. Only then does it call `begin`. */
export function loadGroup<Machine extends StateMachine>(
  group: OpeningGroup<Machine>,
  lifecycle: Lifecycle,
  begin: (loaded: LoadedState<Machine>) => void,
): void {
  runTask(
    () => load(group),
    (error, loaded) => {
      // The group's process was closed in the meantime.
      if (lifecycle.stopCode === "closed") return closedWhileLoading(group, lifecycle);
      if (loaded === null) return failOpening(group, lifecycle, error ?? new Error("the data directory could not be opened"));
      try {
        begin(loaded);
      } catch (thrown) {
        failOpening(group, lifecycle, errorOfBegin(thrown, group.storage?.location ?? ""));
      }
    },
  );
}

function* load<Machine extends StateMachine>(group: OpeningGroup<Machine>): Task<LoadedState<Machine>> {
  group.loader.makeMachine();
  group.storage = yield* group.hostProcess.storageOf(group.loader);
  const loaded = yield* group.loader.load(group.storage);
  yield* group.storage.files.recordKind(loaded.machine.durable !== undefined);
  // Starting checks every entry, and all groups of a host finish loading in the same turn.
  if (loaded.recovered.entries.length >= LONG_LOG_ENTRIES)
    yield* perform((done) => group.hostProcess.background.setImmediate(() => done(null)));
  return loaded;
}

function closedWhileLoading(group: DirectoryUser, lifecycle: Lifecycle): void {
  const opened = lifecycle.takeOnOpened();
  const refusal = notExecuted("closed", "the node was closed", { retry: "elsewhere" });
  closeDirectory(group, () => opened?.(refusal));
}

export function finishOpening(
  group: RequestTarget & Pick<OpeningGroup<StateMachine>, "close"> & { readonly number: number },
  lifecycle: Lifecycle,
): void {
  const { running, executor } = group;
  const opened = lifecycle.takeOnOpened();
  if (running === null || !canLeadAlone(running.raft)) return opened?.(null);
  // A sole voter has no leader to wait for. It campaigns here rather than when its core starts, so that a program that subscribes
  // to events as soon as the node is open still sees the election.
  running.driver.feed((raft, now) => raft.campaign(now));
  // One group must not keep a host from starting.
  if (group.number !== GROUP || executor === null || !mayBeUnfit(executor, running.raft)) return opened?.(null);
  // No other member could ever serve, so unfit code fails to start. A stale read waits until the whole log has been applied.
  submitRead(group, "stale", DAY_MS, () => {
    const refusal = group.executor?.isUnfit === true ? group.executor.refusal : null;
    if (refusal === null) return opened?.(null);
    group.clock.setImmediate(() => group.close(() => opened?.(notExecuted("outdated", refusal, { retry: "never" }))));
  });
}

/** Spares a correct program the wait for the replay, during which it would miss the node's first events. */
function mayBeUnfit(executor: Executor, raft: Raft): boolean {
  const commands: Uint8Array[] = [];
  for (let index = raft.lastApplied + 1; index <= raft.lastLogIndex; index += 1) {
    const entry = raft.entryAt(index);
    if (entry?.type === "command") commands.push(entry.data);
  }
  return executor.mayBeUnfitAfter?.(commands) === true;
}

export function failOpening(group: Pick<OpeningGroup<StateMachine>, "close">, lifecycle: Lifecycle, error: Error): void {
  const opened = lifecycle.takeOnOpened();
  group.close(() => opened?.(asOpeningError("dataDirectory", error)));
}

/** The error for stored data whose parts are individually valid, but inconsistent with each other. */
function errorOfBegin(thrown: unknown, location: string): Error {
  if (!(thrown instanceof InvariantViolation)) return asError(thrown);
  return notExecuted("dataDirectory", `${location} is inconsistent (${thrown.message}). ${REMEDY}`, { cause: thrown });
}
