/**
 * Deletes a former member's data, once a leader has confirmed its exclusion (exclusions.ts). The steps are:
 *
 * 1. The group's file gets the tombstone, and records the data as `obsolete`. From now on, nothing reads that data.
 * 2. The snapshots are deleted, and an on-disk state machine is told to delete its storage. This comes before step 3, which needs space.
 * 3. The group's part of the shared log is emptied, except for its term and vote. While the group stays closed, that part is
 *    flagged as damaged, so that the member would not vote even if its file were lost.
 * 4. The file records the data as `deleted`, so that the next startup has nothing to do.
 *
 * Every step can be repeated. The deletion is repeated after a crash or a failure, and once more before the group is reopened, because
 * startup does not check such a group, and damage to the shared log may have brought back a part of it.
 */

import { invariant } from "../../../core/invariants.js";
import type { StateMachine } from "../../api/state-machine.js";
import { ifThere, listFolder } from "../../log/read.js";
import { remove } from "../../log/replace-file.js";
import type { Disk, Ports } from "../../ports.js";
import { snapshotFolderOf } from "../../process/group-folders.js";
import type { ProcessResources } from "../../process/process-resources.js";
import { asError, perform, type Task } from "../../task.js";
import { reportOfTombstone } from "../common/group-reports.js";
import type { GroupRecord } from "../list/group-record.js";
import { nextTurn } from "./batch-worker.js";
import { isEmptied, type StoredTombstone, writeClosedFiles } from "./group-files.js";
import type { LocalGroups } from "./local-groups.js";

export interface EraserParts<Machine extends StateMachine> extends Pick<Ports, "clock" | "disk"> {
  readonly local: LocalGroups<Machine>;
  readonly hostProcess: Pick<ProcessResources, "directory">;
}

/**
 * Deletes the data of those of `records` whose tombstone says so. It must run in a batch of group-starter.ts. Returns the errors of
 * single groups, and throws those that concern all of them.
 */
export function* eraseGroups<Machine extends StateMachine>(
  parts: EraserParts<Machine>,
  records: readonly GroupRecord[],
  next: "staysClosed" | "starts",
): Task<ReadonlyMap<number, Error>> {
  const { clock, disk, local, hostProcess } = parts;
  const emptied = records.filter(({ group }) => isEmptied(local.tombstones.get(group)));
  const failures = new Map<number, Error>();
  if (emptied.length === 0) return failures;
  yield* recordDataAs("obsolete", parts, emptied);
  for (const record of emptied) {
    // A state machine can be slow, so each group has its own turn.
    yield* nextTurn(clock);
    if (local.isStopped) throw new Error("the process was closed");
    invariant(local.get(record.group) === undefined, "only a closed group is deleted", `group ${record.group}`);
    try {
      yield* deleteSnapshots(disk, record.group);
      yield* local.destroyMachine(record);
    } catch (error) {
      failures.set(record.group, asError(error));
    }
  }
  const groups = emptied.map(({ group }) => group);
  yield* hostProcess.directory?.eraseLogs(groups, next === "staysClosed", () => local.isStopped) ?? [];
  const erased = emptied.filter(({ group }) => !failures.has(group));
  yield* recordDataAs("deleted", parts, erased);
  return failures;
}

/** Writes the files of the groups whose data is `obsolete`, and then records `data` in memory. */
function* recordDataAs<Machine extends StateMachine>(
  data: StoredTombstone["data"],
  { disk, local }: EraserParts<Machine>,
  records: readonly GroupRecord[],
): Task<void> {
  if (local.isStopped) throw new Error("the process was closed");
  const files = records.flatMap((record) => {
    const known = local.tombstones.get(record.group);
    if (known?.data !== "obsolete") return [];
    return [{ record, closedWith: reportOfTombstone(record.group, known), tombstone: { ...known, data } }];
  });
  if (files.length > 0) yield* writeClosedFiles(disk, files);
  for (const { record, tombstone } of files) local.tombstones.set(record.group, tombstone);
}

function* deleteSnapshots(disk: Disk, group: number): Task<void> {
  const folder = snapshotFolderOf(group);
  for (const name of yield* listFolder(disk, folder)) yield* remove(disk, `${folder}/${name}`);
  yield* ifThere(perform((done) => disk.syncDirectory(folder, done)));
}
