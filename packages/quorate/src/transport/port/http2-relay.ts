/**
 * Serves the HTTP routes to a client that speaks HTTP/2. A TLS client that offers both protocols may want gRPC, which needs HTTP/2,
 * but browsers, curl and Prometheus offer both too. Each of their requests is relayed to the HTTP/1.1 server over an in-memory
 * connection, so that the routes, their guards and their limits exist only once.
 */
import type { ClientRequest, IncomingMessage, OutgoingHttpHeaders } from "node:http";
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { shareCaller } from "../caller.js";
import { type Metadata, metadataValue } from "../context.js";
import { request as sendRequest } from "../http/node-http.js";
import { ErrorCode, PreparedHeaders, type Stream } from "../index.js";

/** The HTTP clients of Bun and Deno cannot be relied on to use a connection that is not a socket. */
export const CAN_RELAY = !("bun" in process.versions || "deno" in process.versions);

/** HTTP/2 forbids these headers (RFC 9113, section 8.2.2). */
const CONNECTION_HEADERS = new Set(["connection", "keep-alive", "transfer-encoding"]);
const BAD_REQUEST = new PreparedHeaders([{ name: ":status", value: "400" }]);
const NO_PREFIX = new Uint8Array(0);
const MAX_SLICE_BYTES = 64 * 1024;

/** `outer` is the TLS connection of the stream. `serve` must hand its argument to an HTTP/1.1 server. */
export function relay(stream: Stream, metadata: Metadata, outer: Socket, serve: (connection: Duplex) => void): void {
  const [near, far] = Pipe.pair();
  let request: ClientRequest;
  try {
    request = sendRequest({
      createConnection: () => near,
      method: metadataValue(metadata, ":method"),
      path: metadataValue(metadata, ":path"),
      headers: requestHeaders(metadata),
      setHost: false,
    });
  } catch {
    // The method, the path or a header has characters that HTTP/1.1 does not allow.
    return stream.respondOnly(BAD_REQUEST);
  }
  shareCaller(outer, far);
  serve(far);
  let response: IncomingMessage | null = null;
  request.on("drain", () => stream.resume());
  request.on("error", () => undefined);
  request.on("close", () => {
    if (response === null) stream.reset(ErrorCode.INTERNAL_ERROR);
  });
  request.on("response", (received) => {
    response = received;
    relayResponse(received, stream);
  });
  request.flushHeaders();
  stream.listener = {
    data(bytes) {
      if (!request.write(bytes)) stream.pause();
    },
    halfClosed: () => request.end(),
    drained: () => response?.resume(),
    closed() {
      near.destroy();
      far.destroy();
    },
  };
}

/** The body is always chunked, so a wrong Content-Length cannot make part of it look like another request. */
function requestHeaders(metadata: Metadata): OutgoingHttpHeaders {
  const ordinary = Object.entries(metadata).filter(([name]) => !name.startsWith(":") && name !== "content-length");
  const host = metadataValue(metadata, ":authority") ?? metadataValue(metadata, "host") ?? "";
  return { ...(Object.fromEntries(ordinary) as OutgoingHttpHeaders), host, "transfer-encoding": "chunked" };
}

function relayResponse(response: IncomingMessage, stream: Stream): void {
  const headers = Object.entries(response.headersDistinct)
    .filter(([name]) => !CONNECTION_HEADERS.has(name))
    .flatMap(([name, values = []]) => values.map((value) => ({ name, value })));
  stream.respond(new PreparedHeaders([{ name: ":status", value: String(response.statusCode) }, ...headers]));
  response.on("data", (chunk: Buffer) => {
    if (!stream.write(NO_PREFIX, chunk, chunk.length)) response.pause();
  });
  response.on("end", () => stream.finish("no trailers"));
  // The client must be able to tell a truncated response from a complete one.
  response.on("error", () => stream.reset(ErrorCode.INTERNAL_ERROR));
}

/** One end of an in-memory connection, with backpressure. */
class Pipe extends Duplex {
  #peer: Pipe = this;
  /** Completes the peer's pending write. */
  #acknowledge: (() => void) | null = null;

  static pair(): readonly [Pipe, Pipe] {
    const [one, other] = [new Pipe(), new Pipe()];
    one.#peer = other;
    other.#peer = one;
    return [one, other];
  }

  override _read(): void {
    const acknowledge = this.#acknowledge;
    this.#acknowledge = null;
    acknowledge?.();
  }

  /** A large chunk is passed on in slices. Otherwise it would count as sent, and escape the limits on unread responses. */
  override _write(chunk: Buffer, encoding: string, done: () => void): void {
    const rest = chunk.subarray(MAX_SLICE_BYTES);
    const next = rest.length === 0 ? done : () => this._write(rest, encoding, done);
    // Asynchronous like a socket, because the HTTP parser must not be entered from one of its own callbacks.
    process.nextTick(() => {
      if (this.destroyed || this.#peer.destroyed) done();
      else if (this.#peer.push(chunk.subarray(0, MAX_SLICE_BYTES))) next();
      else this.#peer.#acknowledge = next;
    });
  }

  override _final(done: () => void): void {
    this.#peer.push(null);
    done();
  }

  /** As with a socket, the peer can still read what it has received. */
  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#peer.push(null);
    // Releases the rest of a pending write.
    this.#peer._read();
    this._read();
    done(error);
  }
}
