/**
 * Detects dead connections. During a partition, TCP accepts writes for many minutes, and after the partition heals, it can wait
 * just as long before it retransmits. The accepting side therefore sends receipts, each a u64 count of the bytes received since
 * the handshake (docs/internals/wire-format.md). The dialing side reconnects when the receipts stop.
 */
import type { Socket } from "node:net";

const RECEIPT_BYTES = 8;

export function encodeReceipt(received: number): Uint8Array {
  const receipt = Buffer.alloc(RECEIPT_BYTES);
  receipt.writeBigUInt64LE(BigInt(received));
  return receipt;
}

/**
 * One receipt covers everything that arrives within a delay, so that a busy connection costs no more than a quiet one. Each
 * receipt wakes both processes, so the delay grows with the timeout. Its maximum suits a peer that has the shortest timeout, 1 s.
 */
const DELAY_PER_TIMEOUT = 1 / 5;
const MAX_DELAY_MS = 400;

/** Sends receipts for the data that arrives on an inbound connection. It sends nothing while the connection is idle. */
export class ReceiptWriter {
  readonly #socket: Socket;
  readonly #delayMs: number;
  #received = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(socket: Socket, timeoutMs: number) {
    this.#socket = socket;
    this.#delayMs = Math.min(timeoutMs * DELAY_PER_TIMEOUT, MAX_DELAY_MS);
  }

  received(bytes: number): void {
    this.#received += bytes;
    this.#timer ??= setTimeout(() => this.#write(), this.#delayMs);
  }

  #write(): void {
    this.#timer = undefined;
    // Skip the receipt if the previous one is still buffered, so that a peer that does not read cannot make the buffer grow.
    if (this.#socket.writable && this.#socket.writableLength === 0) this.#socket.write(encodeReceipt(this.#received));
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }
}

/**
 * Calls back once if sent data remains unacknowledged and no receipt arrives for `timeoutMs`. A slow connection that makes
 * progress does not time out, and neither does an idle one.
 */
export class ReceiptWatch {
  readonly #timeoutMs: number;
  readonly #silent: (silenceMs: number) => void;
  readonly #progressed: (() => void) | undefined;
  /** Where each unacknowledged write ends. */
  #ends: number[] = [];
  /** The bytes of a partially received receipt. */
  #unread = Buffer.alloc(0);
  #written = 0;
  #confirmed = 0;
  /**
   * The time of the last receipt, or of the first write after all data was acknowledged. It is moved forward by any time that
   * this process spent paused.
   */
  #waitingSince = 0;
  /** The longest event loop delay since `#waitingSince`. The timeout is extended once by this amount. */
  #longestLate = 0;
  #timer: NodeJS.Timeout | undefined;
  #isStopped = false;

  /** `progressed` is called for a receipt that finds a write still arriving. */
  constructor(timeoutMs: number, silent: (silenceMs: number) => void, progressed?: () => void) {
    this.#progressed = progressed;
    this.#timeoutMs = timeoutMs;
    this.#silent = silent;
  }

  wrote(bytes: number): void {
    if (this.#written === this.#confirmed) this.#restart();
    this.#written += bytes;
    this.#ends.push(this.#written);
    if (this.#timer === undefined) this.#wait(this.#timeoutMs);
  }

  /** Processes incoming receipts. Returns an error message, or null if they are valid. */
  take(chunk: Uint8Array): string | null {
    this.#unread = Buffer.concat([this.#unread, chunk]);
    for (; this.#unread.length >= RECEIPT_BYTES; this.#unread = this.#unread.subarray(RECEIPT_BYTES)) {
      const confirmed = Number(this.#unread.readBigUInt64LE());
      if (confirmed <= this.#confirmed || confirmed > this.#written)
        return `it acknowledged ${confirmed} bytes, but had already acknowledged ${this.#confirmed} of the ${this.#written} bytes sent`;
      this.#confirmed = confirmed;
      this.#restart();
      if (!this.#ends.includes(confirmed)) this.#progressed?.();
      this.#ends = this.#ends.filter((end) => end > confirmed);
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

  /** Uses one timer for many writes. When it fires, it checks how long the wait has actually been. */
  #wait(milliseconds: number): void {
    const due = performance.now() + milliseconds;
    this.#timer = setTimeout(() => {
      // Time during which this process was paused does not count. On a busy machine, the peer may be as late as this process.
      const late = Math.max(0, performance.now() - due);
      this.#waitingSince += late;
      this.#longestLate = Math.max(this.#longestLate, late);
      // Timers fire before sockets are polled, so after a process pause receipts may have arrived without being read yet.
      setImmediate(() => this.#checkTimeout());
    }, milliseconds);
  }

  #checkTimeout(): void {
    if (this.#isStopped) return;
    this.#timer = undefined;
    if (this.#written === this.#confirmed) return;
    const silence = performance.now() - this.#waitingSince;
    const patience = this.#timeoutMs + this.#longestLate;
    if (silence >= patience) this.#silent(silence);
    else this.#wait(patience - silence);
  }
}
