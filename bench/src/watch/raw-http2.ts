/**
 * A minimal HTTP/2 client (RFC 9113) that holds many gRPC calls open and counts their messages. It must use little CPU, because it
 * shares the machine with the server. Flow-control windows are set once, to their maximum of 2 GiB per connection.
 */
import { connect, type Socket } from "node:net";
import { BenchFailure } from "../failure.js";

const FrameType = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, goAway: 7, windowUpdate: 8 } as const;
const END_STREAM = 1;
const ACK = 1;
const END_HEADERS = 4;
const LARGEST_WINDOW = 2 ** 31 - 1;
const FIRST_WINDOW = 65_535;
const HEAD_BYTES = 9;

export interface Call {
  data(chunk: Buffer): void;
  ended?(): void;
}

export class RawHttp2 {
  readonly #socket: Socket;
  readonly #calls = new Map<number, Call>();
  readonly #failed: (error: Error) => void;
  #nextId = 1;
  #rest: Buffer = Buffer.alloc(0);

  constructor(port: number, failed: (error: Error) => void) {
    this.#failed = failed;
    this.#socket = connect(port, "127.0.0.1");
    this.#socket.setNoDelay(true);
    this.#socket.on("error", failed);
    this.#socket.on("data", (chunk: Buffer) => this.#take(chunk));
    this.#socket.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    const window = Buffer.alloc(6);
    window.writeUInt16BE(4);
    window.writeUInt32BE(LARGEST_WINDOW, 2);
    this.#write(FrameType.settings, 0, 0, window);
    const more = Buffer.alloc(4);
    more.writeUInt32BE(LARGEST_WINDOW - FIRST_WINDOW);
    this.#write(FrameType.windowUpdate, 0, 0, more);
  }

  /** Opens a call with its headers (`headerBlock`) and first message, framed. */
  open(headers: Buffer, message: Buffer, isLast: boolean, call: Call): void {
    const id = this.#nextId;
    this.#nextId += 2;
    this.#calls.set(id, call);
    this.#write(FrameType.headers, END_HEADERS, id, headers);
    this.#write(FrameType.data, isLast ? END_STREAM : 0, id, message);
  }

  /** Sends another message of the call that was opened last. */
  more(message: Buffer): void {
    this.#write(FrameType.data, 0, this.#nextId - 2, message);
  }

  close(): void {
    this.#socket.destroy();
  }

  #write(type: number, flags: number, id: number, payload: Buffer): void {
    const head = Buffer.alloc(HEAD_BYTES);
    head.writeUIntBE(payload.length, 0, 3);
    head[3] = type;
    head[4] = flags;
    head.writeUInt32BE(id, 5);
    this.#socket.write(Buffer.concat([head, payload]));
  }

  #take(chunk: Buffer): void {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    let at = 0;
    while (bytes.length - at >= HEAD_BYTES) {
      const end = at + HEAD_BYTES + bytes.readUIntBE(at, 3);
      if (bytes.length < end) break;
      this.#frame(bytes[at + 3] ?? 0, bytes[at + 4] ?? 0, bytes.readUInt32BE(at + 5), bytes.subarray(at + HEAD_BYTES, end));
      at = end;
    }
    this.#rest = bytes.subarray(at);
  }

  #frame(type: number, flags: number, id: number, payload: Buffer): void {
    if (type === FrameType.data) this.#calls.get(id)?.data(payload);
    else if (type === FrameType.settings && (flags & ACK) === 0) this.#write(FrameType.settings, ACK, 0, Buffer.alloc(0));
    else if (type === FrameType.ping && (flags & ACK) === 0) this.#write(FrameType.ping, ACK, 0, payload);
    else if (type === FrameType.reset || type === FrameType.goAway)
      this.#failed(new BenchFailure(`the server ended a call or connection (frame type ${type})`));
    if ((type === FrameType.data || type === FrameType.headers) && (flags & END_STREAM) !== 0) {
      this.#calls.get(id)?.ended?.();
      this.#calls.delete(id);
    }
  }
}

/** The headers of a gRPC call, as literals without indexing (RFC 7541 section 6.2.2), so every call can reuse the block. */
export function headerBlock(path: string): Buffer {
  const headers = {
    ":method": "POST",
    ":scheme": "http",
    ":path": path,
    ":authority": "127.0.0.1",
    "content-type": "application/grpc",
    te: "trailers",
  };
  const literal = (text: string): number[] => [text.length, ...Buffer.from(text)];
  return Buffer.from(Object.entries(headers).flatMap(([name, value]) => [0, ...literal(name), ...literal(value)]));
}
