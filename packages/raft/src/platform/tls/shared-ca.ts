/**
 * A certificate without an extended key usage is valid for every purpose, and OpenSSL issues such certificates by default. If the CA
 * for members also signs the certificates of applications, only the stated usages tell the two apart.
 */
import type { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { isAmong, mayHaveIssued } from "./chain.js";
import { extensionsOf } from "./extensions.js";
import { validCertificatesIn } from "./pem.js";

/** The CAs that the same member trusts on its client port. */
export class ClientAuthorities {
  readonly #file: string;
  #known: readonly X509Certificate[] = [];

  constructor(file: string) {
    this.#file = file;
    this.#read();
  }

  /** Judges a member's certificate, followed by its known issuers. The result completes "its certificate …". */
  objectionTo(chain: readonly X509Certificate[], peerAuthorities: readonly X509Certificate[]): string | null {
    const [own] = chain;
    if (own !== undefined && (extensionsOf(own.raw)?.extendedKeyUsage?.length ?? 0) > 0) return null;
    // The CA files are compared too, because a resumed session or another runtime may not reveal the issuers.
    const related = [...chain, ...peerAuthorities];
    const isShared = this.#read().some(
      (authority) =>
        isAmong(authority, related) || related.some((each) => mayHaveIssued(authority, each) || mayHaveIssued(each, authority)),
    );
    return isShared
      ? "states no extended key usage, and its CA also signs client certificates, so it could be an application's: issue one with extendedKeyUsage = serverAuth, clientAuth, or use a separate CA for members"
      : null;
  }

  /** Reads the file each time, so that the peer port never lags behind the client port's reload. */
  #read(): readonly X509Certificate[] {
    try {
      const valid = validCertificatesIn(readFileSync(this.#file, "utf8"));
      if (valid.length > 0) this.#known = valid;
    } catch {
      // The client port reports the problem, and keeps its previous CAs too.
    }
    return this.#known;
  }
}
