/**
 * Transfers leadership to the best voter before a leader stops, so that the cluster need not wait for an election timeout. The
 * node keeps running until the new leader is known, because its vote may be needed. In every role, it also lets its pending
 * proposals finish, whose outcome would otherwise be unknown. It waits at most an election timeout, capped so that shutdown stays
 * prompt.
 */
import type { Raft } from "../../core/raft.js";
import type { GroupContext } from "./context.js";
import type { Driver } from "./driver.js";
import type { Execution } from "./machine/execution.js";
import type { Proposals } from "./proposals/proposals.js";

const MAX_MICROS = 5_000_000;

interface Parts {
  readonly raft: Raft;
  readonly driver: Pick<Driver, "afterTurn" | "feed">;
  readonly execution: Pick<Execution, "beforeClose"> | null;
}

/**
 * Calls `done` exactly once, immediately if there is nothing to wait for. Returns a function that aborts the wait,
 * or null if it has already finished.
 */
export function handOver(
  { options, timers }: Pick<GroupContext, "options" | "timers">,
  proposals: Pick<Proposals, "count" | "hasInFlight">,
  { raft, driver, execution }: Parts,
  done: () => void,
): (() => void) | null {
  const leads = raft.role === "leader" && !raft.failed;
  const lastIndex = execution?.beforeClose() ?? 0;
  if (leads) driver.feed((core, now) => core.transferLeadership(now, null));
  const transfers = leads && raft.transferring;
  const isFinished = (): boolean => {
    if (raft.failed) return true;
    // Without a leader, commands that have not left this node are not worth the wait: they are known not to have been executed.
    if (raft.leaderId === null) return !transfers && !proposals.hasInFlight;
    return proposals.count === 0 && !(raft.role === "leader" && (raft.transferring || raft.commitIndex < lastIndex));
  };
  if (isFinished()) {
    done();
    return null;
  }
  let over = false;
  const end = (): void => {
    if (over) return;
    over = true;
    timer.cancel();
    driver.afterTurn = null;
    done();
  };
  const timer = timers.after(Math.min(options.electionTimeoutMs * 1000, MAX_MICROS), end);
  driver.afterTurn = () => {
    if (isFinished()) end();
  };
  return end;
}
