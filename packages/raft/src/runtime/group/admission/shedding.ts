/**
 * Chooses the waiting commands that are not worth starting (rule: start nothing that cannot finish). Beyond the capacity, the front of
 * a queue is always about to time out, so without this rule, every command would be executed just after its caller had given up.
 *
 *   overload: a call has timed out, or one has only a quarter of its timeout left and the backlog still exceeds a whole one
 *   shed:     under overload, waited > a quarter of the timeout, and backlog > time left
 *
 * Both predictions apply only while a younger command is waiting, and count the timeout without the commit wait.
 *
 * For example, at 10 ms per command and a timeout of 5 s, 700 commands are pending when the oldest has waited for 3.75 s, so some must
 * fail. From then on, those that have waited for 1.25 s are shed, oldest first, until the rest fit into the 3.75 s that remain.
 * The overload ends when all pending commands fit in flight.
 */
import type { Micros } from "../../../core/types.js";
import { isUrgent, type Proposal, startOf, timeoutOf } from "../proposals/proposal.js";
import type { Proposals } from "../proposals/proposals.js";

/** A command that starts within this share of its timeout has time for its flight (command-limit.ts), even if that takes twice as long. */
const WAITING_SHARE = 0.25;

interface Load {
  /** The number of commands in flight. */
  readonly inFlight: number;
  readonly microsPerCommand: Micros;
  readonly commitWait: Micros;
  readonly leaderKnownFor: Micros;
  readonly now: Micros;
}

type OverloadFinding =
  /** The backlog fits every timeout that is not already known to be missed. */
  | { readonly is: "nothingNew" }
  /** The backlog exceeds a timeout, of which the oldest command still has this fraction left. */
  | { readonly is: "suspected"; readonly remainingFraction: number }
  | { readonly is: "certain"; readonly missedTimeout: Micros };

/**
 * The waiting commands may be cheaper than those that were measured, so an overload is only suspected for most of the timeout, which
 * leaves time to correct the estimate. Only time with a leader counts for that.
 */
export function detectOverload(
  proposals: Proposals,
  { inFlight, microsPerCommand, commitWait, leaderKnownFor, now }: Load,
): OverloadFinding {
  const { waiting, count, overload } = proposals;
  let timeout = 0;
  let caller: string | null = null;
  let [lanesAhead, ahead] = [0, 0];
  for (const proposal of waiting) {
    // Lanes take turns, so each command of a lane can wait for one of every lane.
    ahead = proposal.caller === caller ? ahead + waiting.size : inFlight + lanesAhead++;
    caller = proposal.caller;
    if (Math.min(ahead, count) * microsPerCommand > timeoutOf(proposal)) timeout = Math.max(timeout, timeoutOf(proposal));
  }
  if (timeout === 0 || overload.affects(timeout)) return { is: "nothingNew" };
  const leftAfter = (waited: Micros, of: Micros): number => Math.max(0, 1 - waited / Math.max(1, of - commitWait));
  let remainingFraction = 1;
  // Neither an old call with a longer timeout nor a late one with a shorter timeout shows that time is running out.
  for (const proposal of waiting)
    remainingFraction = Math.min(remainingFraction, leftAfter(now - startOf(proposal), Math.max(timeout, timeoutOf(proposal))));
  const isOverloaded =
    Math.max(remainingFraction, leftAfter(leaderKnownFor, timeout)) < WAITING_SHARE && hasYoung(proposals, now);
  return isOverloaded ? { is: "certain", missedTimeout: timeout } : { is: "suspected", remainingFraction };
}

/**
 * Shedding only passes capacity to younger commands. If there are none, as in a single burst, it helps nobody, and the rest of the
 * backlog may yet turn out to be cheap.
 */
function hasYoung({ waiting }: Proposals, now: Micros): boolean {
  for (const proposal of waiting)
    if (!isUrgent(proposal.caller) && now - startOf(proposal) < WAITING_SHARE * timeoutOf(proposal)) return true;
  return false;
}

/** Callers whose timeout the overload does not affect lose nothing. */
export function chooseShed(proposals: Proposals, microsPerCommand: Micros, commitWait: Micros, now: Micros): Proposal[] {
  const shed: Proposal[] = [];
  if (!hasYoung(proposals, now)) return shed;
  for (const proposal of proposals.waiting) {
    if (isUrgent(proposal.caller)) continue;
    const timeout = timeoutOf(proposal);
    const [usable, waited] = [timeout - commitWait, now - startOf(proposal)];
    if (!proposals.overload.affects(timeout) || waited < WAITING_SHARE * usable) continue;
    const backlog = (proposals.count - shed.length) * proposals.fairness.shareAhead(proposal.caller) * microsPerCommand;
    if (backlog > usable - waited) shed.push(proposal);
  }
  return shed;
}
