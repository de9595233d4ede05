/**
 * The status of a gRPC call: a code and a text, and how HTTP/2 headers carry them.
 *
 * Source: the gRPC documents "Status codes" and "gRPC over HTTP2" (Responses; Percent-encoded status message).
 */

export const GrpcCode = {
  OK: 0,
  CANCELLED: 1,
  UNKNOWN: 2,
  INVALID_ARGUMENT: 3,
  DEADLINE_EXCEEDED: 4,
  NOT_FOUND: 5,
  ALREADY_EXISTS: 6,
  PERMISSION_DENIED: 7,
  RESOURCE_EXHAUSTED: 8,
  FAILED_PRECONDITION: 9,
  ABORTED: 10,
  OUT_OF_RANGE: 11,
  UNIMPLEMENTED: 12,
  INTERNAL: 13,
  UNAVAILABLE: 14,
  DATA_LOSS: 15,
  UNAUTHENTICATED: 16,
} as const;

export type GrpcCode = (typeof GrpcCode)[keyof typeof GrpcCode];

/** A call that ends with an error. The message is part of the API, because clients compare it. */
export class GrpcError extends Error {
  override readonly name = "GrpcError";
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

/** The status to send for an error. The details of an unexpected error are for the server's log, not for clients. */
export function statusFor(error: unknown): GrpcError {
  return error instanceof GrpcError ? error : new GrpcError(GrpcCode.INTERNAL, "internal error of the server");
}

/**
 * Encodes a status text for `grpc-message`: UTF-8, with `%` and every byte that is not printable ASCII as `%XX`. Nearly all texts
 * are returned unchanged.
 */
export function encodeGrpcMessage(message: string): string {
  return message.replaceAll(/%|[^\x20-\x7e]+/g, (text) => Array.from(Buffer.from(text), (byte) => `%${hex(byte)}`).join(""));
}

function hex(byte: number): string {
  return byte.toString(16).toUpperCase().padStart(2, "0");
}

const TIMEOUT_UNITS_MS: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1000,
  m: 1,
  u: 0.001,
  n: 0.000_001,
};

/** Converts `grpc-timeout` (at most eight digits and a unit) to milliseconds, rounded up. Null: invalid. */
export function parseGrpcTimeout(value: string): number | null {
  const unit = TIMEOUT_UNITS_MS[value.slice(-1)];
  const digits = value.slice(0, -1);
  if (unit === undefined || digits.length > 8 || !/^[0-9]+$/.test(digits)) {
    return null;
  }
  return Math.ceil(Number(digits) * unit);
}
