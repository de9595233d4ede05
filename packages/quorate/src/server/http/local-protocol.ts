/** What the `quorate` command and the HTTP socket of an embedded member agree on. The two may be of different versions. */

/** Responds with `{ reason }`: what the member is waiting for, or null if it is ready. */
export const READINESS_PATH = "/quorate/v1/readiness";

/** A POST with the query parameter `timeoutMs` calls `node.purge`, and responds with its result. */
export const PURGE_PATH = "/quorate/v1/purge";

/** `quorate console` sets this header on every request, to "true" if its console may take actions. */
export const ACTIONS_HEADER = "quorate-console-actions";
