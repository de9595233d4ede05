/**
 * The `caller` of each proposal that must not wait behind an import. The node takes proposals from its callers in turn. Writes of
 * keys name no caller, so they share the node's two default lanes: one for plain commands, and one for those of remote sessions.
 */
import { URGENT_CALLER } from "@quorate/raft/internal";
import type { CommandKind } from "../store/index.js";

export const Lane = {
  renewals: URGENT_CALLER,
  expiries: "lease-expiry",
  /** Grants. A batch has entries of one type, so those in a session have a lane of their own. */
  leases: "leases",
  sessionLeases: "leases in sessions",
  /** Logins, users and roles. */
  auth: "auth",
  /** Alarms, feature versions, and the member's other housekeeping. */
  system: "system",
} as const;

/** The lane of a client's command. A revocation deletes keys, so it gets no priority over other writes of keys. */
export function laneOf(kind: CommandKind, isInSession: boolean): string {
  if (kind === "leaseGrant") return isInSession ? Lane.sessionLeases : Lane.leases;
  return kind === "auth" ? Lane.auth : "";
}
