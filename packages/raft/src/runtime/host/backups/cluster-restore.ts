/**
 * Restores a whole backup, in these steps:
 *
 * 1. It verifies the directory, and checks that this host can load all groups, and that the cluster can take them. Nothing has changed so far.
 * 2. It opens the restore in the group list (../list/reservations.ts), so that nobody else can create groups.
 * 3. It restores the groups that are not done, a few at a time (group-restorer.ts). A kind's shards come after all its objects that have
 *    groups of their own. Once a kind has a shard, none of its objects can get a group, and a call looks for a missing one in the shard.
 * 4. If all are done, it finishes the restore. Otherwise the restore stays open, and protects the names that are missing.
 * 5. It checks that all groups serve, including those of earlier calls.
 */
import { RaftError } from "../../api/errors.js";
import { shown } from "../../api/given-options.js";
import { Refusal } from "../../api/refusal.js";
import { notExecuted } from "../../group/outcomes.js";
import type { Disk } from "../../ports.js";
import { asError, type Task, together } from "../../task.js";
import { groupsText, listOf, started } from "../common/host-view.js";
import type { GroupList } from "../list/group-list.js";
import type { GroupRecord } from "../list/group-record.js";
import { encodeFinishRestore, encodeOpenRestore } from "../list/reservations.js";
import { isShard } from "../list/shards.js";
import { backupIn, type GroupRestorer, type RestorerParts, restoreIsOpen, takenOver } from "./group-restorer.js";
import {
  failuresText,
  type GroupFailure,
  readManifest,
  type SavedGroup,
  type StoredManifest,
  shardFinder,
  shortfallText,
  verifyGroups,
} from "./manifest.js";
import { hasObject } from "./object-restorer.js";
import type { Run } from "./run.js";

const MAX_CONCURRENT = 16;
/** Each trial holds a whole state in memory. */
const MAX_TRIALS = 4;
const GIVEN_UP = "an earlier call with force has skipped it: restore it with restoreGroup and replace (--replace)";
const IN_SHARD_TOO = "its shard has a newer copy of this object, which is restored instead";
const AFTER_OBJECTS = "it cannot be restored before the objects of its kind that have groups of their own";
const OTHER_SHARDS = "its kind has shards that are not from this backup: remove those with force, and repeat the restore";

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

export class RestoreRun {
  readonly #parts: RestorerParts;
  readonly #restorer: GroupRestorer;
  readonly #run: Run;
  readonly #disk: Disk;
  readonly #force: boolean;
  /** The groups that this call has restored, by name. */
  readonly #restored = new Map<string, GroupRecord>();
  /** The objects with groups of their own that are in a shard of the backup too. */
  readonly #duplicates = new Set<string>();

  constructor(parts: RestorerParts, restorer: GroupRestorer, run: Run, disk: Disk, force: boolean) {
    this.#parts = parts;
    this.#restorer = restorer;
    this.#run = run;
    this.#disk = disk;
    this.#force = force;
  }

  get #list(): GroupList {
    return listOf(started(this.#parts.root));
  }

  *restore(): Task<ClusterRestore> {
    const manifest = yield* readManifest(this.#disk);
    const skipped = yield* verifyGroups(this.#disk, manifest, this.#run.report);
    this.#needForceFor(skipped, shortfallText);
    // The backup may have an older copy of a group that it lists as missing.
    const unusable = new Set(skipped.slice(manifest.missing.length).map(({ name }) => name));
    const usable = manifest.groups.filter(({ name }) => !unusable.has(name));
    yield* this.#restoreAll(manifest, usable);
    const list = this.#list;
    // A name proves nothing, because a client may have created a group that an earlier call has skipped.
    const done = manifest.groups.filter((_, position) => list.reservations.finishedParts.has(position)).map(({ name }) => name);
    const isDone = new Set(done);
    const givenUp = usable
      .filter(({ name }) => !isDone.has(name))
      .map(({ name }) => ({ name, reason: this.#duplicates.has(name) ? IN_SHARD_TOO : GIVEN_UP }));
    if (givenUp.length > 0 && !this.#force)
      throw groupsFailed(`the restore has finished without ${failuresText(givenUp)}`, givenUp, "executed");
    yield* this.#awaitAll(done);
    return {
      groups: done.length,
      restored: this.#restored.size,
      removed: done.filter((name) => !list.isTaken(name)),
      skipped: [...skipped.filter(({ name }) => !isDone.has(name)), ...givenUp],
    };
  }

  #needForceFor(failures: readonly GroupFailure[], describe: (failures: readonly GroupFailure[]) => string): void {
    if (failures.length === 0 || this.#force) return;
    throw new Refusal(
      `the backup in ${this.#disk.location} ${describe(failures)}. Nothing was changed. Use another backup, or pass force (--force) to restore what it has`,
      { reason: "groupsFailed", value: failures },
    );
  }

  /** Returns once the restore has finished. */
  *#restoreAll(manifest: StoredManifest, usable: readonly SavedGroup[]): Task<void> {
    const [run, restorer, backup] = [this.#run, this.#restorer, manifest.checksum];
    const { reservations } = yield* restorer.prepare(run);
    if (reservations.finished === backup) return refuseIfAllAreGone(this.#list, usable);
    if (reservations.restore !== null && reservations.restore.backup !== backup) throw restoreIsOpen();
    const positions = new Map(manifest.groups.map(({ name }, position) => [name, position]));
    const isDone = (name: string): boolean => this.#list.reservations.restore?.done.has(positions.get(name) ?? -1) === true;
    const isFirst = reservations.restore === null;
    const undone = usable.filter(({ name }) => !isDone(name));
    yield* this.#checkCode(undone, usable);
    const left = undone.filter(({ name }) => !this.#duplicates.has(name));
    if (left.some(isShard)) yield* restorer.awaitShardSupport(run);
    this.#checkRoom(left, isFirst);
    const { outcome } = yield* restorer.propose(
      run,
      encodeOpenRestore({ backup, owner: started(this.#parts.root).running.raft.id }),
    );
    if (outcome === "restoring") throw restoreIsOpen();
    if (outcome === "exists") return;

    run.begin("restoring", usable.length, usable.length - left.length);
    const blocked = new Map(this.#shardsOfKinds(left).flatMap(({ name, kind }) => (isDone(name) ? [] : [[kind, OTHER_SHARDS]])));
    const failures: GroupFailure[] = [];
    for (const phase of [left.filter((each) => !isShard(each)), left.filter(isShard)]) {
      const failed = yield* this.#restoreEach(phase, blocked, (name) => ({ backup, position: positions.get(name) ?? 0 }));
      const names = new Set(failed.map(({ name }) => name));
      for (const { name, kind } of phase) if (kind !== null && names.has(name)) blocked.getOrInsert(kind, AFTER_OBJECTS);
      for (const failure of failed) failures.push(failure);
    }
    if (failures.length > 0)
      throw groupsFailed(
        `the restore lacks ${failuresText(failures)}. No group can be created until you repeat it successfully, or cancel it`,
        failures,
        "unknown",
      );
    if ((yield* restorer.propose(run, encodeFinishRestore(backup))).outcome !== "recorded") throw takenOver();
  }

  /** `blocked` says why the groups of some kinds must not be restored. */
  *#restoreEach(
    groups: readonly SavedGroup[],
    blocked: ReadonlyMap<string | undefined, string>,
    partOf: (name: string) => { readonly backup: string; readonly position: number },
  ): Task<readonly GroupFailure[]> {
    const [run, restorer, disk, restored] = [this.#run, this.#restorer, this.#disk, this.#restored];
    const byName = new Map(groups.map((each) => [each.name, each]));
    return yield* run.forEach([...byName.keys()], MAX_CONCURRENT, function* (name) {
      const saved = byName.get(name) as SavedGroup;
      const obstacle = blocked.get(saved.kind ?? "");
      if (obstacle !== undefined) throw notExecuted("failed", obstacle, { retry: "never" });
      const wanted = { part: partOf(name), members: restorer.ifAllAreHosts(saved.members), mayReplace: false, force: false };
      const record = yield* restorer.restore(run, backupIn(disk, saved), wanted);
      if (record !== null) restored.set(name, record);
    });
  }

  /** The cluster's shards of the kinds that these groups have. */
  #shardsOfKinds(groups: readonly SavedGroup[]): readonly GroupRecord[] {
    const [list, kinds] = [this.#list, new Set(groups.map(({ kind }) => kind))];
    return [...list.groups].filter((record) => isShard(record) && kinds.has(record.kind ?? ""));
  }

  *#awaitAll(names: readonly string[]): Task<void> {
    const [run, restorer, restored, { root }] = [this.#run, this.#restorer, this.#restored, this.#parts];
    run.begin("starting", names.length);
    const silent = yield* run.forEach(names, MAX_CONCURRENT, function* (name) {
      const record = restored.get(name) ?? listOf(started(root)).find(name);
      if (record === null) return;
      // A group of an earlier call may have moved, or have been removed.
      const voters = restored.has(name) ? record.founding.voters : yield* restorer.currentVotersOf(run, record);
      yield* restorer.awaitService(run, record, voters);
    });
    if (silent.length > 0) throw groupsFailed(`the restore has finished, but check ${failuresText(silent)}`, silent, "executed");
  }

  /**
   * A group that this host's code cannot run would keep the restore open, and so block all creations. This also finds the objects that
   * have left their groups for their shards while a backup that is no cut was being taken.
   */
  *#checkCode(groups: readonly SavedGroup[], usable: readonly SavedGroup[]): Task<void> {
    const [run, restorer, disk, duplicates] = [this.#run, this.#restorer, this.#disk, this.#duplicates];
    for (const { name, kind } of groups) restorer.checkRunnable({ name, kind: kind ?? undefined });
    const shardOf = shardFinder(usable);
    const grouped = groups.filter((each) => each.kind !== null && !isShard(each));
    const objectsOf = Map.groupBy(grouped, ({ name }) => shardOf(name));
    const tryOne = function* (saved: SavedGroup): Task<void> {
      const { name, kind, file } = saved;
      try {
        run.check();
        const machine = yield* restorer.load(run, disk, file, { name, kind: kind ?? undefined });
        for (const object of objectsOf.get(saved) ?? []) if (hasObject(machine, object.name)) duplicates.add(object.name);
      } catch (error) {
        run.check();
        throw new Refusal(
          `this host cannot load the backup of ${shown(name)}: ${asError(error).message}. Nothing was changed. To give up that group instead, move ${disk.location}/${file} aside, and pass force (--force)`,
        );
      }
    };
    const tried = new Set([...groups, ...objectsOf.keys().filter((shard) => shard !== undefined)]);
    yield* together(
      Array.from(tried, (group) => () => tryOne(group)),
      MAX_TRIALS,
    );
    const failures = [...duplicates]
      .sort()
      .map((name) => ({ name, reason: "it has a group of its own, and is in its shard too" }));
    this.#needForceFor(failures, (twice) => `has two copies of ${failuresText(twice)}`);
  }

  /** Once the restore is open, a name that exists fails only its own group, and the operator can remove it without a race. */
  #checkRoom(groups: readonly SavedGroup[], isFirst: boolean): void {
    const existing = groups.filter(({ name }) => this.#list.find(name) !== null).map(({ name }) => name);
    const obstacles = [...new Set([...existing, ...this.#shardsOfKinds(groups).map(({ name }) => name)])];
    if (isFirst && obstacles.length > 0)
      throw notExecuted(
        "invalidArgument",
        `the cluster already has ${groupsText(obstacles)}, and a restore never overwrites data. Restore into new hosts before clients reach them, or roll single groups back with restoreGroup and replace (quorate group restore --replace). Nothing was changed`,
        { reason: "groupExists", value: obstacles },
      );
    const refusal = this.#parts.capacity.refusalOfMore(groups.length - existing.length);
    if (refusal !== null) throw refusal;
  }
}

/** A repetition of a finished restore does nothing. If no group is left, the caller rather wants the data back. */
function refuseIfAllAreGone(list: GroupList, groups: readonly SavedGroup[]): void {
  if (groups.length === 0 || groups.some(({ name }) => list.isTaken(name))) return;
  throw notExecuted(
    "invalidArgument",
    "this backup was already restored here, and all its groups have been removed since: to restore it again, first call host.cancelRestore (quorate restore --cancel)",
  );
}

function groupsFailed(message: string, failures: readonly GroupFailure[], outcome: "executed" | "unknown"): RaftError {
  const retry = outcome === "executed" ? "never" : "now";
  return new RaftError("failed", message, { outcome, retry, reason: "groupsFailed", value: failures });
}
