/** Decides what the removal of hosts would do to each group, from the hosts' reports. host-removal.ts acts on the verdict. */
import type { MemberId } from "../../../core/types.js";
import type { GroupReport } from "../../wire/notes.js";
import { isQuorumOf, laterOf } from "../locating/group-reports.js";
import type { Survey } from "../locating/group-surveys.js";

/** The groups that a removal affects. */
export interface RemovalVerdict {
  /** Groups that would lose the quorum that they have now, or the one that they can regain when the hosts that are down return. */
  readonly stranded: number[];
  /** Groups whose quorum depends on a departing host that does not respond. That host may be dead, so its removal is allowed. */
  readonly writtenOff: number[];
  /** Groups that have no voter that remains, so nobody is left waiting for them. */
  readonly abandoned: number[];
  /** The other groups in which a departing host votes. They tolerate fewer failures until that voter is replaced. */
  readonly weakened: number[];
}

/** `hosts` are all current hosts, including those that are `leaving`. A host that is missing from `survey` did not respond. */
export function judgeRemoval(survey: Survey, hosts: readonly MemberId[], leaving: readonly MemberId[]): RemovalVerdict {
  const latest = new Map<number, GroupReport>();
  /** The replicas that are not running, as "group host". */
  const stopped = new Set<string>();
  for (const [host, reports] of survey)
    for (const report of reports) {
      latest.set(report.group, laterOf(latest.get(report.group), report));
      if (!report.isRunning) stopped.add(`${report.group} ${host}`);
    }
  const verdict: RemovalVerdict = { stranded: [], writtenOff: [], abandoned: [], weakened: [] };
  const silentLeaving = leaving.filter((id) => !survey.has(id));
  for (const report of latest.values()) {
    const { group, voters, votersOutgoing } = report;
    const voting = [...voters, ...votersOutgoing];
    // This runs in one turn, and most of a large cluster's groups are not affected.
    if (!voting.some((id) => leaving.includes(id))) continue;
    const present = hosts.filter((id) => voting.includes(id));
    const isQuorum = (ids: readonly MemberId[]): boolean => isQuorumOf(report, (id) => ids.includes(id));
    const losesQuorum = (ids: readonly MemberId[]): boolean =>
      isQuorum(ids) && !isQuorum(ids.filter((id) => !leaving.includes(id)));
    // The voters that serve now, and those that would once every host is back, except for silent hosts that are leaving.
    const running = present.filter((id) => survey.has(id) && !stopped.has(`${group} ${id}`));
    const expected = present.filter((id) => !silentLeaving.includes(id));
    if (voting.every((id) => leaving.includes(id))) verdict.abandoned.push(group);
    else if (losesQuorum(running) || losesQuorum(expected)) verdict.stranded.push(group);
    else if (losesQuorum(hosts)) verdict.writtenOff.push(group);
    else verdict.weakened.push(group);
  }
  return verdict;
}
