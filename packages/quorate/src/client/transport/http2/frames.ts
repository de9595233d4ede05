/**
 * gRPC messages in an HTTP/2 stream: a byte that says whether the message is compressed, four bytes for the length, and the
 * message. A client that offers no compression gets none.
 *
 * Source: "gRPC over HTTP2", Length-Prefixed-Message.
 */
import { CallCode, CallError } from "../channel.js";

const HEADER_BYTES = 5;
/** The limit of etcd's own client. */
const MAX_MESSAGE_BYTES = 2 ** 31 - 1;

export function frame(message: Uint8Array): Buffer {
  const framed = Buffer.allocUnsafe(HEADER_BYTES + message.length);
  framed[0] = 0;
  framed.writeUInt32BE(message.length, 1);
  framed.set(message, HEADER_BYTES);
  return framed;
}

/** Splits received bytes into messages. */
export class MessageDeframer {
  #chunks: Buffer[] = [];
  #heldBytes = 0;
  /** The number of buffered bytes needed to complete the next header or message. */
  #neededBytes = HEADER_BYTES;

  /** True if a message is incomplete, so a call that ends now was truncated. */
  get isMidMessage(): boolean {
    return this.#heldBytes > 0;
  }

  /** Calls `onMessage` for each complete message. Throws a CallError if a frame is compressed or too large. */
  push(chunk: Buffer, onMessage: (message: Uint8Array) => void): void {
    this.#chunks.push(chunk);
    this.#heldBytes += chunk.length;
    if (this.#heldBytes < this.#neededBytes) return;
    let rest = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks);
    this.#neededBytes = HEADER_BYTES;
    while (rest.length >= HEADER_BYTES) {
      const end = HEADER_BYTES + messageLength(rest);
      if (rest.length < end) {
        this.#neededBytes = end;
        break;
      }
      onMessage(rest.subarray(HEADER_BYTES, end));
      rest = rest.subarray(end);
    }
    this.#chunks = rest.length === 0 ? [] : [rest];
    this.#heldBytes = rest.length;
  }
}

function messageLength(bytes: Buffer): number {
  const length = bytes.readUInt32BE(1);
  if (bytes[0] !== 0 || length > MAX_MESSAGE_BYTES)
    throw new CallError(CallCode.INTERNAL, "the server sent a compressed or malformed gRPC message");
  return length;
}
