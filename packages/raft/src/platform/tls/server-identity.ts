/** How members and clients name the server that they dial, and check that its certificate has that name. */
import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import type { DetailedPeerCertificate, PeerCertificate } from "node:tls";
import { overlookedFault } from "./chain.js";
import { WRONG_NAME } from "./error-texts.js";
import { extensionsOf, MALFORMED } from "./extensions.js";

/** As in OpenSSL, a wildcard is a whole label of letters, digits and hyphens, followed by at least two more. */
const WILDCARD_MATCH = /^(?:[a-z\d-]+|\*)((?:\.[a-z\d](?:[a-z\d-]*[a-z\d])?){2,})$/;

/** An absolute name ends with a dot in DNS, but not in TLS (RFC 6066, section 3) or in a certificate. */
function tlsNameOf(host: string): string {
  return host.replace(/\.$/, "");
}

/** The TLS option that lets a proxy route by server name (SNI). RFC 6066 does not allow an IP address, nor Deno an empty name. */
export function serverNameOf(host: string): { readonly servername?: string } {
  const servername = tlsNameOf(host);
  return isIP(servername) === 0 ? { servername } : {};
}

/** The TLS options that identify the server at `host`. `authorities` are the CAs of the `ca` option, if there is one. */
export function serverIdentity(
  host: string,
  authorities: readonly X509Certificate[] = [],
): {
  readonly servername?: string;
  readonly rejectUnauthorized: true;
  readonly checkServerIdentity: (name: string, peer: PeerCertificate) => Error | undefined;
} {
  return {
    ...serverNameOf(host),
    // The default follows NODE_TLS_REJECT_UNAUTHORIZED, which an application may have set for its other connections.
    rejectUnauthorized: true,
    checkServerIdentity(_name, peer) {
      const code = overlookedFault(() => peer as DetailedPeerCertificate, "serverAuth", authorities);
      return code === null ? checkServerName(host, peer) : Object.assign(new Error(code), { code });
    },
  };
}

/**
 * Checks that a server's certificate lists the dialed host name or IP address as a subject alternative name. As in etcd and other
 * Go programs, the common name is ignored.
 */
function checkServerName(host: string, { raw }: PeerCertificate): Error | undefined {
  const wrong = otherNames(host, new X509Certificate(raw));
  return wrong === null ? undefined : Object.assign(new Error(`its certificate ${wrong}`), { code: WRONG_NAME });
}

/**
 * Returns null if the certificate lists the host, and otherwise a description that completes "its certificate …". The runtimes' own
 * checks of DNS names do not fit: `tls.checkServerIdentity` accepts the common name and partial wildcards, and on Deno, `checkHost`
 * accepts the common name too, but no wildcards.
 */
export function otherNames(host: string, certificate: X509Certificate): string | null {
  const name = tlsNameOf(host);
  const listed = extensionsOf(certificate.raw)?.dnsNames.map(lowerCase);
  if (listed === undefined) return MALFORMED;
  const wildcard = WILDCARD_MATCH.exec(lowerCase(name))?.[1];
  // Some certificates list an absolute name with its dot.
  const wanted = [name, host, ...(wildcard === undefined ? [] : [`*${wildcard}`])];
  const isListed =
    isIP(name) === 0 ? wanted.some((each) => listed.includes(lowerCase(each))) : certificate.checkIP(name) !== undefined;
  if (isListed) return null;
  try {
    return `is valid for ${certificate.subjectAltName ?? "no name at all"}, not for ${name}: issue one whose subjectAltName includes ${name}`;
  } catch {
    // The getter throws if OpenSSL cannot parse the names.
    return MALFORMED;
  }
}

/** `toLowerCase` alone would turn some other characters into ASCII letters, such as the Kelvin sign. */
function lowerCase(name: string): string {
  return name.replaceAll(/[A-Z]/g, (letter) => letter.toLowerCase());
}
