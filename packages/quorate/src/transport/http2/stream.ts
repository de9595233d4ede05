/** A request and its response, as the layer above sees them. */
import type { PreparedHeaders } from "./hpack/encoder.js";
import type { Body, Sender } from "./sender.js";
import { HeldData, UnsentData } from "./stream-data.js";

/** Handles a request. */
export interface StreamListener {
  /** Data of the request. The bytes are a part of a larger buffer and never change. */
  data(bytes: Uint8Array): void;
  /** The request is complete. */
  halfClosed(): void;
  /** Called when the send buffer has drained after `write` returned false. */
  drained(): void;
  /** The stream is over, whoever ended it. Called exactly once, last. */
  closed(): void;
}

/** The connection, as its streams see it. */
export interface StreamOwner {
  readonly sender: Sender;
  /** When the peer last sent anything, or accepted data that had waited (`performance.now()`). */
  readonly receivedAt: number;
  reset(stream: Stream, code: number): void;
  /** The response is complete. */
  responded(stream: Stream): void;
  /** Returns consumed bytes to the peer's flow-control windows. `stream` is null if it is already closed. */
  consumed(stream: Stream | null, bytes: number): void;
}

/** The high-water mark: `write` returns false while more than this is buffered. */
const ENOUGH_WAITING_BYTES = 16 * 1024;

export class Stream {
  readonly id: number;
  readonly connection: StreamOwner;
  listener: StreamListener | null = null;
  /** The stream's send window. */
  sendWindow: number;
  /** The stream's receive window, and the consumed bytes that no WINDOW_UPDATE has returned yet. */
  receiveWindow: number;
  readBytes = 0;
  /** The bytes of content-length that have not arrived yet. Infinity without that header. */
  missingBytes: number;
  isRequestComplete = false;
  /** The response is complete, or the stream is closed. */
  hasResponded = false;
  /** Data that waits to be sent. */
  waitingBytes = 0;
  #unsent: UnsentData | null = null;
  #trailers: PreparedHeaders | "no trailers" | null = null;
  #mustReportDrained = false;
  #isPaused = false;
  #mustReportCompleted = false;
  /** Data that arrived while the stream was paused. */
  #held: HeldData | null = null;

  constructor(connection: StreamOwner, id: number, sendWindow: number, receiveWindow: number, announcedBytes: number) {
    this.connection = connection;
    this.id = id;
    this.sendWindow = sendWindow;
    this.receiveWindow = receiveWindow;
    this.missingBytes = announcedBytes;
  }

  /** Sends headers. Data follows, and trailers end the response. */
  respond(headers: PreparedHeaders): void {
    if (!this.hasResponded) this.connection.sender.headers(this, headers, false);
  }

  /** Sends headers and ends the response. */
  respondOnly(headers: PreparedHeaders): void {
    if (this.hasResponded) return;
    this.connection.sender.headers(this, headers, true);
    this.#responded();
  }

  /** Sends headers, data and trailers. `prefix` is copied and may be reused at once. `body` must not change. */
  respondWhole(headers: PreparedHeaders, prefix: Uint8Array, body: Body, bodyBytes: number, trailers: PreparedHeaders): void {
    if (this.hasResponded) return;
    if (this.connection.sender.respondWhole(this, headers, prefix, body, bodyBytes, trailers)) {
      this.#responded();
      return;
    }
    this.respond(headers);
    this.#trailers = trailers;
    this.write(prefix, body, bodyBytes);
  }

  /** Sends data. Returns false if the send buffer is full: `drained` is called when it is not any more. */
  write(prefix: Uint8Array, body: Body, bodyBytes: number): boolean {
    if (this.hasResponded) return false;
    this.#unsent ??= new UnsentData();
    this.#unsent.add(new Uint8Array(prefix));
    if (body instanceof Uint8Array) this.#unsent.add(body);
    else for (const chunk of body) this.#unsent.add(chunk);
    this.waitingBytes += prefix.length + bodyBytes;
    this.connection.sender.add(this);
    if (this.waitingBytes <= ENOUGH_WAITING_BYTES) return true;
    this.#mustReportDrained = true;
    return false;
  }

  /** Ends the response after all data. */
  finish(trailers: PreparedHeaders | "no trailers"): void {
    if (this.hasResponded) return;
    this.#trailers = trailers;
    if (this.waitingBytes === 0) this.allSent();
  }

  /** Ends the stream at once. Waiting data is dropped. */
  reset(code: number): void {
    this.connection.reset(this, code);
  }

  /** Stops the client's data. It may still send what is left of the stream's window. */
  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    while (this.#held !== null && this.#held.bytes > 0 && !this.#isPaused) {
      const bytes = this.#held.next();
      this.connection.consumed(this, bytes.length);
      this.listener?.data(bytes);
    }
    if (this.#mustReportCompleted && !this.#isPaused) this.#notifyCompleted();
  }

  /** For the sender: writes the next waiting bytes. */
  take(into: Buffer, start: number, length: number): void {
    this.#unsent?.take(into, start, length);
    this.waitingBytes -= length;
    if (this.#mustReportDrained && this.waitingBytes <= ENOUGH_WAITING_BYTES) {
      this.#mustReportDrained = false;
      queueMicrotask(() => this.listener?.drained());
    }
  }

  /** For the sender: no data is waiting. */
  allSent(): void {
    if (this.#trailers === null || this.hasResponded) return;
    if (this.#trailers === "no trailers") this.connection.sender.end(this);
    else this.connection.sender.headers(this, this.#trailers, true);
    this.#responded();
  }

  #responded(): void {
    this.hasResponded = true;
    this.connection.responded(this);
  }

  /** For the connection: data has arrived. */
  received(bytes: Uint8Array): void {
    if (this.#isPaused) {
      this.#held ??= new HeldData();
      this.#held.add(bytes);
      return;
    }
    this.connection.consumed(this, bytes.length);
    this.listener?.data(bytes);
  }

  /** For the connection: the request is complete. */
  completed(): void {
    this.isRequestComplete = true;
    if (this.#isPaused) this.#mustReportCompleted = true;
    else this.#notifyCompleted();
  }

  #notifyCompleted(): void {
    this.#mustReportCompleted = false;
    this.listener?.halfClosed();
  }

  /** For the connection: the stream is over. */
  closed(): void {
    this.hasResponded = true;
    this.#unsent = null;
    this.waitingBytes = 0;
    if (this.#held !== null) this.connection.consumed(null, this.#held.bytes);
    this.#held = null;
    const { listener } = this;
    this.listener = null;
    listener?.closed();
  }
}
