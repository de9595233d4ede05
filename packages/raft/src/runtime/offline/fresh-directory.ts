/**
 * Creates the data directory of a new cluster's member from a snapshot and the entries after it. All of those entries are treated
 * as committed. They are followed by a configuration entry in a higher term that lists the new cluster's members.
 *
 * A marker file (../process/block.ts) prevents a node from starting in the directory until everything is durable, which makes the
 * operation atomic. A retry discards the partial output and starts over.
 */

import { type Configuration, NO_CONFIGURATION } from "../../core/membership/configuration.js";
import { encodeConfiguration } from "../../core/membership/configuration-codec.js";
import { type Entry, type LogPosition, NO_POSITION } from "../../core/types.js";
import type { Founder } from "../api/node-options.js";
import { Refusal } from "../api/refusal.js";
import type { SnapshotChunk } from "../group/machine/machine-runner.js";
import { placeholderId } from "../group/membership/membership.js";
import type { SavedState } from "../group/snapshots/backup-file.js";
import { BodyWriter } from "../group/snapshots/snapshot-body.js";
import { SNAPSHOT_FOLDER } from "../group/snapshots/snapshot-file.js";
import { openSnapshots } from "../group/snapshots/snapshot-store.js";
import { GROUP } from "../log/group-log.js";
import { openLog } from "../log/open-log.js";
import type { Owner } from "../log/owner-block.js";
import { listFolder } from "../log/read.js";
import { remove } from "../log/replace-file.js";
import { LOG_FOLDER } from "../log/segment.js";
import { memberId } from "../member-id.js";
import type { Clock, Disk } from "../ports.js";
import { BLOCK_PATH, blockUnfinished, readBlock, removeBlock } from "../process/block.js";
import { writeIdentity } from "../process/identity.js";
import { call, perform, type Task } from "../task.js";
import type { NewCluster } from "./source-state.js";

/** The state to write to the new directory. */
export interface SourceState extends SavedState {
  /** The state after the last entry, as changed by rewrite.ts. It is written instead of `snapshot` and `entries`. */
  readonly replacement?: Iterator<SnapshotChunk>;
}

type SourceSnapshot = NonNullable<SourceState["snapshot"]>;

/** A log that exceeds this size is split into several segments. */
const SEGMENT_BYTES = 16 * 1024 * 1024;

/** A failed attempt leaves the first two behind, empty. The root of a new file system has the third. */
const HARMLESS_FOLDERS: readonly string[] = [LOG_FOLDER, SNAPSHOT_FOLDER, "lost+found"];

/**
 * Throws a Refusal unless the directory is empty or holds only the output of an unfinished attempt. The caller holds the lock.
 */
function* checkFresh(disk: Disk): Task<void> {
  const block = yield* readBlock(disk);
  if (block?.unfinished === true) return;
  const names = (yield* listFolder(disk, "")).filter(
    (name) => !name.startsWith("lock.") && !name.endsWith(".tmp") && !HARMLESS_FOLDERS.includes(name),
  );
  for (const folder of [LOG_FOLDER, SNAPSHOT_FOLDER])
    for (const name of yield* listFolder(disk, folder)) names.push(`${folder}/${name}`);
  if (names.length === 0) return;
  throw new Refusal(
    `${disk.location} is not empty (it holds ${names.slice(0, 3).join(", ")}${names.length > 3 ? ", …" : ""}): existing ` +
      "data is never overwritten; choose a directory that is empty or does not exist",
  );
}

/** The member that a directory is created for. */
export interface FirstMember extends Owner, Pick<NewCluster, "address" | "leases"> {
  /** All initial members, if there are several. Their IDs are unknown until they meet (../process/imported.ts). */
  readonly founders?: readonly Founder[];
}

/**
 * Writes the directory and returns the last position of its log. The caller holds the lock. `beforeItCounts` runs when all data
 * is durable, just before the marker is removed. It must be idempotent, because a retry runs it again.
 */
export function* createFresh(
  disk: Disk,
  clock: Clock,
  member: FirstMember,
  state: SourceState,
  beforeItCounts: (() => Task<void>) | null = null,
): Task<LogPosition> {
  let end: LogPosition;
  try {
    yield* blockUnfinished(
      disk,
      "quorate restore, import or recover has not finished creating this directory; run the same command again to start over",
    );
    yield* removeLeftovers(disk);
    end = yield* writeState(disk, clock, member, state);
  } catch (error) {
    yield* discard(disk);
    throw error;
  }
  if (beforeItCounts !== null) yield* beforeItCounts();
  yield* removeBlock(disk);
  return end;
}

function* writeState(
  disk: Disk,
  clock: Clock,
  { address, founders, leases, ...owner }: FirstMember,
  state: SourceState,
): Task<LogPosition> {
  const members = founders?.map((each) => ({ id: placeholderId(each.name), name: each.name, address: each.address })) ?? [
    { id: memberId(owner.name, owner.incarnation), name: owner.name, address },
  ];
  members.sort((one, other) => (one.id < other.id ? -1 : 1));
  const configuration: Configuration = {
    ...NO_CONFIGURATION,
    voters: members.map(({ id }) => id),
    members,
    leases: leases === true,
  };
  const term = state.term + 1;
  const end: Entry = { index: state.last.index + 1, term, type: "configuration", data: encodeConfiguration(configuration) };
  const { replacement } = state;
  const snapshot = replacement === undefined ? state.snapshot : snapshotOf(replacement, end, configuration);
  if (snapshot !== null) yield* writeSnapshot(disk, owner, snapshot);
  const entries = replacement === undefined ? [...state.entries, end] : [];
  yield* writeLog(disk, clock, owner, snapshot?.position ?? null, entries);
  yield* writeIdentity(disk, { ...owner, boot: 1, founders: [], joined: null });
  return end;
}

/** Removes the files of a failed attempt. The marker goes last, so it still guards whatever cannot be removed. */
function* discard(disk: Disk): Task<void> {
  try {
    yield* remove(disk, `${BLOCK_PATH}.tmp`);
    if ((yield* readBlock(disk)) === null) return;
    yield* removeLeftovers(disk);
    yield* removeBlock(disk);
  } catch {
    // The caller reports the original error, and a retry discards the rest.
  }
}

/** A snapshot that includes the configuration entry at `index`, so that no entry of the old cluster is left to replay. */
function snapshotOf(chunks: Iterator<SnapshotChunk>, { index, term }: LogPosition, configuration: Configuration): SourceSnapshot {
  return {
    position: { index, term },
    *body(each) {
      const writer = new BodyWriter();
      yield* each(
        writer.metadata({ lastIncludedIndex: index, lastIncludedTerm: term, configuration, configurationIndex: index }),
      );
      for (let next = chunks.next(); next.done !== true; next = chunks.next())
        yield* each(writer.chunk(next.value.bytes, next.value.part));
      yield* each(writer.end());
    },
  };
}

function* removeLeftovers(disk: Disk): Task<void> {
  for (const folder of [LOG_FOLDER, SNAPSHOT_FOLDER]) {
    yield* perform((done) => disk.makeDirectory(folder, done));
    for (const name of yield* listFolder(disk, folder)) yield* perform((done) => disk.remove(`${folder}/${name}`, done));
    yield* perform((done) => disk.syncDirectory(folder, done));
  }
  for (const name of ["identity", "identity.tmp"]) yield* remove(disk, name);
  yield* perform((done) => disk.syncDirectory("", done));
}

function* writeSnapshot(disk: Disk, owner: Owner, { position, body }: SourceSnapshot): Task<void> {
  const { store } = yield* openSnapshots(disk, owner);
  const file = store.receive(position);
  let offset = 0;
  try {
    yield* body(function* (bytes) {
      const at = offset;
      offset += bytes.length;
      yield* perform((done) => file.write(at, bytes, done));
    });
    yield* call((done) => file.finish(done));
  } finally {
    // Windows cannot delete the draft of a canceled import while it is open.
    yield* perform((done) => store.close(() => done(null)));
  }
}

/** Writes the entries as committed. `start` is the position of the snapshot that they follow. */
function* writeLog(disk: Disk, clock: Clock, owner: Owner, start: LogPosition | null, entries: readonly Entry[]): Task<void> {
  const { log } = yield* openLog({ disk, clock, owner, segmentBytes: SEGMENT_BYTES });
  const { index, term } = entries.at(-1) ?? start ?? NO_POSITION;
  try {
    yield* perform((done) => {
      const group = log.forGroup(GROUP, { onDurable: () => done(null), onError: (error) => done(error) });
      const hardState = { currentTerm: term, votedFor: null, commitIndex: index };
      const logStart = start === null ? null : { position: start, keepSuffix: false };
      group.append({ ticket: 1, hardState, hardStateChanged: true, logStart, entries });
    });
  } finally {
    yield* perform((done) => log.close(() => done(null)));
  }
}

/** Runs `body` with the lock of a target directory, which is created if it is missing and must otherwise be empty. */
export function* lockedFresh<T>(disk: Disk, body: () => Task<T>): Task<T> {
  yield* perform((done) => disk.lock(done));
  try {
    yield* checkFresh(disk);
    return yield* body();
  } finally {
    yield* perform((done) => disk.unlock(() => done(null)));
  }
}
