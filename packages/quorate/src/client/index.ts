/** The client API. It is the same whether the cluster member is in this process or across a network. */

export type { Contender, LockOwner, LockStatus } from "../protocol/index.js";
export { type Clock, SYSTEM_CLOCK, type TimerOptions } from "./basics/clock.js";
export { bytes, type Codec, text } from "./basics/codec.js";
export {
  abortedBy,
  type Denial,
  describeValue,
  type ErrorDetail,
  fromRaftError,
  invalid,
  StoreError,
  type StoreErrorCode,
} from "./basics/errors.js";
export { msUntilFirstDeadline, setPauseChecks } from "./basics/expiry.js";
export { json } from "./basics/json.js";
export { createLog, createLogger, type Log, type Logger, type LogLevel, logOf } from "./basics/log.js";
export type { SchemaIssue, StandardSchema } from "./basics/standard-schema.js";
export { MAX_TIMER_MS, type RequestOptions } from "./calls/calls.js";
export { authAdvice } from "./calls/outcomes.js";
export type { CallTrace } from "./calls/tracing.js";
export { type ConnectOptions, connect } from "./connect.js";
export { listLocks } from "./coordination/inspect.js";
export type { Leadership, LeadOptions } from "./coordination/lead.js";
export type { Leader, ObserveOptions } from "./coordination/leader.js";
export type { Lock, LockOptions, TryLockOptions } from "./coordination/lock.js";
export type { OnceOptions } from "./coordination/once.js";
export type { UnlockOptions } from "./coordination/unlock.js";
export type { IncrementOptions } from "./data/counter.js";
export type { BadValue, BadValueOptions, Entry, LimitOptions, ListOptions, ReadOptions, ScanOptions } from "./data/entries.js";
export type { LifetimeOptions } from "./data/expiring-keys.js";
export type { Keys } from "./data/keys.js";
export type { Lease, LeaseOptions } from "./data/lease.js";
export type { LockKeyOptions } from "./data/lock-keys.js";
export type { Mirror, MirrorOptions } from "./data/mirror.js";
export type { Transaction } from "./data/transaction.js";
export type { Change, WatchOptions } from "./data/watch/changes.js";
export type { BackfillJobOptions } from "./jobs/backfill.js";
export type { JobRun } from "./jobs/job.js";
export type { JobMetricsOptions } from "./jobs/metrics.js";
export type { RunJobOptions } from "./jobs/request.js";
export type { ScheduledJob, ScheduleOptions } from "./jobs/schedule.js";
export type { JobAttempt, JobGap, JobStatus, JobsOptions } from "./jobs/status.js";
export { Store, type WriteOptions } from "./store.js";
export { normalizeAddress, parseAddress } from "./transport/address.js";
export { Login } from "./transport/auth/login.js";
export { withLogin } from "./transport/auth/login-channel.js";
export type { ConnectAuthOptions, Secret } from "./transport/auth/options.js";
export {
  CallCode,
  CallError,
  type CallOptions,
  type Channel,
  type ClientStream,
  RefusedCall,
  type StreamListener,
} from "./transport/channel.js";
export { withPortHint } from "./transport/http2/connection-errors.js";
export { Endpoint } from "./transport/http2/endpoint.js";
export { RemoteChannel } from "./transport/http2/remote-channel.js";
export { type ConnectTlsOptions, clientCredentials } from "./transport/tls.js";
export { verdictOf } from "./transport/verdicts.js";
