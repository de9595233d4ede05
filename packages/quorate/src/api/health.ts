/** grpc.health.v1.Health. The member is SERVING while its node runs and, except under `quorate etcd`, knows a leader. */
import {
  Health,
  HealthCheckRequestSchema,
  HealthCheckResponseSchema,
  HealthCheckResponse_ServingStatus as ServingStatus,
} from "../protocol/gen/health_pb.js";
import { encode } from "../protocol/rpc.js";
import type { StreamCall, StreamListener } from "../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../transport/grpc/status.js";
import type { Backend } from "./backend.js";
import { decodeRequest } from "./pipeline/decode-request.js";
import type { RpcEndpoint } from "./pipeline/pipeline.js";
import { implement, singleRequest } from "./pipeline/service.js";

/** The name of the server as a whole. Individual services have no status. */
const SERVER = "";
/** The status is polled, because there is no node to subscribe to while the member starts. */
const POLL_INTERVAL_MS = 100;

export function healthRoutes(backendNow: () => Backend): RpcEndpoint[] {
  const statusNow = (): ServingStatus => (isServing(backendNow) ? ServingStatus.SERVING : ServingStatus.NOT_SERVING);
  const watchers = new HealthWatchers(statusNow);
  return implement(Health, {
    check({ service }) {
      if (service !== SERVER) throw new GrpcError(GrpcCode.NOT_FOUND, "unknown service");
      return { status: statusNow() };
    },
    watch: { kind: "stream", open: (call) => watchers.open(call) },
  }).map((endpoint) => ({ ...endpoint, servesWhileStarting: true }));
}

function isServing(backendNow: () => Backend): boolean {
  try {
    const backend = backendNow();
    const { state, leader } = backend.status();
    return state === "running" && (leader !== null || !backend.behavior.healthNeedsLeader);
  } catch {
    return false;
  }
}

/** Sends each watcher the current status, and then every change. One timer serves all of them. */
class HealthWatchers {
  readonly #statusNow: () => ServingStatus;
  readonly #calls = new Set<StreamCall>();
  #status: ServingStatus = ServingStatus.UNKNOWN;
  #timer: NodeJS.Timeout | undefined;

  constructor(statusNow: () => ServingStatus) {
    this.#statusNow = statusNow;
  }

  open(call: StreamCall): StreamListener {
    return singleRequest(call, {
      message: (request) => {
        // Unlike Check, Watch does not fail for an unknown service.
        if (decodeRequest(HealthCheckRequestSchema, request).service === SERVER) this.#add(call);
        else send(call, ServingStatus.SERVICE_UNKNOWN);
      },
      drained() {},
      ended: () => {
        this.#calls.delete(call);
        if (this.#calls.size === 0) clearInterval(this.#timer);
      },
    });
  }

  #add(call: StreamCall): void {
    this.#poll();
    if (this.#calls.size === 0) this.#timer = setInterval(() => this.#poll(), POLL_INTERVAL_MS).unref();
    this.#calls.add(call);
    send(call, this.#status);
  }

  #poll(): void {
    const status = this.#statusNow();
    if (status === this.#status) return;
    this.#status = status;
    for (const call of this.#calls) send(call, status);
  }
}

function send(call: StreamCall, status: ServingStatus): void {
  call.send(encode(HealthCheckResponseSchema, { status }));
}
