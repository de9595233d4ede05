/**
 * Transfers leadership to the best voter before a leader stops, so that the cluster need not wait for an election timeout. The
 * node keeps running until the new leader is known, because its vote may be needed, and until its pending proposals are settled.
 * It waits at most an election timeout, capped so that shutdown stays prompt.
 */
import type { Raft } from "../../core/raft.js";
import type { GroupContext } from "./context.js";
import type { Driver } from "./driver.js";

const MAX_MICROS = 5_000_000;

/**
 * Calls `done` exactly once, immediately if there is nothing to transfer or no target. Returns a function that aborts the wait,
 * or null if it has already finished.
 */
export function handOver(
  { clock, options }: Pick<GroupContext, "clock" | "options">,
  proposals: { readonly count: number },
  { raft, driver }: { readonly raft: Raft; readonly driver: Pick<Driver, "afterTurn" | "feed"> },
  done: () => void,
): (() => void) | null {
  const leads = raft.role === "leader" && !raft.failed;
  if (leads) driver.feed((core, now) => core.transferLeadership(now, null));
  if (!leads || !raft.transferring) {
    done();
    return null;
  }
  let over = false;
  const end = (): void => {
    if (over) return;
    over = true;
    clock.clearTimer(timer);
    driver.afterTurn = null;
    done();
  };
  const timer = clock.setTimer(clock.now() + Math.min(options.electionTimeoutMs * 1000, MAX_MICROS), end);
  driver.afterTurn = () => {
    const continues = raft.role === "leader" && !raft.transferring;
    const isReplaced = raft.leaderId !== null && raft.leaderId !== raft.id && proposals.count === 0;
    if (raft.failed || continues || isReplaced) end();
  };
  return end;
}
