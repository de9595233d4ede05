/** HTTP/2 for servers, on any socket. The layer above handles the requests. */
export { Connection, type ConnectionOptions } from "./http2/connection.js";
export { ErrorCode } from "./http2/frames.js";
export { type HeaderToSend, PreparedHeaders } from "./http2/hpack/encoder.js";
export type { RequestHeaders } from "./http2/request.js";
export type { RequestListener } from "./http2/request-listener.js";
export type { Stream, StreamListener } from "./http2/stream.js";
