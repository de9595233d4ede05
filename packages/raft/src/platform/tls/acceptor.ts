/**
 * Negotiates TLS on sockets that were already accepted. The first byte reveals whether the caller uses TLS. Callers that use
 * plaintext or an invalid certificate are reported rather than disconnected, so that they can be sent a helpful error.
 */
import type { X509Certificate } from "node:crypto";
import type { Socket } from "node:net";
import { createSecureContext, createServer, type Server, type TLSSocket } from "node:tls";
import type { TlsCredentials } from "./credentials.js";
import { tlsErrorText } from "./error-texts.js";

export interface AcceptorOptions {
  readonly credentials: TlsCredentials;
  /** Whether callers must present a certificate. */
  readonly asksForCertificate: boolean;
  /**
   * An additional check for a verified certificate. Returns null to accept it, or a reason such as "its certificate names no
   * host".
   */
  readonly judge?: (certificate: X509Certificate) => string | null;
  /** The ALPN protocols, in order of preference. */
  readonly protocols?: readonly string[];
}

/** Callbacks for the possible results of accepting a connection. */
export interface Accepted {
  /**
   * The TLS handshake completed, and `inner` is the TLS socket. If `objection` is not null, it explains why the caller's
   * certificate is unacceptable, and the caller must not be served.
   */
  secured(inner: TLSSocket, objection: string | null): void;
  /** The connection is plaintext. The bytes that were inspected can still be read from the socket. */
  plain(): void;
  /** The handshake failed. The socket is closed or about to be. */
  failed(reason: string): void;
}

/** The first byte of a TLS handshake. */
export const TLS_FIRST_BYTE = 0x16;

/** The objection to a caller without a certificate, if one is required. */
export const NO_CERTIFICATE = "it showed no certificate";

const ENDED = "its TLS handshake came to no end; it may not trust this node's certificate";

interface Handshake {
  readonly socket: Socket;
  readonly accepted: Accepted;
}

/** Negotiates TLS on connections that were accepted elsewhere. */
export class TlsAcceptor {
  readonly #credentials: TlsCredentials;
  readonly #asksForCertificate: boolean;
  readonly #judge: NonNullable<AcceptorOptions["judge"]>;
  readonly #server: Server;
  #applied: TlsCredentials["options"];
  /** Keyed by remote address and port, because a TLS server's events do not identify the underlying socket. */
  readonly #handshakes = new Map<string, Handshake>();

  constructor({ credentials, asksForCertificate, judge = () => null, protocols }: AcceptorOptions) {
    this.#judge = judge;
    this.#credentials = credentials;
    this.#asksForCertificate = asksForCertificate;
    this.#applied = credentials.options;
    this.#server = createServer({
      ...this.#applied,
      requestCert: asksForCertificate,
      // The certificate is checked in #objection instead, so that the caller can be told why it is rejected.
      rejectUnauthorized: false,
      ...(protocols !== undefined && { ALPNProtocols: [...protocols] }),
    });
    useContext(this.#server, this.#applied);
    this.#server.on("secureConnection", (inner) => this.#secured(inner));
    this.#server.on("tlsClientError", (error, inner) => this.#failed(error, inner));
  }

  /** Detects and negotiates TLS. There is no timeout, but the socket may be destroyed at any time. */
  accept(socket: Socket, accepted: Accepted): void {
    socket.once("data", (first) => {
      socket.pause();
      socket.unshift(first);
      if (first[0] === TLS_FIRST_BYTE) this.#shakeHands(socket, accepted);
      else accepted.plain();
    });
  }

  #shakeHands(socket: Socket, accepted: Accepted): void {
    const caller = callerOf(socket);
    this.#handshakes.set(caller, { socket, accepted });
    socket.once("close", () => {
      if (this.#take(caller, socket)) accepted.failed(ENDED);
    });
    if (this.#applied !== this.#credentials.options) {
      this.#applied = this.#credentials.options;
      useContext(this.#server, this.#applied);
    }
    this.#server.emit("connection", socket);
  }

  #secured(inner: TLSSocket): void {
    const caller = callerOf(inner);
    const handshake = this.#handshakes.get(caller);
    this.#handshakes.delete(caller);
    inner.on("error", () => undefined);
    if (handshake === undefined) inner.destroy();
    else handshake.accepted.secured(inner, this.#objection(inner));
  }

  #objection(inner: TLSSocket): string | null {
    if (!this.#asksForCertificate) return null;
    const certificate = inner.getPeerX509Certificate();
    if (certificate === undefined) return NO_CERTIFICATE;
    if (inner.authorized) return this.#judge(certificate);
    // A string, although the types say Error.
    const code = String(inner.authorizationError);
    return tlsErrorText(Object.assign(new Error(code), { code })) ?? `its certificate is not accepted (${code})`;
  }

  #failed(error: Error, inner: TLSSocket): void {
    const all = [...this.#handshakes];
    // A destroyed socket has no address, so fall back to a pending handshake whose socket was destroyed.
    const found = all.find(([caller]) => caller === callerOf(inner)) ?? all.find(([, { socket }]) => socket.destroyed);
    if (found === undefined) return;
    const [caller, { socket, accepted }] = found;
    this.#take(caller, socket);
    accepted.failed(tlsErrorText(error) ?? ENDED);
    socket.destroy();
  }

  #take(caller: string, socket: Socket): boolean {
    return this.#handshakes.get(caller)?.socket === socket && this.#handshakes.delete(caller);
  }
}

/**
 * Node's TLS server has no option to trust intermediate CAs (`allowPartialTrustChain`), but a secure context does, so this
 * replaces the server's internal context. If Node.js ever renames that field, callers that depend on such a CA are rejected.
 */
function useContext(server: Server, options: TlsCredentials["options"]): void {
  server.setSecureContext(options);
  Object.assign(server, { _sharedCreds: createSecureContext({ ...options, honorCipherOrder: true }) });
}

function callerOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`;
}
