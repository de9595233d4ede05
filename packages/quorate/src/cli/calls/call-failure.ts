/** Describes failed calls to a member, phrased to follow "host:port: ". */
import { RaftError } from "@quorate/raft/internal";
import { authAdvice, CallError, RefusedCall } from "../../client/index.js";
import { ProtobufError } from "../../protocol/index.js";
import { CommandFailure, HOW_TO_LOG_IN } from "../failure.js";
import { withCommands } from "../output/advice.js";

/** Rethrows any other error, which is a usage error or a bug. */
export function describeCallFailure(error: unknown): string {
  if (error instanceof RefusedCall)
    return `rejected the request: ${error.message} (gRPC code ${error.code})${authAdvice(error, HOW_TO_LOG_IN)}`;
  if (error instanceof CallError) return error.message;
  if (error instanceof RaftError && error.code !== "invalidArgument") return error.message;
  if (error instanceof ProtobufError) return `sent a malformed response: ${error.message}`;
  throw error;
}

/** The failure of a command that could not ask the member in `directory`. Rethrows like `describeCallFailure`. */
export function unreachable(error: unknown, directory: string | undefined, advice = ""): CommandFailure {
  return new CommandFailure(`${directory}: ${describeCallFailure(error)}${advice}`);
}

const MAY_HAVE_ARRIVED = ". The cluster may have received the request: repeat the command through any host";

/** The failure of a command whose call the member in `directory` has rejected or not answered. `advice` is for the latter case. */
export function failureOf(error: unknown, directory: string | undefined, advice = MAY_HAVE_ARRIVED): unknown {
  if (error instanceof RaftError) return new CommandFailure(withCommands(error.message, directory));
  return error instanceof CallError ? unreachable(error, directory, advice) : error;
}
