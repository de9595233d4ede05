/** Reads and verifies the next chunk of a transfer while the follower is still receiving the current one. */
import type { SnapshotPieceRead, SnapshotReadRequest } from "../../../core/output.js";
import type { MemberId } from "../../../core/types.js";
import { positionOf } from "./snapshot-file.js";
import type { SnapshotStore } from "./snapshot-store.js";

type Done = (piece: SnapshotPieceRead | null, isDamaged: boolean) => void;

interface Prefetch {
  readonly request: SnapshotReadRequest;
  /** Undefined while it is being read. */
  piece?: SnapshotPieceRead | null;
  onRead?: () => void;
}

export class ChunkPrefetch {
  readonly #files: SnapshotStore;
  readonly #next = new Map<MemberId, Prefetch>();

  constructor(files: SnapshotStore) {
    this.#files = files;
  }

  /** Like `SnapshotStore.read`. A prefetch that failed is repeated, so that its cause is reported. */
  read(request: SnapshotReadRequest, done: Done): void {
    const ahead = this.#next.get(request.to);
    this.#next.delete(request.to);
    if (ahead === undefined || !isSame(ahead.request, request)) return this.#read(request, done);
    ahead.onRead = () => (ahead.piece == null ? this.#read(request, done) : done(ahead.piece, false));
    if (ahead.piece !== undefined) ahead.onRead();
  }

  /** Starts reading the chunk after `piece`, and frees the chunks of followers that no longer receive a snapshot. */
  after(request: SnapshotReadRequest, piece: SnapshotPieceRead, isReceiving: (follower: MemberId) => boolean): void {
    for (const follower of this.#next.keys()) if (!isReceiving(follower)) this.#next.delete(follower);
    if (piece.done) return;
    const ahead: Prefetch = { request: { ...request, offset: request.offset + piece.data.length } };
    this.#next.set(request.to, ahead);
    this.#read(ahead.request, (read) => {
      ahead.piece = read;
      ahead.onRead?.();
    });
  }

  #read(request: SnapshotReadRequest, done: Done): void {
    this.#files.read(positionOf(request), request.offset, request.maxBytes, done);
  }
}

function isSame(one: SnapshotReadRequest, other: SnapshotReadRequest): boolean {
  return (
    one.lastIncludedIndex === other.lastIncludedIndex &&
    one.lastIncludedTerm === other.lastIncludedTerm &&
    one.offset === other.offset &&
    one.maxBytes === other.maxBytes
  );
}
