/**
 * The errors of calls to a node. `code` identifies the cause, and two more properties tell the caller how to proceed:
 *
 * - `outcome` is "not-executed" (the request will never take effect), "executed" (it was committed, but its result is not
 *   available here) or "unknown" (it may have taken effect or may still do so, and only a read can tell).
 * - `retry` is "now" (retry on this node after a short delay), "elsewhere" (retry on `leader`, if it is known) or "never" (the
 *   same request would fail again).
 */
import { matchAcrossCopies } from "../../core/error-identity.js";
import type { MembershipRefusal } from "../../core/membership/membership-change.js";
import { type ErrorSubject, type OptionNamer, StructuredError, type Wording } from "./structured-error.js";

/** The cause of a `RaftError`. */
export type RaftErrorCode =
  /** This node is not the leader and could not forward the request. */
  | "notLeader"
  /** The leader was lost after it appended the command. The next leader may or may not commit it. */
  | "leadershipLost"
  /** The target of the leadership transfer is a learner. */
  | "notVoter"
  /** The leadership transfer named no target, and no member is eligible. */
  | "noTarget"
  /** Leadership did not move to the target. */
  | "transferFailed"
  /**
   * A limit was reached: `maxPendingBytes`, `maxPendingProposals`, `maxPendingReads`, `maxApplyLag`, `maxSessionRequests` or
   * `maxSessions`.
   */
  | "overloaded"
  /** The command is larger than `maxEntryBytes`. */
  | "tooLarge"
  /** `timeoutMs` has passed, or an overloaded cluster could not have completed the command within it. */
  | "timeout"
  /** The caller's signal was aborted. */
  | "aborted"
  /** The node is closing or closed. */
  | "closed"
  /** The node has stopped, for example after a failed sync or an error in the state machine. See `status().failure`. */
  | "failed"
  /**
   * The result is not available, for one of two reasons:
   *
   * - A snapshot from the leader covered the request's index before this node applied it, so the node cannot tell which entry was
   *   committed there. The outcome is "unknown".
   * - In a session, the command was already executed, and its result was too large to store. The outcome is "executed".
   */
  | "resultUnavailable"
  /** A membership change was rejected, and the message gives the remedy. See core/membership/membership-change.ts. */
  | Exclude<MembershipRefusal, "notLeader">
  /** The membership change was canceled. */
  | "changeCancelled"
  /** This member was removed from its cluster. */
  | "removed"
  /**
   * The session has expired, was closed or never existed. Open a new session. The node does not do so automatically, because the
   * stored results are gone and a retry could execute a command twice.
   */
  | "sessionExpired"
  /** The member's definition does not match the state. Without a `reason`, it is older, lacks a step, or has other keys in `initial`. */
  | "outdated"
  /** An option or argument is invalid. The message gives its name, the valid range and the remedy. */
  | "invalidArgument"
  /** The data directory is locked, damaged or not writable, has a newer format, or belongs to another cluster or node. */
  | "dataDirectory"
  /** The node cannot listen on its address. */
  | "address";

/** Whether a failed request took effect. */
export type Outcome = "not-executed" | "executed" | "unknown";
/** Whether and where to retry a failed request. */
export type Retry = "now" | "elsewhere" | "never";

/** The current leader, as far as this node knows. */
export interface LeaderHint {
  readonly name: string;
  readonly address: string;
}

/** The error of a failed call to a node. `code` gives the cause, and `outcome` tells you whether the request took effect. */
export class RaftError extends StructuredError {
  override readonly name = "RaftError";
  readonly code: RaftErrorCode;
  readonly outcome: Outcome;
  readonly retry: Retry;
  readonly leader: LeaderHint | null;

  constructor(
    code: RaftErrorCode,
    message: string | Wording,
    detail: ErrorSubject & {
      readonly outcome: Outcome;
      readonly retry: Retry;
      readonly leader?: LeaderHint | null;
      readonly cause?: unknown;
    },
  ) {
    super(message, detail);
    this.code = code;
    this.outcome = detail.outcome;
    this.retry = detail.retry;
    this.leader = detail.leader ?? null;
  }

  /** @internal Returns a copy for an entry point that has other names for the options. */
  renamed(rename: OptionNamer): RaftError {
    const { outcome, retry, leader, cause, reason, option, value } = this;
    const detail = { outcome, retry, leader, cause, reason, value, option: option === undefined ? undefined : rename(option) };
    return new RaftError(this.code, (name) => this.messageWith((each) => name(rename(each))), detail);
  }
}
matchAcrossCopies(RaftError, "RaftError");
