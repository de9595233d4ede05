/** Closes the open connections whose CA has been removed from the CA file. TLS itself verifies a certificate only once. */
import { X509Certificate } from "node:crypto";
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import { clearTimeout, setImmediate, setTimeout } from "../process/fake-timers.js";
import { isAmong, linkedCertificates, mayHaveIssued } from "./chain.js";

/** Time for calls in progress to finish, and for peers to reconnect. With two polls of the CA file, the total is below 10 s. */
const GRACE_MS = 6000;
/** Verifying thousands of signatures in one turn of the event loop would delay heartbeats. */
const MAX_BUSY_MS = 10;
const WITHDRAWN = Symbol("withdrawn");
const withdrawn = new WeakSet<Duplex>();

/** Calls `leave` once the socket's CA has been withdrawn. The socket is destroyed a few seconds later if it is still open. */
export function whenCaWithdrawn(socket: Duplex, leave: () => void): void {
  if (withdrawn.has(socket)) leave();
  else socket.once(WITHDRAWN, leave);
}

interface Verified {
  /** The other side's certificates, in DER. They are recorded at the handshake, because TLS 1.2 can renegotiate others. */
  readonly chain: readonly Buffer[];
  /** The CAs against which the chain was last checked. */
  authorities: readonly X509Certificate[];
}

/** The open connections whose other side was verified against a CA file. */
export class VerifiedConnections {
  readonly #open = new Map<TLSSocket, Verified>();

  /** Call this when the handshake completes. `authorities` are the CAs with which it began, which may be outdated by now. */
  add(socket: TLSSocket, authorities: readonly X509Certificate[]): void {
    if (socket.destroyed) return;
    this.#open.set(socket, { chain: linkedCertificates(socket.getPeerCertificate(true)), authorities });
    socket.once("close", () => this.#open.delete(socket));
  }

  /** Starts closing the connections that depend on a CA other than these. */
  async keepOnly(authorities: readonly X509Certificate[]): Promise<void> {
    const hasLostCa = new Map([[authorities, false]]);
    const verdicts = new Map<string, boolean>();
    let resumedAt = performance.now();
    for (const [socket, verified] of this.#open) {
      const before = verified.authorities;
      verified.authorities = authorities;
      if (!hasLostCa.getOrInsertComputed(before, () => !before.every((each) => isAmong(each, authorities)))) continue;
      const key = Buffer.concat(verified.chain).toString("latin1");
      if (!verdicts.getOrInsertComputed(key, () => leadsTo(verified.chain, authorities))) this.#close(socket);
      if (performance.now() - resumedAt < MAX_BUSY_MS) continue;
      await new Promise<void>((resolve) => setImmediate(resolve));
      resumedAt = performance.now();
    }
  }

  #close(socket: TLSSocket): void {
    this.#open.delete(socket);
    const timer = setTimeout(() => socket.destroy(), GRACE_MS).unref();
    socket.once("close", () => clearTimeout(timer));
    withdrawn.add(socket);
    socket.emit(WITHDRAWN);
  }
}

/**
 * Whether signatures link the first certificate to one of the CAs. The others prove nothing by their presence, because anyone can
 * present a copy of a trusted certificate. Dates are ignored, so that an expired certificate closes no connection.
 */
function leadsTo(chain: readonly Buffer[], authorities: readonly X509Certificate[]): boolean {
  const presented = chain.map((der) => new X509Certificate(der));
  const issuers = [...authorities, ...presented.filter(({ ca }) => ca)];
  const path = new Set(presented.slice(0, 1));
  for (const certificate of path) {
    if (isAmong(certificate, authorities)) return true;
    for (const issuer of issuers) if (!path.has(issuer) && mayHaveIssued(issuer, certificate)) path.add(issuer);
  }
  return false;
}
