/** The settings of the TCP transport, and the context that its components share. */
import type { PeerTlsOptions } from "../../runtime/api/node-options.js";
import type { Hello, PeerHello, TransportHandler } from "../../runtime/ports.js";
import { DEFAULT_MAX_FRAME_BYTES } from "../../runtime/wire/frame.js";
import type { PeerSecurity } from "../tls/peer-security.js";
import type { HostAndPort } from "./address.js";
import type { Exposure } from "./exposure.js";

const MEBIBYTE = 1024 * 1024;

export const DEFAULT_SETTINGS = {
  /** The largest payload that is sent or received. Must be the same on all nodes. */
  maxFrameBytes: DEFAULT_MAX_FRAME_BYTES,
  /**
   * The maximum number of bytes queued for a peer, including the socket's write buffer. A larger payload is accepted only if the
   * queue is empty.
   */
  maxQueueBytes: { main: 64 * MEBIBYTE, bulk: 16 * MEBIBYTE },
  /** The timeout for a connection's handshake, and for the DNS lookup before it. */
  handshakeTimeoutMs: 5000,
  /** How long to wait for a peer to accept a connection before dialing again. */
  connectTimeoutMs: 500,
  /** The initial reconnect delay. It doubles up to `maxRetryMs`, and random jitter shortens it by up to half. */
  minRetryMs: 50,
  /** The maximum reconnect delay. A connection that stays open this long resets the delay to `minRetryMs`. */
  maxRetryMs: 1000,
  /** How long sent data may remain unacknowledged before the connection is replaced. TCP itself is slow to detect a partition. */
  receiptTimeoutMs: 2000,
  /** The maximum number of connections with an incomplete handshake. Beyond it, the oldest is closed. */
  maxUnauthenticated: 64,
  /** The maximum number of inbound peer connections. Each peer uses two. */
  maxAccepted: 256,
};
export type TcpSettings = Readonly<typeof DEFAULT_SETTINGS>;

export interface TcpTransportOptions extends Partial<TcpSettings> {
  /** The address to listen on. Port 0 selects a free port, which `TcpTransport.port` reports. */
  readonly listen: HostAndPort;
  /** Enables TLS between members. Disabled by default. */
  readonly tls?: PeerTlsOptions;
  /** Enables TLS with a pre-shared key instead of certificates. */
  readonly secret?: string | readonly string[] | undefined;
  /** Allows listening beyond loopback without authentication. */
  readonly insecure?: boolean | undefined;
  /** The option that `listen` comes from, if the program has set it. */
  readonly listenAddress?: string;
  /** The CA file of the same member's client port. See tls/shared-ca.ts. */
  readonly clientCaFile?: string | undefined;
  /** For a node that joins: the addresses of the initial members. */
  readonly founders?: readonly string[] | undefined;
  /** The host that peers use to reach this node. If it is set, the node checks that its own certificate lists it. */
  readonly dialedHost?: string;
}

/** The context that the components of a transport share. */
export interface TcpContext {
  readonly settings: TcpSettings;
  readonly handler: TransportHandler;
  /** Null if there are neither certificates nor a secret. */
  readonly tls: PeerSecurity | null;
  readonly exposure: Exposure;
  /** The node's hello, with this transport's process ID. */
  hello(): Hello;
  /** Records that data was read from a connection. */
  noteRead(): void;
  /** Emits a warning, unless there was one with the same key within the last minute. */
  warn(key: string, message: string): void;
  /** Called for every attempt to connect to a peer. */
  dialing(address: string): void;
  /** Called when a peer has connected to this node, before any of its messages is delivered. */
  accepted(hello: PeerHello): void;
  /** Starts the renewal of a connection after the earlier ones, so that the node never pauses its traffic to all peers at once. */
  inTurn(renew: (done: () => void) => void): void;
  /** Whether this node dials a peer with this name. */
  isPeer(name: string): boolean;
}

/**
 * Derives the transport's timeouts from the election timeout. They are short enough that a dead connection causes few elections,
 * and long enough that a slow connection causes none.
 */
export function timeoutsFor(electionTimeoutMs = 1000): Partial<TcpSettings> {
  const within = (value: number, low: number, high: number): number => Math.round(Math.min(high, Math.max(low, value)));
  return {
    connectTimeoutMs: within(electionTimeoutMs / 2, 500, 5000),
    receiptTimeoutMs: within(2 * electionTimeoutMs, 1000, 15_000),
  };
}

/** The idle time after which TCP keep-alive probes start. */
export const KEEP_ALIVE_DELAY_MS = 10_000;
