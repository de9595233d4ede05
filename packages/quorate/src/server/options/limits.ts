/** Derives the limits of the services and of gRPC from the server's options. */
import { type Behavior, DEFAULT_BEHAVIOR, StrictCheck } from "../../api/index.js";
import { DEFAULT_GRPC_LIMITS, type GrpcLimits } from "../../transport/grpc/server.js";
import type { MemoryPlan } from "../memory/plan.js";
import { MAX_REQUEST_BYTES, type ServerOptions } from "./table.js";

/** Requests must fit into the memory that is set aside for pending proposals. */
export function largestRequestBytes(memory: MemoryPlan): number {
  return Math.min(MAX_REQUEST_BYTES, Math.floor(memory.maxPendingBytes / 2));
}

export function behaviorOf(options: ServerOptions, forcesChanges: boolean): Behavior {
  return {
    maxRequestBytes: options.maxRequestBytes ?? DEFAULT_BEHAVIOR.maxRequestBytes,
    maxTxnOps: options.maxTxnOps ?? DEFAULT_BEHAVIOR.maxTxnOps,
    strictCheck: options.strictReconfiguration === true ? new StrictCheck() : null,
    healthNeedsLeader: options.healthNeedsLeader ?? DEFAULT_BEHAVIOR.healthNeedsLeader,
    forcesChanges,
  };
}

/** The size of a gRPC message or a log entry that holds the largest request, or null if the default is enough. */
export function maxMessageBytesOf({ maxRequestBytes = 0 }: Partial<ServerOptions>): number | null {
  const excess = maxRequestBytes - DEFAULT_BEHAVIOR.maxRequestBytes;
  return excess > 0 ? DEFAULT_GRPC_LIMITS.maxReceiveBytes + excess : null;
}

export function grpcLimitsOf(
  options: Partial<ServerOptions>,
  { maxUnfinishedBytes, maxUnreadBytes }: MemoryPlan,
): Partial<GrpcLimits> {
  const { maxConcurrentStreams } = options;
  const maxReceiveBytes = maxMessageBytesOf(options);
  return {
    maxUnfinishedBytes,
    maxUnreadBytes,
    ...(maxConcurrentStreams !== undefined && { maxConcurrentStreams }),
    // A watch event holds a value and its predecessor.
    ...(maxReceiveBytes !== null && {
      maxReceiveBytes,
      maxStreamBufferBytes: DEFAULT_GRPC_LIMITS.maxStreamBufferBytes + 2 * maxReceiveBytes,
    }),
  };
}
