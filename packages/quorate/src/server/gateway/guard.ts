/**
 * Keeps web pages from using the server through a visitor's browser.
 *
 * A page can send a POST to any address without a CORS preflight, and the content type proves nothing, because curl sends that of
 * a form. But browsers add an Origin header to every POST, and a page cannot remove it. The gateway therefore rejects all origins
 * that are not listed. That includes the server's own, which is what a page has after DNS rebinding. A WebSocket handshake is a
 * GET, which no gateway route accepts.
 */
import { type Metadata, metadataValue } from "../../transport/context.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import { quotedHeader } from "../http/host-check.js";
import type { GatewayOptions } from "./options.js";

/** The CORS headers of a response, or the reason to reject the request. */
export type OriginCheck = (headers: Metadata) => Readonly<Record<string, string>> | GrpcError;

export function originCheck({ allowedOrigins = [] }: GatewayOptions): OriginCheck {
  const allowed = new Set(allowedOrigins.map((origin) => (origin === "*" ? origin : canonicalOrigin(origin))));
  return (headers) => {
    const origin = metadataValue(headers, "origin");
    // Sec-Fetch-Site also identifies a browser, in case an extension has removed the origin.
    if (origin === undefined && headers["sec-fetch-site"] === undefined) return {};
    if (allowed.has("*")) return { "access-control-allow-origin": "*" };
    if (origin !== undefined && allowed.has(origin)) return { "access-control-allow-origin": origin, vary: "origin" };
    return new GrpcError(
      GrpcCode.PERMISSION_DENIED,
      `web pages of the origin ${quotedHeader(origin ?? "null")} may not call this server: allow it with --gateway-origins (--cors with quorate etcd, gateway.allowedOrigins in a program)`,
    );
  };
}

/** As browsers write it: in lower case, and without a default port. */
function canonicalOrigin(origin: string): string {
  const { protocol, host } = new URL(origin);
  return `${protocol}//${host}`;
}
