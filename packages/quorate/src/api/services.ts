/** Assembles the pipeline: the interceptors, in order, and all gRPC services. */
import type { Backend } from "./backend.js";
import { clusterRoutes } from "./cluster/routes.js";
import { MEMBER_STARTING } from "./errors.js";
import { healthRoutes } from "./health.js";
import { kvRoutes } from "./kv.js";
import { leaseRoutes } from "./leases/routes.js";
import { electionRoutes, lockRoutes } from "./locks/routes.js";
import { maintenanceRoutes } from "./maintenance/routes.js";
import type { SnapshotFormat } from "./maintenance/snapshot.js";
import { type LeaderState, logUnexpectedErrors, mapNodeErrors, requireLeader, requireStarted } from "./pipeline/interceptors.js";
import { type Interceptor, Pipeline } from "./pipeline/pipeline.js";
import { sessionRoutes } from "./sessions.js";
import { UnsupportedApi } from "./unsupported.js";
import { type WatchOptions, WatchService } from "./watch/watch-service.js";

/** In election timeouts, as in etcd. A shorter lease would not survive a leader change. */
const MIN_LEASE_TIMEOUTS = 1.5;

export interface ServicesOptions {
  /** Returns null until the member has opened its node. */
  readonly backend: () => Backend | null;
  readonly leader: LeaderState;
  readonly electionTimeoutMs: number;
  readonly watch: WatchOptions;
  readonly snapshotFormat?: SnapshotFormat | undefined;
  /** Additional interceptors. They see every request, before the built-in checks. */
  readonly interceptors: readonly Interceptor[];
  readonly warn: (message: string) => void;
}

export interface Services {
  readonly pipeline: Pipeline;
  readonly watches: WatchService;
  readonly unsupported: UnsupportedApi;
  /** Throws while the member is starting. */
  readonly backendNow: () => Backend;
}

export function createServices({
  backend,
  leader,
  electionTimeoutMs,
  watch,
  snapshotFormat,
  interceptors,
  warn,
}: ServicesOptions): Services {
  const backendNow = (): Backend => {
    const current = backend();
    if (current === null) throw MEMBER_STARTING;
    return current;
  };
  const pipeline = new Pipeline([
    logUnexpectedErrors(warn),
    mapNodeErrors,
    ...interceptors,
    requireLeader(leader),
    requireStarted(() => backend() !== null),
  ]);
  const watches = new WatchService(backendNow, watch);
  const unsupported = new UnsupportedApi(warn);
  pipeline.register([
    ...kvRoutes(backendNow, pipeline.methods),
    ...watches.routes(),
    ...leaseRoutes(backendNow, Math.ceil((MIN_LEASE_TIMEOUTS * electionTimeoutMs) / 1000)),
    ...clusterRoutes(backendNow, warn),
    ...maintenanceRoutes(backendNow, snapshotFormat),
    ...lockRoutes(pipeline.methods, watches.hub),
    ...electionRoutes(pipeline.methods, watches.hub),
    ...sessionRoutes(backendNow, pipeline.methods),
    ...healthRoutes(backendNow),
    ...unsupported.routes(),
  ]);
  return { pipeline, watches, unsupported, backendNow };
}
