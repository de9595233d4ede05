/**
 * Frees large buffers without waiting for the garbage collector. V8 starts a full collection for every 10 to 64 MB of buffers
 * that have not been freed, and those collections take more time than everything else that a node does with the bytes.
 */
import { MessageChannel, type MessagePort } from "node:worker_threads";

/** A smaller buffer is not worth the call. */
const MIN_BYTES = 16 * 1024;
/** Other runtimes have their own ports and sockets, and leave buffers to the garbage collector. */
const IS_NODE = process.versions["bun"] === undefined && process.versions["deno"] === undefined;

let closedPort: MessagePort | null = null;

/** Frees the whole buffer behind `bytes`, which the caller must own. All its views become empty. */
export function freeBuffer(bytes: Uint8Array): void {
  if (bytes.length < MIN_BYTES || !IS_NODE) return;
  if (closedPort === null) {
    closedPort = new MessageChannel().port1;
    closedPort.close();
  }
  // A closed port still detaches what is transferred, and then drops it. Node.js 20 has no `ArrayBuffer.prototype.transfer`.
  closedPort.postMessage(null, [bytes.buffer as ArrayBuffer]);
}
