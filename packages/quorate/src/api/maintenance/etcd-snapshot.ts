/** A snapshot file as etcd streams it: a bbolt database, followed by its SHA-256 hash. */
import { createHash } from "node:crypto";
import { setImmediate } from "node:timers/promises";
import type { BoltFile } from "../../store/etcd-snapshot/index.js";
import type { Steps } from "../../store/index.js";

export const SHA256_BYTES = 32;
/** Far below the 4 MiB to which most gRPC clients limit a message, however large a value is. */
const MAX_BLOB_BYTES = 256 * 1024;

export interface EtcdChunk {
  readonly blob: Uint8Array;
  /** As in etcd, this counts the database after this chunk, without the hash. */
  readonly remainingBytes: number;
}

/** Yields to the event loop after every step and chunk, so that heartbeats and requests continue. */
export async function* etcdSnapshotChunks(planning: Steps<BoltFile>): AsyncGenerator<EtcdChunk> {
  let step = planning.next();
  for (; step.done !== true; step = planning.next()) await setImmediate();
  const hash = createHash("sha256");
  let remainingBytes = step.value.size;
  for (const chunk of step.value.chunks()) {
    for (let at = 0; at < chunk.length; at += MAX_BLOB_BYTES) {
      const blob = chunk.subarray(at, at + MAX_BLOB_BYTES);
      hash.update(blob);
      remainingBytes -= blob.length;
      yield { blob, remainingBytes };
    }
    await setImmediate();
  }
  yield { blob: hash.digest(), remainingBytes };
}
