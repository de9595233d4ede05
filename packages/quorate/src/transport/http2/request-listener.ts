import type { RequestHeaders } from "./request.js";
import type { Stream } from "./stream.js";

/**
 * Receives the requests of a connection. `Head` is what the listener parses from a request's headers. That value is cached, and
 * reused for requests with identical headers.
 */
export interface RequestListener<Head> {
  head(headers: RequestHeaders): Head;
  /** Must either respond immediately or set the stream's listener. */
  request(stream: Stream, head: Head): void;
  /** The connection and all its streams are over. */
  closed(): void;
}
