/** A write in a session is executed at most once, and its outcome covers all its attempts. */
import { bugsIn, type Mutant } from "../mutant.js";

const TEST = "client/exactly-once";

export const CLIENT_SESSIONS: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/client/calls/retry-decision.ts", TEST, [
    {
      id: "CS01",
      title: "a write that may have been executed is retried with a new sequence number",
      find: 'if (outcome === "not-executed") return isTicketSpent',
      replace: 'if (outcome === "not-executed" || isTicketSpent) return isTicketSpent',
    },
    {
      id: "CS02",
      title: "a rejection that was not recorded hides an earlier attempt",
      find: "const outcome = outcomeAfter(earlier, attempt);",
      replace: "const outcome = outcomeAfter(earlier, { ...attempt, isRecorded: attempt.isRecorded || attempt.isEnded });",
    },
    {
      id: "CS05",
      title: "a rejected write gets a new sequence number, although a proxy may have sent it twice",
      find: 'return isTicketSpent ? "newTicket"',
      replace: 'return isTicketSpent || hasTicket ? "newTicket"',
    },
  ]),
  ...bugsIn("packages/quorate/src/client/calls/write-session.ts", TEST, [
    {
      id: "CS03",
      title: "a finished write releases the results of earlier writes that are still retried",
      find: "this.#finished.add(sequence);",
      replace: "this.#lowestWaiting = Math.max(this.#lowestWaiting, sequence + 1);",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/store-access.ts", TEST, [
    {
      id: "CS04",
      title: "the server proposes a write without its session",
      find: "request.length)), session }",
      replace: "request.length)) }",
    },
  ]),
];
