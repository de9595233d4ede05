/** Keeps other web sites from using the console through the operator's browser. */
import { type CallContext, metadataValue } from "../../transport/context.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import { ACTIONS_HEADER } from "../http/local-protocol.js";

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

/** On the local socket, `quorate console` decides. On a client port, the member's own option does. */
export function allowsActions({ caller, metadata }: CallContext, isEnabled: boolean): boolean {
  return caller.transport === "in-process" ? metadataValue(metadata, ACTIONS_HEADER) === "true" : isEnabled;
}

export function checkActionsEnabled(context: CallContext, isEnabled: boolean): void {
  if (allowsActions(context, isEnabled)) return;
  throw denied(
    context.caller.transport === "in-process"
      ? "the console is read-only: restart quorate console with --actions"
      : "the console is read-only: restart this member with --console-actions (console: { actions: true } in a program)",
  );
}

function denied(message: string): GrpcError {
  return new GrpcError(GrpcCode.PERMISSION_DENIED, message);
}
