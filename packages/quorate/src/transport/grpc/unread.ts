/**
 * Limits the memory held by responses that clients have not read. Beyond the limit, the call that has waited longest is reset:
 * its client is probably not reading, and it should not cause new calls to be rejected.
 */
import type { Reply } from "./frame.js";

/** A view keeps its whole buffer in memory. Small views share one buffer with many others. */
const SHARED_BYTES = 16 * 1024;

export interface Waiting {
  /** Ends the call and drops what it has not sent. */
  cutOff(): void;
}

export class UnreadResponses {
  readonly #limitBytes: number;
  readonly #waiting = new Map<Waiting, number>();
  #bytes = 0;

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  /** Tracks a response that could not be sent at once. A single response may exceed the limit. */
  add(call: Waiting, reply: Reply): void {
    let bytes = 0;
    for (const chunk of reply instanceof Uint8Array ? [reply] : reply) {
      bytes += chunk.length > SHARED_BYTES ? chunk.buffer.byteLength : chunk.length;
    }
    this.#bytes += bytes;
    for (const oldest of this.#waiting.keys()) {
      if (this.#bytes <= this.#limitBytes) break;
      this.remove(oldest);
      oldest.cutOff();
    }
    this.#waiting.set(call, bytes);
  }

  /** The response was sent or dropped. */
  remove(call: Waiting): void {
    const bytes = this.#waiting.get(call);
    if (bytes === undefined) return;
    this.#waiting.delete(call);
    this.#bytes -= bytes;
  }
}
