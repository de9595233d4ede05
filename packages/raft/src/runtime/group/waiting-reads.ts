/** Makes a read wait for the migration if its member is ahead (machine/succession.ts). A route does not use this, and tries another voter. */
import type { Micros } from "../../core/types.js";
import type { RaftError } from "../api/errors.js";
import { pendingMigration } from "../api/executor.js";
import type { Consistency, ReadOptions } from "../api/node.js";
import type { StateMachine } from "../api/state-machine.js";
import { notExecuted, type Settle } from "./outcomes.js";
import type { Read } from "./reads.js";
import { micros, type Query, type QueryResult, type RequestTarget, submitQuery } from "./requests.js";

const NO_INDEX = Number.MAX_SAFE_INTEGER;
const PENDING = { reason: "migrationPending" } as const;
const SPENT_WAITING = "timeoutMs elapsed, mostly while the read waited for a migration, which has now ended: try again";

/** Like `submitQuery`, but a query that needs a migration runs again after it. */
export function submitWaitingQuery<Machine extends StateMachine, T>(
  node: RequestTarget<Machine>,
  consistency: Consistency,
  timeoutMs: number | undefined,
  query: Query<Machine, T>,
  settle: Settle<QueryResult<T>>,
  timeLimit?: ReadOptions["timeLimit"],
): (() => void) | null {
  if (node.running?.execution === null) return submitQuery(node, consistency, timeoutMs, query, settle, timeLimit);
  const expiresAt = node.clock.now() + micros(timeoutMs);
  let giveUp: (() => void) | null = null;
  const attempt = (leftMs: number | undefined): void => {
    let isOver = false;
    const finish: typeof settle = (error, result) => {
      isOver = true;
      // If the second attempt had little time left, blame the migration rather than a missing majority. A query that exceeded its time
      // limit, or a read on a non-member, keeps its own error.
      if (error?.code === "timeout" && error.retry === "now" && 2 * micros(leftMs) < micros(timeoutMs))
        return settle(notExecuted("timeout", SPENT_WAITING, PENDING), null);
      if (error?.reason !== "migrationPending") return settle(error, result);
      giveUp = awaitMigration(node, expiresAt, error, (failure) =>
        failure === null ? attempt(Math.max(1, (expiresAt - node.clock.now()) / 1000)) : settle(failure, null),
      );
    };
    const waiting = submitQuery(node, consistency, leftMs, query, finish, timeLimit);
    if (!isOver) giveUp = waiting;
  };
  attempt(timeoutMs);
  return giveUp === null ? null : () => giveUp?.();
}

/** Calls `done` once the migration has run or failed. */
function awaitMigration(
  node: RequestTarget,
  expiresAt: Micros,
  { message }: RaftError,
  done: (error: RaftError | null) => void,
): (() => void) | null {
  const { reads, options, clock } = node;
  // The reads that prove the member ready must still find space, or the deploy could not go on.
  if (2 * reads.count >= options.maxPendingReads) {
    done(notExecuted("overloaded", `${reads.count} reads are already pending (maxPendingReads), and ${message}`, PENDING));
    return null;
  }
  const pending = (): number | null => node.executor && pendingMigration(node.executor);
  const version = pending();
  const now = clock.now();
  const read: Read = {
    since: { time: now },
    timeout: expiresAt - now,
    settled: false,
    isDue: () =>
      read.settled || pending() !== version || node.refusal !== null || node.running?.versions?.migrationFailure !== null,
    settle: (error) =>
      done(error?.code === "timeout" ? notExecuted("timeout", `timeoutMs elapsed, and ${message}`, PENDING) : error),
  };
  reads.add(read, NO_INDEX);
  node.running?.driver.schedule();
  return () => reads.settle(read, notExecuted("aborted", "the signal was aborted while the read waited for a migration"));
}
