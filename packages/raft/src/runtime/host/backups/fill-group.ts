/**
 * Writes a backup into the storage of a group that does not run yet. All its voters store the same snapshot and entries, as committed,
 * so any of them can be the first leader. No configuration of the backup is kept, because its members may still be running.
 */

import type { Configuration } from "../../../core/membership/configuration.js";
import { EMPTY_BYTES, type Entry } from "../../../core/types.js";
import { executorOf } from "../../api/executor.js";
import { createMachine } from "../../api/machine-factory.js";
import type { StateMachine } from "../../api/state-machine.js";
import { isPartEntry, isVersionedSnapshot } from "../../api/versioned-data.js";
import type { Group } from "../../group/group.js";
import { MachineRunner } from "../../group/machine/machine-runner.js";
import { SessionTable } from "../../group/session-table/table.js";
import { BackupReader, type BackupSummary } from "../../group/snapshots/backup-file.js";
import { Feed, restoreFrom } from "../../group/snapshots/restore.js";
import { BodyReader } from "../../group/snapshots/snapshot-body.js";
import type { SnapshotWriting } from "../../group/snapshots/snapshot-store.js";
import type { NodeStorage } from "../../group/storage.js";
import type { RecoveredGroup } from "../../log/group-log.js";
import type { Clock, Disk } from "../../ports.js";
import type { AbortableCall } from "../../process/abortable-call.js";
import { readBackup } from "../../process/backup-io.js";
import { sampleBackup } from "../../process/data-sample.js";
import { asError, perform, type Task } from "../../task.js";
import type { JobContext } from "./transfers.js";

/** A trial applies this many entries per turn. */
const ENTRIES_PER_TURN = 256;

/** Receives a backup, which ends with an empty chunk. Returns once it is durable. */
export function* fillGroup(
  storage: NodeStorage,
  founding: Configuration,
  job: JobContext,
): Task<{ readonly log: RecoveredGroup; readonly checksum: number }> {
  const entries: Entry[] = [];
  const { head, last, checksum } = yield* receive(storage, founding, job, (entry) => entries.push(withoutConfiguration(entry)));
  const hardState = { currentTerm: head.term, votedFor: null, commitIndex: last.index };
  yield* job.run.wait((done) => {
    // A full disk is retried, and any other error stops the host, which cancels the job.
    const log = storage.openLog({ onDurable: () => done(null), onError: () => undefined });
    log.append({
      ticket: 1,
      hardState,
      hardStateChanged: true,
      logStart: { position: head.snapshot, keepSuffix: false },
      entries,
    });
  });
  return { log: { hardState, start: head.snapshot, entries }, checksum };
}

/** Stores the snapshot, and passes the entries on. */
function* receive(
  { files }: NodeStorage,
  configuration: Configuration,
  job: JobContext,
  entry: (entry: Entry) => void,
): Task<BackupSummary> {
  const body = new BodyReader();
  const chunks: ReturnType<BodyReader["push"]>[number][] = [];
  const reader = new BackupReader({ entry, snapshot: (bytes) => chunks.push(...body.push(bytes)) });
  let writing = null as SnapshotWriting | null;
  try {
    for (let input = job.first; input.length > 0; input = yield* job.reply(EMPTY_BYTES)) {
      reader.push(input);
      const { index = 0, term = 0 } = reader.head?.snapshot ?? {};
      if (index > 0)
        writing ??= files.begin({ lastIncludedIndex: index, lastIncludedTerm: term, configuration, configurationIndex: 0 });
      for (const { bytes, part } of chunks.splice(0)) yield* perform((done) => writing?.add(bytes, done, part));
    }
    const summary = reader.finish();
    if (writing !== null) yield* perform((done) => writing?.finish(done));
    return summary;
  } catch (error) {
    writing?.abort();
    throw error;
  }
}

/** Loads a filled group into a state machine that is then discarded, so that a group is never replaced by data that cannot run. */
export function* tryLoading(
  { clock, loader }: Group,
  { files }: NodeStorage,
  { start, entries }: RecoveredGroup,
  run: AbortableCall,
): Task<void> {
  const machine = loader.makeMachine();
  try {
    const restored = start.index === 0 ? null : yield* restoreFrom(files, start, machine, (body) => clock.setImmediate(body));
    restored?.lastChunk();
    yield* tryEntries(clock, new MachineRunner(machine, restored?.sessions ?? new SessionTable()), entries, run);
  } catch (error) {
    run.check();
    throw new Error(`the state machine cannot load the backup: ${asError(error).message}`);
  }
}

/**
 * Like `tryLoading`, for a backup that has no group yet. It returns null for a byte-level state machine, which has no version, and
 * whose factory may open a database for the group's ID.
 */
export function* tryBackup(
  clock: Clock,
  disk: Disk,
  file: string,
  newMachine: () => StateMachine,
  run: AbortableCall,
): Task<StateMachine | null> {
  const { chunk, commands } = yield* sampleBackup(disk, file);
  if (chunk === null ? !commands.some(isPartEntry) : !isVersionedSnapshot(chunk)) return null;
  const machine = createMachine(newMachine);
  machine.durable?.close();
  if (machine.durable !== undefined) return null;
  const [body, feed] = [new BodyReader(), new Feed(machine)];
  const entries: Entry[] = [];
  const { head } = yield* readBackup(disk, file, {
    snapshot(bytes) {
      for (const each of body.push(bytes)) feed.take(each);
    },
    entry: (entry) => entries.push(withoutConfiguration(entry)),
  });
  const restored = head.snapshot.index === 0 ? null : feed.finish();
  restored?.lastChunk();
  yield* tryEntries(clock, new MachineRunner(machine, restored?.sessions ?? new SessionTable()), entries, run);
  return machine;
}

/** Throws unless the state machine can apply the entries, and can then serve. */
function* tryEntries(
  clock: Clock,
  runner: MachineRunner<StateMachine>,
  entries: readonly Entry[],
  run: AbortableCall,
): Task<void> {
  for (let from = 0; from < entries.length; from += ENTRIES_PER_TURN) {
    yield* run.wait((done) => clock.setImmediate(() => done(null)));
    runner.apply(entries.slice(from, from + ENTRIES_PER_TURN), () => undefined);
    while (runner.isBusy) runner.applyNext();
  }
  const refusal = executorOf(runner.machine)?.refusal ?? null;
  if (refusal !== null) throw new Error(refusal);
}

function withoutConfiguration(entry: Entry): Entry {
  return entry.type === "configuration" ? { ...entry, type: "noop", data: EMPTY_BYTES } : entry;
}
