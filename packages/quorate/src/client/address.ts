/**
 * Server addresses. The normalized form is host:port for plaintext and https://host:port for TLS. Users may also write http://,
 * and may omit https:// if they pass TLS options.
 */

export interface ParsedAddress {
  readonly isSecure: boolean;
  /** Without brackets. */
  readonly host: string;
  readonly port: number;
}

const SECURE = "https://";
const PLAIN = "http://";

/** Returns null if the address is invalid. */
export function parseAddress(address: string): ParsedAddress | null {
  const isSecure = address.startsWith(SECURE);
  const [, inner, host = inner, digits] =
    /^(?:\[([0-9a-fA-F:.]+)\]|([^:[\]\s/,=]+)):(\d{1,5})$/.exec(isSecure ? address.slice(SECURE.length) : address) ?? [];
  const port = Number(digits);
  return host === undefined || !(port >= 1 && port <= 65_535) ? null : { isSecure, host, port };
}

/** Converts user input to the form that the other functions expect. It does not validate the address. */
export function normalizeAddress(given: string, hasTls: boolean): string {
  const bare = given.trim().replace(/\/$/, "");
  if (bare.startsWith(PLAIN)) return bare.slice(PLAIN.length);
  return hasTls && !bare.startsWith(SECURE) ? `${SECURE}${bare}` : bare;
}

export function urlOf(address: string): string {
  return address.startsWith(SECURE) ? address : `${PLAIN}${address}`;
}
