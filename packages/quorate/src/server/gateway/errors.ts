/**
 * The gateway's error responses. They have the fields of both etcd 3.4 (`error`, `grpc_code`, `http_code`) and later versions,
 * because clients read one or the other.
 */

import type { GrpcError } from "../../transport/grpc/status.js";
import { STATUS_CODES } from "../../transport/http/node-http.js";
import { type HttpResponse, httpStatusOf, jsonResponse } from "../../transport/http/route.js";

export function errorResponse(error: GrpcError): HttpResponse {
  return jsonResponse(httpStatusOf(error), errorBody(error));
}

export function errorBody({ code, message }: GrpcError): object {
  return { error: message, code, message };
}

/** The last line of a stream that failed. */
export function streamErrorBody(error: GrpcError): object {
  const { code, message } = error;
  const status = httpStatusOf(error);
  return { error: { code, message, grpc_code: code, http_code: status, http_status: STATUS_CODES[status] } };
}
