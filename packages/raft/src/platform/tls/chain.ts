/**
 * Repeats the parts of OpenSSL's verification that other runtimes omit. Deno ignores key usage, the dates and constraints of whatever
 * is in the CA file, and the signatures in a chain that has a version 1 certificate. Bun ignores the Netscape certificate type, and
 * accepts SHA-1. This only adds refusals: the runtime must accept the certificate too.
 */
import { constants, type KeyObject, verify, X509Certificate } from "node:crypto";
import type { DetailedPeerCertificate } from "node:tls";
import { contentOf, decodeAll, fieldsOf, Tag } from "./der.js";
import { type Extensions, extensionsOf, Usage } from "./extensions.js";

/** What the other side uses its certificate for. */
export type Purpose = keyof typeof Usage;

/** The codes of OpenSSL, apart from the last four. error-texts.ts explains them. */
export type ChainFault =
  | "CERT_HAS_EXPIRED"
  | "CERT_NOT_YET_VALID"
  | "INVALID_PURPOSE"
  | "UNABLE_TO_VERIFY_LEAF_SIGNATURE"
  | "CA_MD_TOO_WEAK"
  | "UNHANDLED_CRITICAL_EXTENSION"
  | "CERT_MALFORMED"
  | "CERT_IS_CA"
  | "CERT_ALGORITHM_UNSUPPORTED"
  | "CERT_VERSION_UNSUPPORTED";

const Key = { digitalSignature: 0x80, keyEncipherment: 0x20, keyAgreement: 0x08, keyCertSign: 0x04 } as const;
/** The bits of which a certificate needs one, if it has the extension. */
const NEEDED = {
  serverAuth: { keyUsage: Key.digitalSignature | Key.keyEncipherment | Key.keyAgreement, netscapeType: 0x40 },
  clientAuth: { keyUsage: Key.digitalSignature | Key.keyAgreement, netscapeType: 0x80 },
} as const;
/** Further certificates from the other side are ignored, which bounds the number of signature checks. */
const MAX_PRESENTED = 10;
const IS_DENO = "deno" in process.versions;
/** Whether this runtime's verification is repeated. Otherwise, nothing reads the `authorities` of a connection. */
export const REPEATS_VERIFICATION = IS_DENO || "bun" in process.versions;

/** Returns null on Node.js, whose own verdict stands. `peer` returns the other side's certificate, linked to its issuers. */
export function overlookedFault(
  peer: () => DetailedPeerCertificate,
  purpose: Purpose,
  authorities: readonly X509Certificate[],
): ChainFault | null {
  if (!REPEATS_VERIFICATION) return null;
  try {
    const chain = presentedChain(peer());
    const [own] = chain;
    const extensions = IS_DENO && own ? extensionsOf(own.raw) : null;
    // Deno's TLS library cannot parse older versions, and Deno then skips its checks of their signatures.
    if (extensions?.isVersion3 === false) return "CERT_VERSION_UNSUPPORTED";
    // Deno refuses a CA's certificate unless it is itself trusted, but reports an unknown issuer.
    const isCa = (extensions?.maxPathLength ?? -1) >= 0 && own && authorities.length > 0 && !isAmong(own, authorities);
    return chainFault(chain, purpose, authorities, Date.now()) ?? (isCa ? "CERT_IS_CA" : null);
  } catch {
    return "CERT_ALGORITHM_UNSUPPORTED";
  }
}

/** The other side's certificate, followed by those that are linked to it. */
export function presentedChain(peer: DetailedPeerCertificate): readonly X509Certificate[] {
  return linkedCertificates(peer).map((der) => new X509Certificate(der));
}

/** Like `presentedChain`, in DER. */
export function linkedCertificates(peer: DetailedPeerCertificate): readonly Buffer[] {
  const presented = new Set<DetailedPeerCertificate>();
  for (let next = peer; next?.raw && !presented.has(next) && presented.size < MAX_PRESENTED; next = next.issuerCertificate)
    presented.add(next);
  return Array.from(presented, ({ raw }) => raw);
}

/**
 * Judges a certificate, which is followed by the intermediate certificates. Without `authorities`, the runtime's default CAs apply,
 * which it does not reveal, so only the certificate itself is judged.
 */
export function chainFault(
  [own, ...intermediates]: readonly X509Certificate[],
  purpose: Purpose,
  authorities: readonly X509Certificate[],
  now: number,
): ChainFault | null {
  const extensions = own === undefined ? null : extensionsOf(own.raw);
  if (own === undefined || extensions === null) return "CERT_MALFORMED";
  const fault = authorities.length > 0 ? pathFault(own, intermediates, purpose, authorities, now) : null;
  if (fault !== null) return fault;
  const { keyUsage, netscapeType } = NEEDED[purpose];
  const isFit =
    allows(extensions, purpose) && hasBit(extensions.keyUsage, keyUsage) && hasBit(extensions.netscapeType, netscapeType);
  return validityFault(own, now) ?? (isFit ? null : "INVALID_PURPOSE");
}

/** Searches breadth first for a path to a trusted certificate. A CA file may hold several versions of one CA, some of them expired. */
function pathFault(
  own: X509Certificate,
  intermediates: readonly X509Certificate[],
  purpose: Purpose,
  authorities: readonly X509Certificate[],
  now: number,
): ChainFault | null {
  const below = new Map([[own, 0]]);
  let reason: ChainFault = "UNABLE_TO_VERIFY_LEAF_SIGNATURE";
  for (const [certificate, count] of below) {
    if (isAmong(certificate, authorities)) return null;
    for (const issuer of [...authorities, ...intermediates]) {
      if (below.has(issuer) || !isIssuedBy(certificate, issuer)) continue;
      const fault = extensionsOf(certificate.raw)?.hasWeakSignature ? "CA_MD_TOO_WEAK" : validityFault(issuer, now);
      // A self-issued certificate, as in a key rollover, does not count towards the path length (RFC 5280, section 6.1.4).
      if (fault === null && mayIssue(issuer, purpose, count)) below.set(issuer, count + Number(!namesIssuer(issuer, issuer)));
      reason = fault ?? reason;
    }
  }
  return reason;
}

export function isAmong(certificate: X509Certificate, others: readonly X509Certificate[]): boolean {
  return others.some(({ raw }) => raw.equals(certificate.raw));
}

/** Throws if the runtime does not support the signature's algorithm. */
export function isIssuedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  // Deno's `checkIssued` fails if the certificate names a key identifier, but its issuer has none.
  const goesByName = IS_DENO && extensionsOf(issuer.raw)?.hasKeyIdentifier === false;
  if (!(goesByName ? namesIssuer(certificate, issuer) : certificate.checkIssued(issuer))) return false;
  return (IS_DENO && hasRareSignature(certificate.raw, issuer.publicKey)) || certificate.verify(issuer.publicKey);
}

export function mayHaveIssued(issuer: X509Certificate, certificate: X509Certificate): boolean {
  try {
    return isIssuedBy(certificate, issuer);
  } catch {
    // The runtime's TLS library may support an algorithm that its `X509Certificate` does not.
    return true;
  }
}

/** On Deno, `subject` and `issuer` throw for a T61String or BMPString that is not ASCII, and TLS compares the names' bytes. */
function namesIssuer(certificate: X509Certificate, issuer: X509Certificate): boolean {
  return IS_DENO ? namesOf(certificate).issuer === namesOf(issuer).subject : certificate.issuer === issuer.subject;
}

/** The encoded names in hexadecimal (RFC 5280, section 4.1). */
function namesOf({ raw }: X509Certificate): { readonly issuer: string; readonly subject: string } {
  const [body] = fieldsOf(decodeAll(raw)[0]);
  const [_serial, _algorithm, issuer, _validity, subject] = fieldsOf(body).filter(({ tag }) => tag !== Tag.version);
  return { issuer: contentOf(issuer, Tag.sequence).toString("hex"), subject: contentOf(subject, Tag.sequence).toString("hex") };
}

/** On Deno, `X509Certificate.verify` supports neither RSA-PSS nor P-521, but `crypto.verify` does, apart from P-521 with SHA-256. */
function hasRareSignature(der: Buffer, key: KeyObject): boolean {
  const isRsa = key.asymmetricKeyType === "rsa";
  if (!isRsa && key.asymmetricKeyDetails?.namedCurve !== "secp521r1") return false;
  const [certificate] = decodeAll(der);
  const [body, , signature] = fieldsOf(certificate);
  const padding = isRsa && { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_DIGEST };
  const bits = contentOf(signature, Tag.bitString).subarray(1);
  return (
    body !== undefined && ["sha256", "sha384", "sha512"].some((hash) => verify(hash, body.encoded, { key, ...padding }, bits))
  );
}

/** `pathLength` is the number of CAs between the issuer and the other side's certificate. */
function mayIssue(issuer: X509Certificate, purpose: Purpose, pathLength: number): boolean {
  const extensions = extensionsOf(issuer.raw);
  if (extensions === null || !allows(extensions, purpose) || !hasBit(extensions.keyUsage, Key.keyCertSign)) return false;
  const { maxPathLength, isVersion3, keyUsage } = extensions;
  if (maxPathLength !== null) return pathLength <= maxPathLength;
  // Old root CAs have no basic constraints.
  return keyUsage !== null || (!isVersion3 && namesIssuer(issuer, issuer));
}

function allows({ extendedKeyUsage }: Extensions, purpose: Purpose): boolean {
  return extendedKeyUsage?.includes(Usage[purpose]) ?? true;
}

function hasBit(bits: number | null, wanted: number): boolean {
  return bits === null || (bits & wanted) !== 0;
}

/** What disqualifies a certificate at any position in a chain. */
function validityFault({ raw, validFrom, validTo }: X509Certificate, now: number): ChainFault | null {
  if (extensionsOf(raw)?.hasUnknownCritical) return "UNHANDLED_CRITICAL_EXTENSION";
  if (now < Date.parse(validFrom)) return "CERT_NOT_YET_VALID";
  return now < Date.parse(validTo) ? null : "CERT_HAS_EXPIRED";
}
