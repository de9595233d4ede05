/** Describes failed calls to a member, phrased to follow "host:port: ". */
import { RaftError } from "@quorate/raft/runtime";
import { authAdvice, CallError, RefusedCall } from "../../client/index.js";
import { ProtobufError } from "../../protocol/index.js";
import { HOW_TO_LOG_IN } from "../failure.js";

/** Rethrows any other error, which is a usage error or a bug. */
export function describeCallFailure(error: unknown): string {
  if (error instanceof RefusedCall)
    return `rejected the request: ${error.message} (gRPC code ${error.code})${authAdvice(error, HOW_TO_LOG_IN)}`;
  if (error instanceof CallError) return error.message;
  if (error instanceof RaftError && error.code !== "invalidArgument") return error.message;
  if (error instanceof ProtobufError) return `sent a malformed response: ${error.message}`;
  throw error;
}
