/** Response headers and trailers. The common ones are encoded once. */
import { type HeaderToSend, PreparedHeaders } from "../index.js";
import { encodeGrpcMessage, type GrpcError } from "./status.js";

const STATUS_200: HeaderToSend = { name: ":status", value: "200" };
const CONTENT_TYPE: HeaderToSend = { name: "content-type", value: "application/grpc", isCommon: true };

export const RESPONSE_HEADERS = new PreparedHeaders([STATUS_200, CONTENT_TYPE]);
/** Tells Quorate's own client that writes sent to this member need not be forwarded. */
export const LEADER_HEADERS = new PreparedHeaders([
  STATUS_200,
  CONTENT_TYPE,
  { name: "quorate-leader", value: "1", isCommon: true },
]);
export const OK_TRAILERS = new PreparedHeaders([{ name: "grpc-status", value: "0", isCommon: true }]);

/** A request that is not gRPC gets a plain HTTP status, because its client cannot read trailers. */
export const WRONG_METHOD = new PreparedHeaders([
  { name: ":status", value: "405" },
  { name: "allow", value: "POST" },
]);
export const WRONG_CONTENT_TYPE = new PreparedHeaders([{ name: ":status", value: "415" }]);

/** The end of a call that has already sent headers. */
export function errorTrailers(error: GrpcError): PreparedHeaders {
  return new PreparedHeaders(statusOf(error));
}

/** The end of a call that has sent nothing ("Trailers-Only"). */
export function errorHeaders(error: GrpcError, more: readonly HeaderToSend[] = []): PreparedHeaders {
  return new PreparedHeaders([STATUS_200, CONTENT_TYPE, ...more, ...statusOf(error)]);
}

/** Encoding may make the text nine times as long, and it must fit into one frame of headers. */
const MAX_MESSAGE_LENGTH = 1500;

function statusOf({ code, message }: GrpcError): HeaderToSend[] {
  return [
    { name: "grpc-status", value: String(code) },
    { name: "grpc-message", value: encodeGrpcMessage(message.slice(0, MAX_MESSAGE_LENGTH)) },
  ];
}
