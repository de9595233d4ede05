/**
 * In Go, and therefore in etcd, listening on 0.0.0.0 accepts IPv6 too, and clusters on IPv6 networks rely on that. Node.js does so
 * only for "::", which falls back to IPv4 on a machine without IPv6.
 */
import type { Listener } from "../../server/index.js";

export function dualStackListeners(listeners: readonly Listener[]): readonly Listener[] {
  const tcp = listeners.flatMap(({ address }) => (typeof address === "string" ? [] : [address]));
  // "::" would conflict with an IPv6 address that is listed with the same port.
  const ipv6Ports = new Set(tcp.filter(({ host }) => host.includes(":")).map(({ port }) => port));
  return listeners.map((listener) => {
    const { address } = listener;
    if (typeof address === "string" || address.host !== "0.0.0.0" || ipv6Ports.has(address.port)) return listener;
    return { ...listener, address: { ...address, host: "::" } };
  });
}

/** For a host:port address. */
export function dualStackAddress(address: string): string {
  return address.replace(/^0\.0\.0\.0:/, "[::]:");
}
