/**
 * Frees large buffers without waiting for the garbage collector. V8 starts a full collection for every 10 to 64 MB of buffers
 * that have not been freed, and those collections take more time than everything else that a node does with the bytes.
 */

/** A smaller buffer is not worth the call. */
const MIN_BYTES = 16 * 1024;
/** Other runtimes have their own sockets, and leave buffers to the garbage collector. */
const IS_NODE = process.versions["bun"] === undefined && process.versions["deno"] === undefined;

/** Frees the whole buffer behind `bytes`, which the caller must own. All its views become empty. */
export function freeBuffer(bytes: Uint8Array): void {
  if (bytes.length >= MIN_BYTES && IS_NODE) (bytes.buffer as ArrayBuffer).transfer(0);
}
