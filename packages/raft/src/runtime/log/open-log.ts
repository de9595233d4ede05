/**
 * Opens the log. Startup reads the existing segments and lets the caller decide whether the node can continue, before it writes
 * anything. It then starts a new segment, which records where the previous one ends and rewrites any data that may exist only in
 * the page cache (rule: a failed sync is final).
 */
import type { PersistBatch } from "../../core/output.js";
import { EMPTY_BYTES, type LogItem, type LogPosition, NO_POSITION } from "../../core/types.js";
import type { Disk } from "../ports.js";
import { perform, type Task } from "../task.js";
import { SLICE_MICROS } from "../timers.js";
import type { GroupWrite } from "./batch.js";
import { nameSegments, readLogFolder, type SegmentFile } from "./commit-file.js";
import type { RecoveredGroup } from "./group-log.js";
import type { LogOptions } from "./log-options.js";
import type { SegmentToRead } from "./log-reader.js";
import { readWhole } from "./read.js";
import {
  coverWithSnapshot,
  giveUpLog,
  LogDamage,
  LogReplay,
  type ReplayedGroup,
  recoveredFrom,
  type TakenBatch,
} from "./recovery.js";
import { EMPTY_BOUNDS, type GroupBounds, LOG_FOLDER, segmentPath } from "./segment.js";
import { newestRun, readHead } from "./segment-files.js";
import { WriteAheadLog } from "./write-ahead-log.js";
import type { LogEnd } from "./write-segments.js";

export interface OpenOptions extends LogOptions {
  /** Called for each group that has lost entries, before `snapshotOf` and `accept`. */
  readonly beforeRepair?: (group: number) => Task<void>;
  /**
   * Called before anything is changed. Throws to reject the log, or returns the groups that cannot continue, whose segments are
   * set aside.
   */
  readonly accept?: (groups: ReadonlyMap<number, RecoveredGroup>, damage: readonly string[]) => ReadonlySet<number>;
  /**
   * Makes durable whatever the log is about to depend on, chiefly snapshots. Runs after `accept`, and before anything is written.
   */
  readonly beforeWriting?: () => Task<void>;
  /**
   * The position of a group's newest intact snapshot. Corruption below it is harmless, and a log that starts after it is reset to
   * it. Undefined if the group no longer exists, so that its missing data does not count as corruption.
   */
  readonly snapshotOf?: (group: number) => LogPosition | null | undefined;
}

export interface OpenedLog {
  readonly log: WriteAheadLog;
  readonly groups: ReadonlyMap<number, RecoveredGroup>;
  readonly torn: boolean;
  /** Descriptions of the corruption that was found and left out of the new log. */
  readonly damage: readonly string[];
}

/** Reads the log and starts a new segment. Returns the log, and each group's recovered state. */
export function* openLog(options: OpenOptions): Task<OpenedLog> {
  const { disk } = options;
  yield* perform((done) => disk.makeDirectory(LOG_FOLDER, done));
  const folder = yield* readLogFolder(disk);
  const replay = yield* replaySegments(options, folder.segments);
  const synced = replay.finish();
  // Old segments that are no longer part of the log.
  const stale = folder.segments.filter(({ id }) => !replay.segments.some((segment) => segment.id === id));
  const segments = [
    ...stale.map(({ id }) => ({ id, path: segmentPath(id), size: 0, highest: new Map(), runs: new Map() })),
    ...replay.segments,
  ];
  const { damage } = replay;
  let isCovered = false;
  for (const [group, replayed] of replay.groups) {
    if (options.beforeRepair !== undefined && recoveredFrom(replayed).recovering !== undefined)
      yield* options.beforeRepair(group);
    const snapshot = options.snapshotOf?.(group);
    if (snapshot === undefined) continue;
    if (snapshot !== null && coverWithSnapshot(replayed, snapshot)) isCovered = true;
    const unreached = beyondSnapshot(replayed, snapshot);
    if (unreached !== null) damage.push(unreached);
  }
  const groups = new Map([...replay.groups].map(([group, replayed]) => [group, recoveredFrom(replayed)]));
  const abandoned = options.accept?.(groups, damage) ?? new Set();
  let isLeftBehind = false;
  for (const [group, replayed] of replay.groups) if (abandoned.has(group) && giveUpLog(replayed)) isLeftBehind = true;
  if (options.beforeWriting !== undefined) yield* options.beforeWriting();
  // The first modification. A log that is unreadable or rejected must stay untouched.
  if (folder.pending !== null) yield* nameSegments(disk, folder.pending);
  for (const path of folder.others) if (path.endsWith(".tmp")) yield* perform((done) => disk.remove(path, done));
  // Rewrite even without new corruption if a snapshot has replaced entries, because they must not precede new writes.
  const mustRewrite = damage.length > 0 || isCovered || isLeftBehind;
  const initial = mustRewrite ? planRewrite(replay) : { ...synced, contents: synced.unsynced.map(toWrites) };
  const newest = segments.at(-1)?.id ?? 0;
  // After a rewrite, the old segments hold nothing that counts, so no entry may be read back from them.
  const full = mustRewrite ? segments.map((segment) => ({ ...segment, highest: new Map(), runs: new Map() })) : segments;
  const log = new WriteAheadLog(options, { ...initial, id: newest + (mustRewrite ? 2 : 1) }, full);
  yield* log.begin(initial.contents, replay.groups);
  // This includes segments left by an earlier startup that crashed at this point.
  if (abandoned.size > 0) yield* log.quarantine(mustRewrite ? segments.length : stale.length);
  return { log, groups, torn: replay.torn, damage };
}

/**
 * The content of a rewritten log: everything that was salvaged, with placeholders for lost entries. The new segments' IDs do not
 * continue the old run, so the old segments remain valid until the new ones exist, and are ignored afterwards.
 */
function planRewrite({ groups, nextSequence }: LogReplay): Omit<LogEnd, "id"> & { readonly contents: readonly GroupWrite[][] } {
  const before = new Map<number, GroupBounds>();
  const contents: GroupWrite[][] = [];
  for (const [group, replayed] of groups) {
    const { start, entries } = replayed;
    const { hardState } = recoveredFrom(replayed);
    replayed.hardState = hardState;
    before.set(group, { hardState, start, last: start });
    if (entries.length > 0) contents.push([{ group, batch: { hardState, logStart: null, entries } }]);
  }
  return { sequence: nextSequence, checksum: 0, groups: before, contents };
}

/**
 * A compacted log needs a snapshot that covers the missing entries. If those snapshots are corrupt or missing, the state must
 * come from the leader, and the log is treated as lost from the end of the last usable snapshot.
 */
function beyondSnapshot(replayed: ReplayedGroup, snapshot: LogPosition | null): string | null {
  const { start } = replayed;
  const reached = snapshot ?? NO_POSITION;
  if (reached.index >= start.index) return null;
  Object.assign(replayed, { start: reached, first: reached.index + 1, entries: [], last: reached, broken: true });
  const what = snapshot === null ? "there is no intact snapshot" : `the newest intact snapshot ends at index ${reached.index}`;
  return `${what}, but the log starts after index ${start.index}: newer snapshots are damaged or missing`;
}

function* replaySegments({ disk, clock, owner, manyGroups }: LogOptions, found: readonly SegmentFile[]): Task<LogReplay> {
  const { segments, missing } = yield* readHeaders(disk, found.slice(newestRun(found)));
  const replay = new LogReplay(owner, missing, manyGroups);
  // The replay copies what it keeps, so the next segment can reuse the buffer, whose pages are already mapped.
  let space: Uint8Array = EMPTY_BYTES;
  for (const [index, segment] of segments.entries()) {
    const bytes = yield* readWhole(disk, segment.path, undefined, space);
    let sliceEnd = clock.now() + SLICE_MICROS;
    // A segment can take hundreds of milliseconds, and the application may already be serving requests.
    for (const _batch of replay.add(segment, bytes, segments[index + 1]?.header ?? null)) {
      if (clock.now() < sliceEnd) continue;
      yield* perform((done) => clock.setImmediate(() => done(null)));
      sliceEnd = clock.now() + SLICE_MICROS;
    }
    if (bytes.length > space.length) space = bytes;
  }
  return replay;
}

/**
 * Reads the headers of a run of segments. A corrupt header breaks the run, so earlier segments cannot be used. The newest
 * segment's header is essential, because it may hold the latest vote.
 */
function* readHeaders(
  disk: Disk,
  run: readonly SegmentFile[],
): Task<{ readonly segments: readonly SegmentToRead[]; readonly missing: readonly string[] }> {
  let segments: SegmentToRead[] = [];
  const missing: string[] = [];
  for (const file of run) {
    const head = yield* readHead(disk, file);
    if (head.segment !== null) {
      segments.push(head.segment);
      continue;
    }
    const { path } = file;
    if (head.wrong.includes("upgrade")) throw new Error(`${path} ${head.wrong}. Nothing was changed`);
    if (file === run.at(-1)) throw new LogDamage(path, `it ${head.wrong}`);
    missing.push(`${path}: it ${head.wrong}; its contents are unknown`);
    segments = [];
  }
  return { segments, missing };
}

/** Converts a batch that was read into writes, so that it can be rewritten. */
function toWrites({ hardStates, steps }: TakenBatch): readonly GroupWrite[] {
  const writes: { group: number; logStart: PersistBatch["logStart"]; entries: LogItem[] }[] = [];
  for (const { group, item, logStart = null } of steps) {
    if (logStart !== null || writes.at(-1)?.group !== group) writes.push({ group, logStart, entries: [] });
    if (item !== undefined) writes.at(-1)?.entries.push(item);
  }
  for (const group of hardStates.keys()) writes.push({ group, logStart: null, entries: [] });
  return writes.map(({ group, ...batch }) => {
    const hardState = hardStates.get(group) ?? EMPTY_BOUNDS.hardState;
    return { group, batch: { hardState, ...batch } };
  });
}
