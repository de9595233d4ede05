/** Advises on a data directory whose identity does not match the node's options. Changes nothing. */
import type { HardState } from "../../core/types.js";
import { SNAPSHOT_FOLDER } from "../group/snapshots/snapshot-file.js";
import { ON_DISK_MARKER } from "../group/snapshots/snapshot-store.js";
import { readLogFolder } from "../log/commit-file.js";
import { LogReader } from "../log/log-reader.js";
import { listFolder, readWhole } from "../log/read.js";
import { readHead } from "../log/segment-files.js";
import type { Disk } from "../ports.js";
import type { Task } from "../task.js";
import { listGroups } from "./group-folders.js";
import type { Identity } from "./identity.js";

const OPTIONS =
  "the name, the initial members, the cluster token and the lease settings (with leases, also the election timeout)";

/** The usual reason for another cluster ID is that someone has edited the initial members to grow the cluster. */
const HOW_TO_ADD =
  "To add members, keep the initial members as they were at the cluster's first start, on every node. Start each new node with an empty directory and the join option, and add it with node.membership.add or quorate member add (docs/guides/membership.md)";

export function* adviceOnForeign(disk: Disk, identity: Identity): Task<string> {
  if (yield* isUnused(disk, identity))
    return `The directory has never held a vote, a log entry or a snapshot. Check ${OPTIONS}. If they are correct now, move the directory aside, and start again`;
  return `The directory holds the data of member ${identity.name}, so keep it. To start that member, use ${OPTIONS} that the directory was created with. ${HOW_TO_ADD}`;
}

/** True only with proof. Anything that is missing, damaged or unreadable may have been a vote. */
function* isUnused(disk: Disk, { boot, joined }: Identity): Task<boolean> {
  try {
    if (joined?.takenInAt != null || (yield* listGroups(disk)).length > 0) return false;
    if ((yield* listFolder(disk, SNAPSHOT_FOLDER)).some((name) => name !== ON_DISK_MARKER)) return false;
    const { segments, others } = yield* readLogFolder(disk);
    if (others.some((path) => !path.endsWith(".tmp"))) return false;
    const newest = segments.at(-1);
    if (newest === undefined) return boot === 0;
    // Every start begins a segment, whose header summarizes the earlier ones.
    const { segment } = yield* readHead(disk, newest);
    if (segment === null || newest.id < boot) return false;
    if (!segment.header.groups.values().every(({ hardState, last }) => isBlank(hardState) && last.index === 0)) return false;
    return [...new LogReader().read(segment, yield* readWhole(disk, newest.path), null)].length === 0;
  } catch {
    return false;
  }
}

function isBlank({ currentTerm, recovering }: HardState): boolean {
  return currentTerm === 0 && recovering !== true;
}
