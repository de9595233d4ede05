/**
 * Reads snapshot files. A file consists of an owner block (owner-block.ts) and the portable body (snapshot-body.ts). Its name
 * holds the index and term.
 *
 * Verifying a file leaves a hash of each 64 KiB in memory, so that data can be checked again when it is read for a follower. A
 * hash over these hashes identifies the whole snapshot. A follower resumes a transfer under a new leader only if that hash
 * matches, and checks the received file against it before installing it.
 *
 * Two different files of equal length differ in some chunk, so their hashes collide with a probability of only about 2^-127. The
 * body's CRC-32C checksums would not suffice. Two serializations of the same state collide once in four billion times, and would
 * then collide in both the chunk checksums and the body's own, because both use the same polynomial.
 */
import { ByteWriter, DecodeError } from "../../../core/bytes.js";
import type { SnapshotContent } from "../../../core/message.js";
import type { SnapshotMetadata } from "../../../core/output.js";
import type { LogPosition } from "../../../core/types.js";
import { hexadecimal } from "../../cluster-id.js";
import { hash128 } from "../../hash128.js";
import { decodeOwnerBlock, encodeOwnerBlock, foreignOwner, type Owner } from "../../log/owner-block.js";
import { readExactly, readParts, readSpaces, sizeOf, withFile } from "../../log/read.js";
import { BLOCK_BYTES } from "../../log/record.js";
import type { Disk } from "../../ports.js";
import { asError, perform, type Task } from "../../task.js";
import type { SnapshotChunk } from "../machine/machine-runner.js";
import { BodyReader } from "./snapshot-body.js";

/** Relative to the group's directory. */
export const SNAPSHOT_FOLDER = "snapshots";
const MAGIC = 0x50414e53;
export const CHUNK_BYTES = 64 * 1024;
/** The read size for a full scan. Each read costs about as much as hashing one chunk, so several chunks are read at a time. */
const READ_BYTES = 8 * CHUNK_BYTES;
/** A body of this size is restored in the pass that verifies it. For a smaller one, a second pass costs next to nothing. */
const ONE_PASS_BYTES = 4 * 1024 * 1024;

export interface Stored {
  readonly position: LogPosition;
  readonly path: string;
  /** The hashes of the body. Null until this process has verified the whole file. */
  table: HashTable | null;
}

interface HashTable {
  readonly content: SnapshotContent;
  /** The concatenated hashes of all chunks. */
  readonly hashes: Uint8Array;
}

export function positionOf(of: { readonly lastIncludedIndex: number; readonly lastIncludedTerm: number }): LogPosition {
  return { index: of.lastIncludedIndex, term: of.lastIncludedTerm };
}

export function nameOf({ index, term }: LogPosition): string {
  return `${index.toString(16).padStart(16, "0")}-${term.toString(16).padStart(16, "0")}.snapshot`;
}

/** The file name of a snapshot's second copy. It sorts before the original, and so counts as the older file. */
export function copyNameOf(position: LogPosition): string {
  return nameOf(position).replace(/snapshot$/, "copy.snapshot");
}

export function positionIn(name: string): LogPosition | null {
  const match = /^([0-9a-f]{16})-([0-9a-f]{16})(?:\.copy)?\.snapshot$/.exec(name);
  if (match === null) return null;
  const position = { index: Number.parseInt(match[1] ?? "", 16), term: Number.parseInt(match[2] ?? "", 16) };
  return Number.isSafeInteger(position.index) && Number.isSafeInteger(position.term) ? position : null;
}

export function encodeOwner(owner: Owner): Uint8Array {
  return encodeOwnerBlock(MAGIC, owner);
}

/** Checks a file's owner, and throws if the file must not be read. */
export type CheckOwner = (is: Owner) => void;

/** Another node's file aborts startup, instead of being treated as corrupt. */
export function mustBelongTo(owner: Owner, path: string): CheckOwner {
  return (is) => {
    const foreign = foreignOwner(owner, is);
    if (foreign !== null) throw new Error(`${path} ${foreign}. Nothing was changed; check which directory belongs to which node`);
  };
}

/** How to read a body. */
export interface BodyScan {
  /** The range to read, in multiples of CHUNK_BYTES. By default, the whole body. */
  readonly from?: number;
  readonly to?: number;
  /** Called first, with the length of the body so far. Returns buffers to read into, if the caller does not keep the chunks. */
  readonly begin?: (length: number) => readonly Uint8Array[];
}

/** The buffers for `BodyScan.begin`. */
export function bodySpaces(length: number): readonly Uint8Array[] {
  return readSpaces(length, READ_BYTES);
}

/** Streams the body of a snapshot in chunks. The message of a DecodeError is phrased to follow the file's name. */
export function* readBody(
  disk: Disk,
  path: string,
  checkOwner: CheckOwner,
  /** Returns undefined if there is nothing to wait for. */
  each: (chunk: Uint8Array) => Task<void> | undefined,
  { from = 0, to, begin }: BodyScan = {},
): Task<void> {
  yield* withFile(disk, path, function* (file) {
    const size = yield* sizeOf(file);
    const beginning = yield* readExactly(file, 0, Math.min(size, BLOCK_BYTES));
    const { owner, added } = decodeOwnerBlock(beginning, MAGIC, "a snapshot file");
    added.end();
    checkOwner(owner);
    const inChunks = function* (bytes: Uint8Array): Task<void> {
      for (let at = 0; at < bytes.length; at += CHUNK_BYTES) yield* each(bytes.subarray(at, at + CHUNK_BYTES)) ?? [];
    };
    const end = to === undefined ? size : BLOCK_BYTES + to;
    yield* readParts(file, BLOCK_BYTES + from, end, READ_BYTES, inChunks, begin?.(size - BLOCK_BYTES));
  });
}

/** Like `readBody`, for a file that has already been verified. */
export function* eachChunk(disk: Disk, path: string, each: (chunk: Uint8Array) => Task<void>): Task<void> {
  try {
    yield* readBody(disk, path, () => undefined, each);
  } catch (error) {
    throw ofFile(path, error);
  }
}

/** Wraps a content error in an error that names the file. */
export function ofFile(path: string, error: unknown): Error {
  return error instanceof DecodeError ? new Error(`${path} ${error.message}`) : asError(error);
}

/** A throttling hook. It is called after `bytes` have been read, and calls `next` to continue. */
export type Rest = (bytes: number, next: () => void) => void;

/**
 * A restore that runs during the verification (restore.ts). Each chunk has passed its checksum when it is delivered, but the whole
 * snapshot can still turn out to be invalid.
 */
export interface EarlyRestore {
  /** Returns false if no chunks are wanted. */
  begin(): boolean;
  take(chunk: SnapshotChunk): void;
  discard(): void;
}

/** Checks and hashes a body from start to end. This can take several reads, while the file is still growing. */
export class Verification {
  readonly #restore: EarlyRestore | undefined;
  readonly #hashes = new ByteWriter();
  #body = new BodyReader(false);
  #buffers: readonly Uint8Array[] | null = null;
  #length = 0;

  constructor(restore?: EarlyRestore) {
    this.#restore = restore;
  }

  /** Continues up to `to`, or to the end of the file. `after` is called for each chunk, and may throw or pause. */
  read(
    disk: Disk,
    path: string,
    checkOwner: CheckOwner,
    after: (bytes: number) => Task<void> | undefined,
    to?: number,
  ): Task<void> {
    const each = (input: Uint8Array): Task<void> | undefined => {
      this.#hashes.raw(hash128(input));
      this.#length += input.length;
      for (const chunk of this.#body.push(input)) this.#restore?.take(chunk);
      return after(input.length);
    };
    const begin = (length: number) => (this.#buffers ??= this.#begin(length));
    return readBody(disk, path, checkOwner, each, { from: this.#length, begin, ...(to !== undefined && { to }) });
  }

  #begin(length: number): readonly Uint8Array[] {
    if (length >= ONE_PASS_BYTES && this.#restore?.begin() === true) this.#body = new BodyReader();
    return bodySpaces(length);
  }

  /** Throws a DecodeError unless the body is complete and matches its name. Records its hashes in `stored`. */
  finish(stored: Stored): SnapshotMetadata {
    const metadata = this.#body.finish();
    const { lastIncludedIndex, lastIncludedTerm } = metadata;
    if (lastIncludedIndex !== stored.position.index || lastIncludedTerm !== stored.position.term)
      throw new DecodeError(`says that it ends at index ${lastIncludedIndex} of term ${lastIncludedTerm}`);
    const table = this.#hashes.finish();
    stored.table = { content: { length: this.#length, hash: hexadecimal(hash128(table)) }, hashes: table };
    return metadata;
  }
}

export interface VerifyOptions {
  readonly isWanted?: () => boolean;
  readonly rest?: Rest | undefined;
  /** The verification to continue. */
  readonly verification?: Verification | undefined;
}

/** Verifies a whole file and records the hashes of its chunks. I/O errors are thrown, and do not count as corruption. */
export function* verifyFile(
  disk: Disk,
  stored: Stored,
  checkOwner: CheckOwner,
  { isWanted, rest, verification = new Verification() }: VerifyOptions = {},
): Task<{ readonly ok: true; readonly metadata: SnapshotMetadata } | { readonly ok: false; readonly reason: string }> {
  try {
    yield* verification.read(disk, stored.path, checkOwner, (bytes) => {
      if (isWanted?.() === false) throw new DecodeError("is no longer needed");
      return rest === undefined ? undefined : perform((done) => rest(bytes, () => done(null)));
    });
    return { ok: true, metadata: verification.finish(stored) };
  } catch (error) {
    if (error instanceof DecodeError) return { ok: false, reason: error.message };
    throw error;
  }
}
