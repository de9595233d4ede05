/**
 * Manages a group's snapshot files. Each is written under a temporary name, synced and read back in full before it is renamed and
 * reported, so only durable, intact snapshots count. The two newest are kept. If the log no longer extends back to the older one,
 * the newest is stored twice instead.
 */
import { invariant } from "../../../core/invariants.js";
import { isSameContent, type SnapshotContent } from "../../../core/message.js";
import type { SnapshotMetadata, SnapshotPieceRead } from "../../../core/output.js";
import type { Index, LogPosition } from "../../../core/types.js";
import { HASH_BYTES, hash128 } from "../../hash128.js";
import type { Owner } from "../../log/owner-block.js";
import { withFile } from "../../log/read.js";
import { BLOCK_BYTES } from "../../log/record.js";
import { remove, renameDurably, writeSynced } from "../../log/replace-file.js";
import { type Disk, DiskError } from "../../ports.js";
import { call, OneByOne, perform, runTask, type Task } from "../../task.js";
import type { Throttle } from "../../throttle.js";
import type { SnapshotChunk, SnapshotPart } from "../machine/machine-runner.js";
import { BodyReader, BodyWriter } from "./snapshot-body.js";
import { SnapshotDraft } from "./snapshot-draft.js";
import {
  bodySpaces,
  CHUNK_BYTES,
  copyNameOf,
  type EarlyRestore,
  eachChunk,
  encodeOwner,
  mustBelongTo,
  nameOf,
  ofFile,
  positionIn,
  positionOf,
  type Rest,
  readBody,
  SNAPSHOT_FOLDER,
  type Stored,
  Verification,
  type VerifyOptions,
  verifyFile,
} from "./snapshot-file.js";

/** An empty file among the snapshots, which tells the offline tools that the state is in the state machine's own storage. */
export const ON_DISK_MARKER = "on-disk";

export interface SnapshotWriting {
  add(chunk: Uint8Array, done: (error: Error | null) => void, part?: SnapshotPart): void;
  /** Syncs, verifies and renames the file. */
  finish(done: (error: Error | null, bytes: number) => void): void;
  abort(): void;
}

export interface SnapshotReceiving {
  write(offset: number, data: Uint8Array, done: (error: Error | null) => void): void;
  /** Validates the complete file, and makes it durable under its final name. */
  finish(done: (error: Error | null, metadata: SnapshotMetadata | null) => void): void;
  abort(): void;
}

/** The snapshots found at startup. */
export interface FoundSnapshots {
  readonly store: SnapshotStore;
  /** The newest intact snapshot. */
  readonly newest: SnapshotMetadata | null;
  /** A description of each corrupt file. */
  readonly damaged: readonly string[];
  /**
   * Sets corrupt files aside, removes unfinished ones, and syncs the directory. Nothing may depend on the snapshots until this
   * has completed.
   */
  readonly cleanUp: () => Task<void>;
}

/**
 * `copying` is shared by all groups of a process, because several may need to copy a snapshot at the same time. Afterwards,
 * `restore` holds either the newest intact snapshot or nothing.
 */
export function* openSnapshots(
  disk: Disk,
  owner: Owner,
  folder = SNAPSHOT_FOLDER,
  copying = new OneByOne(),
  restore?: EarlyRestore,
): Task<FoundSnapshots> {
  yield* perform((done) => disk.makeDirectory(folder, done));
  const names = yield* call<readonly string[]>((done) => disk.list(folder, done));
  const stored = names.flatMap((name): Stored[] => {
    const position = positionIn(name);
    return position === null ? [] : [{ position, path: `${folder}/${name}`, table: null }];
  });
  const damaged = new Map<string, string>();
  let newest: SnapshotMetadata | null = null;
  // Names are padded, so the last one is the newest. Older ones are only read when they are needed.
  for (let last = stored.at(-1); last !== undefined && newest === null; last = stored.at(-1)) {
    const verified = yield* verifyFile(disk, last, mustBelongTo(owner, last.path), { verification: new Verification(restore) });
    if (verified.ok) {
      newest = verified.metadata;
    } else {
      restore?.discard();
      damaged.set(last.path, `${last.path} ${verified.reason}`);
      stored.pop();
    }
  }
  const cleanUp = function* (): Task<void> {
    for (const name of names) if (name.endsWith(".tmp")) yield* perform((done) => disk.remove(`${folder}/${name}`, done));
    for (const path of damaged.keys()) yield* perform((done) => disk.rename(path, `${path}.damaged`, done));
    // Sync even if nothing was renamed. A killed process may have left the newest snapshot's name only in the cache, and later
    // writes will depend on it.
    if (names.length > 0) yield* perform((done) => disk.syncDirectory(folder, done));
  };
  return {
    store: new SnapshotStore(disk, owner, folder, stored, copying, names.includes(ON_DISK_MARKER)),
    newest,
    damaged: [...damaged.values()],
    cleanUp,
  };
}

export class SnapshotStore {
  readonly #disk: Disk;
  readonly #owner: Owner;
  readonly #folder: string;
  /** Oldest first. */
  #stored: Stored[];
  /** Reference counts of the files that are being renamed or restored from. Both can happen to one file at the same time. */
  readonly #inUse = new Map<string, number>();
  #drafts = 0;
  /** The operations in progress: open drafts, removals and restores. */
  readonly #inProgress = new Set<{ readonly abort?: () => void }>();
  #isClosing = false;
  /** Callbacks waiting for all operations to finish. */
  readonly #closed: (() => void)[] = [];
  readonly #copying: OneByOne;
  readonly #wasOnDisk: boolean;

  constructor(disk: Disk, owner: Owner, folder: string, stored: Stored[], copying: OneByOne, wasOnDisk = false) {
    this.#wasOnDisk = wasOnDisk;
    this.#copying = copying;
    this.#disk = disk;
    this.#owner = owner;
    this.#folder = folder;
    this.#stored = stored;
  }

  /** Oldest first. */
  get positions(): readonly LogPosition[] {
    return this.#stored.map(({ position }) => position);
  }

  /** Creates or removes `ON_DISK_MARKER`. */
  *recordKind(isOnDisk: boolean): Task<void> {
    if (isOnDisk === this.#wasOnDisk || this.#isClosing) return;
    const path = `${this.#folder}/${ON_DISK_MARKER}`;
    const work = {};
    this.#inProgress.add(work);
    try {
      yield* isOnDisk ? writeSynced(this.#disk, path, function* () {}) : remove(this.#disk, path);
      yield* perform((done) => this.#disk.syncDirectory(this.#folder, done));
    } catch {
      // The node does not need the marker, and the next start tries again.
    }
    this.#ended(work);
  }

  #pathOf(position: LogPosition): string {
    return `${this.#folder}/${nameOf(position)}`;
  }

  #copyPathOf(position: LogPosition): string {
    return `${this.#folder}/${copyNameOf(position)}`;
  }

  /** Creates a temporary file that starts with the owner block. */
  #newDraft(kind: string): SnapshotDraft {
    this.#drafts += 1;
    const draft = new SnapshotDraft(this.#disk, `${this.#folder}/${kind}-${this.#drafts}.tmp`, (gone) => this.#ended(gone));
    this.#inProgress.add(draft);
    draft.run(() => draft.write(encodeOwner(this.#owner)), ignore);
    return draft;
  }

  #ended(work: { readonly abort?: () => void }): void {
    this.#inProgress.delete(work);
    if (this.#inProgress.size === 0) for (const closed of this.#closed.splice(0)) closed();
  }

  /** Aborts all writes. No I/O happens after `done`, because the next process may reuse the same file names. */
  close(done: () => void): void {
    this.#isClosing = true;
    if (this.#inProgress.size === 0) return done();
    this.#closed.push(done);
    for (const each of [...this.#inProgress]) each.abort?.();
  }

  /**
   * Starts writing a snapshot. `rest` throttles the verification: it is called after each chunk is read back, and calls `next` to
   * continue.
   */
  begin(metadata: SnapshotMetadata, rest?: Rest): SnapshotWriting {
    const draft = this.#newDraft("taking");
    const writer = new BodyWriter(true);
    const position = positionOf(metadata);
    draft.run(() => draft.write(writer.metadata(metadata)), ignore);
    return {
      add: (chunk, done, part) => draft.run(() => draft.write(writer.chunk(chunk, part)), done),
      finish: (done) => {
        draft.run(() => draft.write(writer.end()), ignore);
        this.#finish(draft, position, this.#pathOf(position), null, (error) => done(error, draft.bodyLength), { rest });
      },
      abort: () => draft.abort(),
    };
  }

  /**
   * Starts receiving a snapshot. `content` is its expected length and hash, if known. Each part of the file is read back as soon
   * as it is synced, in the time that the node would spend waiting for the next chunk.
   */
  receive(position: LogPosition, content: SnapshotContent | null = null, restore?: EarlyRestore): SnapshotReceiving {
    const draft = this.#newDraft("receiving");
    const verification = new Verification(restore);
    const checkOwner = mustBelongTo(this.#owner, draft.path);
    const reads = new OneByOne();
    let requested = 0;
    let failure: Error | null = null;
    const check = (): undefined => {
      if (failure !== null) throw failure;
      if (draft.isGivenUp) throw new Error("the snapshot was abandoned");
    };
    const readBack = (): void => {
      const to = draft.syncedLength - (draft.syncedLength % CHUNK_BYTES);
      if (to === requested) return;
      requested = to;
      const work = {};
      this.#inProgress.add(work);
      reads.run(
        () => check() ?? verification.read(this.#disk, draft.path, checkOwner, check, to),
        (error) => {
          if (error !== null) failure ??= ofFile("the snapshot", error);
          this.#ended(work);
        },
      );
    };
    return {
      write: (offset, data, done) =>
        draft.run(function* () {
          check();
          if (offset !== draft.bodyLength)
            throw new Error(`received a chunk at offset ${offset}, but expected offset ${draft.bodyLength}`);
          yield* draft.write(data);
          readBack();
        }, done),
      finish: (done) => {
        draft.run(function* () {
          if (requested > 0) yield* perform((caughtUp) => reads.run(function* () {}, caughtUp));
          check();
        }, ignore);
        this.#finish(draft, position, this.#pathOf(position), content, done, { verification });
      },
      abort: () => draft.abort(),
    };
  }

  /** Syncs, verifies and renames the file, and then syncs the directory. `promised` is the expected content. */
  #finish(
    draft: SnapshotDraft,
    position: LogPosition,
    path: string,
    promised: SnapshotContent | null,
    done: (error: Error | null, metadata: SnapshotMetadata | null) => void,
    options: VerifyOptions = {},
  ): void {
    const disk = this.#disk;
    const checkOwner = mustBelongTo(this.#owner, draft.path);
    const isOpen = (): boolean => !this.#isClosing;
    const written: Stored = { position, path: draft.path, table: null };
    let metadata: SnapshotMetadata | null = null;
    this.#use(path, 1);
    draft.run(
      function* () {
        yield* draft.sync();
        yield* draft.close();
        const verified = yield* verifyFile(disk, written, checkOwner, { ...options, isWanted: isOpen });
        if (!verified.ok) throw new Error(`the snapshot ${verified.reason}`);
        if (promised !== null && !isSameContent(promised, written.table?.content ?? null))
          throw new Error("the snapshot is intact, but differs from the leader's");
        yield* renameDurably(disk, draft.path, path);
        metadata = verified.metadata;
      },
      (error) => {
        if (error === null) this.#add({ ...written, path });
        else draft.abort();
        if (!draft.isGivenUp) this.#ended(draft);
        done(error, metadata);
        this.#use(path, -1);
      },
    );
  }

  /**
   * Ensures that two snapshot files cover the log up to `start`, by copying the newest one if necessary. Reports the last index of
   * the older file. Returns a function that aborts the operation.
   */
  secure(start: Index, done: (error: Error | null, older: Index) => void, throttle?: Throttle): () => void {
    const older = this.#stored.at(-2)?.position.index ?? 0;
    const newest = this.#stored.at(-1);
    if (newest === undefined || start <= older) {
      done(null, older);
      return () => undefined;
    }
    const { position, path, table } = newest;
    let isWanted = true;
    this.#use(path, 1);
    const copy = (finished: (error: Error | null) => void): void => {
      // The wait for other groups' copies must not count as work, or each copy would take four times as long as the previous one.
      throttle?.begin();
      const rest: Rest | undefined = throttle && ((_bytes, next) => throttle.rest(next));
      const draft = this.#newDraft("copying");
      const copyChunk = function* (input: Uint8Array): Task<void> {
        if (!isWanted) throw new Error("this copy is no longer needed");
        yield* draft.write(input);
        if (rest !== undefined) yield* perform((next) => rest(input.length, () => next(null)));
      };
      draft.run(() => eachChunk(this.#disk, path, copyChunk), ignore);
      // Use whichever of the two names is free. The original may have been set aside as corrupt.
      const free = path === this.#pathOf(position) ? this.#copyPathOf(position) : this.#pathOf(position);
      this.#finish(draft, position, free, table?.content ?? null, finished, { rest });
    };
    this.#copying.run(
      function* () {
        if (isWanted) yield* perform(copy);
      },
      (error) => {
        this.#use(path, -1);
        done(error, position.index);
      },
    );
    return () => {
      isWanted = false;
    };
  }

  /** Retains this snapshot until the returned function is called. */
  hold(position: LogPosition): () => void {
    const path = this.#pathOf(position);
    let held = true;
    this.#use(path, 1);
    return () => {
      if (held) this.#use(path, -1);
      held = false;
    };
  }

  #use(path: string, by: 1 | -1): void {
    const users = (this.#inUse.get(path) ?? 0) + by;
    if (users > 0) this.#inUse.set(path, users);
    else this.#inUse.delete(path);
  }

  #add(stored: Stored): void {
    const same = this.#stored.findIndex((each) => each.path === stored.path);
    if (same !== -1) this.#stored.splice(same, 1);
    const after = this.#stored.findIndex((each) => each.position.index > stored.position.index);
    this.#stored.splice(after === -1 ? this.#stored.length : after, 0, stored);
  }

  #find(position: LogPosition): Stored | null {
    // If there are two copies, prefer the one that was verified at startup.
    return this.#stored.findLast(({ position: { index, term } }) => index === position.index && term === position.term) ?? null;
  }

  /** Reports the free space on the disk, or null if it is unknown. Space for a missing second snapshot counts as used. */
  freeBytes(done: (bytes: number | null) => void): void {
    if (this.#disk.freeBytes === undefined) return done(null);
    this.#disk.freeBytes((_error, bytes) => {
      const reserved = this.#stored.length === 1 ? (this.#stored[0]?.table?.content.length ?? 0) : 0;
      done(bytes === null ? null : bytes - reserved);
    });
  }

  /** The length of a snapshot's body, or 0 if it is unknown. */
  bytesOf(position: LogPosition): number {
    return this.#find(position)?.table?.content.length ?? 0;
  }

  /**
   * Reads and verifies part of a snapshot's portable body. The result is null if the snapshot is missing, unreadable or corrupt.
   * A deleted file counts as damaged. Any other error may pass, and says nothing about the file.
   */
  read(
    position: LogPosition,
    offset: number,
    maxBytes: number,
    done: (chunk: SnapshotPieceRead | null, isDamaged: boolean, error?: Error) => void,
  ): void {
    const stored = this.#find(position);
    const table = stored?.table ?? null;
    if (stored === null || table === null || offset > table.content.length) return done(null, false);
    let isDamaged = false;
    const disk = this.#disk;
    const { content, hashes } = table;
    const end = Math.min(offset + maxBytes, content.length);
    const from = Math.floor(offset / CHUNK_BYTES);
    const to = Math.ceil(end / CHUNK_BYTES);
    runTask(
      () =>
        withFile(disk, stored.path, function* (file) {
          // A read allocates all that it asks for, and a host may read thousands of small snapshots in a row.
          const length = Math.min(to * CHUNK_BYTES, content.length) - from * CHUNK_BYTES;
          const bytes = yield* call<Uint8Array>((read) => file.read(BLOCK_BYTES + from * CHUNK_BYTES, length, read));
          for (let input = from; input < to; input += 1) {
            const start = (input - from) * CHUNK_BYTES;
            const hash = hash128(bytes.subarray(start, start + CHUNK_BYTES));
            isDamaged = hash.some((byte, index) => byte !== hashes[input * HASH_BYTES + index]);
            if (isDamaged) throw new Error(`${stored.path} is damaged`);
          }
          return bytes.subarray(offset - from * CHUNK_BYTES, end - from * CHUNK_BYTES);
        }),
      (error, data) => {
        if (data !== null) done({ data, done: end === content.length, content }, false);
        else if (error instanceof DiskError && error.code === "ENOENT") done(null, this.#stored.includes(stored));
        else done(null, isDamaged, error ?? undefined);
      },
    );
  }

  /** Streams the chunks of a durable snapshot, one per turn. An exception from `take` aborts the load. */
  load(
    position: LogPosition,
    take: (chunk: SnapshotChunk) => void,
    inTurn: (next: () => void) => void,
    done: (error: Error | null) => void,
  ): void {
    const stored = this.#find(position);
    if (stored === null) return done(new Error(`there is no snapshot at index ${position.index}`));
    const { path } = stored;
    const disk = this.#disk;
    const checkOwner = mustBelongTo(this.#owner, path);
    const closed = new Error("the node was closed");
    const isClosing = (): boolean => this.#isClosing;
    // The next turn may never run if the store is closed, so aborting must also finish the load and close the file.
    let proceed: ((error: Error | null) => void) | null = null;
    const resume = (error: Error | null): void => {
      const next = proceed;
      proceed = null;
      next?.(error);
    };
    const work = { abort: () => resume(closed) };
    this.#inProgress.add(work);
    this.#use(path, 1);
    runTask(
      function* () {
        const body = new BodyReader();
        const each = function* (input: Uint8Array): Task<void> {
          for (const chunk of body.push(input)) {
            if (isClosing()) throw closed;
            take(chunk);
            yield* perform((next) => {
              proceed = next;
              inTurn(() => resume(null));
            });
          }
        };
        yield* readBody(disk, path, checkOwner, each, { begin: bodySpaces });
        body.finish();
      },
      (error) => {
        this.#use(path, -1);
        done(error === null ? null : ofFile(path, error));
        this.#ended(work);
      },
    );
  }

  /**
   * Removes all snapshots except the two newest and any still in use. Reports the position of the older of the two, if there is
   * one. An on-disk state machine that is durable up to `synced` needs no file before that index, not even the two newest.
   */
  prune(
    done: (error: Error | null, oldestKept: LogPosition | null) => void,
    needed: readonly LogPosition[] = [],
    synced = 0,
  ): void {
    const pathsNeeded = new Set(needed.flatMap((position) => [this.#pathOf(position), this.#copyPathOf(position)]));
    // Skip files in use, which may become the current snapshot before they would be removed. A local and a received snapshot can
    // have the same name.
    const surplus = this.#stored
      .filter(({ position }, at) => at < this.#stored.length - 2 || position.index < synced)
      .filter(({ path }) => !this.#inUse.has(path) && !pathsNeeded.has(path));
    const kept = this.#stored.at(-2)?.position ?? null;
    const work = {};
    this.#inProgress.add(work);
    runTask(
      () => this.#removeAll(surplus, synced),
      (error) => {
        done(error, kept);
        this.#ended(work);
      },
    );
  }

  /** A file that cannot be removed is retried on the next prune. */
  *#removeAll(surplus: readonly Stored[], synced: Index): Task<void> {
    for (const stored of surplus) {
      // A new snapshot with this name may have been started in the meantime.
      if (this.#inUse.has(stored.path)) continue;
      const isNeeded = stored.position.index >= synced && this.#stored.slice(-2).includes(stored);
      invariant(!isNeeded, "the two newest snapshots are kept", stored.path);
      yield* remove(this.#disk, stored.path);
      this.#stored = this.#stored.filter((each) => each !== stored);
    }
    if (surplus.length > 0) yield* perform((done) => this.#disk.syncDirectory(this.#folder, done));
  }
}

function ignore(): void {}
