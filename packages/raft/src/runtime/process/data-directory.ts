/**
 * Opens a data directory: first the lock, then the identity file, the log and the snapshots, each validated before the next is
 * trusted. Nothing is changed in a directory that belongs to another node, has a newer version, or cannot be used because of
 * corruption. No message is sent until the new boot counter is durable.
 */

import { invariant } from "../../core/invariants.js";
import type { SnapshotMetadata } from "../../core/output.js";
import type { Index } from "../../core/types.js";
import { StructuredError } from "../api/structured-error.js";
import { hexadecimal } from "../cluster-id.js";
import type { Checkpoint } from "../group/machine/durable-machine.js";
import { type FoundSnapshots, openSnapshots } from "../group/snapshots/snapshot-store.js";
import type { NodeStorage, StoredGroup } from "../group/storage.js";
import { GROUP, type RecoveredGroup } from "../log/group-log.js";
import type { LogOptions } from "../log/log-options.js";
import type { LogPurge } from "../log/log-purge.js";
import { type OpenedLog, openLog } from "../log/open-log.js";
import { foreignOwner, type Owner } from "../log/owner-block.js";
import { listFolder } from "../log/read.js";
import { REMEDY } from "../log/remedy.js";
import { EMPTY_BOUNDS, LOG_FOLDER, segmentId } from "../log/segment.js";
import { newIncarnation } from "../member-id.js";
import type { Disk, Ports } from "../ports.js";
import { asError, OneByOne, perform, runTask, type Task, together } from "../task.js";
import { checkNotBlocked } from "./block.js";
import { adviceOnForeign } from "./foreign-directory.js";
import { folderOf, snapshotFolderOf } from "./group-folders.js";
import { HOST_MARK, type Identity, PROTOCOL_MARK, readIdentity, writeIdentity } from "./identity.js";

export interface DirectoryOptions extends Omit<Ports, "transport">, Pick<LogOptions, "onPinned" | "passes"> {
  /** The incarnation that the directory must have. By default, a new directory gets a random one. */
  readonly incarnation?: bigint;
  readonly clusterId: Uint8Array;
  readonly name: string;
  readonly segmentBytes: number;
  /**
   * True if the node is starting in order to join a cluster. The directory records this until its first contact with a peer, and
   * keeps it unchanged afterwards.
   */
  readonly joins?: boolean;
  /** Why these options are invalid for a new directory. An existing directory still accepts them. */
  readonly refusalOfNew?: Error | null;
  /** The last chance to abort startup. The directory is locked, but still unchanged. */
  readonly beforeChanges?: (done: (error: Error | null) => void) => void;
  /** Runs once the directory has been accepted, just before the boot counter is raised to `boot`. */
  readonly beforeBoot?: ((boot: number) => Task<void>) | undefined;
}

/** How the warnings about a directory end, by which the simulator recognizes them. */
export const STORAGE_WARNINGS = {
  snapshotPutAside: "the file was put aside, and an older state is used",
  segmentLeftBehind: "the damaged part was skipped",
  tornWrite: "the last write to the log was torn and was discarded; it had not been acknowledged",
} as const;

/** The recovered state of a group that does not appear in the log. */
const EMPTY_GROUP: RecoveredGroup = { ...EMPTY_BOUNDS, entries: [] };

/** The member would serve another group's data, or vote without the entries and the vote that it once had. */
const STORAGE_IN_USE =
  "its state machine opened data that is not in this host's log. If that data belongs to a removed group, move that storage aside, include the group's id in its path, and restart this host. If this host's directory was rolled back, replace the host (docs/guides/disaster.md)";

const RESTART_TO_REPAIR = "Restart this host, so that it checks and repairs the group's data";

/** Exceeds any plausible number of restarts between taking a disk image and restoring it. */
const FORGOTTEN_BOOTS = 4096;

/** Verifies a group's snapshots, and opens its state machine. If the machine fails, only that group is refused. */
export type FindGroup = (group: StoredGroup) => Task<void>;
/** Passes each group other than the first to `find`. It is called once the directory is locked and known to belong to this node. */
export type FindOthers = (find: FindGroup) => Task<ClosedGroups>;
/**
 * The groups that this host has closed as a former member, which startup does not pass to `find`. Each has a task that does so after
 * all, and leaves no state machine open. Startup runs it only if the group's log is damaged, because the repair needs its snapshots.
 */
export type ClosedGroups = ReadonlyMap<number, () => Task<void>>;

/** An open directory: one identity, one log, and the groups in it. */
export interface Directory {
  /** Call once per group, or per `addGroup`. Throws if the group cannot be recovered. */
  storageOf(group: number): NodeStorage;
  /** Whether `storageOf` throws for this group. Startup may have dropped its log, so it must not be added again. */
  refuses(group: number): boolean;
  /** Reads the logs of those of `groups` that are closed, in one pass. `addGroup` then reports any that cannot be read. */
  readLogs(groups: readonly number[], isCancelled: () => boolean): Task<void>;
  /** Durably empties the logs of groups that are not running. Their terms, votes and request IDs stay (`WriteAheadLog.erase`). */
  eraseLogs(groups: readonly number[], recovering: boolean, isCancelled: () => boolean): Task<void>;
  /** Adds a group that is not running. Fails if its log is not in memory, or does not fit its snapshots and its state machine. */
  addGroup(group: StoredGroup, done: (error: Error | null) => void): void;
  /** Frees the memory of a group whose storage has been closed. Its next core numbers its requests from `nextRequestId`. */
  closeGroup(group: number, nextRequestId: number): void;
  /** Sets the log with which a group is opened next. The caller has written it. */
  setRecovered(group: number, log: RecoveredGroup): void;
  /** Groups that appear in the log, but that no caller has opened. */
  unclaimed(): readonly number[];
  /** Permanently drops a group from the log. The caller must remove the group's files first. */
  forgetGroup(group: number): void;
  /** Whether the identity file durably has `PROTOCOL_MARK`. */
  readonly hasProtocolMark: boolean;
  /** The first group must not have stopped. */
  writeProtocolMark(done: (error: Error | null) => void): void;
  readonly logPurge: LogPurge;
  /** Closing the directory waits for `body`. The first group must not have stopped. */
  whileLocked(body: () => Task<void>): Task<void>;
}

export function* openDirectory(options: DirectoryOptions, own: StoredGroup, others?: FindOthers): Task<Directory> {
  const { disk } = options;
  yield* perform((done) => disk.lock(done));
  try {
    yield* checkNotBlocked(disk);
    if (options.beforeChanges !== undefined) yield* perform(options.beforeChanges);
    return yield* openLocked(options, own, others);
  } catch (error) {
    yield* perform((done) => disk.unlock(() => done(null)));
    throw error;
  }
}

/** A group's state according to its own files, before the log is read. */
interface FoundGroup extends FoundSnapshots {
  readonly group: StoredGroup;
  readonly checkpoint: Checkpoint | null;
  /** How far its state reaches without the log. */
  readonly reached: SnapshotMetadata | null;
}

/** What opening a directory has found, and keeps up to date. */
interface Opened extends Omit<OpenedLog, "groups"> {
  readonly groups: Map<number, FoundGroup>;
  /** The errors of groups that cannot be recovered, while the others continue. */
  readonly refusals: Map<number, Error>;
  readonly recovered: Map<number, RecoveredGroup>;
  /**
   * The groups whose stored log is not in `recovered`, because they are running, closed or refused. `readLogs` must succeed before one
   * is added again, and the value says why it last failed, if it has. A group that is in neither map is new, and has no term or vote.
   */
  readonly unread: Map<number, string | null>;
  /** Adds a group to `groups` or `refusals`. */
  readonly findGroup: FindGroup;
}

/** Returns the identity of this node's directory, and writes one if the directory is new. */
function* claimIdentity(options: DirectoryOptions): Task<Identity> {
  const { disk, random, clusterId, name } = options;
  const found = yield* readIdentity(disk);
  // A killed process may have left the identity file's name, or a directory's, only in the cache.
  yield* perform((done) => disk.syncDirectory("", done));
  const segments = (yield* listFolder(disk, LOG_FOLDER)).filter((file) => segmentId(file) !== null).length;
  const owner: Owner = found ?? {
    clusterId,
    name,
    incarnation: options.incarnation ?? newIncarnation(random),
  };
  const foreign = foreignOwner({ clusterId, name, incarnation: options.incarnation ?? owner.incarnation }, owner);
  if (found !== null && foreign !== null) {
    const message = `${disk.location} ${foreign}. Nothing was changed. ${yield* adviceOnForeign(disk, found)}`;
    if (hexadecimal(owner.clusterId) === hexadecimal(clusterId)) throw new StructuredError(message);
    throw new StructuredError(message, { reason: "otherCluster", value: hexadecimal(owner.clusterId) });
  }
  if (found === null && segments > 0)
    throw new Error(`${disk.location} holds a log but no identity: this node's identity and votes are unknown. ${REMEDY}`);
  if (found !== null && found.boot > 0 && segments === 0)
    throw new Error(
      `${disk.location} was started ${found.boot} times, but its log is missing, so its votes are unknown. ${REMEDY}`,
    );
  if (found === null && options.refusalOfNew != null) throw options.refusalOfNew;
  // Boot 0 means that the node has never promised anything, so a missing log is not a loss.
  const identity: Identity = found ?? { ...owner, boot: 0, founders: [], joined: null };
  if (found === null) yield* writeIdentity(disk, identity);
  return identity;
}

function* openLocked(options: DirectoryOptions, own: StoredGroup, others?: FindOthers): Task<Directory> {
  const { disk, clock, segmentBytes, joins = false } = options;
  const owner = yield* claimIdentity(options);
  const groups = new Map<number, FoundGroup>();
  const refusals = new Map<number, Error>();
  const copying = new OneByOne();
  const findGroup = function* (group: StoredGroup): Task<void> {
    const folder = snapshotFolderOf(group.number);
    const snapshots = yield* openSnapshots(disk, owner, folder, copying, group.earlyRestore);
    try {
      const checkpoint = group.openMachine?.(owner) ?? null;
      // The log is validated and truncated based on the state machine's data, so that data must survive a power loss from now on.
      if (checkpoint !== null && group.syncMachine !== undefined) yield* perform((done) => group.syncMachine?.(done));
      const reached = newerOf(snapshots.newest, checkpoint?.metadata ?? null);
      groups.set(group.number, { ...snapshots, group, checkpoint, reached });
      refusals.delete(group.number);
    } catch (error) {
      // The other groups cannot run without the directory's first group.
      if (group === own) throw error;
      refusals.set(group.number, asError(error));
    }
  };
  yield* findGroup(own);
  const closed: ClosedGroups = others === undefined ? new Map() : yield* others(findGroup);
  /** Groups whose state machine opened but that cannot be recovered. The new log omits their entries. */
  const abandoned = new Set<number>();
  const { groups: replayed, ...opened } = yield* openLog({
    disk,
    clock,
    owner,
    segmentBytes,
    manyGroups: others !== undefined,
    onPinned: options.onPinned,
    passes: options.passes,
    *beforeRepair(group) {
      yield* closed.get(group)?.() ?? [];
    },
    snapshotOf: (group) => {
      const found = groups.get(group);
      if (found === undefined) return undefined;
      const { reached } = found;
      return reached === null ? null : { index: reached.lastIncludedIndex, term: reached.lastIncludedTerm };
    },
    accept: (all, what) => {
      // If a group's state machine cannot be opened, its log is kept unchanged. If part of that log is lost, there is no way to
      // tell whether peers can repair it.
      for (const [group, error] of refusals)
        if (what.length > 0 && all.get(group)?.recovering !== undefined)
          throw new Error(
            `${disk.location} is damaged (${what.join("; ")}), and group ${group} cannot be opened: ${error.message}`,
          );
      for (const found of groups.values()) {
        const { number } = found.group;
        const wrong = checkGroup(found, all.get(number), owner, what);
        if (wrong === null) continue;
        if (number === own.number) throw new Error(`${disk.location}${wrong.what}. Nothing was changed. ${wrong.remedy}`);
        const kept = `${locationOf(disk.location, number)}, and the files in ${disk.location}/${LOG_FOLDER} that end in .aside`;
        const hasNeverRun = !all.has(number) && found.newest === null;
        const damaged = `group ${number} in ${disk.location}${wrong.what}. Its remaining data is kept in ${kept}. ${wrong.remedy}`;
        refusals.set(number, new Error(hasNeverRun ? STORAGE_IN_USE : damaged));
        abandoned.add(number);
      }
      return abandoned;
    },
    // A snapshot must be durable before the log is reset to follow it.
    *beforeWriting() {
      const accepted = [...groups.values()].filter(({ group }) => !abandoned.has(group.number));
      yield* together(accepted.map(({ cleanUp }) => cleanUp));
    },
  });
  const recovered = new Map(replayed);
  const hasHistory = (recovered.get(own.number)?.hardState.currentTerm ?? 0) > 0 || groups.get(own.number)?.reached != null;
  // The record of this node's membership may have become durable before the log did.
  const isDecided = hasHistory || owner.joined?.takenInAt != null;
  const joined = isDecided ? owner.joined : joins ? { takenInAt: null } : null;
  const needsMark = others !== undefined && (owner.mark ?? 0) < HOST_MARK;
  const identity: Identity = { ...owner, ...(needsMark && { mark: HOST_MARK }), joined, boot: owner.boot + 1 };
  try {
    yield* options.beforeBoot?.(identity.boot) ?? [];
    yield* writeIdentity(disk, identity);
  } catch (error) {
    yield* perform((done) => opened.log.close(() => done(null)));
    throw error;
  }
  const unread = new Map([...refusals.keys(), ...closed.keys()].map((group) => [group, null]));
  for (const group of unread.keys()) recovered.delete(group);
  return directoryOf(disk, own.number, identity, { ...opened, groups, refusals, recovered, unread, findGroup });
}

/** Closing the group `own` closes the whole directory. */
function directoryOf(disk: Disk, own: number, identity: Identity, opened: Opened): Directory {
  const { log, groups, refusals, recovered, unread, damage, torn } = opened;
  const writes = new OneByOne();
  const nextRequestIds = new Map<number, number>();
  const { boot, founders, joined } = identity;
  let hasProtocolMark = identity.mark === PROTOCOL_MARK;
  const note = (changed: Partial<Identity>, done: (error: Error | null) => void): void => {
    const next = { ...identity, ...changed };
    identity = next;
    writes.run(() => writeIdentity(disk, next), done);
  };

  const warningsOf = ({ damaged }: FoundGroup): readonly string[] => {
    const warnings = damaged.map((what) => `${what}; ${STORAGE_WARNINGS.snapshotPutAside}`);
    for (const what of damage) warnings.push(`${what}; ${STORAGE_WARNINGS.segmentLeftBehind}`);
    if (torn) warnings.push(STORAGE_WARNINGS.tornWrite);
    return warnings;
  };

  return {
    storageOf(group) {
      const refusal = refusals.get(group);
      if (refusal !== undefined) throw refusal;
      const at = groups.get(group);
      if (at === undefined) throw new Error(`there is no group ${group} in ${disk.location}`);
      return {
        location: locationOf(disk.location, group),
        incarnation: identity.incarnation,
        boot,
        nextRequestId: nextRequestIds.get(group) ?? 0,
        joined: joined !== null,
        takenInAt: identity.joined?.takenInAt ?? null,
        founders,
        snapshot: at.newest,
        checkpoint: at.checkpoint,
        takeRecovered: () => {
          invariant(!unread.has(group), "a group starts with its stored log", `group ${group}`);
          const had = recovered.get(group) ?? EMPTY_GROUP;
          recovered.delete(group);
          unread.set(group, null);
          return had;
        },
        files: at.store,
        warnings: warningsOf(at),
        openLog: (handler) => log.forGroup(group, handler),
        skipForgottenBoots: (done) => {
          const skipped = identity.boot + FORGOTTEN_BOOTS;
          note({ boot: skipped }, (error) => done(error, skipped));
        },
        recordTakenIn: (index, done) => note({ joined: { takenInAt: index } }, done),
        recordFounder: (initialMember, incarnation, done) => {
          const others = identity.founders.filter((each) => each.name !== initialMember);
          note({ founders: [...others, { name: initialMember, incarnation }] }, done);
        },
        counters: () => ({ ...log.counters }),
        close: (done) =>
          at.store.close(() => {
            if (group === own) return log.close(() => writes.run(() => perform((unlocked) => disk.unlock(unlocked)), done));
            log.leave(group);
            done();
          }),
      };
    },
    get hasProtocolMark() {
      return hasProtocolMark;
    },
    writeProtocolMark: (done) =>
      note({ mark: PROTOCOL_MARK }, (error) => {
        hasProtocolMark ||= error === null;
        done(error);
      }),
    logPurge: log.purge,
    whileLocked: (body) => perform((done) => writes.run(body, done)),
    refuses: (group) => refusals.has(group),
    readLogs: (wanted, isCancelled) => readLogs(opened, wanted, isCancelled),
    eraseLogs: (wanted, recovering, isCancelled) => eraseLogs(opened, wanted, recovering, isCancelled),
    addGroup: (group, done) => runTask(() => addGroup(opened, group), done),
    closeGroup(group, nextRequestId) {
      groups.delete(group);
      nextRequestIds.set(group, Math.max(nextRequestId, nextRequestIds.get(group) ?? 0));
    },
    setRecovered(group, written) {
      recovered.set(group, written);
      unread.delete(group);
    },
    unclaimed: () => [...recovered.keys()].filter((group) => !groups.has(group)),
    forgetGroup(group) {
      groups.delete(group);
      refusals.delete(group);
      recovered.delete(group);
      unread.delete(group);
      nextRequestIds.delete(group);
      log.forget(group);
    },
  };
}

function* readLogs({ log, recovered, unread }: Opened, wanted: readonly number[], isCancelled: () => boolean): Task<void> {
  const groups = wanted.filter((group) => unread.has(group));
  if (groups.length === 0) return;
  for (const [group, read] of yield* log.recover(groups, isCancelled)) {
    if (read instanceof Error) {
      unread.set(group, read.message);
    } else {
      recovered.set(group, read);
      unread.delete(group);
    }
  }
}

function* eraseLogs(opened: Opened, wanted: readonly number[], recovering: boolean, isCancelled: () => boolean): Task<void> {
  for (const group of wanted) {
    for (const known of [opened.groups, opened.refusals, opened.recovered]) known.delete(group);
    opened.unread.set(group, null);
  }
  yield* opened.log.erase(wanted, recovering, isCancelled);
}

function* addGroup({ groups, refusals, recovered, unread, findGroup }: Opened, group: StoredGroup): Task<void> {
  const { number } = group;
  if (unread.has(number)) throw new Error(`its log cannot be read (${unread.get(number)}). ${RESTART_TO_REPAIR}`);
  yield* findGroup(group);
  const found = groups.get(number);
  if (found === undefined || refusals.has(number)) throw asError(refusals.get(number));
  const log = recovered.get(number);
  if (aheadOfLog(found, log) !== null) throw new Error(STORAGE_IN_USE);
  // Starting from an older snapshot would reset the log, and lose entries that this member has acknowledged.
  if (log !== undefined && log.start.index > (found.reached?.lastIncludedIndex ?? 0))
    throw new Error(`no intact snapshot reaches index ${log.start.index}, after which its log starts. ${RESTART_TO_REPAIR}`);
  yield* found.cleanUp();
}

/** Detects unrecoverable state before anything is changed. `what` is phrased to follow the directory's name. */
function checkGroup(
  found: FoundGroup,
  recovered: RecoveredGroup | undefined,
  { founders, incarnation }: Identity,
  damage: readonly string[],
): { readonly what: string; readonly remedy: string } | null {
  const { group, reached } = found;
  const ahead = aheadOfLog(found, recovered);
  if (ahead !== null)
    return {
      what: `: the state machine has applied entries up to ${ahead.inMachine}, but the log ends at ${ahead.logEnd}: the end of the log is lost`,
      remedy:
        "Remove this member from the cluster, move its data directory and the state machine's storage aside, and add the member again with both empty and the join option",
    };
  if (recovered?.recovering === undefined) return null;
  const beyond = group.beyondRepair?.({ recovered, snapshot: reached, founders, incarnation }) ?? null;
  if (beyond === null) return null;
  const lost = damage.length === 0 ? "part of its log was lost earlier" : damage.join("; ");
  return { what: ` is damaged (${lost}), and ${beyond.why}`, remedy: beyond.remedy };
}

/** Only durable log entries are applied, but a received snapshot may be newer than the log and reach the state machine first. */
function aheadOfLog(
  { group, newest, checkpoint }: FoundGroup,
  recovered: RecoveredGroup | undefined,
): { readonly inMachine: Index; readonly logEnd: Index } | null {
  const inFile = newest?.lastIncludedIndex ?? 0;
  const inMachine = checkpoint?.metadata.lastIncludedIndex ?? 0;
  const logEnd = (recovered?.start.index ?? 0) + (recovered?.entries.length ?? 0);
  // A former member has deleted its log, and its state machine has kept its storage. That is as good as a snapshot.
  if (logEnd === 0 && inMachine <= (group.tombstone?.last.index ?? 0)) return null;
  return inMachine > Math.max(logEnd, inFile) ? { inMachine, logEnd } : null;
}

/** The first group uses the directory itself. */
function locationOf(directory: string, group: number): string {
  return group === GROUP ? directory : `${directory}/${folderOf(group)}`;
}

function newerOf(one: SnapshotMetadata | null, other: SnapshotMetadata | null): SnapshotMetadata | null {
  if (one === null || other === null) return one ?? other;
  return other.lastIncludedIndex > one.lastIncludedIndex ? other : one;
}
