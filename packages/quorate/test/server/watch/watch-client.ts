/** A Watch client over plain HTTP/2. It sends requests unchanged, and records every response. */
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from "node:http2";
import { until } from "@quorate/test-support";
import {
  decodeWatchResponse,
  encodeWatchRequest,
  type WatchCreateRequest,
  type WatchRequest,
  type WatchResponse,
} from "../../../src/protocol/index.js";
import { bytes, type Texts, text } from "../../store/harness.js";
import { frame } from "../single.js";

export class WatchClient {
  readonly responses: WatchResponse[] = [];
  /** The status with which the call ended. */
  status: string | null = null;
  private readonly session: ClientHttp2Session;
  private readonly stream: ClientHttp2Stream;
  private chunks: Buffer[] = [];
  private waiting = 0;
  private read = 0;

  constructor(port: number, headers: Readonly<Record<string, string>> = {}) {
    this.session = connect(`http://127.0.0.1:${port}`);
    this.session.on("error", () => {});
    this.stream = this.session.request({
      ":method": "POST",
      ":path": "/etcdserverpb.Watch/Watch",
      "content-type": "application/grpc",
      te: "trailers",
      ...headers,
    });
    this.stream.on("error", () => {});
    this.stream.on("data", (chunk: Buffer) => this.take(chunk));
    const ended = (found: Readonly<Record<string, unknown>>): void => {
      const { "grpc-status": code, "grpc-message": message } = found;
      if (typeof code === "string") this.status = typeof message === "string" ? `${code} ${message}` : code;
    };
    this.stream.on("response", ended);
    this.stream.on("trailers", ended);
  }

  send(request: WatchRequest): void {
    this.stream.write(frame(encodeWatchRequest(request)));
  }

  create(fields: Texts<WatchCreateRequest>): void {
    const request = { startRevision: 0, progressNotify: false, filters: [], prevKv: false, watchId: 0n, fragment: false };
    this.send({
      kind: "create",
      request: { ...request, ...fields, key: bytes(fields.key ?? ""), rangeEnd: bytes(fields.rangeEnd ?? "") },
    });
  }

  cancel(watchId: bigint): void {
    this.send({ kind: "cancel", watchId });
  }

  progress(): void {
    this.send({ kind: "progress" });
  }

  /** Bytes that are no request, in a frame. */
  raw(message: Uint8Array): void {
    this.stream.write(frame(message));
  }

  pause(): void {
    this.stream.pause();
  }
  resume(): void {
    this.stream.resume();
  }

  /** The next response that was not yet asked for. */
  async next(): Promise<WatchResponse> {
    await until(
      () => this.responses.length > this.read,
      () => "a response to a watch",
    );
    this.read += 1;
    return this.responses[this.read - 1] as WatchResponse;
  }

  /** Its words. */
  async nextWords(): Promise<string> {
    return words(await this.next());
  }

  async ended(): Promise<string> {
    await until(
      () => this.status !== null,
      () => "the end of a watch",
    );
    return this.status ?? "";
  }

  close(): void {
    this.session.destroy();
  }

  private take(chunk: Buffer): void {
    this.chunks.push(chunk);
    this.waiting += chunk.length;
    const [first = chunk] = this.chunks;
    // Long messages come in many chunks: they are joined once.
    if (first.length >= 5 && this.waiting < 5 + first.readUInt32BE(1)) return;
    let rest = Buffer.concat(this.chunks);
    while (rest.length >= 5 && rest.length >= 5 + rest.readUInt32BE(1)) {
      const end = 5 + rest.readUInt32BE(1);
      this.responses.push(decodeWatchResponse(rest.subarray(5, end)));
      rest = rest.subarray(end);
    }
    this.chunks = rest.length > 0 ? [rest] : [];
    this.waiting = rest.length;
  }
}

/** Formats a response as its watch ID, header revision, flags and events: `0@5 created`, or `0@6 PUT a=1@6 DELETE b@6`. */
export function words(response: WatchResponse): string {
  const { header, watchId, created, canceled, compactRevision, cancelReason, fragment, events } = response;
  const reported = [
    `${watchId}@${header.revision}`,
    ...(created ? ["created"] : []),
    ...(canceled ? ["canceled"] : []),
    ...(compactRevision === 0 ? [] : [`compacted ${compactRevision}`]),
    ...(cancelReason === "" ? [] : [`(${cancelReason})`]),
    ...(fragment ? ["fragment"] : []),
  ];
  for (const { type, kv, prevKv } of events) {
    const value = type === 0 ? `=${text(kv.value)}` : "";
    const was = prevKv === null ? "" : `[${text(prevKv.value)}@${prevKv.modRevision}]`;
    reported.push(`${type === 0 ? "PUT" : "DELETE"} ${text(kv.key)}${value}@${kv.modRevision}${was}`);
  }
  return reported.join(" ");
}
