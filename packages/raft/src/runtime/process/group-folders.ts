/** Where a data directory keeps each group's files. host/lifecycle/group-files.ts describes them. */
import { SNAPSHOT_FOLDER } from "../group/snapshots/snapshot-file.js";
import { GROUP } from "../log/group-log.js";
import { listFolder } from "../log/read.js";
import type { Disk } from "../ports.js";
import type { Task } from "../task.js";

export const GROUPS_FOLDER = "groups";

/** The directory for a group's own files. */
export function folderOf(group: number): string {
  return `${GROUPS_FOLDER}/${group.toString(16).padStart(8, "0")}`;
}

export function snapshotFolderOf(group: number): string {
  return group === GROUP ? SNAPSHOT_FOLDER : `${folderOf(group)}/${SNAPSHOT_FOLDER}`;
}

/** The numbers of the groups that have a file. */
export function* listGroups(disk: Disk): Task<readonly number[]> {
  return groupsIn(yield* listFolder(disk, GROUPS_FOLDER));
}

export function groupsIn(names: readonly string[]): readonly number[] {
  return names.filter((name) => /^[0-9a-f]{8}\.group$/.test(name)).map((name) => Number.parseInt(name, 16));
}
