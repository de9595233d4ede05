/**
 * The metadata with which Quorate's client asks that a write need not wait behind other clients' writes. etcd ignores it.
 * The writes that carry it share one lane, so it gives no client more than that lane's turn.
 */
export const PRIORITY_HEADER = "quorate-priority";
export const PRIORITY_METADATA = { [PRIORITY_HEADER]: "true" } as const;

/** The longest that a member keeps a write queued. etcd gives a request five seconds plus two election timeouts. */
export const REQUEST_TIMEOUT_MS = 7000;
