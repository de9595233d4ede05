/**
 * Detects dead connections. TCP accepts writes for many minutes on a path that is cut, and after a cut it can wait as long again before it
 * retransmits. So the accepting side confirms how many bytes it has received since the handshake, as a u64 (docs/internals/wire-format.md), and the
 * dialling side notices when the confirmations stop.
 */
import type { Socket } from "node:net";

/** To a peer of an earlier version nothing is written: it would close the connection. */
export const RECEIPTS_SINCE_VERSION = 6;
const RECEIPT_BYTES = 8;

export function encodeReceipt(received: number): Uint8Array {
  const receipt = Buffer.alloc(RECEIPT_BYTES);
  receipt.writeBigUInt64LE(BigInt(received));
  return receipt;
}

/** One receipt covers everything that arrives within this time, so that a busy connection costs no more than a quiet one. */
const RECEIPT_DELAY_MS = 200;

/** Confirms what has arrived on an accepted connection. Writes nothing if nothing arrives. */
export class ReceiptWriter {
  readonly #socket: Socket;
  #received = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  received(bytes: number): void {
    this.#received += bytes;
    this.#timer ??= setTimeout(() => this.#write(), RECEIPT_DELAY_MS);
  }

  #write(): void {
    this.#timer = undefined;
    // If a peer does not read its receipts, this node must not collect them.
    if (this.#socket.writable && this.#socket.writableLength === 0) this.#socket.write(encodeReceipt(this.#received));
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }
}

/**
 * Calls back once if written data stays unconfirmed for `timeoutMs` and no other receipt arrives. A slow connection that makes
 * progress is left alone, and idle time does not count.
 */
export class ReceiptWatch {
  readonly #timeoutMs: number;
  readonly #silent: (silenceMs: number) => void;
  /** The beginning of a receipt. */
  #unread = Buffer.alloc(0);
  #written = 0;
  #confirmed = 0;
  /**
   * The time of the last receipt, or of the first write after everything was confirmed. Moved later by the time that this process
   * was paused.
   */
  #waitingSince = 0;
  /** The longest delay of this process since then. The peer gets as much extra time, once. */
  #longestLate = 0;
  #timer: NodeJS.Timeout | undefined;
  #isStopped = false;

  constructor(timeoutMs: number, silent: (silenceMs: number) => void) {
    this.#timeoutMs = timeoutMs;
    this.#silent = silent;
  }

  wrote(bytes: number): void {
    if (this.#written === this.#confirmed) this.#restart();
    this.#written += bytes;
    if (this.#timer === undefined) this.#wait(this.#timeoutMs);
  }

  /** Reads what arrived on the connection. Returns what is wrong with it, or null. */
  take(chunk: Uint8Array): string | null {
    this.#unread = Buffer.concat([this.#unread, chunk]);
    for (; this.#unread.length >= RECEIPT_BYTES; this.#unread = this.#unread.subarray(RECEIPT_BYTES)) {
      const confirmed = Number(this.#unread.readBigUInt64LE());
      if (confirmed <= this.#confirmed || confirmed > this.#written)
        return `it confirms ${confirmed} bytes after ${this.#confirmed}, and was sent ${this.#written}`;
      this.#confirmed = confirmed;
      this.#restart();
    }
    return null;
  }

  #restart(): void {
    this.#waitingSince = performance.now();
    this.#longestLate = 0;
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  /** One timer serves many writes. It checks the time when it fires. */
  #wait(milliseconds: number): void {
    const due = performance.now() + milliseconds;
    this.#timer = setTimeout(() => {
      // Time during which this process was paused does not count. On a busy machine, the peer may be as late as this process.
      const late = Math.max(0, performance.now() - due);
      this.#waitingSince += late;
      this.#longestLate = Math.max(this.#longestLate, late);
      // After a pause, the receipts may have arrived without being read, because timers fire before sockets are read.
      setImmediate(() => this.#judge());
    }, milliseconds);
  }

  #judge(): void {
    if (this.#isStopped) return;
    this.#timer = undefined;
    if (this.#written === this.#confirmed) return;
    const silence = performance.now() - this.#waitingSince;
    const patience = this.#timeoutMs + this.#longestLate;
    if (silence >= patience) this.#silent(silence);
    else this.#wait(patience - silence);
  }
}
