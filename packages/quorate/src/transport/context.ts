/** What every request carries besides its message, whichever transport it arrived on. */
import type { CallCounts } from "./grpc/call-counts.js";

/** gRPC metadata or HTTP headers. Names are in lower case. */
export type Metadata = Readonly<Record<string, string | readonly string[] | undefined>>;

/** Who sent a request. */
export interface Caller {
  readonly transport: "grpc" | "http" | "in-process";
  /** The remote IP address. Null for in-process calls. */
  readonly address: string | null;
  /** The common name of the client's TLS certificate. Null unless the certificate was verified against the trusted CA. */
  readonly certificateName: string | null;
  /** Absent unless the request came through the client port. */
  readonly via?: Via | undefined;
}

/** How a connection reached the client port. It describes the listen address, because a proxy hides the caller's address. */
export interface Via {
  /** False for a wildcard address and for a Unix socket. */
  readonly isLoopback: boolean;
  /** Other machines can reach the address, and only authentication can keep them out. */
  readonly isExposed: boolean;
  readonly isEncrypted: boolean;
}

/** The user that a caller has proved to be. store/auth/identity.ts describes the kinds. */
export interface CallerIdentity {
  readonly kind: "anonymous" | "invalid" | "system" | "token" | "jwt" | "certificate";
  readonly user: string;
  readonly revision: number;
}

export const IN_PROCESS: Caller = { transport: "in-process", address: null, certificateName: null };

/** Calls on one connection with identical headers share one context object, so never use it as a key for per-call state. */
export interface CallContext {
  /** "/package.Service/Method", or the path of an HTTP route. */
  readonly path: string;
  readonly caller: Caller;
  readonly metadata: Metadata;
  /** The deadline, counted from the arrival of the call. Null: the client waits indefinitely. */
  readonly timeoutMs: number | null;
  /** Set if a service makes this call on behalf of another request. */
  readonly parent?: CallContext | undefined;
  /** Set if the call is an exactly-once write. */
  readonly session?: CallInSession | undefined;
  /** Set once the caller has been identified, if the cluster has users. A call that has it is not identified again. */
  readonly identity?: CallerIdentity | undefined;
  /** Set together with `identity`. Checks the call's permissions against the current state, and throws if they are gone. */
  readonly recheck?: () => void;
  /** The transport's counters for a method, so that a request that carries other calls can count them. */
  countsOf?(path: string): CallCounts | undefined;
}

/** The identity of a write in its client's session. */
export interface CallInSession {
  readonly id: number;
  readonly sequence: number;
  readonly lowestWaiting: number;
  /** Set by the handler once it has the result that the session recorded. */
  isRecorded: boolean;
}

/**
 * Translates an error that a handler threw into the error to report. Transports call it from the rejection handler that they need
 * anyway, so translation costs a successful call nothing. They report any result other than a GrpcError as an internal error.
 */
export type ErrorMapper = (error: unknown, context: CallContext) => unknown;

/** The error to report for a failed request to `target`. */
export function mappedError(target: { readonly mapError?: ErrorMapper }, error: unknown, context: CallContext): unknown {
  return target.mapError === undefined ? error : target.mapError(error, context);
}

/** The first value of a name, even if there are several. */
export function metadataValue(metadata: Metadata, name: string): string | undefined {
  const value = metadata[name];
  return typeof value === "string" || value === undefined ? value : value[0];
}
