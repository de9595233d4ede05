/**
 * The output of a connection. Frames are written to one buffer, which goes to the socket once per turn of the event loop, because
 * a write costs more than all frames in it.
 */

import type { Duplex } from "node:stream";
import { setImmediate } from "node:timers";

/** Buffers have the size of recent output, within these bounds. */
const MIN_BUFFER_BYTES = 4096;
const MAX_BUFFER_BYTES = 128 * 1024;
/** The socket's high-water mark. Frames that must be sent may exceed it. */
const ENOUGH_WAITING_BYTES = 128 * 1024;

const NONE = Buffer.alloc(0);

export class Output {
  /** After `reserve`, frames are written here, and `at` is moved to where they end. */
  buffer: Buffer = NONE;
  at = 0;
  /** The peer reads too slowly. Data waits until `onFlowing`. */
  isBlocked = false;
  readonly #socket: Duplex;
  readonly #onFlowing: () => void;
  #sent = 0;
  #turnBytes = 0;
  #lastTurnBytes = 0;
  #isScheduled = false;

  constructor(socket: Duplex, onFlowing: () => void) {
    this.#socket = socket;
    this.#onFlowing = onFlowing;
    socket.on("drain", () => this.#drained());
  }

  /** Bytes in the socket that the peer has not taken. */
  get waitingBytes(): number {
    return this.#socket.writableLength;
  }

  /** Reserves this many bytes at `at`. They are sent at the end of the current event loop turn. */
  reserve(bytes: number): void {
    if (this.buffer.length - this.at < bytes) this.#renew(bytes);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(leave, this);
  }

  /** Called at the end of the turn. */
  leave(): void {
    this.#isScheduled = false;
    this.flush();
    this.#lastTurnBytes = this.#turnBytes;
    this.#turnBytes = 0;
  }

  flush(): void {
    const { buffer, at } = this;
    if (at === this.#sent) return;
    const bytes = buffer.subarray(this.#sent, at);
    this.#turnBytes += bytes.length;
    this.#sent = at;
    if (this.#socket.destroyed) return;
    this.#socket.write(bytes);
    // Only `drained` resets this. Otherwise a small frame written meanwhile would hide that the socket has drained.
    this.isBlocked ||= this.#socket.writableLength > ENOUGH_WAITING_BYTES;
  }

  /** Frees the buffer, which an idle connection does not need. */
  release(): void {
    this.flush();
    this.buffer = NONE;
    this.at = 0;
    this.#sent = 0;
    this.#lastTurnBytes = 0;
  }

  /** Unsent bytes are copied to the new buffer, because a copy costs less than a separate write. */
  #renew(bytes: number): void {
    if (this.at - this.#sent + bytes > MAX_BUFFER_BYTES) this.flush();
    const unsent = this.buffer.subarray(this.#sent, this.at);
    const wanted = Math.min(Math.max((unsent.length + bytes) * 2, this.#lastTurnBytes * 4, MIN_BUFFER_BYTES), MAX_BUFFER_BYTES);
    this.buffer = Buffer.allocUnsafeSlow(Math.max(wanted, unsent.length + bytes));
    this.buffer.set(unsent);
    this.at = unsent.length;
    this.#sent = 0;
  }

  #drained(): void {
    if (!this.isBlocked) return;
    this.isBlocked = false;
    this.#onFlowing();
  }
}

function leave(output: Output): void {
  output.leave();
}
