/** The checks and error handling that apply to all services. */
import { inspect } from "node:util";
import { WarningLimiter } from "@quorate/raft/internal/node";
import { type CallContext, metadataValue } from "../../transport/context.js";
import type { StreamCall, StreamHandler } from "../../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import { MEMBER_STARTING, NO_LEADER, nodeError } from "../errors.js";
import { type Endpoint, type Interceptor, withCheck, withErrorMapper } from "./pipeline.js";

/**
 * Logs errors that have no status, which are bugs. The client is only told "internal error", so the log has the path and the
 * stack. Clients can repeat a call at any rate, so the same error of the same endpoint is logged at most once a minute.
 */
export function logUnexpectedErrors(warn: (message: string) => void): Interceptor {
  const limiter = new WarningLimiter();
  return (endpoint) =>
    withErrorMapper(endpoint, (error, { path, parent }) => {
      // The error of an inner call is logged when it fails the outer request.
      if (error instanceof GrpcError || parent !== undefined) return error;
      const trace = error instanceof Error ? (error.stack ?? String(error)) : `${inspect(error)} was thrown`;
      if (limiter.allow(`${path} ${trace}`)) warn(`${path} failed because of an error in the server: ${trace}`);
      return error;
    });
}

/** Translates errors of the Raft node to etcd's statuses, so that handlers need not catch them. */
export const mapNodeErrors: Interceptor = (endpoint) => withErrorMapper(endpoint, nodeError);

const STARTING_OVER_HTTP = new GrpcError(GrpcCode.UNAVAILABLE, "the node is starting: try again in a moment");

/** Rejects requests until the member has opened its node. */
export function requireStarted(hasStarted: () => boolean): Interceptor {
  return (endpoint) => {
    if (endpoint.servesWhileStarting === true) return endpoint;
    const error = endpoint.kind === "http" ? STARTING_OVER_HTTP : MEMBER_STARTING;
    return withCheck(endpoint, () => {
      if (!hasStarted()) throw error;
    });
  };
}

export interface LeaderState {
  readonly hasLeader: boolean;
  /** Calls `listener` whenever the member has been without a leader for too long. */
  onLost(listener: () => void): void;
}

/**
 * Implements etcd's `hasleader: true` metadata (WithRequireLeader in its Go client). Such calls are rejected while the member has
 * no leader, and such streams fail once the leader has been lost for a while, so that the client tries another member.
 */
export function requireLeader(leader: LeaderState): Interceptor {
  const streams = new Set<StreamCall>();
  leader.onLost(() => {
    for (const stream of streams) stream.fail(NO_LEADER);
  });
  const check = (context: CallContext): void => {
    // In this order, because a call's metadata is only parsed when it is first read.
    if (!leader.hasLeader && requiresLeader(context)) throw NO_LEADER;
  };
  const tracked =
    (open: StreamHandler): StreamHandler =>
    (call) => {
      const listener = open(call);
      if (!requiresLeader(call.context)) return listener;
      streams.add(call);
      return {
        message: (request) => listener.message(request),
        halfClosed: () => listener.halfClosed(),
        drained: () => listener.drained(),
        ended() {
          streams.delete(call);
          listener.ended();
        },
      };
    };
  return (endpoint) => {
    const inner: Endpoint = endpoint;
    if (inner.kind === "http") return endpoint;
    return withCheck(inner.kind === "stream" ? { ...endpoint, open: tracked(inner.open) } : endpoint, check);
  };
}

/** Inner calls are exempt: otherwise any election would end the outer stream at once, without the grace period. */
function requiresLeader({ metadata, parent }: CallContext): boolean {
  return parent === undefined && metadataValue(metadata, "hasleader") === "true";
}
