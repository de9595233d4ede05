/** Pings an idle peer, and closes the connection if it does not respond. */
import { setImmediate } from "node:timers";

export interface KeepAliveOptions {
  /** The peer is pinged after this much silence. */
  readonly idleMs: number;
  /** How long the peer has to send any frame after the ping. */
  readonly pingTimeoutMs: number;
}

export interface Watched {
  /** When the peer last sent anything (`performance.now()`). */
  readonly receivedAt: number;
  ask(): void;
  destroy(): void;
}

export class KeepAlive {
  readonly #peer: Watched;
  readonly #options: KeepAliveOptions;
  #timer: NodeJS.Timeout;
  #askedAt: number | null = null;
  #isStopped = false;

  constructor(peer: Watched, options: KeepAliveOptions) {
    this.#peer = peer;
    this.#options = options;
    this.#timer = this.#wait(options.idleMs);
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  #wait(ms: number): NodeJS.Timeout {
    return setTimeout(() => this.#check(), Math.max(1, Math.ceil(ms))).unref();
  }

  #check(): void {
    // Timers run before sockets are read, so after a pause of this process, the response may have arrived but not been read yet.
    if (this.#isPingPending) setImmediate(() => this.#decide());
    else this.#decide();
  }

  get #isPingPending(): boolean {
    return this.#askedAt !== null && this.#peer.receivedAt < this.#askedAt;
  }

  #decide(): void {
    if (this.#isStopped) return;
    if (this.#isPingPending) {
      this.#peer.destroy();
      return;
    }
    const { idleMs, pingTimeoutMs } = this.#options;
    const silentMs = performance.now() - this.#peer.receivedAt;
    this.#askedAt = null;
    if (silentMs < idleMs) {
      this.#timer = this.#wait(idleMs - silentMs);
      return;
    }
    this.#askedAt = performance.now();
    this.#peer.ask();
    this.#timer = this.#wait(pingTimeoutMs);
  }
}
