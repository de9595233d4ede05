/**
 * The watches of a store. They share one stream, because servers limit the streams of a connection, and lease renewals need one
 * too. When the stream fails, each watcher resumes on a new one after the last revision that it received completely.
 */
import { type Calls, pauses } from "../calls.js";
import { CallCode, type CallError, HttpError } from "../channel.js";
import { fromCallError } from "../errors.js";
import type { KeyRange } from "../keys.js";
import type { WatchEvent } from "../messages/watch.js";
import { allowManyListeners } from "../signals.js";
import { RestoreCheck } from "./restore-check.js";
import { type StreamOwner, WatchStream } from "./watch-stream.js";
import { Watcher, type WatchStart } from "./watcher.js";

/** Errors that another stream would get too. */
const FINAL: ReadonlySet<number> = new Set([
  CallCode.INVALID_ARGUMENT,
  CallCode.PERMISSION_DENIED,
  CallCode.UNAUTHENTICATED,
  CallCode.UNIMPLEMENTED,
]);

export class Watches implements StreamOwner {
  readonly #calls: Calls;
  readonly #isBackground: boolean;
  readonly #restoreCheck: RestoreCheck;
  readonly #watchers = new Set<Watcher>();
  #stream: WatchStream | null = null;
  #reopenTimer: NodeJS.Timeout | null = null;
  #pauses = pauses();
  #hasWorked = false;

  /** `isBackground`: the watches do not keep the process alive. */
  constructor(calls: Calls, isBackground = false) {
    this.#calls = calls;
    this.#isBackground = isBackground;
    this.#restoreCheck = new RestoreCheck(calls);
    calls.closing.addEventListener("abort", () => {
      for (const watcher of this.#watchers) this.#remove(watcher);
    });
  }

  /**
   * Yields every event after `start`, in order and once, in batches of whole revisions. Ends when the store is closed. Rejects
   * with a StoreError: `compacted` if the history is gone, `aborted` by the signal, or `refused` by the server.
   */
  async *follow(range: KeyRange, start: WatchStart, signal?: AbortSignal): AsyncGenerator<readonly WatchEvent[], void> {
    if (this.#calls.closing.aborted) return;
    this.#calls.check(signal);
    const watcher = new Watcher(range, start);
    const remove = (): void => this.#remove(watcher);
    if (signal !== undefined) allowManyListeners(signal);
    signal?.addEventListener("abort", remove, { once: true });
    this.#watchers.add(watcher);
    try {
      this.#attach(watcher);
      for (;;) {
        const events = await watcher.take();
        if (this.#calls.closing.aborted) return;
        this.#calls.check(signal);
        if (events === null) return;
        // Resumes a watcher that was suspended because its buffer was full.
        this.#attach(watcher);
        yield events;
      }
    } finally {
      signal?.removeEventListener("abort", remove);
      remove();
    }
  }

  created(watcher: Watcher, revision: number): void {
    this.#hasWorked = true;
    this.#pauses = pauses();
    this.#restoreCheck.check(watcher, revision);
  }

  failed(error: CallError): void {
    this.#stream = null;
    this.#calls.waitWarning.failed(error.message);
    // A proxy that has worked before may respond with 404 for a moment, while its routes change.
    if (FINAL.has(error.code) && !(error instanceof HttpError && this.#hasWorked)) {
      for (const watcher of this.#watchers) watcher.end(fromCallError(error, "not-executed"));
      return;
    }
    this.#reopenTimer = setTimeout(() => {
      this.#reopenTimer = null;
      for (const watcher of this.#watchers) this.#attach(watcher);
    }, this.#pauses.next().value);
    if (this.#isBackground) this.#reopenTimer.unref();
  }

  #attach(watcher: Watcher): void {
    if (this.#reopenTimer !== null || watcher.isOver || watcher.isFull) return;
    this.#stream ??= new WatchStream(this.#calls, this, this.#isBackground);
    this.#stream.attach(watcher);
  }

  #remove(watcher: Watcher): void {
    watcher.end(null);
    if (!this.#watchers.delete(watcher)) return;
    if (this.#watchers.size > 0) {
      this.#stream?.detach(watcher);
      return;
    }
    this.#stream?.close();
    this.#stream = null;
    if (this.#reopenTimer !== null) clearTimeout(this.#reopenTimer);
    this.#reopenTimer = null;
  }
}
