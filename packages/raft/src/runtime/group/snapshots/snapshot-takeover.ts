/**
 * Installs snapshots from the leader. It writes the chunks to a file, verifies the file, restores a state machine from it, and
 * swaps that in for the current one. For a large in-memory state, the first three steps overlap while the heap is ample.
 *
 * An in-memory state is dropped before the new one gets its last chunk, or earlier if the heap cannot hold both. That is irrevocable,
 * so the file is verified and durable by then, and the core has installed it. Until the restore ends, the node replicates and votes,
 * but does not apply, read, take a snapshot or campaign. A failure stops it, and its next start loads the file.
 *
 * heap-policy.ts decides whether both states fit. The core installs the snapshot when the state is dropped, so the log cannot
 * overtake it afterward. If the file cannot be written or is invalid, the follower keeps its old state.
 *
 * A transfer resumes after a lost connection or chunk, and continues if the leader takes a newer snapshot. It starts over if
 * the follower restarts or runs out of space, if the snapshot is invalid, or if a new leader's snapshot has another hash.
 */
import type { SnapshotMetadata, SnapshotWriteRequest } from "../../../core/output.js";
import type { LogPosition } from "../../../core/types.js";
import { INSTANCE_IN_USE } from "../../api/machine-factory.js";
import type { StateMachine } from "../../api/state-machine.js";
import { runTask } from "../../task.js";
import { causeOf } from "../machine/user-code.js";
import type { LogCompaction } from "./log-compaction.js";
import { type Restored, restoreFrom, TentativeRestore } from "./restore.js";
import type { SnapshotParts, Snapshotter } from "./snapshot-context.js";
import { positionOf } from "./snapshot-file.js";
import type { SnapshotReceiving } from "./snapshot-store.js";

type Parts = Pick<SnapshotParts, "driver" | "files" | "group" | "peers" | "proposals" | "raft" | "runner" | "suspendCampaigns">;
type Work = Pick<Snapshotter, "inTurn" | "isStopped" | "orFail" | "releaseState" | "resume" | "whenIdle">;

export interface Takeover {
  writeChunk(request: SnapshotWriteRequest): void;
  /** Discards the partially received snapshot. */
  dropPartial(): void;
}

/** A snapshot that is being received from the leader. */
interface Receiving {
  readonly position: LogPosition;
  readonly file: SnapshotReceiving;
  readonly early: TentativeRestore<StateMachine>;
}

/** A complete, durable snapshot from a leader. Its file is retained until it is released. */
interface Received {
  readonly metadata: SnapshotMetadata;
  readonly release: () => void;
  readonly early: TentativeRestore<StateMachine>;
}

export function createTakeover(parts: Parts, work: Work, compaction: LogCompaction): Takeover {
  const { group, raft, driver, runner, files, peers } = parts;
  let receiving: Receiving | null = null;
  let restoring = false;
  /** The newest snapshot received during a restore. It is restored next. */
  let follows: Received | null = null;

  /**
   * Called once the last chunk is written. Validates the file, restores it into a new state machine, and swaps that in if the
   * core still needs it.
   */
  function install(from: Receiving): void {
    from.file.finish((error, metadata) => {
      if (work.isStopped) return;
      if (error !== null || metadata === null) return reject(from, `was rejected: ${error?.message ?? "it has no metadata"}`);
      if (receiving === from) receiving = null;
      const received = { metadata, release: files.hold(from.position), early: from.early };
      if (!restoring) return putInPlace(received);
      follows?.release();
      follows = received;
    });
  }

  function reject(from: Receiving, why: string): void {
    group.warning(`a snapshot from the leader ${why}`);
    // Another transfer has started since, possibly for the same position.
    if (receiving !== null && receiving !== from) return;
    receiving = null;
    driver.feed((core, now) => core.snapshotRejected(now, from.position.index, from.position.term));
  }

  /**
   * Restores one snapshot at a time. A leader may send a newer one meanwhile, and an on-disk state machine can stage only one.
   */
  function putInPlace(received: Received): void {
    const { metadata, release } = received;
    const position = positionOf(metadata);
    const ended = (): void => {
      release();
      restoring = false;
      runner.isRestoring = false;
      compaction.afterFile();
      const next = follows;
      follows = null;
      if (next !== null) putInPlace(next);
    };
    restoring = true;
    // A busy on-disk state machine has an open transaction.
    if (runner.durable !== null && runner.isBusy) return work.whenIdle(() => putInPlace(received));
    if (position.index <= raft.commitIndex) {
      // The node has caught up past the snapshot in the meantime. Tell the core that the transfer is over, and keep the current
      // state.
      driver.feed((core, now) => core.snapshotInstalled(now, metadata));
      return ended();
    }
    runner.isRestoring = true;
    restore(parts, work, received, ended);
  }

  /** A new instance that can be discarded. Null for an on-disk state machine, or if the factory always returns the same. */
  function spareMachine(): StateMachine | null {
    // During another restore, a third instance might not fit in memory.
    const machine = runner.durable === null && !restoring ? group.newMachine() : null;
    return machine === runner.machine ? null : machine;
  }

  function writeChunk(request: SnapshotWriteRequest): void {
    const position = positionOf(request);
    if (request.offset === 0) {
      receiving?.file.abort();
      const early = new TentativeRestore(spareMachine, () => group.hostProcess.heap.isAmple);
      receiving = { position, early, file: files.receive(position, request.content, early) };
    }
    const current = receiving;
    if (current === null || current.position.index !== position.index || current.position.term !== position.term) return;
    current.file.write(request.offset, request.data, (error) => {
      peers.free(request.data);
      if (work.isStopped || receiving !== current) return;
      if (error !== null) {
        current.file.abort();
        return reject(current, `could not be written: ${error.message}`);
      }
      if (request.done) install(current);
      else driver.feed((core, now) => core.snapshotChunkWritten(now, position.index, position.term));
    });
  }

  function dropPartial(): void {
    receiving?.file.abort();
    receiving = null;
  }

  return { writeChunk, dropPartial };
}

/** Restores a verified, durable snapshot. Calls `ended` unless the node stops. */
function restore(parts: Parts, work: Work, received: Received, ended: () => void): void {
  const { group, driver, runner, files, proposals, suspendCampaigns } = parts;
  const { heap } = group.hostProcess;
  const { metadata } = received;
  const position = positionOf(metadata);
  const what = `the snapshot at ${position.index} could not be restored: `;
  const early = received.early.finish();
  const machine = early?.machine ?? work.orFail(() => (runner.durable === null ? group.newMachine() : runner.machine), what);
  if (machine === null) return;
  if (runner.durable === null && machine === runner.machine) return group.fail(what + INSTANCE_IN_USE);

  const mayDrop = runner.durable === null && machine.keepDuringRestore !== true;
  let outcome: "undecided" | "installed" | "overtaken" = "undecided";
  const decide = (): void =>
    driver.feed((core, now) => {
      const { lastApplied } = core;
      outcome = core.snapshotInstalled(now, metadata) ? "installed" : "overtaken";
      if (outcome === "overtaken") return;
      runner.skipTo(position.index);
      driver.stateReplaced();
      if (!mayDrop) return;
      runner.drop(lastApplied);
      if (!heap.isAmple) work.releaseState();
    });

  const mustDrop = heap.followRestore();
  const beforeChunk = (bytes: number): void => {
    if (outcome !== "undecided" || !mayDrop || !mustDrop(bytes)) return;
    decide();
    if (!runner.isDropped) throw new Error("the snapshot is no longer needed");
    suspendCampaigns(true);
  };

  const swapIn = (failure: Error | null, restored: Restored | null): void => {
    if (work.isStopped) return;
    if (outcome === "overtaken") return ended();
    if (failure !== null || restored === null)
      return group.fail(`${what}${failure?.message ?? "unknown reason"}`, causeOf(failure));
    const { sessions, lastChunk } = restored;
    work.orFail(() => {
      if (outcome === "undecided") decide();
      else suspendCampaigns(false);
      // A state machine may publish its state with the last chunk, so one that is about to be discarded must not get it.
      if (outcome !== "installed") return;
      if (runner.durable === null) {
        lastChunk();
        runner.replace(machine, sessions);
      } else {
        runner.replaceDurable(metadata, sessions, lastChunk);
      }
      proposals.skippedTo(position.index);
      group.handleEvent({ type: "snapshotRestored", lastIncludedIndex: position.index });
      work.resume();
    }, what);
    if (!work.isStopped) ended();
  };
  if (early === null) runTask(() => restoreFrom(files, position, machine, work.inTurn, beforeChunk), swapIn);
  else swapIn(null, early);
}
