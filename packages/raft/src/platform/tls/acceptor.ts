/**
 * Negotiates TLS on sockets that were already accepted. The first byte reveals whether the caller uses TLS. Callers that use
 * plaintext or an invalid certificate are reported rather than disconnected, so that they can be sent a helpful error.
 */
import type { X509Certificate } from "node:crypto";
import type { Socket } from "node:net";
import { createSecureContext, createServer, type Server, type TLSSocket } from "node:tls";
import { overlookedFault, presentedChain, REPEATS_VERIFICATION } from "./chain.js";
import type { TlsCredentials } from "./credentials.js";
import { HANDSHAKE_CUT, tlsErrorText } from "./error-texts.js";
import { Handshakes } from "./handshakes.js";
import { VerifiedChains } from "./resumption.js";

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

/** The objection to a caller without a certificate, if one is required. */
export const NO_CERTIFICATE = "it presented no certificate";
const UNVERIFIED_SESSION =
  "it resumed a TLS session whose certificate is not known to be valid: it must reconnect with a full handshake";

/** Shared by all acceptors, because Deno accepts a session ticket on every port of the process. */
const verifiedChains = new VerifiedChains();

/** Negotiates TLS on connections that were accepted elsewhere. */
export class TlsAcceptor {
  readonly #credentials: TlsCredentials;
  readonly #asksForCertificate: boolean;
  readonly #judge: NonNullable<AcceptorOptions["judge"]>;
  readonly #server: Server;
  #applied: TlsCredentials["options"];
  readonly #handshakes: Handshakes;
  /** The CAs with which each handshake began. The runtime keeps using them if the files are reloaded meanwhile. */
  readonly #authoritiesOf = new WeakMap<Socket, readonly X509Certificate[]>();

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
    this.#handshakes = new Handshakes(this.#server, {
      prepare: (socket) => this.#applyCredentials(socket),
      objection: (inner, socket) => this.#objection(inner, socket),
      failure: (error) => (error === null ? null : tlsErrorText(error)) ?? HANDSHAKE_CUT,
    });
  }

  /** Detects and negotiates TLS. There is no timeout, but the socket may be destroyed at any time. */
  accept(socket: Socket, accepted: Accepted): void {
    this.#handshakes.accept(socket, accepted);
  }

  #applyCredentials(socket: Socket): void {
    this.#authoritiesOf.set(socket, this.#credentials.authorities);
    if (this.#applied === this.#credentials.options) return;
    this.#applied = this.#credentials.options;
    useContext(this.#server, this.#applied);
  }

  #objection(inner: TLSSocket, socket: Socket): string | null {
    if (!this.#asksForCertificate) return null;
    if (inner.authorized) this.#credentials.track(inner, this.#authoritiesOf.get(socket) ?? []);
    const certificate = inner.getPeerX509Certificate();
    if (certificate === undefined) return NO_CERTIFICATE;
    const fault = overlookedFault(() => inner.getPeerCertificate(true), "clientAuth", this.#credentials.authorities);
    if (inner.authorized && fault === null)
      return this.#sessionObjection(inner, socket) ?? this.#judge(certificate) ?? this.#credentials.objectionTo(certificate);
    // The runtime may know better why there is no path to a CA. `authorizationError` is a string, although the types say Error.
    const isVague = fault === "UNABLE_TO_VERIFY_LEAF_SIGNATURE" && !inner.authorized;
    const code = fault === null || isVague ? String(inner.authorizationError) : fault;
    return tlsErrorText(Object.assign(new Error(code), { code })) ?? `its certificate was rejected (${code})`;
  }

  #sessionObjection(inner: TLSSocket, socket: Socket): string | null {
    if (!REPEATS_VERIFICATION) return null;
    const handshake = inner.isSessionReused() ? "resumed" : "full";
    const chain = presentedChain(inner.getPeerCertificate(true));
    return verifiedChains.admits(handshake, chain, this.#authoritiesOf.get(socket) ?? []) ? null : UNVERIFIED_SESSION;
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
