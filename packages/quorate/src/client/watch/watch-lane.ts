/** A set of watchers and the stream that serves them. When the stream fails, each watcher resumes on a new one. */
import { type Calls, pauses } from "../calls.js";
import { CallCode, type CallError, HttpError } from "../channel.js";
import { fromCallError } from "../errors.js";
import type { RestoreCheck } from "./restore-check.js";
import { type StreamOwner, type StreamSettings, WatchStream } from "./watch-stream.js";
import type { Watcher } from "./watcher.js";

/** Errors that a new stream would fail with too, so retrying is pointless. */
const FINAL: ReadonlySet<number> = new Set([
  CallCode.INVALID_ARGUMENT,
  CallCode.PERMISSION_DENIED,
  CallCode.UNAUTHENTICATED,
  CallCode.UNIMPLEMENTED,
]);

export class WatchLane implements StreamOwner {
  readonly #calls: Calls;
  readonly #restoreCheck: RestoreCheck;
  readonly #settings: StreamSettings;
  readonly #watchers = new Set<Watcher>();
  #stream: WatchStream | null = null;
  #reopenTimer: NodeJS.Timeout | null = null;
  #pauses = pauses();
  #hasWorked = false;

  constructor(calls: Calls, restoreCheck: RestoreCheck, settings: StreamSettings) {
    this.#calls = calls;
    this.#restoreCheck = restoreCheck;
    this.#settings = settings;
  }

  /** Adds a watcher, or resumes one whose buffer was full. */
  serve(watcher: Watcher): void {
    if (watcher.isOver) return;
    this.#watchers.add(watcher);
    if (this.#reopenTimer !== null || watcher.isFull) return;
    this.#stream ??= new WatchStream(this.#calls, this, this.#settings);
    this.#stream.attach(watcher);
  }

  remove(watcher: Watcher): void {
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

  created(watcher: Watcher, revision: number): void {
    this.#hasWorked = true;
    this.#pauses = pauses();
    this.#restoreCheck.check(watcher, revision);
  }

  failed(error: CallError): void {
    this.#stream = null;
    this.#calls.waitWarning.failed(error.message);
    // A proxy that has worked before may respond with 404 for a moment, while its routes change.
    const isRouteMissing = error instanceof HttpError && (this.#hasWorked || this.#settings.isDedicated);
    if (FINAL.has(error.code) && !isRouteMissing) {
      for (const watcher of this.#watchers) watcher.end(fromCallError(error, "not-executed"));
      return;
    }
    this.#reopenTimer = setTimeout(() => {
      this.#reopenTimer = null;
      for (const watcher of this.#watchers) this.serve(watcher);
    }, this.#pauses.next().value);
    if (this.#settings.isBackground) this.#reopenTimer.unref();
  }
}
