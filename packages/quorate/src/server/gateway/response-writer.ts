/** Writes the responses of one call as JSON, as fast as the client reads them. */

import type { ServerResponse } from "node:http";
import { setImmediate } from "node:timers";
import type { DescMethod } from "@bufbuild/protobuf";
import { bytesOf, type Reply } from "../../transport/grpc/frame.js";
import type { GrpcError } from "../../transport/grpc/status.js";
import { httpStatusOf } from "../../transport/http/route.js";
import { errorBody, streamErrorBody } from "./errors.js";
import { JsonText } from "./to-json.js";

const UNARY_CHUNK_LENGTH = 128 * 1024;
/** Some clients expect each HTTP chunk of a stream to be one whole message, so only very large messages are split. */
const STREAM_CHUNK_LENGTH = 1024 * 1024;

export interface WriterEvents {
  /** Everything has been handed to the socket, after `send` returned false. */
  drained(): void;
  /** A response could not be converted, which is a bug. */
  broken(error: unknown): void;
}

export class ResponseWriter {
  /** The size of the messages that have not been written completely. */
  waitingBytes = 0;
  readonly #response: ServerResponse;
  readonly #method: DescMethod;
  readonly #events: WriterEvents;
  readonly #queue: { readonly text: JsonText; readonly bytes: number }[] = [];
  #isBlocked = false;
  /** What to write after the queue. Null until `end` is called. */
  #ending: string | null = null;

  constructor(response: ServerResponse, method: DescMethod, events: WriterEvents) {
    this.#response = response;
    this.#method = method;
    this.#events = events;
    response.setHeader("content-type", "application/json");
    response.setHeader("x-content-type-options", "nosniff");
    // A socket can drain without I/O in between, so a fast client could otherwise monopolize the event loop.
    response.on("drain", () => setImmediate(() => this.#continue()));
  }

  get isStream(): boolean {
    return this.#method.methodKind !== "unary";
  }

  /** Returns false if the caller should wait for `drained`. A unary response is held back until `end`. */
  send(message: Reply): boolean {
    const { output } = this.#method;
    const text = this.isStream ? new JsonText(output, message, '{"result":', "}\n") : new JsonText(output, message);
    const bytes = bytesOf(message);
    this.#queue.push({ text, bytes });
    this.waitingBytes += bytes;
    if (this.isStream) this.#flush();
    return !this.#isBlocked;
  }

  end(error: GrpcError | null): void {
    this.#ending = "";
    if (error !== null) {
      if (!this.#response.headersSent) this.#response.statusCode = httpStatusOf(error);
      if (!this.isStream) this.discard();
      this.#ending = this.isStream ? `${JSON.stringify(streamErrorBody(error))}\n` : JSON.stringify(errorBody(error));
    }
    this.#flush();
  }

  discard(): void {
    this.#queue.length = 0;
    this.waitingBytes = 0;
  }

  #continue(): void {
    if (!this.#isBlocked) return;
    this.#isBlocked = false;
    this.#flush();
    if (!this.#isBlocked) this.#events.drained();
  }

  #flush(): void {
    const response = this.#response;
    try {
      for (let next = this.#queue[0]; next !== undefined && !this.#isBlocked; next = this.#queue[0]) {
        const chunk = next.text.take(this.isStream ? STREAM_CHUNK_LENGTH : UNARY_CHUNK_LENGTH);
        if (next.text.isComplete) {
          this.#queue.shift();
          this.waitingBytes -= next.bytes;
        }
        // A unary response that fits into one chunk gets a Content-Length this way.
        if (next.text.isComplete && !this.isStream) response.end(chunk);
        else this.#isBlocked = !response.write(chunk);
      }
    } catch (error) {
      this.#events.broken(error);
      return;
    }
    if (this.#queue.length === 0 && this.#ending !== null && !response.writableEnded) response.end(this.#ending);
  }
}
