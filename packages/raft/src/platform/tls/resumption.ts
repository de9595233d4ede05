/**
 * Decides who may resume a TLS session. Deno issues session tickets regardless of SSL_OP_NO_TICKET, even to a caller whose
 * certificate failed verification, and reports every resumed session as authorized. So a session counts only if the runtime has
 * verified its certificate in a full handshake, with the same issuers, of which the same ones were trusted.
 */
import { createHash, type X509Certificate } from "node:crypto";
import { isAmong, mayHaveIssued } from "./chain.js";

/** About 10 MB. A caller whose entry was evicted must repeat the full handshake. */
const MAX_VERIFIED_CHAINS = 100_000;

/**
 * The chains that passed a full handshake. A `chain` is a caller's certificate, followed by the others that it presented, and
 * `authorities` are the CAs that the handshake trusted.
 */
export class VerifiedChains {
  readonly #limit: number;
  /** The least recently used digest comes first. */
  readonly #digests = new Set<string>();

  constructor(limit = MAX_VERIFIED_CHAINS) {
    this.#limit = limit;
  }

  /** Call this only for a handshake that the runtime reports as authorized. A full handshake is recorded, and always admitted. */
  admits(handshake: "full" | "resumed", chain: readonly X509Certificate[], authorities: readonly X509Certificate[]): boolean {
    const digest = digestOf(chain, authorities);
    const isKnown = this.#digests.delete(digest);
    if (handshake === "resumed" && !isKnown) return false;
    this.#digests.add(digest);
    if (this.#digests.size > this.#limit) {
      const [oldest = ""] = this.#digests;
      this.#digests.delete(oldest);
    }
    return true;
  }
}

/**
 * Covers the certificates on which the runtime's verdict can depend, and no others. A session therefore outlasts the renewal of the
 * server's certificate and changes to unrelated CAs, and a caller cannot occupy more entries by presenting unrelated certificates.
 */
function digestOf(chain: readonly X509Certificate[], authorities: readonly X509Certificate[]): string {
  const related = chain.slice(0, 1);
  const candidates = [...authorities, ...chain];
  for (const certificate of related)
    for (const issuer of candidates) if (!isAmong(issuer, related) && mayHaveIssued(issuer, certificate)) related.push(issuer);
  const [own, ...issuers] = related.map((each) => `${each.fingerprint256} ${isAmong(each, authorities)}`);
  return createHash("sha256")
    .update([own, ...issuers.sort()].join())
    .digest("base64");
}
