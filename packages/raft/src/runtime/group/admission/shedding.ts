/**
 * Chooses the waiting commands that are not worth starting (rule: start nothing that cannot finish). Beyond the capacity, the front of
 * a queue is always about to time out, so without this rule, every command would be executed just after its caller had given up.
 *
 *   overload: a call has timed out, or one has waited for half of its timeout and the backlog still exceeds a whole one
 *   shed:     under overload, waited > a quarter of the timeout, and backlog > time left
 *
 * For example, at 10 ms per command and a timeout of 5 s, 700 commands are pending when the oldest has waited for 2.5 s, so some must
 * fail. From then on, those that have waited for 1.25 s are shed, oldest first, until the rest fit into the 3.75 s that remain.
 * The overload ends when all pending commands fit in flight.
 */
import type { Micros } from "../../../core/types.js";
import { isUrgent, type Proposal, startOf, timeoutOf } from "../proposals/proposal.js";
import type { Proposals } from "../proposals/proposals.js";

const WAITING_SHARE = 0.25;

/**
 * The longest timeout that a waiting command cannot meet, or 0. `pace` is the time per command of this member. It may have been
 * measured on an earlier load, so the first half of the timeout is left for correcting it.
 */
export function hopelessTimeout({ waiting, count }: Proposals, inFlight: number, pace: Micros, now: Micros): Micros {
  let [hopeless, halfOver] = [0, 0];
  let caller: string | null = null;
  let [lanesAhead, ahead] = [0, 0];
  for (const proposal of waiting) {
    // Lanes take turns, so each command of a lane can wait for one of every lane.
    ahead = proposal.caller === caller ? ahead + waiting.size : inFlight + lanesAhead++;
    caller = proposal.caller;
    const timeout = timeoutOf(proposal);
    if (Math.min(ahead, count) * pace > timeout) hopeless = Math.max(hopeless, timeout);
    if (now - startOf(proposal) > timeout / 2) halfOver = Math.max(halfOver, timeout);
  }
  return Math.min(hopeless, halfOver);
}

/** Callers with more patience than `proposals.missedTimeout` are not overloaded, and lose nothing. */
export function chooseShed(proposals: Proposals, pace: Micros, commitWait: Micros, now: Micros): Proposal[] {
  const shed: Proposal[] = [];
  for (const proposal of proposals.waiting) {
    if (isUrgent(proposal.caller)) continue;
    const timeout = timeoutOf(proposal);
    const [usable, waited] = [timeout - commitWait, now - startOf(proposal)];
    if (timeout > proposals.missedTimeout || waited < WAITING_SHARE * usable) continue;
    const backlog = (proposals.count - shed.length) * proposals.fairness.shareAhead(proposal.caller) * pace;
    if (backlog > usable - waited) shed.push(proposal);
  }
  return shed;
}
