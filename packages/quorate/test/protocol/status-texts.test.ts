/** Released clients compare these texts to learn whether a request was executed. Do not update this test to fit a change. */
import { expect, test } from "vitest";
import { MEMBER_STARTING } from "../../src/api/errors.js";
import { RefusedCall, verdictOf } from "../../src/client/index.js";
import { RESPONSE_TOO_LARGE, TOO_MANY_LEASES } from "../../src/protocol/index.js";
import { RESULT_NOT_KEPT, SESSION_ENDED } from "../../src/protocol/status-texts.js";
import { ReceiveBudget } from "../../src/transport/grpc/frame.js";

test.each([
  [MEMBER_STARTING.message, "etcdserver: the member is starting", "unavailable", "not-executed"],
  [
    new ReceiveBudget(10).tryTake(11)?.message,
    "the server holds 10 bytes of unfinished requests, its limit; try again later",
    "overloaded",
    "not-executed",
  ],
  [
    TOO_MANY_LEASES.message,
    "quorate: there are a million leases, which is the limit: revoke some, or attach more keys to each",
    "refused",
    "not-executed",
  ],
  [
    RESPONSE_TOO_LARGE.message,
    "quorate: the answer is too large; ask for less with limit, keys_only or a narrower range (a transaction's writes were made)",
    "tooLarge",
    "executed",
  ],
  [SESSION_ENDED, "quorate: the session has ended", "unavailable", "not-executed"],
  [RESULT_NOT_KEPT, "quorate: the response to the write was lost, and was too large to keep for a retry", "tooLarge", "unknown"],
])("%s", (sent, released, code, outcome) => {
  expect(sent).toBe(released);
  expect(verdictOf(new RefusedCall(8, released))).toMatchObject({ code, outcome });
});
