/** What follows a failed attempt, case by case. */
import type { Outcome } from "@quorate/raft/runtime";
import { expect, test } from "vitest";
import { type Cause, decideRetry, type FailedAttempt, type Safety } from "../../src/client/calls/retry-decision.js";

type Facts = Partial<FailedAttempt>;

/** A write outside a session that has timed out. Each row lists how its attempt differs. */
const TIMED_OUT: FailedAttempt = {
  kind: "write",
  verdict: { outcome: "unknown", isTransient: true },
  isSent: true,
  isRecorded: false,
  hasTicket: false,
  isUnsupported: false,
  isEnded: false,
  isRenewed: false,
};
const REJECTED: Facts = { verdict: { outcome: "not-executed", isTransient: false } };
const EXECUTED: Facts = { verdict: { outcome: "executed", isTransient: false } };
const RECORDED: Facts = { ...REJECTED, hasTicket: true, isRecorded: true };
const UNSUPPORTED: Facts = { ...REJECTED, hasTicket: true, isUnsupported: true };
const ENDED: Facts = { verdict: { outcome: "not-executed", isTransient: true }, hasTicket: true, isEnded: true };

test.each<[string, Outcome, Facts, Outcome, Safety, Cause]>([
  ["a read times out", "not-executed", { kind: "read" }, "not-executed", "notExecuted", "transient"],
  ["a write fails before it is sent", "not-executed", { isSent: false }, "not-executed", "notExecuted", "transient"],
  ["a write is rejected", "not-executed", REJECTED, "not-executed", "notExecuted", "final"],
  ["a token is renewed", "not-executed", { ...REJECTED, isRenewed: true }, "not-executed", "notExecuted", "tokenRenewed"],
  ["a plain write times out", "not-executed", {}, "unknown", "unsafe", "transient"],
  ["a plain write's response is too large", "not-executed", EXECUTED, "executed", "unsafe", "final"],
  ["an idempotent write times out", "not-executed", { kind: "repeatable" }, "unknown", "idempotent", "transient"],
  ["a write with a ticket times out", "not-executed", { hasTicket: true }, "unknown", "sameTicket", "transient"],
  ["a write with a ticket is rejected", "not-executed", { ...REJECTED, hasTicket: true }, "not-executed", "notExecuted", "final"],
  ["sessions are unsupported", "not-executed", UNSUPPORTED, "not-executed", "newTicket", "sessionsUnsupported"],
  ["the session has ended", "not-executed", ENDED, "not-executed", "newTicket", "transient"],
  ["a retry fails before it is sent", "unknown", { hasTicket: true, isSent: false }, "unknown", "sameTicket", "transient"],
  ["a retry is rejected", "unknown", { ...REJECTED, hasTicket: true }, "unknown", "sameTicket", "final"],
  ["a retry returns a recorded rejection", "unknown", RECORDED, "not-executed", "newTicket", "final"],
  ["a retry reaches a server without sessions", "unknown", UNSUPPORTED, "unknown", "sameTicket", "sessionsUnsupported"],
  ["a retry finds that the session has ended", "unknown", ENDED, "unknown", "unsafe", "transient"],
])("%s", (_title, earlier, facts, outcome, safety, cause) => {
  expect(decideRetry(earlier, { ...TIMED_OUT, ...facts })).toEqual({ outcome, safety, cause });
});
