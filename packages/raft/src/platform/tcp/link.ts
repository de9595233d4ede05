/**
 * An outbound connection to one peer for one channel, which reconnects until `stop` is called. A node sends messages only on its
 * outbound connections.
 *
 * The states cycle: waiting (backoff) -> dialing (connect and handshake) -> open -> waiting.
 *
 * When certificates change, a renewal replaces the connection without telling the node, which would otherwise fail the calls that it
 * has forwarded. It half-closes the connection, waits until the peer has read everything and closed it too, and then dials.
 * Messages are queued meanwhile, so none is lost or reordered.
 */

import type { Socket } from "node:net";
import { DecodeError, decoding } from "../../core/bytes.js";
import type { Channel, PeerAddress, PeerHello } from "../../runtime/ports.js";
import { FRAME_HEADER_BYTES } from "../../runtime/wire/frame.js";
import {
  decodeCopyRefusal,
  decodeResponse,
  type Envelope,
  encodeOpening,
  HandshakeReader,
} from "../../runtime/wire/handshake.js";
import { clearTimeout, setImmediate, setTimeout } from "../process/fake-timers.js";
import { HANDSHAKE_CUT, NO_TLS } from "../tls/error-texts.js";
import type { PeerSecurity } from "../tls/peer-security.js";
import { whenCaWithdrawn } from "../tls/withdrawal.js";
import { connectionErrorText, isRefusal, parseAddress } from "./address.js";
import { dial } from "./dial.js";
import { joinFrames } from "./frames.js";
import type { TcpContext } from "./options.js";
import { ReceiptWatch } from "./receipts.js";

/** A connection attempt that takes longer than this suggests a lost packet or a distant peer. */
const QUICK_CONNECT_MS = 20;

/** Whether a later hello comes from another run of the peer. */
export function hasRestarted(known: PeerHello, hello: PeerHello): boolean {
  return known.incarnation !== hello.incarnation || known.boot < hello.boot || known.processId !== hello.processId;
}

export class TcpLink {
  readonly #context: TcpContext;
  readonly #peer: PeerAddress;
  readonly #channel: Channel;
  #state: "waiting" | "dialing" | "open" | "stopped" = "waiting";
  #socket: Socket | null = null;
  /** The retry timer while waiting, or the timeout of the handshake. */
  #timer: NodeJS.Timeout | null = null;
  /** Null while the node sees no connection. It stays set during a renewal. */
  hello: PeerHello | null = null;
  /** Null until the connection is open. */
  #receipts: ReceiptWatch | null = null;
  #dialedAt = 0;
  #openedAt = 0;
  /** Whether this attempt uses plaintext because the previous one failed to negotiate TLS. Only possible if TLS is optional. */
  #usesPlaintext = false;
  /** The number of attempts since the last stable connection. */
  #tries = 0;
  /** Selects the address to try first. It is never reset, so a reconnect starts with the order that has worked. */
  #failedDials = 0;
  /** The payloads that are waiting for `flush`, and their size including frame headers. */
  #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  /** The callback of the renewal in progress, or null. */
  #renewed: (() => void) | null = null;

  constructor(context: TcpContext, peer: PeerAddress, channel: Channel) {
    this.#context = context;
    this.#peer = peer;
    this.#channel = channel;
  }

  // ---- Dialing ----

  dial(): void {
    if (this.#state !== "waiting") return;
    this.#clearTimer();
    this.#state = "dialing";
    this.#dialedAt = performance.now();
    const target = parseAddress(this.#peer.address);
    if (target === null) return this.#end(`its address "${this.#peer.address}" is not host:port`);
    this.#context.dialing(this.#peer.address);
    const { handshakeTimeoutMs, connectTimeoutMs } = this.#context.settings;
    // The kernel retransmits a SYN after 1, 3, 7 … seconds. Starting a new attempt reconnects sooner after a partition heals.
    const socket = dial(target, { lookupTimeoutMs: handshakeTimeoutMs, connectTimeoutMs, attempt: this.#failedDials });
    this.#socket = socket;
    const isCurrent = (): boolean => this.#socket === socket;
    socket.on("connect", () => {
      if (!isCurrent()) return;
      const timer = setTimeout(() => {
        // Timers fire before sockets are polled, so after a process pause the response may have arrived without being read yet.
        setImmediate(() => {
          if (this.#timer === timer) this.#end(`it did not complete the handshake within ${handshakeTimeoutMs} ms`);
        });
      }, handshakeTimeoutMs);
      this.#timer = timer;
      const { tls } = this.#context;
      if (tls === null || this.#usesPlaintext) this.#begin(socket);
      else this.#secure(socket, target.host, tls);
    });
    socket.on("error", (error) => {
      if (isCurrent()) this.#end(connectionErrorText(error), isRefusal(error));
    });
    socket.on("close", () => {
      if (isCurrent()) this.#end("it closed the connection");
    });
  }

  /**
   * Dials immediately, even if a slow attempt is in progress. Called when the peer has connected to this node, which shows that
   * it is up and reachable.
   */
  dialNow(): void {
    const isStuck =
      this.#state === "dialing" && this.#socket?.connecting === true && performance.now() - this.#dialedAt > QUICK_CONNECT_MS;
    if (isStuck) {
      this.#drop();
      this.#state = "waiting";
    }
    if (this.#state === "waiting") this.dial();
  }

  /**
   * Renews the connection if it presents a certificate that this node has since replaced. Called when the peer has connected to this
   * node, which shows that it accepts the current certificate. The peer may be about to close this connection, if it has withdrawn
   * the old certificate's CA.
   */
  renewIfOutdated(): void {
    const socket = this.#socket;
    if (socket !== null && this.#context.tls?.isOutdated?.(socket) === true) this.#scheduleRenewal(socket);
  }

  #scheduleRenewal(socket: Socket): void {
    this.#context.inTurn((done) =>
      this.#socket === socket && this.#state === "open" && this.#renewed === null ? this.#renew(socket, done) : done(),
    );
  }

  #renew(socket: Socket, done: () => void): void {
    this.#renewed = done;
    const { handshakeTimeoutMs } = this.#context.settings;
    this.#timer = setTimeout(
      () => this.#end(`it did not close the connection within ${handshakeTimeoutMs} ms`),
      handshakeTimeoutMs,
    );
    // This must precede the listener that reports the connection as lost.
    socket.prependOnceListener("close", () => {
      if (this.#socket !== socket || !socket.writableFinished || !socket.readableEnded) return;
      this.#receipts?.stop();
      this.#receipts = null;
      this.#state = "waiting";
      this.dial();
    });
    socket.end();
  }

  #endRenewal(): void {
    const done = this.#renewed;
    this.#renewed = null;
    done?.();
  }

  #secure(socket: Socket, host: string, tls: PeerSecurity): void {
    const inner = tls.dial(socket, host);
    this.#socket = inner;
    let isSecure = false;
    inner.on("secureConnect", () => {
      isSecure = true;
      if (this.#socket === inner) this.#begin(inner);
    });
    const ended = (reason: string): void => {
      if (this.#socket !== inner) return;
      const isWithout = !isSecure && (reason === NO_TLS || reason === HANDSHAKE_CUT);
      if (isSecure || (isWithout && tls.isOptional)) this.#end(reason);
      else this.#fault(reason);
      this.#usesPlaintext = !isSecure && tls.isOptional;
    };
    inner.on("error", (error: Error) => ended(tls.errorText(error) ?? (isSecure ? connectionErrorText(error) : HANDSHAKE_CUT)));
    inner.on("close", () => ended(isSecure ? "it closed the connection" : HANDSHAKE_CUT));
  }

  /** Starts the peer handshake, after the TLS handshake if there is one. */
  #begin(socket: Socket): void {
    const reader = new HandshakeReader();
    socket.on("data", (input: Buffer) => {
      if (this.#socket !== socket) return;
      const fault = this.#receipts === null ? this.#readResponse(reader, input) : this.#receipts.take(input);
      if (fault !== null) this.#fault(fault);
    });
    socket.write(encodeOpening(this.#channel, this.#context.hello()));
  }

  /** Throws a DecodeError if the peer refuses this node. */
  #parseHello(envelope: Envelope): PeerHello {
    const copy = decodeCopyRefusal(envelope);
    if (copy === null) return decodeResponse(envelope);
    // Any other node at this address could be a copy itself, and must not be able to stop the original.
    if (copy.by === this.#peer.name) this.#context.handler.foundToBeCopy?.(copy.reason);
    throw new DecodeError(`it rejected this node: ${copy.reason}`);
  }

  /** Reads the handshake response. Returns an error message, or null if there is no error. */
  #readResponse(reader: HandshakeReader, input: Uint8Array): string | null {
    this.#context.noteRead();
    const response = decoding(() => {
      const envelope = reader.push(input);
      if (envelope?.isFollowed === true) throw new DecodeError("it sent unexpected data after its handshake response");
      return envelope === null ? null : this.#parseHello(envelope);
    });
    if (!response.ok) return response.reason;
    const hello = response.value;
    if (hello === null) return null;
    const { name, address } = this.#peer;
    if (hello.name !== name && name !== address) {
      if (this.#context.handler.probed === undefined)
        return `it identifies itself as ${hello.name}: check the addresses of both nodes`;
      // With discovery, new replicas routinely reuse the addresses of old ones.
      this.#end(`its address now belongs to ${hello.name}`);
      return null;
    }
    if (this.hello !== null && hasRestarted(this.hello, hello)) {
      this.#end(`${hello.name} has restarted`);
      return null;
    }
    const objection = this.#context.handler.vet?.(hello, address) ?? null;
    if (objection?.kind === "wait") {
      this.#end(objection.reason);
      return null;
    }
    const refusal = objection?.reason ?? this.#context.handler.greet(hello, "dialled");
    if (refusal === null && this.#state === "dialing") this.#open(this.hello ?? hello);
    return refusal;
  }

  #open(hello: PeerHello): void {
    this.#clearTimer();
    this.#state = "open";
    this.hello = hello;
    this.#openedAt = performance.now();
    this.#receipts = new ReceiptWatch(
      this.#context.settings.receiptTimeoutMs,
      (silence) => this.#end(`it has not acknowledged any data for ${Math.round(silence)} ms`),
      () => this.#channel === "main" && this.#context.handler.progressed?.(hello, "outbound"),
    );
    const socket = this.#socket;
    if (this.#renewed === null) this.#context.handler.opened(this.#peer.name, this.#channel, hello);
    else {
      this.#endRenewal();
      this.flush();
    }
    if (socket !== null) whenCaWithdrawn(socket, () => this.#scheduleRenewal(socket));
  }

  // ---- Sending ----

  /**
   * Queues a payload, or drops it and returns false if the queue is full. An empty queue accepts a payload of any size, so that
   * an oversized payload is not dropped forever.
   */
  send(payload: Uint8Array): boolean {
    const { settings } = this.#context;
    if (this.hello === null || this.#socket === null) return false;
    if (payload.length === 0 || payload.length > settings.maxFrameBytes) {
      this.#context.warn(
        `size ${this.#peer.name}`,
        `a message of ${payload.length} bytes for ${this.#peer.name} was dropped: the size must be 1 to ${settings.maxFrameBytes} bytes (maxFrameBytes)`,
      );
      return false;
    }
    const waiting = this.#queuedBytes + this.#socket.writableLength;
    const bytes = FRAME_HEADER_BYTES + payload.length;
    if (waiting > 0 && waiting + bytes > settings.maxQueueBytes[this.#channel]) return false;
    this.#queue.push(payload);
    this.#queuedBytes += bytes;
    return true;
  }

  get isSending(): boolean {
    return this.#queue.length > 0 || (this.#socket?.writableLength ?? 0) > 0;
  }

  /** Writes all queued payloads to the socket in one batch. */
  flush(): void {
    if (this.#queue.length === 0 || this.#socket === null || this.#renewed !== null) return;
    this.#receipts?.wrote(this.#queuedBytes);
    const chunks = joinFrames(this.#queue);
    this.#queue = [];
    this.#queuedBytes = 0;
    const [first] = chunks;
    if (chunks.length === 1 && first !== undefined) return void this.#socket.write(first);
    this.#socket.cork();
    for (const chunk of chunks) this.#socket.write(chunk);
    this.#socket.uncork();
  }

  // ---- Closing ----

  /** Drops a connection that appears dead, and reconnects. The close is reported asynchronously, like any other. */
  reset(reason: string): void {
    if (this.#state === "open") this.#socket?.destroy(new Error(reason));
  }

  /** Stops the link permanently. Calls `closed` if the connection was open and `report` is true. */
  stop(report: boolean): void {
    const wasOpen = this.hello !== null;
    this.#drop();
    this.#state = "stopped";
    if (wasOpen && report)
      this.#context.handler.closed(this.#peer.name, this.#channel, "it is no longer a peer at that address", false);
  }

  /** Closes the connection and warns the operator. */
  #fault(reason: string): void {
    const { name, address } = this.#peer;
    this.#context.warn(`peer ${name} ${reason}`, `the connection to ${name} at ${address} was dropped: ${reason}`);
    this.#end(reason, false, this.#state === "dialing");
  }

  #end(reason: string, refused = false, rejected = false): void {
    if (this.#state !== "dialing" && this.#state !== "open") return;
    this.#usesPlaintext = false;
    const { minRetryMs, maxRetryMs } = this.#context.settings;
    const lasted = this.#state === "open" && performance.now() - this.#openedAt >= maxRetryMs;
    if (lasted) this.#tries = 0;
    if (this.#state === "dialing") this.#failedDials += 1;
    this.#drop();
    this.#state = "waiting";
    // Exponential backoff with jitter, so that nodes that were disconnected together do not all retry together. After a stable
    // connection, the first retry is immediate, because a refusal reveals early that the peer's process has exited. The delay is
    // measured from the start of the previous attempt, which may already have taken longer.
    const interval = Math.min(maxRetryMs, minRetryMs * 2 ** Math.min(this.#tries, 30)) * (0.5 + Math.random() / 2);
    const pause = lasted ? 0 : Math.max(0, interval - (performance.now() - this.#dialedAt));
    this.#tries += 1;
    this.#timer = setTimeout(() => this.dial(), pause);
    this.#context.handler.closed(this.#peer.name, this.#channel, reason, refused, rejected);
  }

  #drop(): void {
    const socket = this.#socket;
    this.#clearTimer();
    this.#receipts?.stop();
    this.#receipts = null;
    this.#socket = null;
    this.hello = null;
    this.#queue = [];
    this.#queuedBytes = 0;
    socket?.destroy();
    this.#endRenewal();
  }

  #clearTimer(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
  }
}
