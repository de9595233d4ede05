/** Reads the start of the data in a directory, as ../process/data-sample.ts does for a backup. */
import { positionIn, SNAPSHOT_FOLDER } from "../group/snapshots/snapshot-file.js";
import { listFolder } from "../log/read.js";
import type { Disk } from "../ports.js";
import { attempt, type DataSample, Sampler } from "../process/data-sample.js";
import type { Task } from "../task.js";
import { scanDirectory } from "./scan-directory.js";

/** Samples a data directory, without locking it. Never fails. */
export function* sampleDirectory(disk: Disk): Task<DataSample> {
  const sampler = new Sampler();
  for (const name of (yield* attempt(listFolder(disk, SNAPSHOT_FOLDER))) ?? []) {
    if (positionIn(name) !== null) yield* attempt(sampler.readSnapshot(disk, `${SNAPSHOT_FOLDER}/${name}`));
    if (sampler.sample.chunk !== null) return sampler.sample;
  }
  yield* attempt(sampler.readLog(scanDirectory(disk, () => true)));
  return sampler.sample;
}
