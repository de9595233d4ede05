/** Classifies addresses, and turns socket errors into readable messages. */
import type { ListenOptions } from "node:net";
import { formatAddress, type HostAndPort } from "../../runtime/api/address.js";

export { formatAddress, type HostAndPort, isLocalhost, isLoopback, parseAddress } from "../../runtime/api/address.js";

/**
 * Without a host, Node.js listens on "::" and falls back to 0.0.0.0 if the machine has no IPv6. With that host, it would fail.
 */
export function listenOptions({ host, port }: HostAndPort): ListenOptions {
  return host === "::" ? { port } : { host, port };
}

/** The codes of a system error: one per attempt if the connection was tried at several addresses. */
function codes(error: Error): readonly string[] {
  const code = (error as { readonly code?: unknown }).code;
  const inner = error instanceof AggregateError ? error.errors.flatMap((each) => (each instanceof Error ? codes(each) : [])) : [];
  return inner.length > 0 ? inner : typeof code === "string" ? [code] : [];
}

/** Whether every address of the host refused the connection, which means that nothing is listening. */
export function isRefusal(error: Error): boolean {
  const all = codes(error);
  return all.length > 0 && all.every((code) => code === "ECONNREFUSED");
}

/** Describes why a connection failed. */
export function connectionErrorText(error: Error): string {
  const [code] = codes(error);
  const words: Readonly<Record<string, string>> = {
    ECONNREFUSED: "connection refused",
    ECONNRESET: "the connection was reset",
    EPIPE: "the connection was closed",
    ETIMEDOUT: "no response",
    EHOSTUNREACH: "the host is unreachable",
    ENETUNREACH: "the network is unreachable",
    ENOTFOUND: "the host name was not found",
    EAI_AGAIN: "the DNS lookup failed temporarily",
  };
  const text = code === undefined ? undefined : words[code];
  return text === undefined ? error.message || String(code) : `${text} (${code})`;
}

/** Describes why listening on an address failed, and the remedy. */
export function listenErrorText(error: Error, listen: HostAndPort): string {
  const address = formatAddress(listen);
  switch (codes(error)[0]) {
    case "EADDRINUSE":
      return `the address ${address} is in use by another process: stop that process, or choose another address to listen on`;
    case "EADDRNOTAVAIL":
      return `cannot listen on ${address}: this machine has no such address; use a local address, or 0.0.0.0 for all interfaces`;
    case "EACCES":
      return `cannot listen on ${address}: permission denied; ports below 1024 are privileged, so choose a higher one`;
    case "ENOTFOUND":
    case "EAI_AGAIN":
      return `cannot listen on ${address}: the name ${listen.host} cannot be resolved; use an IP address, or fix name resolution`;
    default:
      return `cannot listen on ${address}: ${error.message}; choose another address to listen on`;
  }
}
