/**
 * Deletes the folders of removed groups, one file at a time, so that it takes little from the running groups. Nothing waits for it,
 * and nothing is synced: the next start finds whatever a crash has left or brought back.
 */
import { ifThere, listFolder } from "../../log/read.js";
import { remove } from "../../log/replace-file.js";
import type { Disk } from "../../ports.js";
import { folderOf, snapshotFolderOf } from "../../process/group-folders.js";
import { asError, perform, type Task } from "../../task.js";
import { BatchWorker, type WorkerParts } from "./batch-worker.js";
import { groupFileOf } from "./group-files.js";

const MAX_NAMED = 3;

interface Parts extends WorkerParts {
  readonly disk: Disk;
}

export class Sweeper {
  readonly #parts: Parts;
  readonly #groups = new Set<number>();
  /** The groups whose folders could not be deleted. They are not retried until the next startup. */
  readonly #failed = new Set<number>();
  readonly #sweeps: BatchWorker;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#sweeps = new BatchWorker(parts, () => this.#sweep());
  }

  /** The group's file must be durably gone, and its snapshot store closed. */
  add(group: number): void {
    this.#groups.add(group);
    this.#sweeps.request("now");
  }

  get unswept(): readonly number[] {
    return [...this.#groups, ...this.#failed];
  }

  close(): Task<void> {
    return this.#sweeps.close();
  }

  *#sweep(): Task<void> {
    const { disk, root, local } = this.#parts;
    const failures: string[] = [];
    for (const group of this.#groups) {
      try {
        yield* this.#delete(group);
      } catch (error) {
        this.#failed.add(group);
        failures.push(`${folderOf(group)} (${asError(error).message})`);
      }
      this.#groups.delete(group);
    }
    if (failures.length === 0 || local.isStopped) return;
    const more = failures.length > MAX_NAMED ? ` and ${failures.length - MAX_NAMED} more` : "";
    root.warning(
      `${disk.location} has folders of removed groups that cannot be deleted: ${failures.slice(0, MAX_NAMED).join(", ")}${more}. Move them aside, or fix the cause, and restart this host`,
    );
  }

  /** Only snapshots are deleted. Anything else in the folder is not ours, and keeps it. */
  *#delete(group: number): Task<void> {
    const { disk, local } = this.#parts;
    const [folder, snapshots] = [folderOf(group), snapshotFolderOf(group)];
    if (local.isStopped) return;
    const files = (yield* listFolder(disk, snapshots)).map((name) => `${snapshots}/${name}`);
    let failure: Error | null = null;
    for (const path of [...files, `${groupFileOf(group)}.tmp`]) {
      try {
        if (!local.isStopped) yield* remove(disk, path);
      } catch (error) {
        failure ??= asError(error);
      }
    }
    if (failure !== null) throw failure;
    for (const path of [snapshots, folder])
      if (!local.isStopped && disk.removeDirectory !== undefined)
        yield* ifThere(perform((done) => disk.removeDirectory?.(path, done)));
  }
}
