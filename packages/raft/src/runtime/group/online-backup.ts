/**
 * Streams a backup of a running node. The backup is a snapshot that includes every write acknowledged before it was requested.
 *
 * A local backup cannot ask a quorum what was acknowledged, so it adds the whole log after the snapshot. A lost leader may have
 * committed any of those entries.
 *
 * A *capture* is a snapshot that stays in memory until it is read. It neither writes to the disk nor waits for another snapshot, so its
 * moment can be chosen. A program's own state machine is promised one snapshot at a time, so only a versioned one is captured.
 */

import { isSameContent, type SnapshotContent } from "../../core/message.js";
import type { SnapshotMetadata } from "../../core/output.js";
import type { Raft } from "../../core/raft.js";
import { type Entry, type Index, type LogPosition, NO_POSITION } from "../../core/types.js";
import type { RaftError } from "../api/errors.js";
import { asError } from "../task.js";
import type { GroupContext } from "./context.js";
import type { SnapshotChunk } from "./machine/machine-runner.js";
import { notExecuted } from "./outcomes.js";
import { type RequestTarget, refuseIfStopped, submitRead } from "./requests.js";
import { type BackupHead, BackupWriter } from "./snapshots/backup-file.js";
import { BodyWriter } from "./snapshots/snapshot-body.js";
import type { SnapshotStore } from "./snapshots/snapshot-store.js";
import { metadataAt, type SnapshotWork } from "./snapshots/snapshot-work.js";
import type { NodeStorage } from "./storage.js";

const CHUNK_BYTES = 64 * 1024;
const MAX_PART_BYTES = 256 * 1024;

export interface BackupSource {
  /** Returns the next bytes of the file, or null at the end. Calls must not overlap. A capture's bytes last until the next call. */
  readonly next: (done: (error: Error | null, bytes: Uint8Array | null) => void) => void;
  readonly close: () => void;
}

type Opened = (error: Error | null, source: BackupSource | null) => void;
type Source = RequestTarget &
  Pick<GroupContext, "hostProcess"> & {
    readonly storage: NodeStorage | null;
    readonly name: string | null;
    readonly kind: string | undefined;
    lastBackupAt: number | null;
  };

export function openBackup(group: Source, takenAt: string, opened: Opened, isLocal: boolean): void {
  const completed = (): void => {
    // A local backup of an isolated member can be arbitrarily old, so it must not silence an alert.
    if (!isLocal) group.lastBackupAt = group.clock.unixSeconds?.() ?? null;
  };
  const begin = (error: Error | null): void => {
    const { storage, running } = group;
    if (error !== null || storage === null || running === null) return opened(error, null);
    const { raft, snapshots } = running;
    const stream = (failure: Error | null, snapshot: LogPosition | null): void => {
      if (snapshot === null) return opened(group.removal ?? asRaftError(failure), null);
      const tail = isLocal ? entriesAfter(raft, snapshot.index) : [];
      if (tail === null) return opened(asRaftError(new Error("the log was compacted meanwhile; take the backup again")), null);
      const head = headOf(group, storage, { takenAt, snapshot, term: raft.currentTerm });
      const { next, close } = sourceOf(storage.files, snapshots, head, tail, completed);
      opened(null, { next: (done) => (group.removal === null ? next(done) : done(group.removal, null)), close });
    };
    // A snapshot needs an applied entry and its configuration. A member that lacks them still has its whole log.
    const hasState = raft.lastApplied > 0 && raft.configurationAt(raft.lastApplied).configuration.voters.length > 0;
    if (isLocal && !hasState) stream(null, NO_POSITION);
    else snapshots.takeNow(stream);
  };
  if (isLocal) begin(refuseLocal(group));
  // Once this linearizable read completes, this node has applied every write acknowledged so far.
  else submitRead(group, "linearizable", undefined, begin);
}

/** Calls back in the turn in which it has captured a state with every write that was acknowledged before. */
export function captureBackup(group: Source, takenAt: string, opened: Opened): void {
  const capture = (error: Error | null): void => {
    const { storage, running, clock } = group;
    const refusal = error ?? refuseIfStopped(group);
    if (refusal !== null || storage === null || running === null) return opened(refusal ?? asRaftError(null), null);
    const { raft, runner } = running;
    if (runner.isBusy || runner.isRestoring || runner.isDropped)
      return void submitRead(group, "linearizable", undefined, capture);
    runner.checkIsAt(raft.lastApplied);
    const metadata = metadataAt(raft, raft.lastApplied);
    const snapshot = { index: metadata.lastIncludedIndex, term: metadata.lastIncludedTerm };
    const chunks = runner.freeze();
    const parts = fileOf(headOf(group, storage, { takenAt, snapshot, term: raft.currentTerm }), metadata, chunks);
    const next: BackupSource["next"] = (done) => {
      let part: Uint8Array | undefined;
      try {
        part = parts.next().value;
      } catch (thrown) {
        return done(asRaftError(asError(thrown)), null);
      }
      if (part === undefined) group.lastBackupAt = clock.unixSeconds?.() ?? null;
      done(null, part ?? null);
    };
    // Encoding a chunk takes milliseconds, so it waits for a later turn.
    opened(null, {
      next: (done) => group.hostProcess.background.setImmediate(() => next(done)),
      close: () => void chunks.return?.(),
    });
  };
  submitRead(group, "linearizable", undefined, capture);
}

function* fileOf(
  head: BackupHead,
  metadata: SnapshotMetadata,
  chunks: Iterator<SnapshotChunk>,
): Generator<Uint8Array, undefined> {
  const [writer, body] = [new BackupWriter(true), new BodyWriter(true)];
  yield writer.head(head);
  yield writer.snapshot(body.metadata(metadata));
  for (let next = chunks.next(); next.done !== true; next = chunks.next()) {
    const bytes = body.chunk(next.value.bytes, next.value.part);
    for (let at = 0; at < bytes.length; at += MAX_PART_BYTES) yield writer.snapshot(bytes.subarray(at, at + MAX_PART_BYTES));
  }
  yield writer.snapshot(body.end());
  yield writer.end(head.snapshot);
}

function headOf(
  { hostProcess: { clusterId }, options, kind, name, executor }: Source,
  { incarnation }: NodeStorage,
  moment: Pick<BackupHead, "snapshot" | "takenAt" | "term">,
): BackupHead {
  const isNamed = name !== null && (executor?.hasFormat4 === true || executor?.shard !== undefined);
  return { clusterId, name: options.id, incarnation, ...moment, kind, ...(isNamed && { group: name }) };
}

/** Refuses a backup that would look complete, but lack the cluster's data. */
export function refuseLocal(group: Source): RaftError | null {
  const raft = group.running?.raft;
  const refuse = (why: string): RaftError =>
    notExecuted(
      "dataDirectory",
      `${group.options.id} ${why}: take the local backup on another member, which quorate status names`,
      { retry: "elsewhere" },
    );
  const stopped = refuseIfStopped(group);
  if (stopped !== null) return stopped;
  if (raft?.recovering != null) return refuse("has lost part of its log, and is waiting for a repair");
  // A member whose removal is not committed still counts, because it may be the only survivor.
  if (raft?.reachable.some(({ id }) => id === raft.id) !== true) return refuse("is not a member");
  return raft.lastLogIndex === 0 ? refuse("has no data yet") : null;
}

/** Returns null if the log no longer has all of them. */
function entriesAfter(raft: Raft, index: Index): readonly Entry[] | null {
  const entries = Array.from({ length: raft.lastLogIndex - index }, (_, offset) => raft.entryAt(index + 1 + offset));
  return entries.every((entry) => entry !== null) ? entries : null;
}

function asRaftError(error: Error | null): RaftError {
  const message = `a snapshot for the backup could not be taken: ${error?.message ?? "unknown reason"}`;
  return notExecuted("dataDirectory", message, { retry: "now" });
}

function sourceOf(
  files: SnapshotStore,
  snapshots: SnapshotWork,
  head: BackupHead,
  tail: readonly Entry[],
  completed: () => void,
): BackupSource {
  const position = head.snapshot;
  const release = files.hold(position);
  const writer = new BackupWriter();
  let stage: "head" | "body" | "end" | "over" = "head";
  let offset = 0;
  const entries = tail.values();
  /** Remember which file is being read, because the same state may be rewritten with different bytes. */
  let content: SnapshotContent | null = null;
  return {
    next(done) {
      if (stage === "over") {
        completed();
        return done(null, null);
      }
      if (stage === "head") {
        stage = position.index === 0 ? "end" : "body";
        return done(null, writer.head(head));
      }
      if (stage === "end") {
        const entry = entries.next().value;
        if (entry !== undefined) return done(null, writer.entry(entry));
        stage = "over";
        return done(null, writer.end(tail.at(-1) ?? position));
      }
      files.read(position, offset, CHUNK_BYTES, (chunk, isDamaged) => {
        if (isDamaged) snapshots.replace(position.index);
        if (chunk === null || (offset > 0 && !isSameContent(chunk.content, content)))
          return done(
            asRaftError(new Error(`the snapshot at index ${position.index} can no longer be read; take the backup again`)),
            null,
          );
        content = chunk.content;
        offset += chunk.data.length;
        if (chunk.done) stage = "end";
        done(null, writer.snapshot(chunk.data));
      });
    },
    close: release,
  };
}
