/**
 * Decides what a failed call means: whether a write took effect, and whether another attempt may succeed.
 *
 * `not-executed` and `executed` need proof. A failure that no row of the table matches has the outcome `unknown`, so a new
 * server version or proxy can make the client less precise, but never wrong.
 */
import type { Outcome } from "@quorate/raft/runtime";
import * as ours from "../../protocol/status-texts.js";
import type { Denial, StoreErrorCode } from "../basics/errors.js";
import { isPermissionDenied, isTokenOutdated, LoginError, needsNewToken } from "./auth/rejections.js";
import { CallCode, type CallError, HttpError, RefusedCall } from "./channel.js";

export interface Verdict {
  readonly code: StoreErrorCode | Denial;
  /** Whether the request took effect, if it was a write. */
  readonly outcome: Outcome;
  /** The same request may succeed a moment later, or on another server. */
  readonly isTransient: boolean;
}

type Match = (error: CallError) => boolean;

const neverSent: Match = ({ reachedServer }) => !reachedServer;
const closedBeforeSending: Match = (error) => neverSent(error) && error.code === CallCode.CANCELLED;
/** No gRPC status arrived: a reset, a missing trailer, a timeout, or an HTTP error from a proxy. */
const noStatus: Match = (error) => !(error instanceof RefusedCall) && error.code !== CallCode.CANCELLED;

function http(...statuses: readonly number[]): Match {
  return (error) => error instanceof HttpError && statuses.includes(error.status);
}

function status(...codes: readonly number[]): Match {
  return (error) => error instanceof RefusedCall && codes.includes(error.code);
}

/** etcd's clients distinguish errors by their messages, so the messages are part of its API. */
function like(pattern: RegExp): Match {
  return (error) => error instanceof RefusedCall && pattern.test(error.message.replace(/^etcdserver: /, ""));
}

/** Quorate's own texts come only from protocol/status-texts.ts. */
function messageIs(text: string): Match {
  return (error) => error instanceof RefusedCall && error.message.replace(/^etcdserver: /, "") === text;
}

const isOverReceiveLimit: Match = (error) => error instanceof RefusedCall && ours.RECEIVE_LIMIT.test(error.message);
export const isSessionEnded = messageIs(ours.SESSION_ENDED);
export const isNoLeader = like(/^no leader$/);
export const isUnimplemented = status(CallCode.UNIMPLEMENTED);

/** Codes with which a server rejects a request as a whole. gRPC libraries never produce them for a request in flight. */
const REJECTED = [
  CallCode.INVALID_ARGUMENT,
  CallCode.NOT_FOUND,
  CallCode.FAILED_PRECONDITION,
  CallCode.OUT_OF_RANGE,
  CallCode.PERMISSION_DENIED,
  CallCode.UNIMPLEMENTED,
  CallCode.UNAUTHENTICATED,
];

/** The first matching row decides. */
const TABLE: readonly (readonly [Match, StoreErrorCode | Denial, Outcome, "transient" | "final"])[] = [
  [(error) => error instanceof LoginError && error.isTransient, "unauthenticated", "not-executed", "transient"],
  [(error) => error instanceof LoginError, "unauthenticated", "not-executed", "final"],
  [closedBeforeSending, "closed", "not-executed", "final"],
  [neverSent, "unavailable", "not-executed", "transient"],

  // Only 401 states that the request was not applied (RFC 9110, 15.5.2). A proxy may send any other status after forwarding the
  // request: nginx responds with 404 if the upstream fails and its error page is missing.
  [http(401), "refused", "not-executed", "final"],
  [http(403, 404), "refused", "unknown", "final"],
  [http(413), "tooLarge", "unknown", "final"],
  [noStatus, "unavailable", "unknown", "transient"],

  // The server rejected the request before it entered the log.
  [like(/^(no leader|raft proposal dropped)$/), "unavailable", "not-executed", "transient"],
  [messageIs(ours.MEMBER_STARTING_TEXT), "unavailable", "not-executed", "transient"],
  [like(/^rpc not supported for learner$/i), "unavailable", "not-executed", "transient"],
  [like(/^too many requests$/), "overloaded", "not-executed", "transient"],
  [isOverReceiveLimit, "overloaded", "not-executed", "transient"],
  [like(/^request is too large$|^grpc: received message .*larger than max/), "tooLarge", "not-executed", "final"],

  [isTokenOutdated, "unauthenticated", "not-executed", "transient"],
  [needsNewToken, "unauthenticated", "not-executed", "final"],
  [isPermissionDenied, "permissionDenied", "not-executed", "final"],

  [isSessionEnded, "unavailable", "not-executed", "transient"],
  // The lost result may have been a rejection or a failed comparison.
  [messageIs(ours.RESULT_NOT_KEPT), "tooLarge", "unknown", "final"],

  // The state machine rejected the request.
  [like(/^mvcc: required revision has been compacted$/), "compacted", "not-executed", "final"],
  [like(/^requested lease not found$/), "lost", "not-executed", "final"],
  [messageIs(ours.TOO_MANY_LEASES_TEXT), "refused", "not-executed", "final"],
  [status(...REJECTED), "refused", "not-executed", "final"],

  // etcd applies the write that crosses its quota, and then reports this error for it (quotaApplierV3).
  [like(/^mvcc: database space exceeded$/), "noSpace", "unknown", "final"],
  [messageIs(ours.RESPONSE_TOO_LARGE_TEXT), "tooLarge", "executed", "final"],
  [like(/trying to send message larger than max/), "tooLarge", "unknown", "final"],

  // The server timed out or is shutting down, or a gRPC proxy lost its connection to the server.
  [status(CallCode.UNAVAILABLE, CallCode.DEADLINE_EXCEEDED, CallCode.CANCELLED), "unavailable", "unknown", "transient"],
  [like(/^context (deadline exceeded|canceled)$|RST_STREAM|without sending trailers/), "unavailable", "unknown", "transient"],
];

export function verdictOf(error: CallError): Verdict {
  const [, code = "refused", outcome = "unknown", retry] = TABLE.find(([matches]) => matches(error)) ?? [];
  return { code, outcome, isTransient: retry === "transient" };
}
