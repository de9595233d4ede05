/** One proxied connection. It forwards HTTP/2 frames and provides the primitives from which faults are built. */
import { connect, type Socket } from "node:net";
import { ErrorCode, FrameType } from "../../src/transport/http2/frames.js";
import { PREFACE } from "../transport/raw-client.js";
import type { Direction, Freeze } from "./faults.js";
import { encode, endsStream, frameParser, goAwayFrame, type ParsedFrame, resetFrame, windowUpdateFrame } from "./frames.js";

export interface Stream {
  readonly path: string;
  /** Whether the response headers were forwarded. */
  hasHeaders: boolean;
}

/** A frame that is about to be forwarded. */
export interface Passing {
  readonly relay: Relay;
  readonly direction: Direction;
  readonly frame: ParsedFrame;
  /** Undefined for frames that belong to no open call. */
  readonly stream: Stream | undefined;
  /** How many frames preceded this one in its direction. */
  readonly index: number;
}

/** Returns true if it has handled the frame, which the relay then does not forward. */
export type Interceptor = (passing: Passing) => boolean;

export class Relay {
  readonly #client: Socket;
  readonly #server: Socket;
  readonly #intercept: Interceptor;
  readonly #streams = new Map<number, Stream>();
  /** Streams that the proxy has ended or refused. Their remaining frames are discarded. */
  readonly #detached = new Set<number>();
  readonly #frameCounts = { request: 0, response: 0 };
  #lastForwardedId = 0;
  #isDraining = false;
  #isOver = false;
  #freezes = 0;
  /** A disconnect that happened during a freeze, which the other peer must not notice before the freeze ends. */
  #delayedDisconnect: "reset" | "close" | null = null;

  constructor(client: Socket, upstreamPort: number, intercept: Interceptor) {
    this.#client = client;
    this.#server = connect({ host: "127.0.0.1", port: upstreamPort, allowHalfOpen: true, noDelay: true });
    this.#intercept = intercept;
    this.#server.write(PREFACE);
    this.#listen(this.#client, this.#server, "request");
    this.#listen(this.#server, this.#client, "response");
  }

  /** Whether the connection is established and takes new calls. */
  get isActive(): boolean {
    return this.#frameCounts.response > 0 && !this.#isOver && !this.#isDraining;
  }

  /** Sends bytes to the server (`request`) or to the client (`response`). */
  write(direction: Direction, bytes: Buffer): void {
    const socket = direction === "request" ? this.#server : this.#client;
    if (socket.writable) socket.write(bytes);
  }

  forward(direction: Direction, frame: ParsedFrame): void {
    const { type, streamId, path } = frame;
    if (path !== undefined) {
      this.#streams.set(streamId, { path, hasHeaders: false });
      this.#lastForwardedId = streamId;
    }
    const stream = this.#streams.get(streamId);
    if (stream !== undefined && direction === "response" && type === FrameType.HEADERS) stream.hasHeaders = true;
    if (type === FrameType.RST_STREAM || (direction === "response" && endsStream(frame))) this.#streams.delete(streamId);
    this.write(direction, encode(frame));
  }

  /** Cancels the stream at the server, if the server has seen it, and discards its remaining frames. */
  detach(streamId: number): void {
    if (this.#streams.delete(streamId)) this.write("request", resetFrame(streamId, ErrorCode.CANCEL));
    this.#detached.add(streamId);
  }

  /** Sends GOAWAY with the ID of the last forwarded stream, and forwards no later stream. */
  goAway(code: number): void {
    this.#isDraining = true;
    this.write("response", goAwayFrame(this.#lastForwardedId, code));
  }

  disconnect(how: "reset" | "close"): void {
    if (this.#freezes > 0) this.#delayedDisconnect ??= how;
    if (this.#isOver || this.#freezes > 0) return;
    this.#isOver = true;
    for (const socket of [this.#client, this.#server]) {
      if (socket.destroyed) continue;
      socket.uncork();
      if (how === "close") socket.end().resume();
      else if (socket.connecting) socket.destroy();
      else socket.resetAndDestroy();
    }
  }

  /** Stops reading, so that the peers' socket buffers fill up as they do when a process is paused. */
  freeze(): void {
    this.#freezes += 1;
    this.#client.pause();
    this.#server.pause();
  }

  thaw(ending: Freeze["ending"]): void {
    if (ending === "never") return;
    if (ending === "reset") this.#delayedDisconnect = "reset";
    this.#freezes -= 1;
    if (this.#freezes > 0) return;
    this.#client.resume();
    this.#server.resume();
    if (this.#delayedDisconnect !== null) this.disconnect(this.#delayedDisconnect);
  }

  /** Never sends the client anything again, not even a FIN. */
  silence(): void {
    this.#isOver = true;
    this.freeze();
  }

  destroy(): void {
    this.#isOver = true;
    this.#client.destroy();
    this.#server.destroy();
  }

  #listen(from: Socket, to: Socket, direction: Direction): void {
    const parse = frameParser(direction, (frame) => this.#receive(direction, frame));
    from.on("data", (chunk: Buffer) => {
      to.cork();
      parse(chunk);
      to.uncork();
    });
    from.on("end", () => this.disconnect("close"));
    from.on("error", () => this.disconnect("reset"));
  }

  #receive(direction: Direction, frame: ParsedFrame): void {
    if (this.#isOver) return;
    const { type, streamId, path } = frame;
    const index = this.#frameCounts[direction]++;
    if (this.#isDraining && path !== undefined) this.detach(streamId);
    // A second GOAWAY must not raise the last stream ID (RFC 9113, section 6.8).
    if (this.#isDraining && type === FrameType.GOAWAY && direction === "response") return;
    if (this.#detached.has(streamId)) return this.#discard(direction, frame);
    const stream = path === undefined ? this.#streams.get(streamId) : { path, hasHeaders: false };
    if (!this.#intercept({ relay: this, direction, frame, stream, index })) this.forward(direction, frame);
  }

  /** Returns the flow-control credit of discarded data to its sender, whose window would otherwise shrink forever. */
  #discard(direction: Direction, { type, streamId, payload }: ParsedFrame): void {
    if (type !== FrameType.DATA || payload.length === 0) return;
    this.write(direction === "request" ? "response" : "request", windowUpdateFrame(0, payload.length));
    if (direction === "request") this.write("response", windowUpdateFrame(streamId, payload.length));
  }
}
