/** Parses, formats and classifies `host:port` addresses. */

/** A TCP address. An IPv6 host has no brackets. */
export interface HostAndPort {
  readonly host: string;
  readonly port: number;
}

/**
 * Parses `host:port`, where an IPv6 host is in brackets. Returns null if the address is invalid. Pass a `minPort` of 0 for an
 * address to listen on, where that port selects a free one.
 */
export function parseAddress(address: string, minPort: 0 | 1 = 1): HostAndPort | null {
  const [, bracketed, host = bracketed, digits] = /^(?:\[([0-9a-fA-F:.]+)\]|([^:[\]\s]+)):(\d{1,5})$/.exec(address) ?? [];
  const port = Number(digits);
  return host === undefined || port < minPort || port > 65_535 ? null : { host, port };
}

/** The inverse of `parseAddress`. */
export function formatAddress({ host, port }: HostAndPort): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

export function isLoopback(ip: string): boolean {
  return ip === "::1" || /^(::ffff:)?127(\.\d+){3}$/.test(ip);
}

/** Whether the name is meant to resolve to a loopback address (RFC 6761, section 6.3, and the usual entries of a hosts file). */
export function isLocalhost(name: string): boolean {
  return /(^|\.|^ip6-)(localhost|loopback)(\.localdomain)?\.?$/i.test(name);
}

/** Whether a host is known to be on loopback without a DNS lookup. */
export function isLoopbackHost(host: string): boolean {
  return isLoopback(host) || isLocalhost(host);
}
