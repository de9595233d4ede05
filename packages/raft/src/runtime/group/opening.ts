/** Takes a group from its stored data to the callback of `open`, which lifecycle.ts holds meanwhile. */
import { InvariantViolation } from "../../core/invariants.js";
import { asOpeningError } from "../api/given-options.js";
import type { StateMachine } from "../api/state-machine.js";
import { REMEDY } from "../log/remedy.js";
import { asError, runTask, type Task } from "../task.js";
import type { Lifecycle } from "./lifecycle.js";
import { notExecuted } from "./outcomes.js";
import { closeDirectory, type DirectoryUser } from "./shutdown.js";
import { canLeadAlone, type StartedGroup } from "./start-group.js";
import type { LoadedState, StateLoader } from "./state-loader.js";
import type { NodeStorage, StoredGroup } from "./storage.js";

interface OpeningGroup<Machine extends StateMachine> extends DirectoryUser {
  readonly hostProcess: DirectoryUser["hostProcess"] & { storageOf(group: StoredGroup): Task<NodeStorage> };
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
  return loaded;
}

function closedWhileLoading(group: DirectoryUser, lifecycle: Lifecycle): void {
  const opened = lifecycle.takeOnOpened();
  const refusal = notExecuted("closed", "the node was closed", { retry: "elsewhere" });
  closeDirectory(group, () => opened?.(refusal));
}

export function finishOpening({ running }: Pick<OpeningGroup<StateMachine>, "running">, lifecycle: Lifecycle): void {
  const opened = lifecycle.takeOnOpened();
  // A sole voter has no leader to wait for. It campaigns here rather than when its core starts, so that a program that subscribes
  // to events as soon as the node is open still sees the election.
  if (running !== null && canLeadAlone(running.raft)) running.driver.feed((raft, now) => raft.campaign(now));
  opened?.(null);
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
