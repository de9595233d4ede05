/**
 * Writes a backup into the storage of an empty group, whose only voter is a stand-in (stand-in.ts).
 *
 * The snapshot comes first, and still lists the stand-in. One atomic write to the log then adds the backup's entries, and a
 * configuration with this host as the only voter. No configuration of the backup is kept, because its members may still be running.
 */
import { invariant } from "../../../core/invariants.js";
import type { Configuration, MemberRecord } from "../../../core/membership/configuration.js";
import { encodeConfiguration } from "../../../core/membership/configuration-codec.js";
import { EMPTY_BYTES, type Entry, NO_POSITION } from "../../../core/types.js";
import type { RaftError } from "../../api/errors.js";
import type { Group } from "../../group/group.js";
import { unknownOutcome } from "../../group/outcomes.js";
import type { SavedState } from "../../group/snapshots/backup-file.js";
import { BodyReader } from "../../group/snapshots/snapshot-body.js";
import type { SnapshotStore } from "../../group/snapshots/snapshot-store.js";
import type { RecoveredGroup } from "../../log/group-log.js";
import { perform, type Task } from "../../task.js";
import { awaitsRestore, soleVoter, standInFor } from "./stand-in.js";

export function interruption(name: string | null, cause?: unknown, reason?: "groupNotFound"): RaftError {
  return unknownOutcome("closed", `the group "${name}" was closed or removed while it was being restored`, { cause, reason });
}

/** Writes the backup to the storage of an empty node. The group must then be reloaded with the log that this returns. */
export function* fillGroup(node: Group, host: MemberRecord, state: SavedState): Task<RecoveredGroup> {
  const { storage, options, whenStopped } = node;
  const interrupted = interruption(node.name);
  if (storage === null || !node.isUp) throw interrupted;
  invariant(awaitsRestore(node), "a restore fills only an empty group", node.name ?? "");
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
    // The write and the node's stop can both end the wait, and the first of them counts.
    const finish = (error: Error | null): void => {
      if (whenStopped.delete(stop)) done(error);
    };
    const stop = (): void => finish(interrupted);
    whenStopped.add(stop);
    // This detaches the empty node from the log. A full disk is retried, and any other error stops all groups.
    const log = storage.openLog({ onDurable: () => finish(null), onError: () => undefined });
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
