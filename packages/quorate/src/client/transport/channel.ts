/** The transport interface of the client. The code above it works the same for remote and in-process clusters. */
import type { Clock } from "../basics/clock.js";

/** The gRPC status codes that a client distinguishes. */
export const CallCode = {
  CANCELLED: 1,
  UNKNOWN: 2,
  INVALID_ARGUMENT: 3,
  DEADLINE_EXCEEDED: 4,
  NOT_FOUND: 5,
  PERMISSION_DENIED: 7,
  RESOURCE_EXHAUSTED: 8,
  FAILED_PRECONDITION: 9,
  OUT_OF_RANGE: 11,
  UNIMPLEMENTED: 12,
  INTERNAL: 13,
  UNAVAILABLE: 14,
  UNAUTHENTICATED: 16,
} as const;

/** A failed call. */
export class CallError extends Error {
  override readonly name = "CallError";
  readonly code: number;
  /** False only if the call certainly reached no server. */
  readonly reachedServer: boolean;

  constructor(code: number, message: string, reachedServer = true) {
    super(message);
    this.code = code;
    this.reachedServer = reachedServer;
  }
}

/** The call ended with a gRPC status from the server. `message` has its text. */
export class RefusedCall extends CallError {}

/** The status is the result that a session recorded for a write, so it also applies to the earlier attempts. */
export class RecordedRefusal extends RefusedCall {}

/** The response was plain HTTP instead of gRPC, usually from a proxy. */
export class HttpError extends CallError {
  readonly status: number;

  constructor(code: number, message: string, status: number) {
    super(code, message);
    this.status = status;
  }
}

export interface CallOptions {
  readonly timeoutMs: number;
  /** If set, a remote channel restarts `timeoutMs` whenever the call makes progress, and limits the whole call to this time. */
  readonly maxDurationMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Allows a member to respond from its local state, even if it knows no leader. */
  readonly isStale?: boolean | undefined;
  /** A write goes to the leader if that is known, because any other member would have to forward it. */
  readonly isWrite?: boolean | undefined;
  /** Lets a write pass those that are queued on the member (protocol/priority.ts). */
  readonly hasPriority?: boolean | undefined;
  /** The token to send. Only remote channels use it. */
  readonly token?: string | undefined;
}

/** The result of one login. Its identity tells whether a rejection concerns the current token or an earlier one. */
export interface Grant {
  /** Undefined if authentication is disabled. */
  readonly token: string | undefined;
}

/** The login of a channel that has credentials. */
export interface LoginState {
  /** Null if the next call has to wait for a login. */
  readonly current: Grant | null;
  /** False for a fixed token. */
  readonly isRenewable: boolean;
  /** Makes the next call log in, unless the grant has already been replaced. */
  expire(grant: Grant | null): void;
}

export interface StreamListener {
  message(bytes: Uint8Array): void;
  /** The call has made progress (http2/progress.ts). On a slow link, that is the only sign of life for a long time. */
  heard?(): void;
  /** Says which login the stream uses, before any message arrives. Only a channel with credentials calls it. */
  authenticated?(grant: Grant): void;
  /** The last callback of a call, with null for status OK. It is called once, and never after `cancel`. */
  ended(error: CallError | null): void;
}

/** A bidirectional streaming call. */
export interface ClientStream {
  send(message: Uint8Array): void;
  /** Pauses the server's messages until `resume`. A few may still arrive after `pause`. */
  pause(): void;
  resume(): void;
  /** Cancels the call. Pass `silent` if the server did not respond in time, so that later calls prefer another server. */
  cancel(reason?: "silent"): void;
}

export interface Channel {
  /** Present if the channel has credentials. */
  readonly login?: LoginState | undefined;
  /** Present if the member does not go by the system's clock. */
  readonly clock?: Clock | undefined;
  /** While the endpoints belong to rival clusters, the reason to refuse new calls (cluster-pin.ts). */
  readonly conflict?: string | null;
  /** Rejects with a CallError. */
  unary(path: string, request: Uint8Array, options: CallOptions): Promise<Uint8Array>;
  /** `isBackground`: the call does not keep the process alive. */
  stream(path: string, listener: StreamListener, isBackground?: boolean): ClientStream;
  /** Ends all open calls. */
  close(): void;
}
