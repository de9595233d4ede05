/**
 * The status texts that only Quorate sends, and from which its client derives an outcome. Like etcd's, they are part of the
 * protocol: released clients compare them, so they must never change (docs/reference/stability.md).
 */

/** The request was not executed. Servers send it after "etcdserver: ". */
export const MEMBER_STARTING_TEXT = "the member is starting";

/** The request was not executed. */
export const TOO_MANY_LEASES_TEXT =
  "quorate: there are a million leases, which is the limit: revoke some, or attach more keys to each";

/** The request was executed. */
export const RESPONSE_TOO_LARGE_TEXT =
  "quorate: the answer is too large; ask for less with limit, keys_only or a narrower range (a transaction's writes were made)";

/** The request was not executed. The gRPC transport writes this text. */
export const RECEIVE_LIMIT = /^the server holds \d+ bytes of unfinished requests, its limit; try again later$/;

/** The attempt that receives it was not executed. */
export const SESSION_ENDED = "quorate: the session has ended";

/** The response to a retry whose original result is gone. */
export const RESULT_NOT_KEPT = "quorate: the response to the write was lost, and was too large to keep for a retry";
