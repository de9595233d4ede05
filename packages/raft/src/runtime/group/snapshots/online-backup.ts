/**
 * Streams a backup of a running node. The backup is a snapshot that includes every write acknowledged before it was requested.
 */
import { isSameContent, type SnapshotContent } from "../../../core/message.js";
import { RaftError } from "../../api/errors.js";
import type { GroupContext } from "../context.js";
import { type RequestTarget, submitRead } from "../requests.js";
import { type BackupHead, BackupWriter } from "./backup-file.js";
import type { SnapshotStore } from "./snapshot-store.js";
import type { SnapshotWork } from "./snapshot-work.js";

const CHUNK_BYTES = 64 * 1024;

export interface BackupSource {
  /** Returns the next bytes of the file, or null at the end. Calls must not overlap. */
  next(done: (error: Error | null, bytes: Uint8Array | null) => void): void;
  close(): void;
}

export function openBackup(
  group: RequestTarget & Pick<GroupContext, "hostProcess" | "storage">,
  takenAt: string,
  opened: (error: Error | null, source: BackupSource | null) => void,
): void {
  // Once this linearizable read completes, this node has applied every write acknowledged so far.
  submitRead(group, "linearizable", undefined, (error) => {
    const { storage, running, options, hostProcess } = group;
    if (error !== null || storage === null || running === null) return opened(error, null);
    const { raft, snapshots } = running;
    snapshots.takeNow((failure, snapshot) => {
      if (snapshot === null) return opened(asRaftError(failure), null);
      const { files, incarnation } = storage;
      const { clusterId } = hostProcess;
      const head = { clusterId, name: options.id, incarnation, takenAt, snapshot, term: raft.currentTerm };
      opened(null, sourceOf(files, snapshots, head));
    });
  });
}

function asRaftError(error: Error | null): RaftError {
  const message = `a snapshot for the backup could not be taken: ${error?.message ?? "unknown reason"}`;
  return new RaftError("dataDirectory", message, { outcome: "not-executed", retry: "now" });
}

function sourceOf(files: SnapshotStore, snapshots: SnapshotWork, head: BackupHead): BackupSource {
  const position = head.snapshot;
  const letGo = files.hold(position);
  const writer = new BackupWriter();
  let stage: "head" | "body" | "end" | "over" = "head";
  let offset = 0;
  /** Remember which file is being read, because the same state may be rewritten with different bytes. */
  let content: SnapshotContent | null = null;
  return {
    next(done) {
      if (stage === "over") return done(null, null);
      if (stage === "head") {
        stage = "body";
        return done(null, writer.head(head));
      }
      if (stage === "end") {
        stage = "over";
        return done(null, writer.end(position));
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
    close: letGo,
  };
}
