/** What `quorate etcd` needs from a server beyond its public options. */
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
}

/**
 * The pre-shared key for `peerAutoTls`. It is public, so it proves nothing about a peer, exactly like a self-signed certificate
 * that nobody verifies. The traffic keys come from an ephemeral key exchange, so a passive observer still cannot read anything.
 */
export const PEER_AUTO_TLS_KEY = "quorate peer auto TLS: a public key that authenticates nobody";
