/**
 * The store's errors, discriminated by `code`. As in @quorate/raft, `outcome` says whether the request was executed (after
 * "unknown", only a read can tell), and `retry` says whether the same request may succeed later ("now") or not ("never").
 */
import { inspect } from "node:util";
import { type ErrorSubject, matchAcrossCopies, RaftError, StructuredError, type Wording } from "@quorate/raft/internal";
import type { Outcome, RaftErrorCode, Retry } from "@quorate/raft/runtime";

/** The possible values of a StoreError's `code`. */
export type StoreErrorCode =
  /** No server accepted the request in time: none was reachable, or the cluster has no leader. */
  | "unavailable"
  /** No response arrived in time, or a lock could not be acquired in time. */
  | "timeout"
  /** The caller's signal was aborted. */
  | "aborted"
  /** The store was closed. */
  | "closed"
  /** The cluster has too many pending requests. The request was not executed. */
  | "overloaded"
  /** The cluster has exceeded its storage quota. Reads and deletes still work. */
  | "noSpace"
  /** The request or its response is larger than the server allows. */
  | "tooLarge"
  /** The requested history is gone: it was compacted, or the cluster was restored from a backup. */
  | "compacted"
  /** A transaction kept conflicting with other writes until it timed out. */
  | "conflict"
  /** The lease was released or may have expired, so the lock or leadership that depends on it is lost. */
  | "lost"
  /** The codec could not encode or decode a value. */
  | "badValue"
  /** The server rejected the request. The message gives the reason, and so does `denial` if it was denied access. */
  | "refused"
  /** An option or argument is invalid. The message says which one, and how to fix it. */
  | "invalidArgument"
  /** Only with `openStore`: these codes mean the same as for `openRaftNode`. */
  | Extract<RaftErrorCode, "dataDirectory" | "address" | "failed" | "removed">;

/** Why a `refused` request was denied access. */
export type Denial =
  /** The cluster requires authentication, and the credentials are missing, wrong or expired. */
  | "unauthenticated"
  /** None of the user's roles allows the request. */
  | "permissionDenied";

/** The optional properties of a new `StoreError`. */
export interface ErrorDetail extends ErrorSubject {
  readonly outcome?: Outcome;
  readonly retry?: Retry;
  readonly cause?: unknown;
}

/** A failed call to the store. `code` says why it failed, and `outcome` says whether the request was executed. */
export class StoreError extends StructuredError {
  override readonly name = "StoreError";
  readonly code: StoreErrorCode;
  /** Only present if `code` is "refused" because of the caller's credentials or permissions. */
  declare readonly denial?: Denial;
  readonly outcome: Outcome;
  readonly retry: Retry;

  constructor(
    code: StoreErrorCode | Denial,
    message: string | Wording,
    { outcome = "not-executed", retry = "never", ...detail }: ErrorDetail = {},
  ) {
    super(message, detail);
    const isDenial = code === "unauthenticated" || code === "permissionDenied";
    this.code = isDenial ? "refused" : code;
    if (isDenial) this.denial = code;
    this.outcome = outcome;
    this.retry = retry;
  }
}
matchAcrossCopies(StoreError, "StoreError");

export function invalid(message: string): StoreError {
  return new StoreError("invalidArgument", message);
}

/** The error of every call whose `signal` option was aborted with this reason. */
export function abortedBy(reason: unknown, outcome: Outcome = "not-executed"): StoreError {
  return new StoreError("aborted", "the call was aborted by its signal", { outcome, cause: reason });
}

/** Shows an argument in a message, so that the string "3" differs from the number 3. */
export function describeValue(value: unknown): string {
  return inspect(value, { depth: 0, breakLength: Number.POSITIVE_INFINITY, maxStringLength: 100, maxArrayLength: 3 });
}

function isError(value: unknown): value is Error {
  return value instanceof Error || Error.isError(value);
}

export function messageOf(error: unknown): string {
  if (isError(error)) return error.message;
  // Unlike `String`, this does not throw for an object without a prototype.
  return typeof error === "string" ? error : describeValue(error);
}

const MAX_DESCRIBED_ERRORS = 10;
const MAX_DESCRIPTION_LENGTH = 1000;
const MAX_SEARCHED_ERRORS = 1000;

function causesOf({ cause, errors }: Error & { readonly errors?: unknown }): unknown[] {
  const aggregated: unknown[] = Array.isArray(errors) ? errors.slice(0, MAX_SEARCHED_ERRORS) : [];
  return [...aggregated, ...(cause == null ? [] : [cause])];
}

/** The cause of such an error is the codec's. It may quote the value, so it must reach neither a log nor a job's history. */
function isBadValue(error: unknown): boolean {
  return error instanceof StoreError && error.code === "badValue";
}

/**
 * Loggers print an error with all its causes. If a codec's error is among them, this returns a stand-in that has only the
 * description and the stack. It never throws.
 */
export function withoutCodecErrors(error: unknown): unknown {
  try {
    if (!isError(error)) return error;
    const chain = new Set<unknown>([error]);
    for (const each of chain) {
      if (isBadValue(each)) return Object.assign(new Error(describeError(error)), { stack: error.stack });
      if (isError(each) && chain.size < MAX_SEARCHED_ERRORS) for (const cause of causesOf(each)) chain.add(cause);
    }
  } catch {
    // A logger cannot read these properties either.
  }
  return error;
}

/** The messages of an error and of its causes, such as "fetch failed: connect ECONNREFUSED 10.0.0.7:443". It never throws. */
export function describeError(error: unknown): string {
  const seen = new Set<unknown>();
  const describe = (each: unknown): string => {
    if (seen.has(each) || seen.size === MAX_DESCRIBED_ERRORS) return "";
    seen.add(each);
    if (!isError(each)) return messageOf(each);
    const { name, code } = each as Error & { readonly code?: unknown };
    const causes = isBadValue(each) ? [] : causesOf(each);
    // An error's `message` can be set to anything, and often repeats that of its cause.
    const message = messageOf(each.message);
    const details = new Set(causes.map(describe).filter((text) => !message.includes(text)));
    return [message, [...details].join("; ")].filter((text) => text !== "").join(": ") || messageOf(code ?? name);
  };
  try {
    return describe(error).slice(0, MAX_DESCRIPTION_LENGTH) || describeValue(error);
  } catch {
    return "an error whose properties cannot be read";
  }
}

/** Converts the errors of opening a member or checking its options. */
export function fromRaftError(error: unknown): unknown {
  if (!(error instanceof RaftError)) return error;
  const { code, outcome, retry, reason, option, value } = error;
  const known = code === "dataDirectory" || code === "address" || code === "invalidArgument" || code === "removed";
  return new StoreError(known ? code : "failed", (name) => error.messageWith(name), {
    outcome,
    retry,
    reason,
    option,
    value,
    cause: error,
  });
}

/** A denial has only its own code here, not "refused". */
export function hasCode(error: unknown, code: StoreErrorCode | Denial): error is StoreError {
  return error instanceof StoreError && (error.denial ?? error.code) === code;
}

/** Whether the server has rejected the request for a reason that a retry does not change. */
export function isRefusal(error: unknown): error is StoreError {
  return error instanceof StoreError && error.code === "refused";
}

/** Names the keys that a recipe needs, which the caller cannot tell from the server's error. Other errors pass through. */
export function withNeededPrefix(error: unknown, user: string, prefix: string): unknown {
  if (!hasCode(error, "permissionDenied")) return error;
  const message = `permission denied: ${user} needs read and write permission on the prefix ${JSON.stringify(prefix)}`;
  return new StoreError("permissionDenied", message, { outcome: error.outcome, cause: error.cause });
}
