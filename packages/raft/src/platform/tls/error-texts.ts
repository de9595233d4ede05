/** Describes TLS errors as clauses about the remote side, such as "its certificate has expired". */
import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import type { PeerCertificate } from "node:tls";

/** @internal The message for a certificate from an untrusted CA. It is exported so that each caller can append its own remedy. */
export const UNTRUSTED = "its certificate is not signed by a trusted CA";
const REFUSED = "it rejected this side's certificate, or received none: provide one signed by a CA that it trusts";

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
    "its certificate has the wrong key usage: its extendedKeyUsage must include serverAuth for servers and clientAuth for clients",
  // Errors detected by the remote side and reported in TLS alerts.
  ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED: "it requires a client certificate: provide one signed by a CA that it trusts",
  ERR_SSL_TLSV1_ALERT_UNKNOWN_CA: REFUSED,
  ERR_SSL_SSLV3_ALERT_BAD_CERTIFICATE: REFUSED,
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_UNKNOWN: REFUSED,
  ERR_SSL_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE: REFUSED,
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_EXPIRED: "it reports that this side's certificate has expired: replace the certificate",
  ERR_SSL_SSLV3_ALERT_HANDSHAKE_FAILURE: "it aborted the TLS handshake without giving a cause: check its log",
  ERR_SSL_TLSV1_ALERT_PROTOCOL_VERSION: "it does not support TLS 1.2 or newer",
  ERR_SSL_UNSUPPORTED_PROTOCOL: "it does not support TLS 1.2 or newer",
};

/** A crash, a restart, a timeout, a proxy and a rejected certificate all look like this, so the message suggests no cause. */
export const HANDSHAKE_CUT = "the connection was closed during the TLS handshake";

/** @internal The message for a remote side that does not use TLS. */
export const NO_TLS = "it does not speak TLS";
/** OpenSSL reports these errors when it parses a plaintext server's response as a TLS record. */
const NOT_TLS =
  /WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|HTTP_REQUEST|RECORD_LAYER_FAILURE|wrong version number|packet length too long/;

/** @internal Describes a TLS error. Returns null if the error is unrelated to TLS. */
export function tlsErrorText(error: Error): string | null {
  const code = "code" in error && typeof error.code === "string" ? error.code : "";
  // The message already names the host and the certificate.
  if (code === WRONG_NAME) return error.message;
  const known = WORDS[code];
  if (known !== undefined) return known;
  if (NOT_TLS.test(code) || NOT_TLS.test(error.message)) return NO_TLS;
  return code.startsWith("ERR_SSL_") ? `TLS failed: ${code.slice("ERR_SSL_".length).toLowerCase().replaceAll("_", " ")}` : null;
}

const WRONG_NAME = "ERR_TLS_CERT_ALTNAME_INVALID";

/**
 * Checks that a server's certificate lists the dialed host name or IP address as a subject alternative name. As in etcd and other
 * Go programs, the common name is ignored.
 * @internal
 */
export function checkServerName(host: string, { raw }: PeerCertificate): Error | undefined {
  const wrong = otherNames(host, new X509Certificate(raw));
  return wrong === null ? undefined : Object.assign(new Error(`its certificate ${wrong}`), { code: WRONG_NAME });
}

/** Returns null if the certificate lists the host, and otherwise a description that completes "its certificate …". */
export function otherNames(host: string, certificate: X509Certificate): string | null {
  const name =
    isIP(host) === 0 ? certificate.checkHost(host, { subject: "never", partialWildcards: false }) : certificate.checkIP(host);
  if (name !== undefined) return null;
  return `is valid for ${certificate.subjectAltName ?? "no name at all"}, not for ${host}: issue one whose subjectAltName includes ${host}`;
}
