/**
 * Fills a new group of a running host with a backup.
 *
 * The group is created with a stand-in as its only voter, so it cannot elect a leader while it is empty or partly filled. The snapshot
 * lists the stand-in too. One atomic write to the log then adds the backup's entries, and a configuration with this host as the only
 * voter. No configuration of the backup is kept, because its members may still be running.
 */
import { type Configuration, type MemberRecord, NO_CONFIGURATION } from "../../core/membership/configuration.js";
import { encodeConfiguration } from "../../core/membership/configuration-codec.js";
import { EMPTY_BYTES, type Entry, NO_POSITION } from "../../core/types.js";
import { RaftError } from "../api/errors.js";
import type { Group } from "../group/group.js";
import { unknownOutcome } from "../group/outcomes.js";
import type { SavedState } from "../group/snapshots/backup-file.js";
import { BodyReader } from "../group/snapshots/snapshot-body.js";
import type { SnapshotStore } from "../group/snapshots/snapshot-store.js";
import type { RecoveredGroup } from "../log/group-log.js";
import { memberId, memberName } from "../member-id.js";
import { asError, perform, type Task } from "../task.js";

/** The stand-in's ID has the restoring host's incarnation, and an empty name, which no host can have. */
export function standInFor(host: MemberRecord): Configuration {
  return soleVoter({ ...host, id: host.id.slice(memberName(host.id).length) }, false);
}

export function hasStandIn({ voters }: Pick<Configuration, "voters">): boolean {
  return voters.some((id) => memberName(id) === "");
}

function soleVoter(member: MemberRecord, leases: boolean): Configuration {
  return { ...NO_CONFIGURATION, voters: [member.id], members: [member], leases };
}

/** Whether this host began to restore the group, and has certainly not finished. Nobody can have written to such a group. */
export function awaitsRestore({ founding, storage, running, isUp }: Group): boolean {
  if (!isUp || running === null || storage === null || founding?.voters[0] !== memberId("", storage.incarnation)) return false;
  const { configuration, recovering, lastLogIndex, currentTerm, snapshot } = running.raft;
  const isUntouched = lastLogIndex === snapshot.lastIncludedIndex && currentTerm === snapshot.lastIncludedTerm;
  return recovering === null && isUntouched && (lastLogIndex === 0 || hasStandIn(configuration));
}

function interruption(name: string | null, cause?: unknown): RaftError {
  return unknownOutcome("closed", `the group "${name}" was closed or removed while it was being restored`, { cause });
}

/**
 * The error of a restore whose group has been created. The outcome of the step that failed says nothing about the whole restore.
 * `isInterrupted` means that its group was removed, or its host was closed.
 */
export function restoreFailure(name: string, thrown: unknown, isInterrupted: boolean): RaftError {
  if (isInterrupted) return interruption(name, thrown);
  const message = `the group "${name}" could not be restored: ${asError(thrown).message}. Fix the cause, and call restoreGroup again on this host`;
  return new RaftError(thrown instanceof RaftError ? thrown.code : "failed", message, {
    outcome: "unknown",
    retry: thrown instanceof RaftError ? thrown.retry : "elsewhere",
    cause: thrown,
  });
}

/** Writes the backup to the storage of an empty node. The group must then be reopened with the log that this returns. */
export function* fillGroup(node: Group, host: MemberRecord, state: SavedState): Task<RecoveredGroup> {
  const { storage, options, whenStopped } = node;
  const interrupted = interruption(node.name);
  if (storage === null || !node.isUp) throw interrupted;
  if (state.snapshot !== null) yield* writeSnapshot(storage.files, state.snapshot, standInFor(host));
  if (!node.isUp) throw interrupted;
  const [index, term] = [state.last.index + 1, state.term + 1];
  const entries: readonly Entry[] = [
    ...state.entries.map(
      (entry): Entry => (entry.type === "configuration" ? { ...entry, type: "noop", data: EMPTY_BYTES } : entry),
    ),
    { index, term, type: "configuration", data: encodeConfiguration(soleVoter(host, options.leases)) },
  ];
  const start = state.snapshot?.position ?? NO_POSITION;
  const hardState = { currentTerm: term, votedFor: null, commitIndex: index };
  yield* perform((done) => {
    const stop = (): void => void (whenStopped.delete(stop) && done(interrupted));
    whenStopped.add(stop);
    // This detaches the empty node from the log. A full disk is retried, and any other error stops all groups.
    const log = storage.openLog({ onDurable: () => whenStopped.delete(stop) && done(null), onError: () => undefined });
    log.append({ ticket: 1, hardState, hardStateChanged: true, logStart: { position: start, keepSuffix: false }, entries });
  });
  return { hardState, start, entries };
}

function* writeSnapshot(
  files: SnapshotStore,
  { position, body }: NonNullable<SavedState["snapshot"]>,
  configuration: Configuration,
): Task<void> {
  const file = files.begin({
    lastIncludedIndex: position.index,
    lastIncludedTerm: position.term,
    configuration,
    configurationIndex: 0,
  });
  const reader = new BodyReader();
  try {
    yield* body(function* (input) {
      for (const { bytes, part } of reader.push(input)) yield* perform((done) => file.add(bytes, done, part));
    });
    if (reader.finish().lastIncludedIndex !== position.index) throw new Error("the backup was replaced while it was being read");
  } catch (error) {
    file.abort();
    throw error;
  }
  yield* perform((done) => file.finish(done));
}
