/** The store's writes, locks and leases under overload and on slow links. */
import { bugsIn, type Mutant } from "../mutant.js";

export const STORE_OVERLOAD: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/api/errors.ts", "server/overload", [
    {
      id: "SO01",
      title: "a shed write with an unknown outcome is reported as refused",
      find: 'error.reason === "shed" && error.outcome === "not-executed"',
      replace: 'error.reason === "shed"',
    },
    {
      id: "SO02",
      title: "a shed write is reported as a missing leader",
      find: 'error.reason === "shed" && error',
      replace: "error.reason === undefined && error",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/locks/queue.ts", "server/lock-queue", [
    {
      id: "SO03",
      title: "a waiter whose lease expired during a lookup gets the lock",
      find: "if (!live.has(ownLease)) throw sessionExpired();",
      replace: "",
    },
    {
      id: "SO04",
      title: "a canceled waiter stays in the queue if its withdrawal is shed",
      find: " || error === TOO_MANY_REQUESTS",
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/keep-alive.ts", "client/lease-time", [
    {
      id: "SO06",
      title: "a slow response postpones the next renewal",
      find: "lease.ttlMs / 3 - elapsedMs",
      replace: "lease.ttlMs / 3",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/calls/calls.ts", "server/overload", [
    {
      id: "SO07",
      title: "a shed write is retried although its outcome would become unknown",
      find: "Math.max(queueMs, Math.min(MIN_ATTEMPT_MS, timeoutMs / 10))",
      replace: "Math.min(MIN_ATTEMPT_MS, timeoutMs / 10)",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/transport/http2/uploads.ts", "client/upload-order", [
    {
      id: "SO08",
      title: "a small write overtakes an earlier large one",
      find: "(!isOrdered || this.#queue.size === 0)",
      replace: "this.#queue.size >= 0",
    },
    {
      id: "SO09",
      title: "an unordered request lets a later write overtake an earlier one",
      find: "if (upload.isOrdered)\nframesAhead =",
      replace: "if (!upload.isOrdered) framesAhead = 0;\nelse framesAhead =",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/store-access.ts", "server/overload", [
    {
      id: "SO10",
      title: "an overloaded member executes a write after its client has abandoned it",
      find: "isOverloaded ? Math.min(timeoutOf(context), firstAttemptMs(bytes)) : timeoutOf(context)",
      replace: "timeoutOf(context)",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/lanes.ts", "server/overload", [
    {
      id: "SO11",
      title: "lease renewals are refused like any other write",
      find: "renewals: URGENT_CALLER",
      replace: 'renewals: "keep-alive"',
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/lease.ts", "client/lease-time", [
    {
      id: "SO12",
      title: "a slow grant postpones the first renewal",
      find: "this.keepAlive.add(lease, validity.from)",
      replace: "this.keepAlive.add(lease, { ...validity.from, monotonicMs: this.#calls.clock.monotonicMs() })",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/kv.ts", "server/write-order", [
    {
      id: "SO13",
      title: "a deletion passes a put that waits for space",
      find: " && !backend.order.isWaiting(context.caller)",
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/calls/unsettled-writes.ts", "server/releases", [
    {
      id: "SO14",
      title: "a release gets priority over its own client's writes",
      find: "this.#open.size === 0 && ",
      replace: "",
    },
    {
      id: "SO15",
      title: "a release gets priority over an aborted write that is still queued",
      find: "now + REQUEST_TIMEOUT_MS",
      replace: "now",
    },
  ]),
];
