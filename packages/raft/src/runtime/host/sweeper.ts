/**
 * Deletes the folders of removed groups, one file at a time, so that it takes little from the running groups. Nothing waits for it,
 * and nothing is synced: the next start finds whatever a crash has left or brought back.
 */
import { ifThere, listFolder } from "../log/read.js";
import { remove } from "../log/replace-file.js";
import type { Disk } from "../ports.js";
import { folderOf, snapshotFolderOf } from "../process/group-folders.js";
import { asError, OneByOne, perform, type Task } from "../task.js";

export class Sweeper {
  readonly #disk: Disk;
  readonly #isStopped: () => boolean;
  readonly #warn: (message: string) => void;
  readonly #groups = new Set<number>();
  readonly #runs = new OneByOne();

  constructor(disk: Disk, isStopped: () => boolean, warn: (message: string) => void) {
    this.#disk = disk;
    this.#isStopped = isStopped;
    this.#warn = warn;
  }

  /** The group's file must be durably gone, and its snapshot store closed. */
  add(group: number): void {
    const isRunning = this.#groups.size > 0;
    this.#groups.add(group);
    if (!isRunning)
      this.#runs.run(
        () => this.#sweep(),
        () => undefined,
      );
  }

  whenIdle(done: () => void): void {
    this.#runs.run(function* () {}, done);
  }

  *#sweep(): Task<void> {
    let hasWarned = false;
    for (const group of this.#groups) {
      try {
        yield* this.#delete(group);
      } catch (error) {
        const folder = `${this.#disk.location}/${folderOf(group)}`;
        if (!hasWarned && !this.#isStopped())
          this.#warn(
            `${folder} belongs to a removed group, but cannot be deleted (${asError(error).message}): move it aside, or fix the cause and restart this host`,
          );
        hasWarned = true;
      }
      this.#groups.delete(group);
    }
  }

  /** Only snapshots are deleted. Anything else in the folder is not ours, and keeps it. */
  *#delete(group: number): Task<void> {
    const disk = this.#disk;
    const [folder, snapshots] = [folderOf(group), snapshotFolderOf(group)];
    if (this.#isStopped()) return;
    const files = (yield* listFolder(disk, snapshots)).map((name) => `${snapshots}/${name}`);
    for (const path of [...files, `${folder}.group.tmp`]) if (!this.#isStopped()) yield* remove(disk, path);
    for (const path of [snapshots, folder])
      if (!this.#isStopped() && disk.removeDirectory !== undefined)
        yield* ifThere(perform((done) => disk.removeDirectory?.(path, done)));
  }
}
