/**
 * Decides what follows a failed attempt. A call promises that a `write` is executed at most once, and that it is reported as
 * `not-executed` only if no attempt took effect. Three questions keep those promises:
 *
 * 1. What is the *outcome* of all attempts so far? The rejection of one attempt proves nothing about an earlier attempt.
 * 2. Is another attempt *safe*? If a write may have been executed, only its ticket (sessions.ts) prevents a second execution.
 * 3. Does the *cause* of the failure let another attempt succeed?
 *
 * Everything here is a pure function. calls.ts does the I/O, and also gives up at the deadline.
 */
import type { Outcome } from "@quorate/raft/runtime";
import type { Verdict } from "../transport/verdicts.js";

/** `repeatable` is an idempotent write, which is safe to execute twice. A `write` is executed at most once. */
export type CallKind = "read" | "repeatable" | "write";

export interface FailedAttempt {
  readonly kind: CallKind;
  /** What the error says about this attempt alone. */
  readonly verdict: Pick<Verdict, "outcome" | "isTransient">;
  /** False if the attempt failed before the request was passed to the channel, for example while it waited for a session. */
  readonly isSent: boolean;
  /** The error is the result that a session recorded for the write. */
  readonly isRecorded: boolean;
  /** The write has a sequence number in a session. */
  readonly hasTicket: boolean;
  /** The write has a ticket, but the server does not implement sessions. */
  readonly isUnsupported: boolean;
  /** The write has a ticket, but the cluster no longer has its session. */
  readonly isEnded: boolean;
  /** The server rejected the token, and the next attempt will have a new one. */
  readonly isRenewed: boolean;
}

/** Why another attempt cannot execute a `write` twice, or `unsafe` if it could. With `newTicket`, the ticket must be released. */
export type Safety = "notExecuted" | "newTicket" | "idempotent" | "sameTicket" | "unsafe";

/** Why another attempt may succeed, or `final` if it would fail in the same way. */
export type Cause = "transient" | "sessionsUnsupported" | "tokenRenewed" | "final";

export interface RetryDecision {
  /** The outcome of all attempts, including this one. */
  readonly outcome: Outcome;
  readonly safety: Safety;
  readonly cause: Cause;
}

/** `earlier` is the outcome of all previous attempts. A call may override the cause `final`, but never the safety `unsafe`. */
export function decideRetry(earlier: Outcome, attempt: FailedAttempt): RetryDecision {
  const outcome = outcomeAfter(earlier, attempt);
  return { outcome, safety: safetyOf(outcome, attempt), cause: causeOf(attempt) };
}

function outcomeAfter(earlier: Outcome, { kind, verdict, isSent, isRecorded }: FailedAttempt): Outcome {
  // A session records one result for all attempts with the same ticket, so that result also settles the earlier attempts.
  if (isRecorded) return verdict.outcome;
  const cannotHaveWritten = kind === "read" || !isSent;
  if (cannotHaveWritten) return earlier;
  const isRejected = verdict.outcome === "not-executed";
  if (isRejected) return earlier;
  return verdict.outcome;
}

function safetyOf(outcome: Outcome, { kind, hasTicket, isRecorded, isUnsupported, isEnded }: FailedAttempt): Safety {
  // Any other rejection keeps the ticket, because a proxy that retries by itself shows only the last of its attempts.
  const isTicketSpent = hasTicket && (isUnsupported || isEnded || isRecorded);
  if (outcome === "not-executed") return isTicketSpent ? "newTicket" : "notExecuted";
  // From here on, an attempt may have been executed.
  if (kind !== "write") return "idempotent";
  if (hasTicket && !isEnded) return "sameTicket";
  return "unsafe";
}

function causeOf({ verdict, isUnsupported, isRenewed }: FailedAttempt): Cause {
  if (verdict.isTransient) return "transient";
  if (isUnsupported) return "sessionsUnsupported";
  if (isRenewed) return "tokenRenewed";
  return "final";
}
