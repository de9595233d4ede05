/** Requests to the HTTP routes of a member, with the same addresses, TLS settings and error texts as gRPC calls. */
import type { IncomingMessage } from "node:http";
import { request as secureRequest } from "node:https";
import type { Socket } from "node:net";
import { rotatingLookup, type TlsCredentials } from "@quorate/raft/internal";
import { parseAddress, urlOf } from "../client/transport/address.js";
import { CallCode, CallError } from "../client/transport/channel.js";
import { askRefusal } from "../client/transport/http2/ask-refusal.js";
import { describeConnectionError } from "../client/transport/http2/connection-errors.js";
import { dial } from "../client/transport/http2/dial.js";
import { secureOptions } from "../client/transport/tls.js";
import { request } from "../transport/http/node-http.js";

export interface HttpSettings {
  readonly timeoutMs: number;
  readonly credentials: TlsCredentials | null;
  /** Opens the socket in place of TCP, in which case the address only appears in messages. */
  readonly openSocket?: () => Promise<Socket>;
  /** Sent in the Authorization header. */
  readonly token?: string | undefined;
}

export interface HttpResponse {
  readonly status: number;
  /** Iterating rejects with a CallError if the body is truncated or times out. */
  readonly body: AsyncIterable<Uint8Array>;
}

/**
 * Sends a GET, or a POST if there is a JSON body. `timeoutMs` covers the whole response. Rejects with a CallError. It does not
 * use `fetch`, which refuses some ports that a member may listen on.
 */
export async function httpRequest(
  address: string,
  path: string,
  json: string | null,
  settings: HttpSettings,
): Promise<HttpResponse> {
  const { timeoutMs, credentials, token, openSocket } = settings;
  const socket = await openSocket?.();
  const target = socket === undefined ? parseAddress(address) : null;
  const secure = target?.isSecure === true ? secureOptions(target.host, credentials) : null;
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const sent = (secure === null ? request : secureRequest)(`${urlOf(socket === undefined ? address : "localhost")}${path}`, {
      ...secure,
      lookup: rotatingLookup(0, timeoutMs),
      method: json === null ? "GET" : "POST",
      headers: {
        "content-type": "application/json",
        "content-length": Buffer.byteLength(json ?? ""),
        ...(token !== undefined && { authorization: token }),
      },
      signal: AbortSignal.timeout(Math.ceil(timeoutMs)),
      ...(socket === undefined ? { agent: false } : { createConnection: () => socket }),
    });
    sent.once("response", resolve).on("error", reject);
    sent.end(json ?? "");
  }).catch(async (error: NodeJS.ErrnoException) => {
    // A server that refuses the certificate closes an HTTP/1.1 connection without a word.
    const mayBeRefused = target?.isSecure === true && (error.code === "ECONNRESET" || error.code === "EPIPE");
    const refusal = mayBeRefused ? await askRefusal(dial(target, credentials, 0, timeoutMs), timeoutMs) : null;
    throw refusal === null ? asCallError(error, timeoutMs) : new CallError(CallCode.UNAVAILABLE, refusal);
  });
  return { status: response.statusCode ?? 0, body: bodyOf(response, timeoutMs) };
}

async function* bodyOf(response: IncomingMessage, timeoutMs: number): AsyncGenerator<Uint8Array> {
  try {
    yield* response as AsyncIterable<Uint8Array>;
  } catch (error) {
    throw asCallError(error as NodeJS.ErrnoException, timeoutMs);
  }
}

function asCallError(error: NodeJS.ErrnoException, timeoutMs: number): CallError {
  if (error.code === "ABORT_ERR")
    return new CallError(CallCode.DEADLINE_EXCEEDED, `no response within ${Math.round(timeoutMs)} ms`);
  // Only a refused connection proves that the request did not arrive.
  return new CallError(CallCode.UNAVAILABLE, describeConnectionError(error), error.code !== "ECONNREFUSED");
}
