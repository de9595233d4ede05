/**
 * An HTTP/2 connection and its calls. It detects an unresponsive server, which the operating system would notice only after
 * minutes, and drains gracefully when it can accept no more calls.
 */
import { type ClientHttp2Session, connect, constants, type Settings } from "node:http2";
import type { Socket } from "node:net";
import { Lease } from "../../../protocol/gen/lease_pb.js";
import { PRIORITY_METADATA } from "../../../protocol/priority.js";
import { pathOf } from "../../../protocol/rpc.js";
import { CallCode, CallError, type StreamListener } from "../channel.js";
import { type CallHost, GrpcCall, type Http2Call, requestHeaders } from "./call.js";
import { describeConnectionError, withPortHint } from "./connection-errors.js";
import { ConnectionProgress } from "./progress.js";
import { Uploads } from "./uploads.js";

const TICK_MS = 500;
/** After this much silence, a server with open calls is pinged. */
const PING_AFTER_MS = 1500;
const PING_TIMEOUT_MS = 3000;
/** If a call times out after this much silence, the connection is suspected instead of the call: a ping would have ended the silence. */
const SUSPECT_AFTER_MS = PING_AFTER_MS + TICK_MS;
/** etcd closes connections that ping more often than every 5 s. */
const MIN_PING_INTERVAL_MS = 6000;
/**
 * Node.js cannot ping after a GOAWAY, so a draining connection relies on this timeout alone. Servers time out a request after 7
 * s.
 */
const DRAIN_SILENCE_MS = 10_000;
/**
 * Flow control windows. The connection's window is much larger than a stream's, so that one slow reader does not block other
 * calls.
 */
const CONNECTION_WINDOW_BYTES = 16 * 1024 * 1024;
const STREAM_WINDOW_BYTES = 1024 * 1024;
/** RFC 9113, 6.5.2. */
const DEFAULT_WINDOW_BYTES = 65_535;
/** How much memory Node.js may use for a connection, in MB. */
const SESSION_MEMORY_MB = 1024;
/** Stream IDs have 31 bits and are never reused (RFC 9113, 5.1.1). A busy client exhausts them within days. */
const LAST_STREAM_ID = 2 ** 31 - 1;
/** The only write that may overtake others. A revocation may not, because it deletes the keys that earlier writes attach. */
const LEASE_GRANT = pathOf(Lease.method.leaseGrant);

export interface CallSettings {
  readonly path: string;
  readonly needsLeader: boolean;
  /** The call does not keep the process alive. */
  readonly isBackground: boolean;
  readonly isWrite?: boolean | undefined;
  readonly hasPriority?: boolean | undefined;
  readonly token?: string | undefined;
}

export class ClientConnection implements CallHost {
  /**
   * Resolves when the server's settings have arrived, because the operating system also accepts connections for a frozen
   * process. Rejects with a CallError.
   */
  readonly ready: Promise<void>;
  /** Resolves with the reason when the connection has ended. */
  readonly ended: Promise<string>;
  isBroken = false;
  /** The server may have refused the certificate (ask-refusal.ts). Node.js reports that as a protocol error, and Bun as a GOAWAY. */
  mayBeRefused = false;
  isLeader = false;
  /** A call timed out or the connection is in doubt, and nothing has arrived since. */
  isSilent = false;
  /** Called when the whole connection seems to have stopped responding, once per silence. */
  onSuspected: (() => void) | null = null;
  readonly uploads = new Uploads();

  readonly #socket: Socket;
  readonly #session: ClientHttp2Session;
  readonly #calls = new Set<GrpcCall>();
  /** The marker is a SETTINGS frame that changes nothing. It is acknowledged like a ping (RFC 9113, 6.5.3), but etcd limits pings. */
  readonly #progress = new ConnectionProgress((acknowledged) => this.#session.settings({ enablePush: false }, acknowledged));
  #foregroundCalls = 0;
  #isDraining = false;
  #end: ((reason: string) => void) | null = null;
  /** Both count ticks instead of reading a clock, so that a pause of this process is not blamed on the server. */
  #silenceMs = 0;
  #pingAgeMs: number | null = null;
  #lastPingAt = Number.NEGATIVE_INFINITY;
  #bytesRead = 0;
  /** Like `#silenceMs`, but includes the time without calls. */
  #quietMs = 0;
  #isSuspected = false;

  constructor(url: string, socket: Socket, connectTimeoutMs: number) {
    this.#socket = socket;
    const session = connect(url, {
      createConnection: () => socket,
      settings: { enablePush: false, initialWindowSize: STREAM_WINDOW_BYTES },
      maxSessionMemory: SESSION_MEMORY_MB,
    });
    this.#session = session;
    this.ended = new Promise((resolve) => {
      this.#end = resolve;
    });
    this.ready = new Promise((resolve, reject) => {
      session.once("remoteSettings", () => {
        clearTimeout(deadline);
        this.#updateRef();
        resolve();
      });
      void this.ended.then((reason) => {
        clearTimeout(deadline);
        clearInterval(ticks);
        reject(new CallError(CallCode.UNAVAILABLE, reason, false));
      });
    });
    const deadline = setTimeout(() => this.destroy(new Error(`no response within ${connectTimeoutMs} ms`)), connectTimeoutMs);
    const ticks = setInterval(() => this.#tick(), TICK_MS).unref();
    session.once("connect", () => {
      if (!session.destroyed) session.setLocalWindowSize(CONNECTION_WINDOW_BYTES);
      const connectedAt = performance.now();
      session.once("localSettings", () => {
        this.uploads.roundTripTicks = (performance.now() - connectedAt) / TICK_MS;
      });
    });
    session.on("remoteSettings", ({ initialWindowSize = DEFAULT_WINDOW_BYTES }: Settings) => {
      this.uploads.windowBytes = initialWindowSize;
    });
    session.on("goaway", (code: number) => {
      this.mayBeRefused ||= code === constants.NGHTTP2_INADEQUATE_SECURITY;
      if (code === constants.NGHTTP2_NO_ERROR) this.drain();
      else this.destroy(new Error(`the server closed the connection with HTTP/2 error ${code}`));
    });
    socket.on("error", (error) => this.destroy(error));
    session.on("error", (error: NodeJS.ErrnoException) => {
      this.mayBeRefused ||= error.code === "ERR_HTTP2_ERROR";
      this.destroy(error);
    });
    session.once("close", () => this.destroy(null));
  }

  get acceptsCalls(): boolean {
    return !this.#isDraining && !this.#session.closed && !this.#session.destroyed;
  }

  /** Nothing recent shows that the connection works. */
  get isQuiet(): boolean {
    return this.#quietMs >= PING_AFTER_MS;
  }

  open(
    { path, needsLeader, isBackground, isWrite = false, hasPriority, token }: CallSettings,
    listener: StreamListener,
  ): Http2Call {
    const headers = requestHeaders(path, needsLeader, token);
    const stream = this.#session.request(hasPriority === true ? { ...headers, ...PRIORITY_METADATA } : headers);
    const tracked = this.#progress.open(isWrite, () => listener.heard?.());
    const forget = (hasSucceeded = false): void => {
      if (!this.#calls.delete(call)) return;
      this.#progress.close(tracked, hasSucceeded);
      if (!isBackground) this.#foregroundCalls -= 1;
      this.#updateRef();
      if (this.#isDraining && this.#calls.size === 0) this.destroy(null);
    };
    const call: GrpcCall = new GrpcCall(stream, this, {
      message: (bytes) => listener.message(bytes),
      heard: () => this.#progress.moved(tracked),
      ended: (error) => {
        forget(error === null);
        listener.ended(error);
      },
    });
    // Silence counts from the first request.
    if (this.#calls.size === 0 && !this.isSilent) this.#silenceMs = 0;
    this.#calls.add(call);
    if (!isBackground) this.#foregroundCalls += 1;
    this.#updateRef();
    // Node.js assigns no stream ID once the connection has exhausted them.
    if ((stream.id ?? LAST_STREAM_ID) >= LAST_STREAM_ID) this.drain();
    return {
      send: (message) => {
        this.#progress.sent(tracked);
        call.send(message);
      },
      sendLast: (message) => call.sendLast(message, isWrite && path !== LEASE_GRANT),
      pause: () => stream.pause(),
      resume: () => stream.resume(),
      cancel: (reason) => {
        if (reason === "silent") this.isSilent = true;
        call.cancel();
        forget();
        if (reason === "silent" && this.#silenceMs >= SUSPECT_AFTER_MS) this.#suspect();
      },
    };
  }

  onActivity(): void {
    this.#silenceMs = 0;
    this.#quietMs = 0;
    this.isSilent = false;
    this.#isSuspected = false;
  }

  /**
   * Stops accepting calls, and closes when the requests in flight have finished. Watch and keep-alive streams fail immediately,
   * so that they move to another connection.
   */
  drain(): void {
    this.#isDraining = true;
    // Deferred, so that a unary call that was just opened has time to half-close, and so that no caller is reentered.
    queueMicrotask(() => {
      for (const call of this.#calls)
        if (call.isLongLived) call.end(new CallError(CallCode.UNAVAILABLE, "the connection is being replaced"));
      if (this.#calls.size === 0) this.destroy(null);
    });
  }

  /** Closes the connection and fails all its calls. */
  destroy(error: Error | null): void {
    if (this.#end === null) return;
    this.#end(withPortHint(describeConnectionError(error)));
    this.#end = null;
    if (error !== null) this.isBroken = true;
    this.#session.destroy(error ?? undefined);
    // The session only half-closes its socket, and then waits for unsent data that a frozen server never reads.
    this.#socket.destroy();
  }

  /** Keeps the process alive only while calls are in flight, so that a program can exit without closing its store. */
  #updateRef(): void {
    if (this.#socket.destroyed) return;
    if (this.#foregroundCalls === 0) this.#socket.unref();
    else this.#socket.ref();
  }

  #tick(): void {
    // Node.js destroys a session by itself after a protocol error, and emits no event while data is unsent.
    if (this.#session.destroyed) return this.destroy(null);
    if (this.#session.connecting) return;
    // During a large upload, the ping waits behind the data. The server's window updates show that it is alive.
    const isMoving = this.uploads.tick() || this.#socket.bytesRead !== this.#bytesRead;
    this.#silenceMs = isMoving ? 0 : this.#silenceMs + TICK_MS;
    this.#quietMs = isMoving ? 0 : this.#quietMs + TICK_MS;
    this.#bytesRead = this.#socket.bytesRead;
    this.#progress.tick(isMoving);
    if (this.#pingAgeMs !== null) this.#pingAgeMs += TICK_MS;

    const isDead = this.#session.closed
      ? this.#silenceMs >= DRAIN_SILENCE_MS
      : Math.min(this.#pingAgeMs ?? 0, this.#silenceMs) >= PING_TIMEOUT_MS;
    if (isDead) {
      this.destroy(new Error("the server stopped responding"));
      this.#suspect();
    } else if (this.#needsPing()) this.#ping();
  }

  #suspect(): void {
    if (this.#isSuspected) return;
    this.#isSuspected = true;
    this.onSuspected?.();
  }

  #needsPing(): boolean {
    if (this.#session.closed || this.#pingAgeMs !== null || (this.#calls.size === 0 && !this.isSilent)) return false;
    return this.#silenceMs >= PING_AFTER_MS && performance.now() - this.#lastPingAt >= MIN_PING_INTERVAL_MS;
  }

  #ping(): void {
    this.#pingAgeMs = 0;
    this.#lastPingAt = performance.now();
    this.#session.ping((error) => {
      this.#pingAgeMs = null;
      if (error === null) this.onActivity();
    });
  }
}
