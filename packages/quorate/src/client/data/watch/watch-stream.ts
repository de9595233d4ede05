/** An etcdserverpb.Watch stream, shared by any number of watchers. If it fails, its WatchLane opens a new stream. */
import { Watch } from "../../../protocol/gen/watch_pb.js";
import { pathOf } from "../../../protocol/rpc.js";
import {
  decodeWatchResponse,
  encodeWatchCancel,
  encodeWatchCreate,
  NO_WATCH_ID,
  PROGRESS_REQUEST,
  type WatchResponse,
} from "../../../protocol/watch-client.js";
import type { Calls } from "../../calls/calls.js";
import { isPermissionDenied, needsNewToken } from "../../transport/auth/rejections.js";
import type { Grant } from "../../transport/channel.js";
import { CallCode, CallError, type ClientStream, RefusedCall } from "../../transport/channel.js";
import { reportsProgressSafely } from "./progress.js";
import type { Watcher } from "./watcher.js";

const TICK_MS = 2000;
/**
 * A proxy may answer pings while the server behind it is frozen. A stream is therefore probed after this many ticks of silence,
 * and abandoned after twice as many.
 */
const PROBE_AFTER_TICKS = 3;
/** A request for an empty range, which every server rejects at once. */
const PROBE = encodeWatchCreate({ key: Uint8Array.of(1), rangeEnd: Uint8Array.of(1), startRevision: 0, watchId: 0 });
const PROBE_ID = -2;
/** How many times to ask for the member's version before disabling progress requests on this stream. */
const MAX_VERSION_CHECKS = 3;

/**
 * etcd's gRPC proxy ignores progress requests and logs each one. After this many ticks without a response, the stream sends only
 * one request per this many ticks.
 */
const PROGRESS_BACKOFF_TICKS = 15;

export interface StreamSettings {
  /** The stream does not keep the process alive, and requests no progress. */
  readonly isBackground: boolean;
  /** The stream has one watcher, and is paused while that watcher's buffer is full. */
  readonly isDedicated: boolean;
}

export interface StreamOwner {
  /** Called when the server confirms the watcher. `revision` is the current revision of that server. */
  created(watcher: Watcher, revision: number): void;
  /** The server has canceled the watcher because of the stream's token or the user's permissions. */
  rejected(watcher: Watcher, error: CallError, stream: ClientWatchStream): void;
  /** Called once. Not called after `close`. */
  failed(error: CallError): void;
}

interface Registration {
  readonly id: number;
  readonly watcher: Watcher;
  /** Null until the server has confirmed the watcher. */
  created: { readonly revision: number; readonly progressRequests: number } | null;
}

export class ClientWatchStream {
  /** The login whose token the stream carries, if the client has credentials. */
  grant: Grant | null = null;
  readonly #calls: Calls;
  readonly #owner: StreamOwner;
  readonly #stream: ClientStream;
  readonly #isDedicated: boolean;
  readonly #timer: NodeJS.Timeout | undefined;
  readonly #byId = new Map<number, Registration>();
  readonly #byWatcher = new Map<Watcher, Registration>();
  /** The IDs of unanswered create requests, oldest first. A rejection carries no ID, so it is matched with the oldest request. */
  readonly #creating = new Set<number>();
  /** Starts at 0, to match the IDs assigned by servers that ignore the ID in the request. */
  #nextId = 0;
  #silentTicks = 0;
  #memberId = 0n;
  #progress: "unknown" | "checking" | "on" | "off";
  #versionChecks = 0;
  #progressRequests = 0;
  #progressResponses = 0;
  #ticksWithoutProgress = 0;
  #isPaused = false;
  #isClosed = false;

  constructor(calls: Calls, owner: StreamOwner, { isBackground, isDedicated }: StreamSettings) {
    this.#isDedicated = isDedicated;
    this.#calls = calls;
    this.#owner = owner;
    this.#progress = isBackground ? "off" : "unknown";
    this.#stream = calls.channel.stream(
      pathOf(Watch.method.watch),
      {
        // Copy the message. Otherwise a buffered event would retain the whole network buffer that it was sliced from.
        message: (bytes) => this.#received(decodeWatchResponse(new Uint8Array(bytes))),
        heard: () => {
          this.#silentTicks = 0;
        },
        authenticated: (grant) => {
          this.grant = grant;
        },
        ended: (error) => this.#fail(error ?? new CallError(CallCode.UNAVAILABLE, "the server ended the watch stream")),
      },
      isBackground,
    );
    if (!calls.clock.isVirtual) this.#timer = setInterval(() => this.#tick(), TICK_MS).unref();
  }

  /** Adds a watcher, or resumes the stream that was paused for it. */
  attach(watcher: Watcher): void {
    if (this.#isPaused) this.#stream.resume();
    this.#isPaused = false;
    if (this.#byWatcher.has(watcher)) return;
    const registration = { id: this.#nextId, watcher, created: null };
    this.#nextId += 1;
    this.#byId.set(registration.id, registration);
    this.#byWatcher.set(watcher, registration);
    this.#creating.add(registration.id);
    this.#stream.send(encodeWatchCreate({ ...watcher.range, startRevision: watcher.nextRevision, watchId: registration.id }));
  }

  /** Responses that are still in flight for the watcher are dropped. */
  detach(watcher: Watcher): void {
    const registration = this.#byWatcher.get(watcher);
    if (registration === undefined) return;
    this.#byId.delete(registration.id);
    this.#byWatcher.delete(watcher);
    if (registration.created !== null) this.#stream.send(encodeWatchCancel(registration.id));
  }

  close(reason?: "silent"): void {
    this.#isClosed = true;
    clearInterval(this.#timer);
    this.#stream.cancel(reason);
  }

  #fail(error: CallError, reason?: "silent"): void {
    if (this.#isClosed) return;
    this.close(reason);
    this.#owner.failed(error);
  }

  #received(response: WatchResponse): void {
    if (this.#isClosed) return;
    this.#silentTicks = 0;
    this.#calls.waitWarning.served();
    if (response.canceled && response.cancelReason.includes("no leader"))
      this.#fail(new RefusedCall(CallCode.UNAVAILABLE, response.cancelReason));
    else if (response.created) this.#created(response);
    else if (response.watchId !== NO_WATCH_ID) this.#deliver(this.#byId.get(response.watchId), response);
    else if (!response.canceled) this.#progressed(response);
  }

  #created(response: WatchResponse): void {
    const { header, watchId } = response;
    const id = watchId === NO_WATCH_ID ? this.#creating.values().next().value : watchId;
    if (id === undefined || !this.#creating.delete(id)) {
      this.#fail(new CallError(CallCode.INTERNAL, `the server confirmed watcher ${watchId}, which was not requested`));
      return;
    }
    if (header.memberId !== 0n) this.#memberId = header.memberId;
    const registration = this.#byId.get(id);
    if (response.canceled) this.#deliver(registration, response);
    else if (registration === undefined) this.#stream.send(encodeWatchCancel(id));
    else {
      registration.created = { revision: header.revision, progressRequests: this.#progressRequests };
      registration.watcher.created(header);
      if (registration.watcher.isOver) this.detach(registration.watcher);
      else this.#owner.created(registration.watcher, header.revision);
    }
  }

  #deliver(registration: Registration | undefined, response: WatchResponse): void {
    if (registration === undefined) return;
    const { watcher } = registration;
    const rejection = response.canceled ? authRejectionIn(response) : null;
    if (rejection !== null) {
      // The server has already dropped the watcher, so there is nothing to cancel.
      registration.created = null;
      this.detach(watcher);
      this.#owner.rejected(watcher, rejection, this);
      return;
    }
    if (response.canceled) watcher.canceled(response);
    else watcher.receive(response);
    if (watcher.isOver || (watcher.isFull && !this.#isDedicated)) this.detach(watcher);
    else if (watcher.isFull) {
      this.#isPaused = true;
      this.#stream.pause();
    }
  }

  /**
   * Handles a progress notification, which covers only the watchers that existed when the server handled the request. In etcd,
   * the confirmation of a newer watcher can overtake the notification. That watcher may still be missing events, so it must not
   * advance.
   */
  #progressed(response: WatchResponse): void {
    this.#progressResponses += 1;
    this.#ticksWithoutProgress = 0;
    if (this.#progress !== "on") return;
    for (const registration of this.#byId.values()) {
      const { created } = registration;
      if (created === null) continue;
      // Servers ignore a progress request while a watcher lags, so the counts can drift apart. A revision later than the
      // watcher's creation also proves that the notification covers it.
      const isCovered = this.#progressResponses > created.progressRequests || response.header.revision > created.revision;
      if (isCovered) this.#deliver(registration, response);
    }
  }

  #tick(): void {
    if (this.#isPaused) return;
    this.#silentTicks += 1;
    if (this.#silentTicks > 2 * PROBE_AFTER_TICKS) {
      this.#fail(new CallError(CallCode.DEADLINE_EXCEEDED, "the watch stream stopped responding"), "silent");
      return;
    }
    if (this.#silentTicks === PROBE_AFTER_TICKS && this.#creating.size === 0) {
      this.#creating.add(PROBE_ID);
      this.#stream.send(PROBE);
    }
    if (this.#progress === "on") this.#requestProgress();
    else if (this.#progress === "unknown" && this.#memberId !== 0n) void this.#checkVersion();
  }

  async #checkVersion(): Promise<void> {
    this.#progress = "checking";
    this.#versionChecks += 1;
    const isSafe = await reportsProgressSafely(this.#calls, this.#memberId);
    if (isSafe === null && this.#versionChecks < MAX_VERSION_CHECKS) this.#progress = "unknown";
    else this.#progress = isSafe === true ? "on" : "off";
    if (this.#progress === "on" && !this.#isClosed) this.#requestProgress();
  }

  #requestProgress(): void {
    this.#ticksWithoutProgress += 1;
    if (this.#ticksWithoutProgress > PROGRESS_BACKOFF_TICKS && this.#ticksWithoutProgress % PROGRESS_BACKOFF_TICKS !== 0) return;
    this.#progressRequests += 1;
    this.#stream.send(PROGRESS_REQUEST);
  }
}

function authRejectionIn({ cancelReason }: WatchResponse): CallError | null {
  const error = new RefusedCall(CallCode.PERMISSION_DENIED, cancelReason.replace(/^rpc error: code = \w+ desc = /, ""));
  return needsNewToken(error) || isPermissionDenied(error) ? error : null;
}
