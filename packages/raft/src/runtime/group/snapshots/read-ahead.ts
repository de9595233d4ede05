/** Reads and verifies a follower's next snapshot chunk while the previous one is in flight. */
import type { SnapshotPieceRead, SnapshotReadRequest } from "../../../core/output.js";
import type { MemberId } from "../../../core/types.js";

type ChunkRead = (chunk: SnapshotPieceRead | null, isDamaged: boolean, error?: Error) => void;
export type ReadChunk = (request: SnapshotReadRequest, done: ChunkRead) => void;

interface Prefetch {
  readonly request: SnapshotReadRequest;
  /** Null until it has been read. */
  chunk: SnapshotPieceRead | null;
  waiting: ChunkRead | null;
}

/**
 * Wraps `read`. Each chunk is delivered at most once, because its buffer is freed after sending. A first chunk is never read
 * ahead, so the core notices if a later one comes from a file that has been replaced since.
 */
export function readingAhead(read: ReadChunk, isReceiving: (follower: MemberId) => boolean): ReadChunk {
  /** The chunk of an abandoned transfer stays here until the next request for any follower. */
  const prefetches = new Map<MemberId, Prefetch>();

  const readNext = (request: SnapshotReadRequest): void => {
    const prefetch: Prefetch = { request, chunk: null, waiting: null };
    prefetches.set(request.to, prefetch);
    read(request, (chunk, ...failure) => {
      prefetch.chunk = chunk;
      // A failure that nobody is waiting for may be out of date by the time the chunk is requested.
      if (chunk === null && prefetches.get(request.to) === prefetch) prefetches.delete(request.to);
      prefetch.waiting?.(chunk, ...failure);
    });
  };

  return (request, done) => {
    const prefetch = prefetches.get(request.to);
    for (const follower of prefetches.keys()) if (follower === request.to || !isReceiving(follower)) prefetches.delete(follower);
    const deliver: ChunkRead = (chunk, ...failure) => {
      if (chunk?.done === false) readNext({ ...request, offset: request.offset + chunk.data.length });
      done(chunk, ...failure);
    };
    if (prefetch === undefined || !isSameChunk(prefetch.request, request)) read(request, deliver);
    else if (prefetch.chunk === null) prefetch.waiting = deliver;
    else deliver(prefetch.chunk, false);
  };
}

function isSameChunk(one: SnapshotReadRequest, other: SnapshotReadRequest): boolean {
  return (
    one.lastIncludedIndex === other.lastIncludedIndex &&
    one.lastIncludedTerm === other.lastIncludedTerm &&
    one.offset === other.offset &&
    one.maxBytes === other.maxBytes
  );
}
