/**
 * Deletes the folders of removed groups, one file at a time, so that it takes little from the running groups. Nothing waits for it,
 * and nothing is synced: the next start finds whatever a crash has left or brought back.
 */
import { ifThere, listFolder } from "../../log/read.js";
import { remove } from "../../log/replace-file.js";
import type { Disk } from "../../ports.js";
import { folderOf, snapshotFolderOf } from "../../process/group-folders.js";
import { asError, OneByOne, perform, type Task } from "../../task.js";
import { groupFileOf } from "./group-files.js";

const MAX_NAMED = 3;

export class Sweeper {
  readonly #disk: Disk;
  readonly #isStopped: () => boolean;
  readonly #warn: (message: string) => void;
  readonly #groups = new Set<number>();
  readonly #failed = new Set<number>();
  readonly #runs = new OneByOne();

  constructor(disk: Disk, isStopped: () => boolean, warn: (message: string) => void) {
    this.#disk = disk;
    this.#isStopped = isStopped;
    this.#warn = warn;
  }

  /** The group's file must be durably gone, and its snapshot store closed. */
  add(group: number): void {
    // A sweep in progress also visits the groups that are added meanwhile.
    const isRunning = this.#groups.size > 0;
    this.#groups.add(group);
    if (!isRunning)
      this.#runs.run(
        () => this.#sweep(),
        () => undefined,
      );
  }

  get unswept(): readonly number[] {
    return [...this.#groups, ...this.#failed];
  }

  whenIdle(done: () => void): void {
    this.#runs.whenIdle(done);
  }

  *#sweep(): Task<void> {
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
    if (failures.length === 0 || this.#isStopped()) return;
    const more = failures.length > MAX_NAMED ? ` and ${failures.length - MAX_NAMED} more` : "";
    this.#warn(
      `${this.#disk.location} has folders of removed groups that cannot be deleted: ${failures.slice(0, MAX_NAMED).join(", ")}${more}. Move them aside, or fix the cause, and restart this host`,
    );
  }

  /** Only snapshots are deleted. Anything else in the folder is not ours, and keeps it. */
  *#delete(group: number): Task<void> {
    const disk = this.#disk;
    const [folder, snapshots] = [folderOf(group), snapshotFolderOf(group)];
    if (this.#isStopped()) return;
    const files = (yield* listFolder(disk, snapshots)).map((name) => `${snapshots}/${name}`);
    let failure: Error | null = null;
    for (const path of [...files, `${groupFileOf(group)}.tmp`]) {
      try {
        if (!this.#isStopped()) yield* remove(disk, path);
      } catch (error) {
        failure ??= asError(error);
      }
    }
    if (failure !== null) throw failure;
    for (const path of [snapshots, folder])
      if (!this.#isStopped() && disk.removeDirectory !== undefined)
        yield* ifThere(perform((done) => disk.removeDirectory?.(path, done)));
  }
}
