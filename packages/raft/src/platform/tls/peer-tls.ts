/** Mutual TLS between members. Both sides present a certificate from a CA that all members trust. */
import { X509Certificate } from "node:crypto";
import type { Socket } from "node:net";
import { connect, type TLSSocket } from "node:tls";
import type { PeerTlsOptions } from "../../runtime/api/node-options.js";
import { TlsAcceptor } from "./acceptor.js";
import { TlsCredentials } from "./credentials.js";
import { tlsErrorText } from "./error-texts.js";
import { objectionToMember } from "./files.js";
import type { PeerSecurity } from "./peer-security.js";
import { serverIdentity } from "./server-identity.js";

export class PeerTls implements PeerSecurity {
  readonly plaintextObjection =
    "the caller does not use TLS, but this node requires it: start all members with certificates from the same CA (docs/guides/tls.md)";
  readonly isOptional: boolean;
  readonly credentials: TlsCredentials;
  readonly acceptor: TlsAcceptor;
  /** This member's certificate on each dialed socket. */
  readonly #presented = new WeakMap<Socket, unknown>();

  /** `host` is the host that peers use to reach this member. Throws a RaftError if the files are invalid. */
  constructor({ optional = false, ...files }: PeerTlsOptions, host?: string, clientCaFile?: string) {
    this.isOptional = optional;
    this.credentials = new TlsCredentials(files, {
      needed: ["certFile", "keyFile", "trustedCaFile"],
      isMember: true,
      clientCaFile,
      ...(host !== undefined && { host }),
    });
    this.acceptor = new TlsAcceptor({
      credentials: this.credentials,
      asksForCertificate: true,
      judge: (certificate) => {
        const objection = objectionToMember(certificate);
        return objection === null ? null : `its certificate ${objection}`;
      },
    });
  }

  /**
   * Starts TLS on a socket that is connected to `host`. The result emits `secureConnect` once the peer's certificate is verified.
   */
  dial(socket: Socket, host: string): TLSSocket {
    const { options, authorities } = this.credentials;
    const identity = serverIdentity(host, authorities);
    const inner = connect({
      ...options,
      socket,
      host,
      ...identity,
      checkServerIdentity: (name, peer) => identity.checkServerIdentity(name, peer) ?? this.#policyError(peer.raw),
    });
    this.#presented.set(inner, options.cert);
    return inner.once("secureConnect", () => this.credentials.track(inner, authorities));
  }

  isOutdated(socket: Socket): boolean {
    const { options, keepsConnections } = this.credentials;
    return !keepsConnections && (this.#presented.get(socket) ?? options.cert) !== options.cert;
  }

  #policyError(certificate: Uint8Array): Error | undefined {
    const objection = this.credentials.objectionTo(new X509Certificate(certificate));
    return objection === null ? undefined : new Error(objection);
  }

  errorText(error: Error): string | null {
    return tlsErrorText(error);
  }

  watch(warn: (message: string) => void): () => void {
    return this.credentials.watch(warn);
  }
}
