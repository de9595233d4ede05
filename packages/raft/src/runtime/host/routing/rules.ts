/** The decisions of routed calls, as pure functions: which host to ask, whether a replica may serve, and whether to try again. */

import type { Configuration } from "../../../core/membership/configuration.js";
import type { MemberId, Micros, Role } from "../../../core/types.js";
import type { RaftError } from "../../api/errors.js";
import { TIMEOUTS } from "../common/timeouts.js";

/** A `watch` is a query that its replica holds until the result changes. It has no deadline. */
export type CallKind = "command" | "query" | "watch";

/** What a caller knows of another host. */
export type HostState = "up" | "down" | "closing";

const FIRST_PAUSE_MICROS = 2000;

/** The first candidate that is up, and that the call has not tried since its last pause. */
export function chooseHost(
  candidates: Iterable<MemberId>,
  tried: ReadonlySet<MemberId>,
  stateOf: (host: MemberId) => HostState,
): MemberId | null {
  for (const host of candidates) if (!tried.has(host) && stateOf(host) === "up") return host;
  return null;
}

/**
 * Whether a replica may accept a call. It must not be about to leave: the leader stops sending to a member that it has removed, which
 * would never learn the outcome of its last commands. A leader may serve until its own removal begins, because it learns them first.
 */
export function mayServe({ voters, staged }: Configuration, own: MemberId, role: Role): boolean {
  return voters.includes(own) && (role === "leader" || staged?.remove.includes(own) !== true);
}

/** The errors that concern one replica, so that another may succeed. */
const REFUSALS: ReadonlySet<string> = new Set(["notLeader", "closed", "failed", "removed", "outdated"]);

/**
 * Whether a call is sent again after this error of its current attempt. Only `not-executed` proves that a command did not run.
 * `retry: "elsewhere"` does not, because a closing host combines it with `unknown`. An overload reaches the program at once, since
 * a retry would add to it, but it must not end a watch that has already been accepted.
 */
export function mayRetry(kind: CallKind, { code, outcome, reason }: Pick<RaftError, "code" | "outcome" | "reason">): boolean {
  if (outcome !== "not-executed" || reason === "groupNotFound") return false;
  // Every voter would give the same error.
  if (reason === "migrationFailed" || reason === "upgradePending") return kind === "watch";
  return REFUSALS.has(code) || reason === "noReplica" || (kind === "watch" && code === "overloaded");
}

/** What happens to an attempt whose host has gone, or has not responded in time. */
export function afterSilence(kind: CallKind, wasSent: boolean): "retry" | "unknown" {
  return kind === "command" && wasSent ? "unknown" : "retry";
}

/** The pause after a round in which no host has served the call. Thousands of watches can wait for hours, so they poll less often. */
export function pauseAfter(kind: CallKind, round: number, electionMicros: Micros): Micros {
  return Math.min(
    FIRST_PAUSE_MICROS * 2 ** round,
    kind === "watch" ? TIMEOUTS.routePatience * electionMicros : electionMicros / 4,
  );
}
