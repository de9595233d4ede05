/**
 * Prevents DNS rebinding, in which a site points its own name at this server and so becomes its origin. The browser then sends
 * that name as the Host. An IP address or localhost cannot be rebound.
 */
import { isIP } from "node:net";

const MAX_QUOTED = 100;

export function isAllowedHost(header: string, names: readonly string[]): boolean {
  const [, bracketed, plain] = /^(?:\[([\da-f:.]+)\]|([\w.-]+))(?::\d{1,5})?$/i.exec(header) ?? [];
  const host = canonical(bracketed ?? plain ?? "");
  return isIP(host) !== 0 || host === "localhost" || (host !== "" && names.some((name) => canonical(name) === host));
}

function canonical(host: string): string {
  return host.toLowerCase().replace(/\.$/, "");
}

/** Quotes a header's value for an error message. */
export function quotedHeader(value: string): string {
  return JSON.stringify(value.slice(0, MAX_QUOTED));
}
