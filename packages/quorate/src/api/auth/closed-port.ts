/**
 * A client port that other machines can reach is closed while authentication is disabled: it serves only health checks and
 * metrics. Each member decides by its own state, so one that has not yet learned of authentication keeps its port closed.
 */
import type { CallContext } from "../../transport/context.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";

/** Anyone can read this text, so it does not name the data directory. */
export const PORT_CLOSED_REASON =
  "the client port listens beyond loopback without authentication, so it serves only health checks and metrics: " +
  'on any member\'s machine, run "quorate user add root --data DIRECTORY" and "quorate auth enable --data DIRECTORY", ' +
  "or require client certificates with --trusted-ca-file (clientTls.trustedCaFile in a program). " +
  "To let anyone who can connect read and change all data, set --insecure-clients (insecureClients in a program)";

/** Clients do not retry this code, not even for a watch. */
export const PORT_CLOSED = new GrpcError(GrpcCode.PERMISSION_DENIED, PORT_CLOSED_REASON);

export function isExposed({ caller }: CallContext): boolean {
  return caller.via?.isExposed === true;
}
