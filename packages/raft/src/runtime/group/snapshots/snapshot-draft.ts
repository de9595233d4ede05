/** A file that is being written, under a temporary name. */
import { ifThere } from "../../log/read.js";
import { BLOCK_BYTES } from "../../log/record.js";
import type { Disk, DiskFile } from "../../ports.js";
import { call, OneByOne, perform, type Task } from "../../task.js";

/** Sync after this many bytes, so that one large sync at the end does not stall the log's syncs. */
const SYNC_EVERY_BYTES = 4 * 1024 * 1024;

/** Runs file operations one at a time, in order. After an error, all later operations fail with that error. */
export class SnapshotDraft {
  readonly #disk: Disk;
  readonly path: string;
  readonly #operations = new OneByOne();
  #file: DiskFile | null = null;
  #error: Error | null = null;
  #position = 0;
  #unsynced = 0;
  /** The length of the body at the last sync. */
  syncedLength = 0;
  isGivenUp = false;
  readonly #onRemoved: (draft: SnapshotDraft) => void;

  /** `onRemoved` is called once an aborted draft has been closed and removed. */
  constructor(disk: Disk, path: string, onRemoved: (draft: SnapshotDraft) => void) {
    this.#disk = disk;
    this.path = path;
    this.#onRemoved = onRemoved;
  }

  /** Where the next bytes of the body go. */
  get bodyLength(): number {
    return Math.max(0, this.#position - BLOCK_BYTES);
  }

  run(body: () => Task<void>, done: (error: Error | null) => void): void {
    const unlessRefused = (): Task<void> => {
      if (this.#error !== null) throw this.#error;
      return body();
    };
    this.#operations.run(unlessRefused, (error) => {
      this.#error ??= error;
      done(error);
    });
  }

  *write(bytes: Uint8Array): Task<void> {
    this.#file ??= yield* this.#create();
    const file = this.#file;
    const at = this.#position;
    yield* perform((done) => file.write(at, bytes, done));
    this.#position = at + bytes.length;
    this.#unsynced += bytes.length;
    if (this.#unsynced >= SYNC_EVERY_BYTES) yield* this.sync();
  }

  /** Recreates the folder if someone has deleted it, unless the whole data directory is gone. */
  *#create(): Task<DiskFile> {
    const disk = this.#disk;
    const create = (): Task<DiskFile> => call((done) => disk.open(this.path, "create", done));
    const file = yield* ifThere(create());
    if (file !== null) return file;
    const lost = disk.checkLock?.() ?? null;
    if (lost !== null) throw lost;
    const folders = this.path.split("/").slice(0, -1);
    yield* perform((done) => disk.makeDirectory(folders.join("/"), done));
    while (folders.pop() !== undefined) yield* perform((done) => disk.syncDirectory(folders.join("/"), done));
    return yield* create();
  }

  *sync(): Task<void> {
    this.#unsynced = 0;
    yield* perform((done) => (this.#file === null ? done(null) : this.#file.sync(done)));
    this.syncedLength = this.bodyLength;
  }

  *close(): Task<void> {
    const file = this.#file;
    this.#file = null;
    if (file !== null) yield* perform((done) => file.close(done));
  }

  /** Closes and removes the file once the operation in progress has finished. Queued operations fail. */
  abort(): void {
    if (this.isGivenUp) return;
    this.isGivenUp = true;
    this.#error ??= new Error("the snapshot was abandoned");
    this.#operations.run(
      () => this.close(),
      () => this.#disk.remove(this.path, () => this.#onRemoved(this)),
    );
  }
}
