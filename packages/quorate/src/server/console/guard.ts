/** Keeps other web sites from using the console through the operator's browser. */
import { isIP } from "node:net";
import { type CallContext, metadataValue } from "../../transport/context.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";

const MAX_QUOTED = 100;

/**
 * Prevents DNS rebinding, in which a site points its own name at this server and so becomes the console's origin. The browser
 * then sends that name as the Host. An IP address or localhost cannot be rebound.
 */
export function checkHost({ metadata }: CallContext, allowed: readonly string[]): void {
  const header = metadataValue(metadata, "host") ?? "";
  const [, bracketed, plain] = /^(?:\[([\da-f:.]+)\]|([\w.-]+))(?::\d{1,5})?$/i.exec(header) ?? [];
  const host = canonical(bracketed ?? plain ?? "");
  if (isIP(host) !== 0 || host === "localhost" || (host !== "" && allowed.some((name) => canonical(name) === host))) return;
  throw denied(
    `the console is not served under the host name ${JSON.stringify(header.slice(0, MAX_QUOTED))}: use an IP address, or allow the name with --console-hosts (console.hosts in a program)`,
  );
}

/**
 * Prevents cross-site requests. A browser sends an Origin with every POST. Independently of that, it sends JSON to another origin
 * only after a CORS preflight, which this server never grants. Programs, such as other members, send no Origin.
 */
export function checkSameOrigin({ metadata }: CallContext): void {
  const origin = metadataValue(metadata, "origin");
  const site = metadataValue(metadata, "sec-fetch-site") ?? "same-origin";
  const host = metadataValue(metadata, "host")?.toLowerCase();
  const isOwn = origin === undefined || [`http://${host}`, `https://${host}`].includes(origin.toLowerCase());
  if (!isOwn || site !== "same-origin")
    throw denied("the console accepts requests only from its own page; a reverse proxy must pass the Host header on unchanged");
  if (metadataValue(metadata, "content-type")?.split(";", 1)[0]?.trim().toLowerCase() !== "application/json")
    throw denied("the console accepts only requests with Content-Type application/json");
}

export function checkActionsEnabled(enabled: boolean): void {
  if (!enabled)
    throw denied(
      "the console is read-only: restart this member with --console-actions (console: { actions: true } in a program)",
    );
}

function canonical(host: string): string {
  return host.toLowerCase().replace(/\.$/, "");
}

function denied(message: string): GrpcError {
  return new GrpcError(GrpcCode.PERMISSION_DENIED, message);
}
