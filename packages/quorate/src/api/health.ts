/** grpc.health.v1.Health. The member is SERVING while its node runs and knows a leader. */
import { Health, HealthCheckResponse_ServingStatus as ServingStatus } from "../protocol/gen/health_pb.js";
import { GrpcCode, GrpcError } from "../transport/grpc/status.js";
import type { Backend } from "./backend.js";
import type { RpcEndpoint } from "./pipeline/pipeline.js";
import { implement } from "./pipeline/service.js";

export function healthRoutes(backendNow: () => Backend): RpcEndpoint[] {
  return implement(Health, {
    check({ service }) {
      // The empty name stands for the server as a whole. Individual services have no status.
      if (service !== "") throw new GrpcError(GrpcCode.NOT_FOUND, "unknown service");
      return { status: isServing(backendNow) ? ServingStatus.SERVING : ServingStatus.NOT_SERVING };
    },
    watch: null,
  }).map((endpoint) => ({ ...endpoint, servesWhileStarting: true }));
}

function isServing(backendNow: () => Backend): boolean {
  try {
    const { state, leader } = backendNow().status();
    return state === "running" && leader !== null;
  } catch {
    return false;
  }
}
