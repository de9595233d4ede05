/** The faults that a plan can contain, and the catalog of their variants. */
import type { ErrorCode } from "../../src/transport/http2/frames.js";

export type Direction = "request" | "response";

/** The point in a call at which the proxy takes over its stream. Only `unforwarded` keeps the request from the server. */
export type Stage = "unforwarded" | "before-headers" | "after-headers" | "mid-message" | "after-message";

/** Ends the TCP connection with RST (`reset`) or FIN (`close`), before or in the middle of a frame. */
export interface Disconnect {
  readonly kind: "disconnect";
  readonly how: "reset" | "close";
  readonly direction: Direction;
  readonly where: "frame-boundary" | "mid-frame" | "handshake";
}

export interface ResetStream {
  readonly kind: "rst-stream";
  readonly code: keyof typeof ErrorCode;
  readonly stage: Stage;
}

/** Ends the response with END_STREAM but no `grpc-status`. */
export interface MissingTrailers {
  readonly kind: "missing-trailers";
  readonly stage: Stage;
}

export interface HttpError {
  readonly kind: "http-error";
  readonly status: number;
  readonly body: "with-body" | "without-body";
  readonly stage: "unforwarded" | "before-headers";
}

/** The last stream ID is always truthful: the server never sees a later stream. */
export interface GoAway {
  readonly kind: "goaway";
  readonly how: "graceful" | "two-phase" | "abrupt" | "silent";
}

/**
 * Stops reading and writing on one address. Afterwards, the affected connections deliver what was delayed, are reset, or stay
 * silent forever. `bulk` outlasts the client's ping timeout while megabytes of writes fill its socket buffer.
 */
export interface Freeze {
  readonly kind: "freeze";
  readonly load: "light" | "bulk";
  readonly ending: "deliver" | "reset" | "never";
}

export interface Restart {
  readonly kind: "restart";
  readonly signal: "SIGKILL" | "SIGTERM";
}

export type StreamFault = ResetStream | MissingTrailers | HttpError;
/** A fault that is armed at its scheduled time and fires on a matching frame. */
export type FrameFault = Disconnect | GoAway | StreamFault;
export type Fault = FrameFault | Freeze | Restart;

const STAGES: readonly Stage[] = ["unforwarded", "before-headers", "after-headers", "mid-message", "after-message"];
const BODIES = ["with-body", "without-body"] as const;

/** These statuses tell the client that the request was rejected, so a truthful proxy never sends them after forwarding. */
export const REJECTIONS: readonly number[] = [401, 403, 404];

export const DISCONNECTS = (["reset", "close"] as const).flatMap((how) =>
  (["request", "response"] as const).flatMap((direction) =>
    (["frame-boundary", "mid-frame", "handshake"] as const).map(
      (where): Disconnect => ({ kind: "disconnect", how, direction, where }),
    ),
  ),
);

export const STREAM_RESETS: readonly ResetStream[] = [
  ...(["NO_ERROR", "PROTOCOL_ERROR", "INTERNAL_ERROR", "CANCEL", "ENHANCE_YOUR_CALM"] as const).flatMap((code) =>
    STAGES.map((stage): ResetStream => ({ kind: "rst-stream", code, stage })),
  ),
  // REFUSED_STREAM guarantees that the request was not processed (RFC 9113, section 8.7).
  { kind: "rst-stream", code: "REFUSED_STREAM", stage: "unforwarded" },
];

export const MISSING_TRAILERS = STAGES.map((stage): MissingTrailers => ({ kind: "missing-trailers", stage }));

export const HTTP_ERRORS = BODIES.flatMap((body): HttpError[] => [
  ...[429, 500, 502, 503, 504].flatMap((status) =>
    (["unforwarded", "before-headers"] as const).map((stage): HttpError => ({ kind: "http-error", status, body, stage })),
  ),
  ...REJECTIONS.map((status): HttpError => ({ kind: "http-error", status, body, stage: "unforwarded" })),
]);

export const GOAWAYS = (["graceful", "two-phase", "abrupt"] as const).map((how): GoAway => ({ kind: "goaway", how }));
export const SILENT_GOAWAY: GoAway = { kind: "goaway", how: "silent" };

const freezes = (load: Freeze["load"]): Freeze[] =>
  (["deliver", "reset", "never"] as const).map((ending) => ({ kind: "freeze", load, ending }));
export const LIGHT_FREEZES = freezes("light");
export const BULK_FREEZES = freezes("bulk");

export const RESTARTS = (["SIGKILL", "SIGTERM"] as const).map((signal): Restart => ({ kind: "restart", signal }));

export const ALL_FAULTS: readonly Fault[] = [
  ...DISCONNECTS,
  ...STREAM_RESETS,
  ...MISSING_TRAILERS,
  ...HTTP_ERRORS,
  ...GOAWAYS,
  SILENT_GOAWAY,
  ...LIGHT_FREEZES,
  ...BULK_FREEZES,
  ...RESTARTS,
];

/** For example, "rst-stream NO_ERROR after-headers". */
export function nameOf(fault: Fault): string {
  return Object.values(fault).join(" ");
}
