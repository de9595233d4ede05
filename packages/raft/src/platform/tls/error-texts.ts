/** Describes TLS errors as clauses about the remote side, such as "its certificate has expired". */
import { MALFORMED } from "./extensions.js";

/** The message for a certificate from an untrusted CA. It is exported so that each caller can append its own remedy. */
export const UNTRUSTED = "its certificate is not signed by a trusted CA";
const REFUSED = "it rejected this side's certificate, or received none: provide one signed by a CA that it trusts";
const OLD_PROTOCOL = "it does not support TLS 1.2 or newer";
/** Completes "its certificate …". */
export const UNSUPPORTED_ALGORITHM =
  "chain uses an algorithm that this runtime cannot verify: use RSA, P-256, P-384, or P-521 with SHA-512, or run on Node.js";

const WORDS: Readonly<Record<string, string>> = {
  // Errors detected locally.
  CERT_HAS_EXPIRED: "its certificate has expired, and must be replaced",
  CERT_NOT_YET_VALID: "its certificate is not valid yet: compare the clocks of both machines",
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNTRUSTED,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNTRUSTED,
  SELF_SIGNED_CERT_IN_CHAIN: UNTRUSTED,
  DEPTH_ZERO_SELF_SIGNED_CERT: UNTRUSTED,
  CERT_SIGNATURE_FAILURE: UNTRUSTED,
  // Also reported if there was no certificate at all.
  UNABLE_TO_GET_ISSUER_CERT: "it presented no certificate signed by a trusted CA",
  INVALID_PURPOSE:
    "its certificate has the wrong key usage: its extendedKeyUsage must include serverAuth for servers and clientAuth for clients, and its keyUsage digitalSignature",
  CERT_MALFORMED: `its certificate ${MALFORMED}`,
  CA_MD_TOO_WEAK: "its certificate chain is signed with SHA-1 or MD5: issue new certificates with SHA-256",
  UNHANDLED_CRITICAL_EXTENSION: "its certificate chain has an unknown critical extension: issue new certificates without it",
  CERT_IS_CA: "its certificate has CA:TRUE, which Deno refuses: issue one with basicConstraints = CA:FALSE",
  CERT_ALGORITHM_UNSUPPORTED: `its certificate ${UNSUPPORTED_ALGORITHM}`,
  CERT_VERSION_UNSUPPORTED:
    "its certificate is older than X.509 version 3, which Deno cannot verify: issue one with a subjectAltName",
  ERR_SSL_UNSUPPORTED_PROTOCOL: OLD_PROTOCOL,
  // Errors detected by the remote side and reported in TLS alerts, by their names in RFC 8446, section 6.
  ALERT_CERTIFICATE_REQUIRED: "it requires a client certificate: provide one signed by a CA that it trusts",
  ALERT_UNKNOWN_CA: REFUSED,
  ALERT_BAD_CERTIFICATE: REFUSED,
  ALERT_CERTIFICATE_UNKNOWN: REFUSED,
  ALERT_UNSUPPORTED_CERTIFICATE: REFUSED,
  ALERT_CERTIFICATE_EXPIRED: "it reports that this side's certificate has expired: replace the certificate",
  ALERT_HANDSHAKE_FAILURE: "it aborted the TLS handshake without giving a cause: check its log",
  ALERT_PROTOCOL_VERSION: OLD_PROTOCOL,
};
/** The runtimes report these errors of OpenSSL without a code of their own. */
const CODES_BY_MESSAGE = new Map([
  ["CA signature digest algorithm too weak", "CA_MD_TOO_WEAK"],
  ["unhandled critical extension", "UNHANDLED_CRITICAL_EXTENSION"],
]);
/** What precedes an alert's name in an error code depends on the TLS library and its version: SSLV3, SSL/TLS, TLSV1 and others. */
const ALERT_PREFIX = /^ERR_SSL_.*_(?=ALERT_)/;

/** The code of the error for a certificate that does not list the dialed host. */
export const WRONG_NAME = "ERR_TLS_CERT_ALTNAME_INVALID";

/** A crash, a restart, a timeout, a proxy and a rejected certificate all look like this, so the message suggests no cause. */
export const HANDSHAKE_CUT = "the connection was closed during the TLS handshake";

/** The message for a remote side that does not use TLS. */
export const NO_TLS = "it does not speak TLS";
/** OpenSSL reports these errors when it parses a plaintext server's response as a TLS record. */
const NOT_TLS =
  /WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|HTTP_REQUEST|RECORD_LAYER_FAILURE|wrong version number|packet length too long/;

/** Describes a TLS error. Returns null if the error is unrelated to TLS. */
export function tlsErrorText(error: Error): string | null {
  const code = "code" in error && typeof error.code === "string" ? error.code : "";
  // The message already names the host and the certificate.
  if (code === WRONG_NAME) return error.message;
  const known = WORDS[CODES_BY_MESSAGE.get(error.message) ?? code.replace(ALERT_PREFIX, "")];
  if (known !== undefined) return known;
  if (NOT_TLS.test(code) || NOT_TLS.test(error.message)) return NO_TLS;
  return code.startsWith("ERR_SSL_") ? `TLS failed: ${code.slice("ERR_SSL_".length).toLowerCase().replaceAll("_", " ")}` : null;
}
