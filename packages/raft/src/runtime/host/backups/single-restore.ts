/** Restores one group or object, from its own file or from the directory of a whole backup. */
import { executorOf } from "../../api/executor.js";
import { shown } from "../../api/given-options.js";
import { checkGroupName } from "../../api/options.js";
import { Refusal } from "../../api/refusal.js";
import type { StateMachine } from "../../api/state-machine.js";
import { notExecuted, unknownOutcome } from "../../group/outcomes.js";
import { memberName } from "../../member-id.js";
import type { Disk } from "../../ports.js";
import { readBackup } from "../../process/backup-io.js";
import { attempt } from "../../process/data-sample.js";
import { asError, type Task } from "../../task.js";
import { hostsOf, isHostDown, isRemoved, listOf, started } from "../common/host-view.js";
import { isBeingRemoved } from "../common/marked-hosts.js";
import type { GroupRecord } from "../list/group-record.js";
import { objectNamed } from "../list/object-names.js";
import { isShard } from "../list/shards.js";
import type { GroupLocation } from "../locating/location.js";
import { homeOf } from "../objects/object-finder.js";
import {
  backupIn,
  type GroupBackup,
  type GroupRestorer,
  groupExists,
  type RestorerParts,
  restoreIsOpen,
} from "./group-restorer.js";
import { findInBackup, findManifest, type SavedGroup, shardFinder } from "./manifest.js";
import { hasObject, restoreObject } from "./object-restorer.js";
import type { Run } from "./run.js";

export interface ReplaceOptions {
  readonly replace?: boolean | undefined;
  readonly force?: boolean | undefined;
}

export class SingleRestore {
  readonly #parts: RestorerParts;
  readonly #restorer: GroupRestorer;
  readonly #run: Run;
  readonly #mayReplace: boolean;
  readonly #force: boolean;

  constructor(parts: RestorerParts, restorer: GroupRestorer, run: Run, { replace, force }: ReplaceOptions) {
    this.#parts = parts;
    this.#restorer = restorer;
    this.#run = run;
    this.#mayReplace = replace === true;
    this.#force = force === true;
  }

  /** `file` is null if `disk` is the directory of a whole backup. Returns the group, or the object's shard. */
  *fromDisk(name: string, disk: Disk, file: string | null): Task<GroupRecord> {
    const [run, restorer] = [this.#run, this.#restorer];
    checkGroupName(name);
    const saved = file === null ? yield* findInBackup(disk, name) : yield* describeFile(disk, file, name);
    const backup = { ...backupIn(disk, saved), name };
    if (file !== null && backup.kind === undefined) this.#checkNotAnObject(name);
    restorer.checkRunnable(backup);
    if (isShard(backup) && saved.name !== name)
      throw new Refusal(`${shown(name)} is a shard, but the backup is not that shard's: check the name and the backup`);
    if (saved.name !== name && !isShard(saved) && !this.#force) yield* this.#checkHasNoEffects(disk, saved, name);
    const object = backup.kind === undefined ? null : objectNamed(name);
    const isGrouped = object !== null && (yield* restorer.prepare(run)).isGrouped(object);
    if (isShard(saved) && isGrouped) throw inTwoPlaces(name);
    if (isShard(saved)) yield* restorer.awaitShardSupport(run);
    if (isShard(backup)) yield* this.#checkHasNoGroupedObject(disk, saved);
    if (object === null || isGrouped || !(yield* restorer.awaitProtocol(run))) return yield* this.asGroup(backup, saved.members);
    const machine = yield* this.#load(disk, saved);
    const list = listOf(started(this.#parts.root));
    if (list.awaitsRestore(homeOf(list, object) ?? name) && list.reservations.restore !== null) throw restoreIsOpen();
    const source = machine === null ? undefined : executorOf(machine);
    return yield* restoreObject(run, this.#parts, restorer, { object, source, mayReplace: this.#mayReplace });
  }

  /** Without placement, a replacement keeps the voters of the old group, and a new group gets `members`, or else those of `createGroup`. */
  *asGroup(backup: GroupBackup, members: readonly string[] | null): Task<GroupRecord> {
    const [run, restorer, mayReplace, { name }] = [this.#run, this.#restorer, this.#mayReplace, backup];
    const force = this.#force && mayReplace;
    restorer.checkRunnable(backup);
    const list = yield* restorer.prepare(run);
    const old = list.find(name);
    if (old !== null && !(mayReplace && old.kind === backup.kind)) throw groupExists(name, { mayReplace, part: null });
    const waiting = list.reservations.find(name)?.record.founding.voters;
    const voters = !mayReplace ? [] : old === null ? (waiting ?? []).map(memberName) : yield* this.#votersOf(old);
    const wanted = { part: null, mayReplace, force, members: restorer.ifAllAreHosts(voters) ?? restorer.ifAllAreHosts(members) };
    const record = (yield* restorer.restore(run, backup, wanted)) as GroupRecord;
    yield* restorer.awaitService(run, record);
    // A restored group can remove itself at once, and its caller must be able to tell that from a failure.
    if (isRemoved(this.#parts.root, record.group))
      throw unknownOutcome("closed", `the group ${shown(name)} was restored, but has since been removed`, {
        reason: "groupNotFound",
      });
    return record;
  }

  *#load(disk: Disk, { name, kind, file }: SavedGroup): Task<StateMachine | null> {
    try {
      return yield* this.#restorer.load(this.#run, disk, file, { name, kind: kind ?? undefined });
    } catch (error) {
      this.#run.check();
      throw new Refusal(`this host cannot load ${disk.location}/${file}: ${asError(error).message}. Nothing was changed`);
    }
  }

  /** The object's group would hide the shard's copy, which would then reappear once the object is removed. */
  *#checkHasNoGroupedObject(disk: Disk, shard: SavedGroup): Task<void> {
    const [{ records }, shardOf] = [yield* this.#restorer.prepare(this.#run), shardFinder([shard])];
    const grouped = records.filter(({ name, kind }) => kind === shard.kind && shardOf(name) !== undefined);
    const machine = grouped.length === 0 ? null : yield* this.#load(disk, shard);
    const duplicate = grouped.find(({ name }) => hasObject(machine, name));
    if (duplicate !== undefined) throw inTwoPlaces(duplicate.name);
  }

  /** A copy would fire the original's timers, and deliver its events, a second time. */
  *#checkHasNoEffects(disk: Disk, saved: SavedGroup, name: string): Task<void> {
    const machine = yield* this.#load(disk, saved);
    const { timers = 0, events = 0 } = (machine === null ? undefined : executorOf(machine))?.status() ?? {};
    if (timers + events === 0) return;
    throw notExecuted(
      "invalidArgument",
      `the backup of ${shown(saved.name)} has timers (${timers}) or events (${events}), which a copy named ${shown(name)} would repeat. To look at the backup, use loadBackup. To restore the copy anyway, pass force (--force)`,
      { reason: "missingOption", option: "force" },
    );
  }

  /** Such a group would take the object's name for good. */
  #checkNotAnObject(name: string): void {
    const { host } = this.#parts;
    const kind = name.slice(0, Math.max(0, name.indexOf("/")));
    if (host.kinds.has(kind) && host.find(name) === null)
      throw new Refusal(
        `${shown(name)} names an object of the kind ${shown(kind)}, but the backup does not hold an object: check the name and the backup`,
      );
  }

  /** With `force`, it skips those that are lost. */
  *#votersOf(record: GroupRecord): Task<readonly string[]> {
    const [{ root, host, placer }, skipsLost] = [this.#parts, this.#force];
    if (placer.isOn) return [];
    const down = hostsOf(root)
      .filter((id) => isHostDown(root, id))
      .map(memberName);
    const location = yield* this.#run.wait<GroupLocation | null>((done) =>
      host.locator.locate(record, true, (error, found) => done(skipsLost ? null : error, found)),
    );
    if (!skipsLost) return location?.voters ?? [];
    const survivors = (location?.voters ?? []).filter((name) => !down.includes(name));
    if (survivors.length > 0) return survivors;
    // The default voters would include the lost hosts, and a restore needs all its voters.
    const { voters } = started(root).running.raft.configuration;
    return voters.filter((id) => !isHostDown(root, id) && !isBeingRemoved(root, id)).map(memberName);
  }
}

function inTwoPlaces(name: string): Refusal {
  return new Refusal(
    `the object ${shown(name)} has a group of its own, but the backup has it in a shard: remove the object first`,
  );
}

/** An older file does not name its group, but a manifest beside it does. Without either, it counts as the backup of `wanted`. */
function* describeFile(disk: Disk, file: string, wanted: string): Task<SavedGroup> {
  const { head, checksum, bytes } = yield* readBackup(disk, file);
  const kind = head.kind ?? null;
  const listed = head.group === undefined ? (yield* attempt(findManifest(disk)))?.groups : undefined;
  const name = head.group ?? listed?.find((each) => each.checksum === checksum && each.file === file)?.name;
  return { name: name ?? (isShard({ name: wanted, kind }) ? "" : wanted), kind, members: null, file, bytes, checksum };
}
