/** What `quorate etcd` needs from a server beyond its public options. */
import { type Behavior, DEFAULT_BEHAVIOR, StrictCheck } from "../api/index.js";
import { DEFAULT_GRPC_LIMITS, type GrpcLimits } from "../transport/grpc/server.js";
import type { Listener } from "./listen.js";

export interface EtcdExtras {
  /** Replaces `listenClient`. */
  readonly listeners?: readonly Listener[];
  /** Replaces `advertiseClient`. */
  readonly clientUrls?: readonly string[];
  /** The name in etcd's member list, which may be longer than the node's name. */
  readonly publishedName?: string;
  /** Encrypts peer connections without authenticating the peers, like etcd's --peer-auto-tls. */
  readonly peerAutoTls?: boolean;
  /** The maximum number of open calls on one connection. */
  readonly maxConcurrentStreams?: number | undefined;
  readonly maxRequestBytes?: number | undefined;
  readonly maxTxnOps?: number | undefined;
  readonly strictReconfiguration?: boolean;
  readonly healthNeedsLeader?: boolean;
}

export function behaviorOf(extras: EtcdExtras): Behavior {
  return {
    maxRequestBytes: extras.maxRequestBytes ?? DEFAULT_BEHAVIOR.maxRequestBytes,
    maxTxnOps: extras.maxTxnOps ?? DEFAULT_BEHAVIOR.maxTxnOps,
    strictCheck: extras.strictReconfiguration === true ? new StrictCheck() : null,
    healthNeedsLeader: extras.healthNeedsLeader ?? DEFAULT_BEHAVIOR.healthNeedsLeader,
  };
}

/** The size of a gRPC message or a log entry that holds the largest request, or null if the default is enough. */
export function maxMessageBytesOf({ maxRequestBytes = 0 }: EtcdExtras): number | null {
  const excess = maxRequestBytes - DEFAULT_BEHAVIOR.maxRequestBytes;
  return excess > 0 ? DEFAULT_GRPC_LIMITS.maxReceiveBytes + excess : null;
}

export function grpcLimitsOf(extras: EtcdExtras): Partial<GrpcLimits> {
  const { maxConcurrentStreams } = extras;
  const maxReceiveBytes = maxMessageBytesOf(extras);
  return {
    ...(maxConcurrentStreams !== undefined && { maxConcurrentStreams }),
    // A watch event holds a value and its predecessor.
    ...(maxReceiveBytes !== null && {
      maxReceiveBytes,
      maxStreamBufferBytes: DEFAULT_GRPC_LIMITS.maxStreamBufferBytes + 2 * maxReceiveBytes,
    }),
  };
}

/**
 * The pre-shared key for `peerAutoTls`. It is public, so it proves nothing about a peer, exactly like a self-signed certificate
 * that nobody verifies. The traffic keys come from an ephemeral key exchange, so a passive observer still cannot read anything.
 */
export const PEER_AUTO_TLS_KEY = "quorate peer auto TLS: a public key that authenticates nobody";
