/**
 * Server addresses. The normalized form is host:port for plaintext and https://host:port for TLS. Users may also write http://
 * without TLS options, and may omit https:// with them.
 */
import { type HostAndPort, invalid, parseAddress as parseHostAndPort } from "@quorate/raft/internal";

export interface ParsedAddress extends HostAndPort {
  readonly isSecure: boolean;
}

const SECURE = "https://";
const PLAIN = "http://";

/** Returns null if the address is invalid. */
export function parseAddress(address: string): ParsedAddress | null {
  const isSecure = address.startsWith(SECURE);
  const bare = isSecure ? address.slice(SECURE.length) : address;
  // A slash, comma or equals sign in the host is a mistake in a URL or a list.
  const parsed = /[/,=]/.test(bare) ? null : parseHostAndPort(bare);
  return parsed && { isSecure, ...parsed };
}

/** Converts user input to the form that the other functions expect. Throws only if it contradicts the TLS options. */
export function normalizeAddress(given: string, hasTls: boolean): string {
  const bare = given.trim().replace(/\/$/, "");
  // The address is left out of the message, because it may contain a password.
  if (hasTls && bare.startsWith(PLAIN))
    throw invalid("an endpoint starts with http://, although TLS options are set: write https://, or remove the TLS options", {
      reason: "conflictingOptions",
    });
  if (bare.startsWith(PLAIN)) return bare.slice(PLAIN.length);
  return hasTls && !bare.startsWith(SECURE) ? `${SECURE}${bare}` : bare;
}

export function urlOf(address: string): string {
  return address.startsWith(SECURE) ? address : `${PLAIN}${address}`;
}
