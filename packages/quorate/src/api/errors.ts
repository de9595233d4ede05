/** The statuses that etcd's clients know, and the translation of the node's and the store's errors to them. */
import { RaftError } from "@quorate/raft/runtime";
import type { StoreFault } from "../protocol/index.js";
import { MEMBER_STARTING_TEXT, RESULT_NOT_KEPT, SESSION_ENDED } from "../protocol/status-texts.js";
import { GrpcCode, GrpcError } from "../transport/grpc/status.js";

export const MEMBER_STARTING = new GrpcError(GrpcCode.UNAVAILABLE, `etcdserver: ${MEMBER_STARTING_TEXT}`);
export const NO_LEADER = new GrpcError(GrpcCode.UNAVAILABLE, "etcdserver: no leader");
export const SERVER_STOPPED = new GrpcError(GrpcCode.UNAVAILABLE, "etcdserver: server stopped");
export const TOO_MANY_REQUESTS = new GrpcError(GrpcCode.RESOURCE_EXHAUSTED, "etcdserver: too many requests");

const FAULT_CODES: Readonly<Record<StoreFault["code"], number>> = {
  InvalidArgument: GrpcCode.INVALID_ARGUMENT,
  OutOfRange: GrpcCode.OUT_OF_RANGE,
  NotFound: GrpcCode.NOT_FOUND,
  FailedPrecondition: GrpcCode.FAILED_PRECONDITION,
  ResourceExhausted: GrpcCode.RESOURCE_EXHAUSTED,
  PermissionDenied: GrpcCode.PERMISSION_DENIED,
  Unauthenticated: GrpcCode.UNAUTHENTICATED,
  Internal: GrpcCode.INTERNAL,
};

export function faultError({ code, message }: StoreFault): GrpcError {
  return new GrpcError(FAULT_CODES[code], message);
}

/**
 * Translates a RaftError to a status, and returns other errors unchanged. The status implies that a write did not happen only if
 * that is certain. An unknown outcome becomes one of etcd's timeout messages, which its clients interpret as "may have happened".
 */
export function nodeError(error: unknown): unknown {
  if (!(error instanceof RaftError)) return error;
  switch (error.code) {
    case "overloaded":
      return TOO_MANY_REQUESTS;
    case "tooLarge":
      return new GrpcError(GrpcCode.INVALID_ARGUMENT, "etcdserver: request is too large");
    case "notLeader":
      return NO_LEADER;
    case "leadershipLost":
      return new GrpcError(GrpcCode.UNAVAILABLE, "etcdserver: request timed out, possibly due to previous leader failure");
    case "sessionExpired":
      return new GrpcError(GrpcCode.ABORTED, SESSION_ENDED);
    case "resultUnavailable":
      if (error.outcome === "executed") return new GrpcError(GrpcCode.RESOURCE_EXHAUSTED, RESULT_NOT_KEPT);
      return new GrpcError(GrpcCode.UNAVAILABLE, "etcdserver: request timed out, possibly due to connection lost");
    case "notVoter":
    case "noTarget":
      return new GrpcError(GrpcCode.FAILED_PRECONDITION, "etcdserver: bad leader transferee");
    case "transferFailed":
      return new GrpcError(GrpcCode.UNAVAILABLE, "etcdserver: request timed out, leader transfer took too long");
    case "timeout":
      if (error.reason === "shed" && error.outcome === "not-executed") return TOO_MANY_REQUESTS;
      return new GrpcError(
        GrpcCode.UNAVAILABLE,
        error.outcome === "not-executed" ? "etcdserver: no leader" : "etcdserver: request timed out",
      );
    case "aborted":
      return new GrpcError(GrpcCode.CANCELLED, "context canceled");
    // etcd returns the same error for removed and unknown members.
    case "formerMember":
    case "unknownMember":
      return new GrpcError(GrpcCode.NOT_FOUND, "etcdserver: member not found");
    case "alreadyMember":
      return new GrpcError(GrpcCode.FAILED_PRECONDITION, "etcdserver: member ID already exist");
    case "addressTaken":
      return new GrpcError(GrpcCode.FAILED_PRECONDITION, "etcdserver: Peer URLs already exists");
    case "noVoterLeft":
      return new GrpcError(GrpcCode.FAILED_PRECONDITION, "etcdserver: re-configuration failed due to not enough started members");
    case "nothingToDo":
      return new GrpcError(GrpcCode.FAILED_PRECONDITION, "etcdserver: can only promote a learner member");
    case "termNotCommitted":
    case "transferring":
    case "votersNotReady":
      return new GrpcError(GrpcCode.UNAVAILABLE, "etcdserver: unhealthy cluster");
    case "changePending":
    case "configurationMoved":
    case "memberTwice":
    case "tooManyMembers":
    case "changeCancelled":
      return new GrpcError(GrpcCode.FAILED_PRECONDITION, `etcdserver: ${error.message}`);
    case "removed":
      return new GrpcError(GrpcCode.UNAVAILABLE, "etcdserver: the member has been permanently removed from the cluster");
    case "closed":
    case "failed":
      return SERVER_STOPPED;
    case "outdated":
    case "invalidArgument":
    case "dataDirectory":
    case "address":
      return new GrpcError(GrpcCode.INTERNAL, `etcdserver: ${error.message}`);
  }
}

/** Like `nodeError`, but tells the client what an unknown error was, such as a disk error during a backup. */
export function describedError(error: unknown): GrpcError {
  const known = nodeError(error);
  return known instanceof GrpcError ? known : new GrpcError(GrpcCode.INTERNAL, `etcdserver: ${String(error)}`);
}
