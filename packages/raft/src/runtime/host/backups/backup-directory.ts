/**
 * The directory of a backup while it is being written (manifest.ts). A complete backup is never overwritten. A repetition of an incomplete
 * one keeps the earlier file of a group that it cannot save.
 */
import { invariant } from "../../../core/invariants.js";
import { Refusal } from "../../api/refusal.js";
import { publish } from "../../log/new-file.js";
import { ifThere, listFolder } from "../../log/read.js";
import { remove, renameDurably, writeSynced } from "../../log/replace-file.js";
import { type Disk, DiskError } from "../../ports.js";
import { type Fill, writeBackup } from "../../process/backup-io.js";
import { call, perform, type Task } from "../../task.js";
import type { GroupName } from "../list/group-record.js";
import {
  DRAFT,
  encodeManifest,
  findManifest,
  GROUP_FILE,
  MANIFEST,
  type Manifest,
  type SavedGroup,
  type StoredManifest,
} from "./manifest.js";
import type { Run } from "./run.js";
import type { Transfer } from "./transfers.js";

/** What a run may leave behind if it is killed. */
const TEMPORARY = /^[0-9a-f]{8}-(\d{6,}\.backup\.[0-9a-f]{8}|manifest)\.part$/;

export class BackupDirectory {
  /** The manifest of an incomplete run, once `open` has looked for it. */
  earlier: StoredManifest | null = null;
  readonly #disk: Disk;
  readonly #run: Run;
  /** Keeps the files of this run apart from those of any other. */
  readonly #prefix: string;
  #files = 0;
  #isNameTaken = false;

  constructor(disk: Disk, run: Run, nonce: number) {
    this.#disk = disk;
    this.#run = run;
    this.#prefix = `${nonce.toString(16).padStart(8, "0")}-`;
  }

  /** Throws a Refusal unless this cluster may write a backup here. */
  *open(cluster: string): Task<void> {
    const disk = this.#disk;
    const earlier = yield* findManifest(disk);
    if (earlier !== null && (earlier.missing.length === 0 || earlier.cluster !== cluster))
      throw new Refusal(`${disk.location} already contains a backup, which is never overwritten: choose another directory`);
    this.earlier = earlier;
    // An interrupted run can have left an empty file in the manifest's place.
    this.#isNameTaken = earlier !== null || (yield* listFolder(disk, "")).includes(MANIFEST);
  }

  /** `parent` is the directory that contains this one. */
  *create(parent: Disk): Task<void> {
    const disk = this.#disk;
    if ((yield* ifThere(call<readonly string[]>((done) => disk.list("", done)))) !== null) return;
    yield* perform((done) => disk.makeDirectory("", done));
    yield* perform((done) => parent.syncDirectory("", done));
  }

  /** Writes what a transfer sends into a new file, and closes the transfer. */
  *receive({ name, kind }: GroupName, transfer: Transfer, first?: Uint8Array): Task<Omit<SavedGroup, "members">> {
    const run = this.#run;
    const fill: Fill = function* (put) {
      for (let reply = yield* transfer.roundTrip(first); ; reply = yield* transfer.roundTrip()) {
        yield* put(reply.data);
        run.advance({ bytes: reply.data.length });
        if (reply.isLast) return;
      }
    };
    this.#files += 1;
    const file = `${this.#prefix}${String(this.#files).padStart(6, "0")}.backup`;
    try {
      const { bytes, checksum } = yield* writeBackup(this.#disk, file, fill);
      return { name, kind: kind ?? null, file, bytes, checksum };
    } catch (error) {
      // The directory would fail for every other group too.
      if (error instanceof DiskError) run.abort(error);
      throw error;
    } finally {
      transfer.close();
    }
  }

  /** Removes the files of this run. */
  discard(): Task<void> {
    return this.#removeFiles((file) => file.startsWith(this.#prefix));
  }

  /** No lock protects the directory, so another run may have finished meanwhile, and removed this one's files. */
  *draft(manifest: Manifest): Task<void> {
    yield* writeSynced(this.#disk, this.#draft, encodeManifest(manifest));
    const present = new Set(yield* listFolder(this.#disk, ""));
    const isUnchanged = (yield* findManifest(this.#disk))?.checksum === this.earlier?.checksum;
    const isLost = ({ file }: SavedGroup): boolean => file.startsWith(this.#prefix) && !present.has(file);
    if (!isUnchanged || manifest.groups.some(isLost)) throw this.#overtaken();
    this.#run.check();
  }

  /** Makes the draft the manifest, and removes the files that it does not list. */
  *publish({ cluster, groups }: Manifest): Task<void> {
    invariant(this.earlier?.missing.length !== 0, "a complete backup is never overwritten", cluster);
    if (this.#isNameTaken) yield* renameDurably(this.#disk, this.#draft, MANIFEST);
    else if (!(yield* publish(this.#disk, this.#draft, MANIFEST))) throw this.#overtaken();
    const listed = new Set(groups.map(({ file }) => file));
    yield* this.#removeFiles((file) => !listed.has(file));
  }

  get #draft(): string {
    return `${this.#prefix}${DRAFT}`;
  }

  #overtaken(): Refusal {
    return new Refusal(`${this.#disk.location} was changed during the backup: give each backup a directory of its own`);
  }

  /** Never touches a file that no backup has created. One that remains only takes space, so errors are ignored. */
  *#removeFiles(isMeant: (file: string) => boolean): Task<void> {
    try {
      for (const file of yield* listFolder(this.#disk, ""))
        if ((GROUP_FILE.test(file) || TEMPORARY.test(file)) && isMeant(file)) yield* remove(this.#disk, file);
    } catch {
      // See above.
    }
  }
}
