/** Builds the error of a whole call, from the verdict on its last attempt and the outcome of all its attempts. */
import type { Outcome } from "@quorate/raft/runtime";
import { StoreError } from "../basics/errors.js";
import { isPermissionDenied, isTokenMissing } from "../transport/auth/rejections.js";
import type { CallError } from "../transport/channel.js";
import { verdictOf } from "../transport/verdicts.js";

/** Returns the remedy for an error of authentication or authorization, to be appended to its message, or "" for other errors. */
export function authAdvice(error: CallError, howToLogIn = "pass auth: { user, password } to connect"): string {
  if (isTokenMissing(error)) return `; the cluster requires authentication: ${howToLogIn}`;
  return isPermissionDenied(error) ? "; grant the user a role that allows this request (see quorate role --help)" : "";
}

const MAYBE_EXECUTED = "; the request may or may not have been executed, so read before you retry";
/** The messages of the errors with that advice, without it. */
const plainMessages = new WeakMap<StoreError, string>();

/** `error` is the failure to report, and `outcome` is the combined outcome of all attempts. */
export function fromCallError(error: CallError, outcome: Outcome): StoreError {
  const { code, isTransient } = verdictOf(error);
  const isUnknown = outcome === "unknown";
  const advice = isUnknown ? MAYBE_EXECUTED : authAdvice(error);
  const converted = new StoreError(code === "unavailable" && isUnknown ? "timeout" : code, `${error.message}${advice}`, {
    outcome,
    retry: isTransient ? "now" : "never",
    cause: error,
  });
  if (isUnknown) plainMessages.set(converted, error.message);
  return converted;
}

/** Copies an error with a different outcome, for an operation whose outcome differs from that of its failed step. */
export function withOutcome(error: unknown, outcome: Outcome): unknown {
  if (!(error instanceof StoreError) || error.outcome === outcome) return error;
  // That advice was about the step, and would contradict the new outcome.
  const message = plainMessages.get(error) ?? error.message;
  return new StoreError(error.denial ?? error.code, message, { outcome, retry: error.retry, cause: error.cause });
}
