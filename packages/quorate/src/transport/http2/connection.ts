/**
 * The server side of an HTTP/2 connection on any socket. It handles the peer's frames as RFC 9113 requires, and passes requests
 * to the layer above without interpreting them.
 *
 * Its memory use is bounded: flow control limits data, `maxConcurrentStreams` limits requests, and reading stops if the peer does
 * not read its responses.
 */
import type { Duplex } from "node:stream";
import { type FrameListener, FrameReader } from "./frame-reader.js";
import {
  ConnectionError,
  checkLength,
  DEFAULT_FRAME_BYTES,
  DEFAULT_WINDOW_BYTES,
  ErrorCode,
  Flag,
  FRAME_HEADER_BYTES,
  FrameType,
  MAX_WINDOW_BYTES,
  PRIORITY_BYTES,
  paddingOf,
  protocolError,
  readUint32,
  Setting,
} from "./frames.js";
import { HeaderBlock } from "./header-block.js";
import { HeaderBlockError, HeaderDecoder } from "./hpack/decoder.js";
import { PreparedHeaders } from "./hpack/encoder.js";
import type { HeaderField } from "./hpack/field.js";
import { KeepAlive, type KeepAliveOptions, type Watched } from "./keep-alive.js";
import { Lingering } from "./lingering.js";
import { EndedStreams, IdleFrames } from "./peer-limits.js";
import { areTrailers, KnownRequests, RequestHeaders } from "./request.js";
import type { RequestListener } from "./request-listener.js";
import { Sender } from "./sender.js";
import { applySettings, encodeSettings } from "./settings.js";
import { Stream, type StreamOwner } from "./stream.js";

export interface ConnectionOptions extends KeepAliveOptions {
  readonly maxConcurrentStreams: number;
  /** The flow-control windows for receiving, per stream and per connection. */
  readonly streamWindowBytes: number;
  readonly connectionWindowBytes: number;
}

/** The maximum size of a request's header list, as RFC 9113 measures it. */
const MAX_HEADER_LIST_BYTES = 64 * 1024;
/** Larger header lists are not cached. */
const MAX_KNOWN_BYTES = 4096;
/** Reading from a peer stops while this much output is buffered for it. */
const MAX_WAITING_BYTES = 1024 * 1024;
/** For flood detection, resizing the windows of this many streams counts as one idle frame. */
const STREAMS_PER_IDLE_FRAME = 32;
/** How long to wait for the final frames to be delivered. */
const GOAWAY_MS = 1000;
/**
 * While data arrives, the connection's window is updated at least this often. On a slow link, the client's pings wait behind its
 * upload, so these updates are its only sign of life.
 */
const WINDOW_UPDATE_MS = 250;

const MAX_STREAM_ID = 2 ** 31 - 1;
const PING_PAYLOAD = Buffer.alloc(8);
const NO_PAYLOAD = Buffer.alloc(0);

/** The request's headers are too large. */
const STATUS_431 = new PreparedHeaders([{ name: ":status", value: "431" }]);

type KnownRequest<Head> =
  { readonly isValid: true; readonly announcedBytes: number; readonly head: Head } | { readonly isValid: false };

export class Connection<Head> implements StreamOwner, FrameListener, Watched {
  readonly sender: Sender;
  receivedAt = performance.now();
  readonly #socket: Duplex;
  readonly #options: ConnectionOptions;
  readonly #listener: RequestListener<Head>;
  readonly #reader = new FrameReader(this);
  readonly #decoder = new HeaderDecoder();
  readonly #known = new KnownRequests<KnownRequest<Head>>();
  readonly #streams = new Map<number, Stream>();
  readonly #lingering = new Lingering((stream) => this.reset(stream, ErrorCode.NO_ERROR));
  readonly #keepAlive: KeepAlive;
  /** The fields of the current header block. */
  readonly #fields: HeaderField[] = [];
  /** The latest stream that the client opened. */
  #lastStreamId = 0;
  readonly #endedHere = new EndedStreams();
  readonly #idleFrames = new IdleFrames();
  #block: HeaderBlock | null = null;
  /** The connection's receive window, and the consumed bytes that no WINDOW_UPDATE has returned yet. */
  #receiveWindow: number;
  #readBytes = 0;
  #windowUpdatedAt = this.receivedAt;
  /** Set once GOAWAY is sent. Later requests are ignored, and the client retries them elsewhere. */
  #isLeaving = false;
  #isOver = false;
  #isReading = true;

  constructor(socket: Duplex, listener: RequestListener<Head>, options: ConnectionOptions) {
    this.#socket = socket;
    this.#listener = listener;
    this.#options = options;
    this.#receiveWindow = options.connectionWindowBytes;
    this.sender = new Sender(socket, () => this.#flowing());
    this.#keepAlive = new KeepAlive(this, options);
    const settings = encodeSettings([
      [Setting.MAX_CONCURRENT_STREAMS, options.maxConcurrentStreams],
      [Setting.INITIAL_WINDOW_SIZE, options.streamWindowBytes],
      [Setting.MAX_HEADER_LIST_SIZE, MAX_HEADER_LIST_BYTES],
    ]);
    this.sender.control(FrameType.SETTINGS, 0, 0, settings);
    this.sender.number(FrameType.WINDOW_UPDATE, 0, options.connectionWindowBytes - DEFAULT_WINDOW_BYTES);
    socket.on("error", () => socket.destroy());
    socket.on("end", () => socket.destroy());
    socket.on("close", () => this.#closed());
    socket.on("data", (chunk: Buffer) => this.#received(chunk));
  }

  /** Tells the client to use another connection, and closes this one when the last stream is over. */
  leave(): void {
    if (this.#isLeaving || this.#isOver) return;
    this.#isLeaving = true;
    this.#sendGoaway(ErrorCode.NO_ERROR, "");
    if (this.#streams.size === 0) this.#end();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  // Called by its streams.

  reset(stream: Stream, code: number): void {
    if (!this.#streams.has(stream.id)) return;
    this.sender.number(FrameType.RST_STREAM, stream.id, code);
    if (!stream.isRequestComplete) this.#endedHere.add(stream.id);
    this.#close(stream);
  }

  responded(stream: Stream): void {
    if (stream.isRequestComplete) this.#close(stream);
    else this.#lingering.add(stream);
  }

  consumed(stream: Stream | null, bytes: number): void {
    this.#readBytes += bytes;
    const isDue = this.#readBytes >= DEFAULT_FRAME_BYTES && this.receivedAt - this.#windowUpdatedAt >= WINDOW_UPDATE_MS;
    if (isDue || this.#readBytes >= this.#options.connectionWindowBytes / 2) {
      this.#windowUpdatedAt = this.receivedAt;
      this.sender.number(FrameType.WINDOW_UPDATE, 0, this.#readBytes);
      this.#receiveWindow += this.#readBytes;
      this.#readBytes = 0;
    }
    if (stream === null || stream.isRequestComplete) return;
    stream.readBytes += bytes;
    if (stream.readBytes >= this.#options.streamWindowBytes / 2) {
      this.sender.number(FrameType.WINDOW_UPDATE, stream.id, stream.readBytes);
      stream.receiveWindow += stream.readBytes;
      stream.readBytes = 0;
    }
  }

  // Sends a keepalive ping.

  ask(): void {
    this.sender.output.release();
    this.sender.control(FrameType.PING, 0, 0, PING_PAYLOAD);
  }

  #received(chunk: Buffer): void {
    if (this.#isOver) return;
    this.receivedAt = performance.now();
    try {
      this.#reader.push(chunk);
    } catch (error) {
      this.#fail(error);
      return;
    }
    if (this.sender.output.waitingBytes <= MAX_WAITING_BYTES) return;
    this.#isReading = false;
    this.#socket.pause();
  }

  #flowing(): void {
    // Reading counts as activity: a peer that slowly reads a long response may send nothing, and a ping would queue behind that
    // response.
    this.receivedAt = performance.now();
    if (!this.#isReading) {
      this.#isReading = true;
      this.#socket.resume();
    }
    this.sender.send();
  }

  // Frames.

  frame(buffer: Buffer, at: number, length: number): void {
    if (this.#isOver) return;
    const type = buffer[at + 3] as number;
    const flags = buffer[at + 4] as number;
    const streamId = readUint32(buffer, at + 5) & MAX_STREAM_ID;
    const start = at + FRAME_HEADER_BYTES;
    const end = start + length;
    if ((this.#block !== null) !== (type === FrameType.CONTINUATION)) {
      throw protocolError(
        `a frame of type ${type} comes ${this.#block === null ? "without" : "in the middle of"} a header block`,
      );
    }
    switch (type) {
      case FrameType.DATA:
        this.#data(buffer, start, end, flags, streamId);
        break;
      case FrameType.HEADERS:
        this.#headers(buffer, start, end, flags, streamId);
        break;
      case FrameType.CONTINUATION:
        this.#continuation(buffer.subarray(start, end), flags, streamId);
        break;
      default:
        this.#control(type, flags, streamId, buffer.subarray(start, end));
    }
  }

  #data(buffer: Buffer, frameStart: number, frameEnd: number, flags: number, streamId: number): void {
    const frameBytes = frameEnd - frameStart;
    this.#receiveWindow -= frameBytes;
    if (this.#receiveWindow < 0) throw new ConnectionError(ErrorCode.FLOW_CONTROL_ERROR, "more data than the window has");
    let start = frameStart;
    let end = frameEnd;
    if ((flags & Flag.PADDED) !== 0) {
      end -= paddingOf(buffer, start, end);
      start += 1;
    }
    const isLast = (flags & Flag.END_STREAM) !== 0;
    if (start === end && !isLast) this.#idleFrames.add(this.receivedAt);
    const stream = this.#streams.get(streamId);
    if (stream === undefined || stream.isRequestComplete) {
      this.consumed(null, frameBytes);
      this.#late(streamId, stream);
      return;
    }
    stream.receiveWindow -= frameBytes;
    if (stream.receiveWindow < 0) {
      this.consumed(null, frameBytes);
      this.reset(stream, ErrorCode.FLOW_CONTROL_ERROR);
      return;
    }
    const bytes = end - start;
    if (frameBytes > bytes) this.consumed(stream, frameBytes - bytes);
    stream.missingBytes -= bytes;
    if (stream.hasResponded) this.consumed(stream, bytes);
    else if (bytes > 0) stream.received(buffer.subarray(start, end));
    if (isLast) this.#complete(stream);
  }

  /** Handles data for a stream that accepts none. */
  #late(streamId: number, stream: Stream | undefined): void {
    if (stream !== undefined) {
      this.reset(stream, ErrorCode.STREAM_CLOSED);
      return;
    }
    this.#checkOpened(streamId);
    if (this.#isIgnored(streamId)) return;
    this.sender.number(FrameType.RST_STREAM, streamId, ErrorCode.STREAM_CLOSED);
  }

  /**
   * Whether frames on the stream must be ignored, because the client may have sent them before it learned that the stream was
   * closed.
   */
  #isIgnored(streamId: number): boolean {
    return this.#endedHere.has(streamId) || this.#isLeaving;
  }

  #checkOpened(streamId: number): void {
    // Streams opened after the GOAWAY get no response.
    const lastStreamId = this.#isLeaving ? MAX_STREAM_ID : this.#lastStreamId;
    if (streamId === 0 || streamId % 2 === 0 || streamId > lastStreamId) {
      throw protocolError(`a frame belongs to stream ${streamId}, which was never opened`);
    }
  }

  #complete(stream: Stream): void {
    if (stream.missingBytes !== 0 && stream.missingBytes !== Number.POSITIVE_INFINITY) {
      this.reset(stream, ErrorCode.PROTOCOL_ERROR);
      return;
    }
    stream.completed();
    if (stream.hasResponded) this.#close(stream);
  }

  #headers(buffer: Buffer, frameStart: number, frameEnd: number, flags: number, streamId: number): void {
    if (streamId % 2 === 0) throw protocolError(`a client opens stream ${streamId}`);
    let start = frameStart;
    let end = frameEnd;
    if ((flags & Flag.PADDED) !== 0) {
      end -= paddingOf(buffer, start, end);
      start += 1;
    }
    if ((flags & Flag.PRIORITY) !== 0) {
      if (end - start < PRIORITY_BYTES) throw protocolError("HEADERS is too short for its priority");
      if ((readUint32(buffer, start) & MAX_STREAM_ID) === streamId) throw protocolError(`stream ${streamId} depends on itself`);
      start += PRIORITY_BYTES;
    }
    const isLast = (flags & Flag.END_STREAM) !== 0;
    if ((flags & Flag.END_HEADERS) !== 0) {
      this.#request(buffer, start, end, streamId, isLast);
      return;
    }
    this.#block = new HeaderBlock(streamId, isLast);
    this.#block.add(buffer.subarray(start, end));
  }

  #continuation(part: Buffer, flags: number, streamId: number): void {
    const block = this.#block;
    if (block === null || block.streamId !== streamId) throw protocolError(`CONTINUATION belongs to stream ${streamId}`);
    block.add(part);
    if ((flags & Flag.END_HEADERS) === 0) return;
    this.#block = null;
    const whole = block.join();
    this.#request(whole, 0, whole.length, streamId, block.isLast);
  }

  /** A header block is complete: the headers of a request, or its trailers. */
  #request(block: Buffer, start: number, end: number, streamId: number, isLast: boolean): void {
    const fields = this.#fields;
    fields.length = 0;
    const bytes = this.#decoder.decode(block, start, end, fields, MAX_HEADER_LIST_BYTES);
    const open = this.#streams.get(streamId);
    if (open !== undefined) {
      if (open.isRequestComplete) this.reset(open, ErrorCode.STREAM_CLOSED);
      else if (!isLast || !areTrailers(fields)) this.reset(open, ErrorCode.PROTOCOL_ERROR);
      else this.#complete(open);
      return;
    }
    if (streamId <= this.#lastStreamId) {
      if (this.#isIgnored(streamId)) return;
      throw new ConnectionError(ErrorCode.STREAM_CLOSED, `HEADERS belongs to stream ${streamId}, which is over`);
    }
    if (this.#isLeaving) return;
    this.#lastStreamId = streamId;
    if (this.#streams.size >= this.#options.maxConcurrentStreams) {
      this.#refuse(streamId, ErrorCode.REFUSED_STREAM, isLast);
      return;
    }
    const request = bytes > MAX_HEADER_LIST_BYTES ? null : (this.#known.find(fields) ?? this.#learn([...fields], bytes));
    if (request?.isValid === false) {
      this.#refuse(streamId, ErrorCode.PROTOCOL_ERROR, isLast);
      return;
    }
    const announcedBytes = request?.announcedBytes ?? Number.POSITIVE_INFINITY;
    const stream = new Stream(this, streamId, this.sender.initialWindow, this.#options.streamWindowBytes, announcedBytes);
    this.#streams.set(streamId, stream);
    if (request === null) stream.respondOnly(STATUS_431);
    else this.#listener.request(stream, request.head);
    if (isLast) this.#complete(stream);
  }

  #learn(fields: readonly HeaderField[], bytes: number): KnownRequest<Head> {
    const headers = new RequestHeaders(fields, bytes);
    const request: KnownRequest<Head> =
      headers.fault === null
        ? { isValid: true, announcedBytes: headers.contentLength, head: this.#listener.head(headers) }
        : { isValid: false };
    if (bytes <= MAX_KNOWN_BYTES) this.#known.add(fields, request);
    return request;
  }

  #refuse(streamId: number, code: number, isComplete: boolean): void {
    this.sender.number(FrameType.RST_STREAM, streamId, code);
    if (!isComplete) this.#endedHere.add(streamId);
  }

  #control(type: number, flags: number, streamId: number, payload: Buffer): void {
    const isForConnection = type === FrameType.SETTINGS || type === FrameType.PING || type === FrameType.GOAWAY;
    if (isForConnection && streamId !== 0)
      throw protocolError(`a frame of type ${type} belongs to stream ${streamId}, not to the connection`);
    checkLength(type, payload.length);
    switch (type) {
      case FrameType.SETTINGS:
        this.#settings(flags, payload);
        break;
      case FrameType.PING:
        this.#idleFrames.add(this.receivedAt);
        if ((flags & Flag.ACK) === 0) this.sender.control(FrameType.PING, Flag.ACK, 0, payload);
        break;
      case FrameType.RST_STREAM: {
        this.#checkOpened(streamId);
        const stream = this.#streams.get(streamId);
        if (stream !== undefined) this.#close(stream);
        break;
      }
      case FrameType.WINDOW_UPDATE:
        this.#grow(streamId, readUint32(payload, 0) & MAX_STREAM_ID);
        break;
      case FrameType.PUSH_PROMISE:
        throw protocolError("a client can't push");
      case FrameType.PRIORITY:
        if (streamId === 0) throw protocolError("PRIORITY belongs to no stream");
        if ((readUint32(payload, 0) & MAX_STREAM_ID) === streamId) throw protocolError(`stream ${streamId} depends on itself`);
        this.#idleFrames.add(this.receivedAt);
        break;
      // Unknown frames are ignored. After a GOAWAY from the client, its streams continue, and it closes the connection.
      default:
        this.#idleFrames.add(this.receivedAt);
    }
  }

  #settings(flags: number, payload: Buffer): void {
    if ((flags & Flag.ACK) !== 0) {
      if (payload.length > 0)
        throw new ConnectionError(ErrorCode.FRAME_SIZE_ERROR, "an acknowledgement of SETTINGS is not empty");
      return;
    }
    this.#idleFrames.add(this.receivedAt);
    const growth = applySettings(payload, this.sender);
    this.sender.control(FrameType.SETTINGS, Flag.ACK, 0, NO_PAYLOAD);
    if (growth === 0) return;
    this.#idleFrames.add(this.receivedAt, this.#streams.size / STREAMS_PER_IDLE_FRAME);
    for (const stream of this.#streams.values()) {
      stream.sendWindow += growth;
      if (stream.sendWindow > MAX_WINDOW_BYTES) throw new ConnectionError(ErrorCode.FLOW_CONTROL_ERROR, "a window is too large");
      if (stream.waitingBytes > 0) this.sender.add(stream);
    }
  }

  #grow(streamId: number, bytes: number): void {
    const { sender } = this;
    if (streamId === 0) {
      if (bytes === 0) throw protocolError("WINDOW_UPDATE by nothing");
      sender.window += bytes;
      if (sender.window > MAX_WINDOW_BYTES) throw new ConnectionError(ErrorCode.FLOW_CONTROL_ERROR, "the window is too large");
      sender.send();
      return;
    }
    const stream = this.#streams.get(streamId);
    if (stream === undefined) {
      this.#checkOpened(streamId);
      return;
    }
    stream.sendWindow += bytes;
    if (bytes === 0) this.reset(stream, ErrorCode.PROTOCOL_ERROR);
    else if (stream.sendWindow > MAX_WINDOW_BYTES) this.reset(stream, ErrorCode.FLOW_CONTROL_ERROR);
    else if (stream.waitingBytes > 0) sender.add(stream);
  }

  // The end of a stream, and of the connection.

  #close(stream: Stream): void {
    if (!this.#streams.delete(stream.id)) return;
    this.sender.remove(stream);
    stream.closed();
    if (this.#isLeaving && this.#streams.size === 0) this.#end();
  }

  #fail(error: unknown): void {
    const known = error instanceof ConnectionError ? error : null;
    const code = error instanceof HeaderBlockError ? ErrorCode.COMPRESSION_ERROR : (known?.code ?? ErrorCode.INTERNAL_ERROR);
    this.#sendGoaway(code, code === ErrorCode.INTERNAL_ERROR ? "" : (error as Error).message);
    this.#end();
  }

  #sendGoaway(code: number, reason: string): void {
    const payload = Buffer.alloc(8 + Buffer.byteLength(reason));
    payload.writeUInt32BE(this.#lastStreamId, 0);
    payload.writeUInt32BE(code, 4);
    payload.write(reason, 8);
    this.sender.control(FrameType.GOAWAY, 0, 0, payload);
  }

  /** Closes the connection when the final frames are sent. */
  #end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#keepAlive.stop();
    this.#closeStreams();
    this.sender.output.flush();
    this.#socket.end();
    // Data that still arrives is dropped. If a socket is closed with unread bytes, the peer may lose the final frames.
    this.#socket.resume();
    setTimeout(() => this.#socket.destroy(), GOAWAY_MS).unref();
  }

  #closeStreams(): void {
    for (const stream of this.#streams.values()) this.#close(stream);
  }

  #closed(): void {
    this.#isOver = true;
    this.#keepAlive.stop();
    this.#lingering.stop();
    this.#closeStreams();
    this.#listener.closed();
  }
}
