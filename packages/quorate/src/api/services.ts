/** Assembles the pipeline: the interceptors, in order, and all gRPC services. */
import { Authority } from "./auth/authority.js";
import { enforcePolicies } from "./auth/enforcement.js";
import { Passwords } from "./auth/passwords.js";
import { authRoutes } from "./auth/service.js";
import { type AuthSettings, DEFAULT_AUTH_SETTINGS } from "./auth/settings.js";
import type { Backend } from "./backend.js";
import { clusterRoutes } from "./cluster/routes.js";
import { MEMBER_STARTING } from "./errors.js";
import { healthRoutes } from "./health.js";
import { kvRoutes } from "./kv.js";
import { leaseRoutes } from "./leases/routes.js";
import { Contenders } from "./locks/contenders.js";
import { MemberSession } from "./locks/member-session.js";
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
  readonly auth?: AuthSettings;
  readonly threadLimit?: number;
  /** Additional interceptors. They see every request, before the built-in checks. */
  readonly interceptors: readonly Interceptor[];
  readonly warn: (message: string) => void;
}

export interface Services {
  readonly pipeline: Pipeline;
  readonly watches: WatchService;
  readonly authority: Authority;
  /** Has threads, which must be stopped. */
  readonly passwords: Passwords;
  readonly unsupported: UnsupportedApi;
  /** Throws while the member is starting. */
  readonly backendNow: () => Backend;
}

export function createServices(options: ServicesOptions): Services {
  const { backend, leader, electionTimeoutMs, watch, snapshotFormat, interceptors, warn } = options;
  const backendNow = (): Backend => {
    const current = backend();
    if (current === null) throw MEMBER_STARTING;
    return current;
  };
  const authority = new Authority(options.auth ?? DEFAULT_AUTH_SETTINGS);
  const passwords = new Passwords(authority.settings.bcryptCost, options.threadLimit);
  const pipeline = new Pipeline([
    logUnexpectedErrors(warn),
    mapNodeErrors,
    ...interceptors,
    requireLeader(leader),
    requireStarted(() => backend() !== null),
    enforcePolicies({ authority, backend, hasLeader: () => leader.hasLeader }),
  ]);
  const watches = new WatchService(backendNow, authority, watch);
  const unsupported = new UnsupportedApi(warn);
  const session = new MemberSession((settings) => backendNow().node.openSession(settings));
  const queues = { hub: watches.hub, session, contenders: new Contenders() };
  pipeline.register([
    ...kvRoutes(backendNow, pipeline.methods),
    ...watches.routes(),
    ...leaseRoutes(backendNow, Math.ceil((MIN_LEASE_TIMEOUTS * electionTimeoutMs) / 1000)),
    ...clusterRoutes(backendNow, warn),
    ...maintenanceRoutes(backendNow, snapshotFormat),
    ...lockRoutes(pipeline.methods, queues),
    ...electionRoutes(pipeline.methods, queues),
    ...sessionRoutes(backendNow, pipeline.methods),
    ...healthRoutes(backendNow),
    ...authRoutes(backendNow, authority, passwords),
    ...unsupported.routes(),
  ]);
  return { pipeline, watches, authority, passwords, unsupported, backendNow };
}
