/** How requests of every kind are settled, and the errors that tell a caller whether its request was executed. */
import { type LeaderHint, type Outcome, RaftError, type RaftErrorCode, type Retry } from "../api/errors.js";
import type { ErrorSubject, Wording } from "../api/structured-error.js";

/** A hint at the most common cause of a timeout. */
export const WHO_IS_UP = "Is a majority of the members up?";
/** Recovery discards writes, so it is never mentioned without its condition. */
export const IF_QUORUM_LOST =
  "Only if a majority of the voters is permanently lost, recover the cluster from a survivor or a backup (docs/guides/disaster.md)";
export const NO_REPLICA =
  "this host is not a member of the group: send the request to a host that is, which host.locate or quorate status names";
export const CONGESTED = "Commands arrive faster than the cluster completes them: send fewer at a time, or raise timeoutMs.";

/** The `retry` of a request that was not executed. It is "never" for any other code. */
const RETRY: { readonly [Code in RaftErrorCode]?: Retry } = {
  timeout: "now",
  aborted: "now",
  overloaded: "now",
  notLeader: "now",
  termNotCommitted: "now",
  changePending: "now",
  votersNotReady: "now",
  transferring: "now",
  transferFailed: "now",
  noTarget: "now",
  removed: "elsewhere",
  outdated: "elsewhere",
};
/** These codes are final only on this node, so the request can go to the leader if it is known. */
const LOCAL: ReadonlySet<RaftErrorCode> = new Set(["tooLarge", "closed", "failed"]);

/** Called once with a request's result or error. */
export type Settle<T> = (error: RaftError | null, result: T | null) => void;

export type GiveUp = (code: "aborted") => void;

/** Settles a request that was never submitted. */
export function settleNow<T>(settle: Settle<T>, error: RaftError | null, result: T | null = null): null {
  settle(error, result);
  return null;
}

export interface ErrorDetail extends ErrorSubject {
  readonly leader?: LeaderHint | null;
  readonly cause?: unknown;
  /** By default, it follows from the code. */
  readonly retry?: Retry;
}

export function notExecuted(code: RaftErrorCode, message: string | Wording, detail: ErrorDetail = {}): RaftError {
  const retry = RETRY[code] ?? (LOCAL.has(code) && detail.leader != null ? "elsewhere" : "never");
  return new RaftError(code, message, { outcome: "not-executed", retry, ...detail });
}

export function unknownOutcome(code: RaftErrorCode, message: string, detail: ErrorDetail = {}): RaftError {
  const retry = code === "closed" || code === "failed" || code === "removed" ? "elsewhere" : "now";
  return new RaftError(code, message, { outcome: "unknown", retry, ...detail });
}

/** The error of a call to a group that has been removed. */
export function groupRemoved(name: string, outcome: Outcome = "not-executed"): RaftError {
  const detail = { outcome, retry: "never", reason: "groupNotFound", value: name } as const;
  return new RaftError("closed", `the group ${JSON.stringify(name)} was removed`, detail);
}

/** The error for a read that was not confirmed before its deadline. */
export function readTimedOut(obstacle: string | null): RaftError {
  return notExecuted("timeout", `timeoutMs elapsed before the read could be served. ${obstacle ?? WHO_IS_UP}`);
}

/** Marks an error of a host that is not a member of the group, where a retry would fail again. */
export function withoutReplica({ code, message, outcome }: Pick<RaftError, "code" | "message" | "outcome">): RaftError {
  return new RaftError(code, message, { outcome, retry: "elsewhere", reason: "noReplica" });
}

/**
 * The error for a request settled with neither a result nor an error. This should never happen, and reports an unknown outcome.
 */
export function unexplained(): RaftError {
  return unknownOutcome("failed", "the request was settled without a reason", { retry: "now" });
}
