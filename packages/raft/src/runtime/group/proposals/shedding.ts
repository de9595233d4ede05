/**
 * Chooses the waiting commands that are not worth starting (rule: start nothing that cannot finish). Beyond the capacity, the front of
 * a queue is always about to time out, so without this rule, every command would be executed just after its caller had given up.
 *
 * A wrong guess fails a call that would have succeeded, so a command is shed only if all of these hold:
 *
 * 1. The window has measured the pace of a busy cluster (admission-window.ts).
 * 2. At that pace, the backlog takes longer than the command's whole timeout, so some commands must fail in any case.
 * 3. The command has waited for a good part of its timeout, and the rest leaves no margin over the measured latency.
 */
import type { Micros } from "../../../core/types.js";
import type { Pace } from "./admission-window.js";
import { isUrgent, type Proposal, startOf, timeoutOf } from "./proposal.js";
import type { Proposals } from "./proposals.js";

/** Covers a garbage collection and the time between two scans, even if the latency is tiny. */
const MARGIN_MICROS = 200_000;

export function chooseShed(proposals: Proposals, pace: Pace, now: Micros): Proposal[] {
  // Either the number of commands or their size may be what takes the time, so the lower estimate counts.
  const estimate = Math.min(proposals.count * pace.microsPerCommand, proposals.bytes * pace.microsPerByte);
  // Until calls fail, every doubt favors sending a command. From then on, it favors a known outcome.
  const isTimingOut = proposals.isTimingOut(now);
  const backlog = isTimingOut ? 2 * estimate : estimate / 1.5;
  const needed = isTimingOut ? 2 * pace.maxLatency + MARGIN_MICROS : pace.minLatency;
  const remaining = (proposal: Proposal): Micros => startOf(proposal) + timeoutOf(proposal) - now;
  const atRisk: Proposal[] = [];
  let others = 0;
  for (const proposal of proposals.waiting) {
    if (isUrgent(proposal.caller)) continue;
    const timeout = timeoutOf(proposal);
    const isShort = remaining(proposal) < Math.min(needed, 0.75 * timeout);
    if (isShort && backlog * proposals.shareAhead(proposal.caller) > timeout) atRisk.push(proposal);
    else others += 1;
  }
  // The margin is free only if newer commands can use the capacity. At the end of a burst, every command with a chance gets it.
  const hasSubstitutes = others * pace.microsPerCommand >= pace.minLatency / 4;
  return hasSubstitutes ? atRisk : atRisk.filter((proposal) => remaining(proposal) < pace.minLatency);
}
