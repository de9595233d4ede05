/** A set of watchers and the stream that serves them. When the stream fails, each watcher resumes on a new one. */

import { detached } from "@quorate/raft/internal";
import { hasCode, StoreError } from "../../basics/errors.js";
import { type Calls, pauses } from "../../calls/calls.js";
import { fromCallError } from "../../calls/outcomes.js";
import { MAX_TOKENS } from "../../transport/auth/login-channel.js";
import { isTokenOutdated, LoginError, needsNewToken } from "../../transport/auth/rejections.js";
import { CallCode, type CallError, HttpError } from "../../transport/channel.js";
import { keyText } from "../keys.js";
import { range } from "../kv.js";
import type { RestoreCheck } from "./restore-check.js";
import { ClientWatchStream, type StreamOwner, type StreamSettings } from "./watch-stream.js";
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
  #stream: ClientWatchStream | null = null;
  #reopenTimer: NodeJS.Timeout | null = null;
  #pauses = pauses();
  #hasWorked = false;
  #rejectedStreams = 0;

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
    // The stream outlives the watch that opens it.
    this.#stream ??= detached(() => new ClientWatchStream(this.#calls, this, this.#settings));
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
    this.#rejectedStreams = 0;
    this.#pauses = pauses();
    this.#restoreCheck.check(watcher, revision);
  }

  /** A stream cannot change its token, so a new token means that all watchers of the lane move to a new stream. */
  rejected(watcher: Watcher, error: CallError, stream: ClientWatchStream): void {
    const { login } = this.#calls.channel;
    const renew = (): void => {
      login?.expire(stream.grant);
      if (stream !== this.#stream) return this.#serveAgain(watcher);
      stream.close();
      this.#reopen();
    };
    const isRenewable = login?.isRenewable === true;
    watcher.rejections += 1;
    // A token is outdated only while an administrator makes changes, so that error needs no limit.
    if (isTokenOutdated(error) && (isRenewable || login === undefined)) renew();
    else if (!isRenewable || watcher.rejections >= MAX_TOKENS) watcher.end(endOf(watcher, error));
    else if (needsNewToken(error)) renew();
    else void this.#isDenied(watcher).then((isDenied) => (isDenied ? watcher.end(endOf(watcher, error)) : renew()));
  }

  /** etcd 3.4 also reports an expired token as a missing permission. A read of the same keys tells the two apart. */
  async #isDenied(watcher: Watcher): Promise<boolean> {
    const read = range(this.#calls, { ...watcher.range, countOnly: true });
    return hasCode(await read.catch((error: unknown) => error), "permissionDenied");
  }

  #serveAgain(watcher: Watcher): void {
    if (this.#watchers.has(watcher)) this.serve(watcher);
  }

  failed(error: CallError): void {
    this.#stream = null;
    this.#calls.waitWarning.failed(error.message);
    // A proxy that has worked before may respond with 404 for a moment, while its routes change.
    const isRouteMissing = error instanceof HttpError && (this.#hasWorked || this.#settings.isDedicated);
    const isRotating = error instanceof LoginError && error.isTransient;
    if (FINAL.has(error.code) && !isRouteMissing && !isRotating && !this.#mayRenew(error)) {
      for (const watcher of this.#watchers) watcher.end(fromCallError(error, "not-executed"));
      return;
    }
    this.#reopen();
  }

  /** Whether the stream as a whole was rejected for its token, and another token is worth trying. */
  #mayRenew(error: CallError): boolean {
    if (this.#calls.channel.login?.isRenewable !== true || !needsNewToken(error)) return false;
    this.#rejectedStreams += 1;
    return isTokenOutdated(error) || this.#rejectedStreams < MAX_TOKENS;
  }

  #reopen(): void {
    this.#stream = null;
    this.#reopenTimer = setTimeout(() => {
      this.#reopenTimer = null;
      for (const watcher of this.#watchers) this.serve(watcher);
    }, this.#pauses.next().value);
    if (this.#settings.isBackground) this.#reopenTimer.unref();
  }
}

function endOf(watcher: Watcher, error: CallError): StoreError {
  if (needsNewToken(error)) return fromCallError(error, "not-executed");
  const message = `permission denied: the watch at ${JSON.stringify(keyText(watcher.range.key))} needs read permission on all of its keys`;
  return new StoreError("permissionDenied", message, { cause: error });
}
