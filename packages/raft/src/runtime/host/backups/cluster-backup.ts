/** Saves all groups into a directory: with their quorums (quorum-backup.ts), or from whatever hosts are left (local-backup.ts). */
import { RaftError } from "../../api/errors.js";
import { hexadecimal } from "../../cluster-id.js";
import type { Disk } from "../../ports.js";
import type { Task } from "../../task.js";
import { BackupDirectory } from "./backup-directory.js";
import { readOwnList, saveLocally } from "./local-backup.js";
import { type Manifest, type SavedGroup, shortfallText } from "./manifest.js";
import { readCompleteList, saveWithQuorum } from "./quorum-backup.js";
import { Replicas } from "./replicas.js";
import type { Saved, Saving } from "./saving.js";

/** The result of `host.backup`. */
export interface ClusterBackup {
  /** The number of groups in the backup. */
  readonly groups: number;
  /** The size of their files. */
  readonly bytes: number;
}

/** `parent` is the directory that contains `disk`. */
export function* backUp(
  parts: Pick<Saving, "awaitProtocol" | "host" | "listHolds" | "run">,
  disk: Disk,
  parent: Disk,
  isLocal: boolean,
): Task<ClusterBackup> {
  const { hostProcess, clock } = parts.host.root;
  const [cluster, takenAt] = [hexadecimal(hostProcess.clusterId), clock.date?.() ?? ""];
  const directory = new BackupDirectory(disk, parts.run, hostProcess.random.nextUint32());
  const saving = { ...parts, directory, replicas: new Replicas(parts.host, parts.run) };
  yield* directory.open(cluster);
  yield* isLocal ? readOwnList(parts) : readCompleteList(parts);
  yield* directory.create(parent);
  let manifest: Manifest;
  try {
    const saved = yield* isLocal ? saveLocally(saving) : saveWithQuorum(saving);
    manifest = { cluster, takenAt, consistent: saved.isCut, groups: filesOf(saved, directory.earlier), missing: saved.missing };
    yield* directory.draft(manifest);
  } catch (error) {
    yield* directory.discard();
    throw error;
  }
  yield* directory.publish(manifest);
  const { groups, missing } = manifest;
  if (missing.length === 0) return { groups: groups.length, bytes: groups.reduce((sum, { bytes }) => sum + bytes, 0) };
  const message = `the backup in ${disk.location} ${shortfallText(missing)}. Fix the cause, and repeat the backup`;
  throw new RaftError("failed", message, { outcome: "executed", retry: "now", reason: "groupsFailed", value: missing });
}

function filesOf({ groups, missing, stale = [] }: Saved, earlier: Manifest | null): readonly SavedGroup[] {
  const lacking = new Set(missing.map(({ name }) => name));
  const kept = earlier?.groups.filter(({ name }) => lacking.has(name)) ?? [];
  // A name has one file, and the last one counts.
  const files = new Map([...stale, ...kept, ...groups].map((each) => [each.name, each]));
  return [...files.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
}
