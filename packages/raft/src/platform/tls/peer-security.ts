/** How members authenticate each other and encrypt their connections: with certificates, or with a shared secret. */
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import type { RaftNodeOptions } from "../../runtime/api/node-options.js";
import { checkSecret } from "../../runtime/api/secret.js";
import type { Accepted } from "./acceptor.js";
import { PeerSecret } from "./peer-secret.js";
import { PeerTls } from "./peer-tls.js";

export interface PeerSecurity {
  /** Whether plaintext peers are accepted too. If so, a connection does not prove membership. */
  readonly isOptional: boolean;
  /** The reason to give a caller that uses plaintext. */
  readonly plaintextObjection: string;
  /** Negotiates TLS on accepted sockets. Serve a caller only if `secured` reports no objection. */
  readonly acceptor: { accept(socket: Socket, accepted: Accepted): void };
  /**
   * Starts TLS on a socket that is connected to `host`. The result emits `secureConnect` once the peer is authenticated, and
   * `error` or `close` otherwise. Do not write to it before `secureConnect`.
   */
  dial(socket: Socket, host: string): TLSSocket;
  /** Whether this member has replaced the certificate that it presented on a socket from `dial`. */
  isOutdated?(socket: Socket): boolean;
  /** Describes an error of a dialed socket as a clause about the peer. Returns null if the error is unrelated to TLS. */
  errorText(error: Error): string | null;
  /** Starts reloading credentials and reporting their problems. Returns a function that stops it. */
  watch(warn: (message: string) => void): () => void;
}

/**
 * Returns the peer security that the options ask for, or null for plaintext. `host` is the host that peers use to reach this
 * member, if known. Throws a RaftError if the options or their files are invalid.
 */
export function peerSecurityOf(
  { tls, secret }: Pick<RaftNodeOptions, "tls" | "secret">,
  host?: string,
  clientCaFile?: string,
): PeerSecurity | null {
  if (secret !== undefined) return new PeerSecret(checkSecret(secret, tls === undefined ? null : "tls"));
  return tls === undefined ? null : new PeerTls(tls, host, clientCaFile);
}
