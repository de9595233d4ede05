/**
 * The calls that back up and restore a host's groups. A restore of a whole backup takes these steps:
 *
 * 1. It verifies the directory, and checks that this host can load all groups, and that the cluster can take them. Nothing has changed so far.
 * 2. It opens the restore in the group list (../list/reservations.ts), so that nobody else can create groups.
 * 3. It restores the groups that are not done, a few at a time (group-restorer.ts).
 * 4. If all are done, it finishes the restore. Otherwise the restore stays open, and protects the names that are missing.
 * 5. It checks that all groups serve, including those of earlier calls.
 */

import { RaftError } from "../../api/errors.js";
import { shown } from "../../api/given-options.js";
import { checkGroupName } from "../../api/options.js";
import { Refusal } from "../../api/refusal.js";
import type { StateMachine } from "../../api/state-machine.js";
import { type GiveUp, notExecuted, unknownOutcome } from "../../group/outcomes.js";
import { refuseIfStopped } from "../../group/requests.js";
import { memberName } from "../../member-id.js";
import type { Disk } from "../../ports.js";
import { type Fill, forEachChunk, readBackup } from "../../process/backup-io.js";
import { asError, runTask, type Task, together } from "../../task.js";
import { groupsText, hostsOf, isHostDown, isRemoved, listOf, readList, started } from "../common/host-view.js";
import { isBeingRemoved } from "../common/marked-hosts.js";
import type { GroupList } from "../list/group-list.js";
import type { GroupName, GroupRecord } from "../list/group-record.js";
import { encodeCancelRestore, encodeFinishRestore, encodeOpenRestore } from "../list/reservations.js";
import { parseShardName } from "../list/shards.js";
import type { GroupLocator } from "../locating/group-locator.js";
import type { GroupLocation } from "../locating/location.js";
import { BackupRun, type BackupSubject, type ClusterBackup } from "./cluster-backup.js";
import { tryBackup } from "./fill-group.js";
import { type GroupBackup, GroupRestorer, groupExists, type RestorerParts, restoreIsOpen, takenOver } from "./group-restorer.js";
import {
  type BackupProgress,
  failuresText,
  type GroupFailure,
  readManifest,
  type SavedGroup,
  type StoredManifest,
  verifyGroup,
  verifyGroups,
} from "./manifest.js";
import { Run } from "./run.js";
import { CHUNK_BYTES } from "./transfers.js";

const MAX_CONCURRENT = 16;
/** Each trial holds a whole state in memory. */
const MAX_TRIALS = 4;
/** No group that a program sees has this ID. */
const TRIAL_ID = 0;
const GIVEN_UP = "an earlier call with force has skipped it: restore it with restoreGroup and replace (--replace)";

/** By name. */
type Restored = ReadonlyMap<string, GroupRecord>;

/** The result of `host.restore`. */
export interface ClusterRestore {
  /** The number of groups in the backup. */
  readonly groups: number;
  /** How many of them this call has restored. Earlier calls have restored the others. */
  readonly restored: number;
  /** The groups that the cluster lacks, because they have been removed since. */
  readonly removed: readonly string[];
  /** With `force`, the groups that were given up, because the backup lacks them or their files were damaged. */
  readonly skipped: readonly GroupFailure[];
}

export interface ReplaceOptions {
  readonly replace?: boolean | undefined;
  readonly force?: boolean | undefined;
}

interface Subject extends BackupSubject {
  readonly locator: GroupLocator;
  readonly hasStateMachine: boolean;
  newMachine(group: GroupName, id: number): StateMachine;
}

export class BackupCalls {
  readonly #host: Subject;
  readonly #parts: RestorerParts;
  readonly #restorer: GroupRestorer;
  readonly #runs = new Set<Run>();
  #isRestoring = false;

  constructor(host: Subject, parts: RestorerParts) {
    this.#host = host;
    this.#parts = parts;
    this.#restorer = new GroupRestorer(parts);
    host.root.whenStopped.add(() => this.close());
  }

  /** Runs one of the tasks below. An interrupted call settles once it has cleaned up. */
  start<T>(
    body: (run: Run) => Task<T>,
    onProgress: ((progress: BackupProgress) => void) | undefined,
    settle: (error: Error | null, result: T | null) => void,
  ): GiveUp {
    const run = new Run(this.#host.root, onProgress);
    const refusal = refuseIfStopped(this.#host.root);
    if (refusal !== null) run.abort(refusal);
    this.#runs.add(run);
    runTask(
      () => {
        run.check();
        return body(run);
      },
      (error, result) => {
        this.#runs.delete(run);
        settle(error, result);
      },
    );
    return (code) => run.abort(unknownOutcome(code, "the signal was aborted before the call had finished: repeat it"));
  }

  close(): void {
    for (const run of this.#runs)
      run.abort(unknownOutcome("closed", "this host has stopped before the call had finished: repeat it"));
  }

  /** Called once per heartbeat interval, once group 0 has started. */
  tick(): void {
    this.#restorer.tick();
  }

  get warning(): string | null {
    const list = listOf(this.#host.root);
    const restore = list === "notStarted" ? null : list.reservations.restore;
    if (restore === null) return null;
    return `a restore on ${memberName(restore.owner)} has not finished (${restore.done.size} groups are done), so no group can be created: if it was interrupted, repeat it on any host, or cancel it`;
  }

  /** `parent` is the directory that contains `disk`. */
  backup(run: Run, disk: Disk, parent: Disk, isLocal: boolean): Task<ClusterBackup> {
    return new BackupRun(this.#host, run, disk, isLocal).save(parent);
  }

  *restore(run: Run, disk: Disk, force: boolean): Task<ClusterRestore> {
    if (this.#isRestoring) throw notExecuted("invalidArgument", "this host is already restoring a backup: await that call");
    this.#isRestoring = true;
    try {
      const manifest = yield* readManifest(disk);
      const skipped = yield* verifyGroups(disk, manifest, run.report);
      if (skipped.length > 0 && !force) throw incomplete(disk, skipped);
      // The backup may have an older copy of a group that it lists as missing.
      const unusable = new Set(skipped.slice(manifest.missing.length).map(({ name }) => name));
      const usable = manifest.groups.filter(({ name }) => !unusable.has(name));
      const records = yield* this.#restoreAll(run, disk, manifest, usable);
      const list = listOf(started(this.#host.root));
      // A name proves nothing, because a client may have created a group that an earlier call has skipped.
      const done = manifest.groups.filter((_, position) => list.reservations.finishedParts.has(position)).map(({ name }) => name);
      const isDone = new Set(done);
      const givenUp = usable.filter(({ name }) => !isDone.has(name)).map(({ name }) => ({ name, reason: GIVEN_UP }));
      if (givenUp.length > 0 && !force)
        throw groupsFailed(`the restore has finished without ${failuresText(givenUp)}`, givenUp, "executed");
      yield* this.#awaitAll(run, done, records);
      return {
        groups: done.length,
        restored: records.size,
        removed: done.filter((name) => !list.isTaken(name)),
        skipped: [...skipped.filter(({ name }) => !isDone.has(name)), ...givenUp],
      };
    } finally {
      this.#isRestoring = false;
    }
  }

  /** Returns the groups that this call has restored, once the restore has finished. */
  *#restoreAll(run: Run, disk: Disk, manifest: StoredManifest, usable: readonly SavedGroup[]): Task<Restored> {
    const restorer = this.#restorer;
    const backup = manifest.checksum;
    const list = yield* restorer.prepare(run);
    if (list.reservations.finished === backup) return refuseIfAllAreGone(list, usable);
    const open = list.reservations.restore;
    if (open !== null && open.backup !== backup) throw restoreIsOpen();
    const positions = new Map(manifest.groups.map(({ name }, position) => [name, position]));
    const left = new Map(
      usable.filter(({ name }) => open?.done.has(positions.get(name) ?? 0) !== true).map((each) => [each.name, each]),
    );
    yield* this.#checkCode(run, disk, [...left.values()]);
    this.#checkRoom(listOf(started(this.#host.root)), [...left.values()], open === null);
    const { outcome } = yield* restorer.propose(
      run,
      encodeOpenRestore({ backup, owner: started(this.#host.root).running.raft.id }),
    );
    if (outcome === "restoring") throw restoreIsOpen();
    if (outcome === "exists") return new Map();
    run.begin("restoring", usable.length, usable.length - left.size);
    const records = new Map<string, GroupRecord>();
    const restoreOne = function* (this: BackupCalls, name: string): Task<void> {
      const saved = left.get(name) as SavedGroup;
      const part = { backup, position: positions.get(name) ?? 0 };
      const members = this.#ifAllAreHosts(saved.members);
      const record = yield* restorer.restore(run, backupIn(disk, saved), { part, members, mayReplace: false, force: false });
      if (record !== null) records.set(name, record);
    };
    const failures = yield* run.forEach([...left.keys()], MAX_CONCURRENT, restoreOne.bind(this));
    if (failures.length > 0)
      throw groupsFailed(
        `the restore lacks ${failuresText(failures)}. No group can be created until you repeat it successfully, or cancel it`,
        failures,
        "unknown",
      );
    if ((yield* restorer.propose(run, encodeFinishRestore(backup))).outcome !== "recorded") throw takenOver();
    return records;
  }

  *#awaitAll(run: Run, names: readonly string[], records: Restored): Task<void> {
    run.begin("starting", names.length);
    const silent = yield* run.forEach(names, MAX_CONCURRENT, (name) => {
      const record = records.get(name);
      return record === undefined ? this.#awaitEarlier(run, name) : this.#restorer.awaitService(run, record);
    });
    if (silent.length > 0) throw groupsFailed(`the restore has finished, but check ${failuresText(silent)}`, silent, "executed");
  }

  /** A group of an earlier call may have moved, or have been removed. */
  *#awaitEarlier(run: Run, name: string): Task<void> {
    const { root, locator } = this.#host;
    const record = listOf(started(root)).find(name);
    if (record === null) return;
    const { voters } = yield* run.wait<GroupLocation>((done) => locator.locate(record, true, done));
    const hosts = hostsOf(root).filter((id) => voters.includes(memberName(id)));
    yield* this.#restorer.awaitService(run, record, hosts);
  }

  /** A group that this host's code cannot run would keep the restore open, and so block all creations. */
  *#checkCode(run: Run, disk: Disk, groups: readonly SavedGroup[]): Task<void> {
    const host = this.#host;
    for (const { name, kind } of groups) this.#checkRunnable({ name, kind: kind ?? undefined });
    const tryOne = function* ({ name, kind, file }: SavedGroup): Task<void> {
      try {
        run.check();
        yield* tryBackup(host.root.clock, disk, file, () => host.newMachine({ name, kind: kind ?? undefined }, TRIAL_ID), run);
      } catch (error) {
        run.check();
        throw new Refusal(
          `this host cannot load the backup of ${shown(name)}: ${asError(error).message}. Nothing was changed. To give up that group instead, move ${disk.location}/${file} aside, and pass force (--force)`,
        );
      }
    };
    yield* together(
      groups.map((group) => () => tryOne(group)),
      MAX_TRIALS,
    );
  }

  /** Once the restore is open, a name that exists fails only its own group, and the operator can remove it without a race. */
  #checkRoom(list: GroupList, groups: readonly SavedGroup[], isFirst: boolean): void {
    const existing = groups.filter(({ name }) => list.find(name) !== null).map(({ name }) => name);
    if (isFirst && existing.length > 0)
      throw notExecuted(
        "invalidArgument",
        `the cluster already has ${groupsText(existing)}, and a restore never overwrites data. Restore into new hosts before clients reach them, or roll single groups back with restoreGroup and replace. Nothing was changed`,
        { reason: "groupExists", value: existing },
      );
    const refusal = this.#parts.capacity.refusalOfMore(groups.length - existing.length);
    if (refusal !== null) throw refusal;
  }

  #checkRunnable({ name, kind }: GroupName): void {
    checkGroupName(name);
    if (kind !== undefined && !name.startsWith(`${kind}/`) && parseShardName(name)?.kind !== kind)
      throw new Refusal(
        `the backup holds an object of the kind ${shown(kind)}, so the name must start with ${shown(`${kind}/`)}, unlike ${shown(name)}`,
      );
    if (kind === undefined ? this.#host.hasStateMachine : this.#host.kinds.has(kind)) return;
    const needed = kind === undefined ? "the option stateMachine" : `the kind ${shown(kind)} in the option objects`;
    throw new Refusal(
      `the backup of ${shown(name)} needs ${needed}, which this host lacks: check the backup, or deploy that code`,
    );
  }

  #ifAllAreHosts(members: readonly string[] | null): readonly string[] | null {
    const hosts = hostsOf(this.#host.root).map(memberName);
    return members?.every((name) => hosts.includes(name)) === true && members.length > 0 ? members : null;
  }

  /** The groups that are done stay. It also forgets a finished restore, so that its backup can be restored again. */
  *cancelRestore(run: Run): Task<true> {
    const { restore, finished } = (yield* readList(run, this.#host.root)).reservations;
    // Without either, the cluster may not know the command yet.
    if (restore !== null || finished !== "") yield* this.#restorer.propose(run, encodeCancelRestore());
    return true;
  }

  /** `file` is null if `disk` is the directory of a whole backup. */
  *restoreGroup(run: Run, name: string, disk: Disk, file: string | null, options: ReplaceOptions): Task<GroupRecord> {
    checkGroupName(name);
    if (file !== null) {
      const { head, checksum } = yield* readBackup(disk, file);
      if (head.kind === undefined && this.#host.find(name) === null) this.#checkNotAnObject(name);
      const backup = { name, kind: head.kind, checksum, read: readerOf(disk, file) };
      return yield* this.restoreFrom(run, backup, options, null);
    }
    const { groups, missing } = yield* readManifest(disk);
    const saved = groups.find((group) => group.name === name);
    const failure = missing.find((group) => group.name === name)?.reason;
    if (saved === undefined)
      throw new Refusal(
        `the backup in ${disk.location} has no group ${shown(name)}: ${failure ?? "check the name in its manifest.json"}`,
      );
    if (failure !== undefined)
      throw new Refusal(
        `the backup has only an older copy of ${shown(name)} (${failure}): to restore that copy, pass the file ${disk.location}/${saved.file}`,
      );
    yield* verifyGroup(disk, saved);
    return yield* this.restoreFrom(run, backupIn(disk, saved), options, saved.members);
  }

  /** Without placement, a replacement keeps the voters of the old group, and a new group gets `members`, or else those of `createGroup`. */
  *restoreFrom(run: Run, backup: GroupBackup, options: ReplaceOptions, members: readonly string[] | null): Task<GroupRecord> {
    const { root } = this.#host;
    const { name } = backup;
    this.#checkRunnable(backup);
    const list = yield* this.#restorer.prepare(run);
    const [old, force] = [list.find(name), options.force === true];
    const mayReplace = options.replace === true;
    if (old !== null && !(mayReplace && old.kind === backup.kind)) throw groupExists(name, { mayReplace, part: null });
    const waiting = list.reservations.find(name)?.record.founding.voters;
    const voters = !mayReplace ? [] : old === null ? (waiting ?? []).map(memberName) : yield* this.#votersOf(run, old, force);
    const wanted = { part: null, mayReplace, force, members: this.#ifAllAreHosts(voters) ?? this.#ifAllAreHosts(members) };
    const record = (yield* this.#restorer.restore(run, backup, wanted)) as GroupRecord;
    yield* this.#restorer.awaitService(run, record);
    // A restored group can remove itself at once, and its caller must be able to tell that from a failure.
    if (isRemoved(root, record.group))
      throw unknownOutcome("closed", `the group ${shown(name)} was restored, but has since been removed`, {
        reason: "groupNotFound",
      });
    return record;
  }

  /** Such a group would take the object's name for good. */
  #checkNotAnObject(name: string): void {
    const kind = name.slice(0, Math.max(0, name.indexOf("/")));
    if (this.#host.kinds.has(kind))
      throw new Refusal(
        `${shown(name)} names an object of the kind ${shown(kind)}, but the backup does not hold an object: check the name and the backup`,
      );
  }

  *#votersOf(run: Run, record: GroupRecord, skipsLost: boolean): Task<readonly string[]> {
    const { root, locator } = this.#host;
    if (this.#parts.placer.isOn) return [];
    const down = hostsOf(root)
      .filter((id) => isHostDown(root, id))
      .map(memberName);
    const location = yield* run.wait<GroupLocation | null>((done) =>
      locator.locate(record, true, (error, found) => done(skipsLost ? null : error, found)),
    );
    if (!skipsLost) return location?.voters ?? [];
    const survivors = (location?.voters ?? []).filter((name) => !down.includes(name));
    if (survivors.length > 0) return survivors;
    // The default voters would include the lost hosts, and a restore needs all its voters.
    const { voters } = started(root).running.raft.configuration;
    return voters.filter((id) => !isHostDown(root, id) && !isBeingRemoved(root, id)).map(memberName);
  }
}

function readerOf(disk: Disk, file: string): Fill {
  return (put) => forEachChunk(disk, file, put, CHUNK_BYTES);
}

function backupIn(disk: Disk, { name, kind, file, checksum }: SavedGroup): GroupBackup {
  return { name, kind: kind ?? undefined, checksum, read: readerOf(disk, file) };
}

/** A repetition of a finished restore does nothing. If no group is left, the caller rather wants the data back. */
function refuseIfAllAreGone(list: GroupList, groups: readonly SavedGroup[]): Restored {
  if (groups.length === 0 || groups.some(({ name }) => list.isTaken(name))) return new Map();
  throw notExecuted(
    "invalidArgument",
    "this backup was already restored here, and all its groups have been removed since: to restore it again, first call host.cancelRestore (quorate restore --cancel)",
  );
}

function incomplete({ location }: Disk, failures: readonly GroupFailure[]): Refusal {
  return new Refusal(
    `the backup in ${location} lacks ${failuresText(failures)}. Nothing was changed. Use another backup, or pass force (--force) to restore only the other groups`,
    { reason: "groupsFailed", value: failures },
  );
}

function groupsFailed(message: string, failures: readonly GroupFailure[], outcome: "executed" | "unknown"): RaftError {
  const retry = outcome === "executed" ? "never" : "now";
  return new RaftError("failed", message, { outcome, retry, reason: "groupsFailed", value: failures });
}
