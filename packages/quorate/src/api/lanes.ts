/**
 * The `caller` of each proposal that must not wait behind an import. The node takes proposals from its callers in turn. Writes of
 * keys name no caller, so they share the node's two default lanes: one for plain commands, and one for those of remote sessions.
 */
import { URGENT_CALLER } from "@quorate/raft/internal";
import { PRIORITY_HEADER } from "../protocol/priority.js";
import type { CommandKind } from "../store/index.js";
import type { CallContext } from "../transport/context.js";

export const Lane = {
  renewals: URGENT_CALLER,
  expiries: "lease-expiry",
  /** Grants. A batch has entries of one type, so those in a session have a lane of their own. */
  leases: "leases",
  sessionLeases: "leases in sessions",
  /** Releases of locks and records of finished work, if their client has no earlier write to wait for. */
  releases: "releases",
  /** Logins, users and roles. */
  auth: "auth",
  /** Alarms, feature versions, and the member's other housekeeping. */
  system: "system",
} as const;

/** The lane of a client's command. A revocation deletes keys, so it is treated like any other write of keys. */
export function laneOf(kind: CommandKind, context: CallContext): string {
  const isInSession = context.session !== undefined;
  if (kind === "leaseGrant") return isInSession ? Lane.sessionLeases : Lane.leases;
  if (kind === "auth") return Lane.auth;
  const mayRelease = !isInSession && (kind === "txn" || kind === "leaseRevoke");
  return mayRelease && context.metadata[PRIORITY_HEADER] !== undefined ? Lane.releases : "";
}
