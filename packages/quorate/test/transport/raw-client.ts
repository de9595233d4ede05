/** An HTTP/2 client that sends arbitrary frames. */
import { connect, type Socket } from "node:net";
import { writeFrameHeader, writeUint32 } from "../../src/transport/http2/frames.js";
import { type Header, HeaderWriter } from "./header-writer.js";

export const PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");

export interface Frame {
  readonly type: number;
  readonly flags: number;
  readonly streamId: number;
  readonly payload: Buffer;
}

export function frameOf(type: number, flags: number, streamId: number, payload: Uint8Array = Buffer.alloc(0)): Buffer {
  const frame = Buffer.alloc(9 + payload.length);
  writeFrameHeader(frame, 0, payload.length, type, flags, streamId);
  frame.set(payload, 9);
  return frame;
}

export function number(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  writeUint32(bytes, 0, value);
  return bytes;
}

/** A gRPC message of the given size. */
export function message(bytes: number): Buffer {
  const whole = Buffer.alloc(5 + bytes);
  whole.writeUInt32BE(bytes, 1);
  return whole;
}

export class RawClient {
  readonly socket: Socket;
  readonly frames: Frame[] = [];
  isClosed = false;
  readonly #headers = new HeaderWriter();
  #rest: Buffer = Buffer.alloc(0);
  #wake: (() => void)[] = [];

  private constructor(socket: Socket) {
    this.socket = socket;
    socket.on("data", (chunk: Buffer) => this.#received(chunk));
    socket.on("error", () => {});
    socket.on("close", () => {
      this.isClosed = true;
      this.#wakeWaiters();
    });
  }

  /** `settings`: pairs of a setting and its value. */
  static async open(port: number, settings: readonly (readonly [number, number])[] = []): Promise<RawClient> {
    const socket = connect(port, "127.0.0.1");
    await new Promise<void>((resolve, reject) => socket.once("connect", resolve).once("error", reject));
    const client = new RawClient(socket);
    const payload = Buffer.concat(settings.map(([name, value]) => Buffer.concat([Buffer.from([0, name]), number(value)])));
    socket.write(Buffer.concat([PREFACE, frameOf(4, 0, 0, payload)]));
    return client;
  }

  /** Takes what comes and forgets it; or takes nothing more, so that the server has nowhere to send to. */
  ignore(isReading: boolean): void {
    this.socket.removeAllListeners("data");
    if (isReading) this.socket.resume();
    else this.socket.pause();
  }

  /** HEADERS of a gRPC call. */
  request(streamId: number, path: string, more: readonly Header[] = []): Buffer {
    const headers: readonly Header[] = [
      [":method", "POST"],
      [":scheme", "http"],
      [":path", path],
      ["content-type", "application/grpc"],
      ...more,
    ];
    return frameOf(1, 4, streamId, this.#headers.block(headers));
  }

  /** Writes, and waits until the socket has room again or is gone. */
  async write(bytes: Buffer): Promise<void> {
    if (this.isClosed || this.socket.write(bytes)) return;
    await new Promise<void>((resolve) => {
      const done = (): void => {
        this.socket.off("drain", done).off("close", done);
        resolve();
      };
      this.socket.on("drain", done).on("close", done);
    });
  }

  /** The first frame that matches, among those that came and those that will; null: the connection ended without one. */
  async find(matches: (frame: Frame) => boolean): Promise<Frame | null> {
    for (;;) {
      const found = this.frames.find(matches);
      if (found !== undefined) return found;
      if (this.isClosed) return null;
      await new Promise<void>((resolve) => this.#wake.push(resolve));
    }
  }

  #received(chunk: Buffer): void {
    this.#rest = Buffer.concat([this.#rest, chunk]);
    while (this.#rest.length >= 9 && this.#rest.length >= 9 + this.#rest.readUIntBE(0, 3)) {
      const end = 9 + this.#rest.readUIntBE(0, 3);
      const [type = 0, flags = 0] = this.#rest.subarray(3, 5);
      const streamId = this.#rest.readUInt32BE(5);
      this.frames.push({ type, flags, streamId, payload: this.#rest.subarray(9, end) });
      this.#rest = this.#rest.subarray(end);
    }
    this.#wakeWaiters();
  }

  #wakeWaiters(): void {
    for (const wake of this.#wake.splice(0)) wake();
  }
}
