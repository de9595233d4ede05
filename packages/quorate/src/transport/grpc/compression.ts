/**
 * Request compression. Clients name the encoding in `grpc-encoding`, and flag each compressed message. Responses are never
 * compressed, which every client accepts.
 *
 * Source: "gRPC over HTTP2" and "gRPC Compression". The error messages are those of gRPC for Go.
 */
import { gunzipSync } from "node:zlib";
import { errorMessage } from "@quorate/raft/internal/helpers";
import { GrpcCode, GrpcError } from "./status.js";

const IDENTITY = "identity";
const GZIP = "gzip";

/** Tells a client with an unknown encoding what it can use. */
export const ACCEPT_ENCODING = { name: "grpc-accept-encoding", value: `${IDENTITY},${GZIP}` } as const;

/** Null: messages with this encoding can be read. */
export function refusalOfEncoding(encoding: string | undefined): GrpcError | null {
  if (encoding === undefined || encoding === "" || encoding === IDENTITY || encoding === GZIP) return null;
  const shown = JSON.stringify(encoding.slice(0, 100));
  return new GrpcError(GrpcCode.UNIMPLEMENTED, `grpc: Decompressor is not installed for grpc-encoding ${shown}`);
}

/** Decompresses a message. Stops at `maxBytes`, because a small message can expand to gigabytes. */
export function decompress(message: Uint8Array, encoding: string | undefined, maxBytes: number): Uint8Array {
  if (encoding !== GZIP) throw new GrpcError(GrpcCode.INTERNAL, "grpc: compressed flag set with identity or empty encoding");
  try {
    return gunzipSync(message, { maxOutputLength: maxBytes });
  } catch (error) {
    if (isTooLarge(error))
      throw new GrpcError(GrpcCode.RESOURCE_EXHAUSTED, `grpc: received message after decompression larger than max ${maxBytes}`);
    throw new GrpcError(GrpcCode.INTERNAL, `grpc: failed to decompress the received message: ${errorMessage(error)}`);
  }
}

function isTooLarge(error: unknown): boolean {
  return error instanceof RangeError && "code" in error && error.code === "ERR_BUFFER_TOO_LARGE";
}
