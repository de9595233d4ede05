/** Decides from the hosts' reports whether each group has let go of a retiring host. retirements.ts acts on the verdict. */
import type { MemberId } from "../../../core/types.js";
import { memberName } from "../../member-id.js";
import type { GroupReport } from "../../wire/notes.js";
import type { GroupRecord } from "../lifecycle/group-files.js";
import { hasStandIn, isStandInOf } from "../list/stand-in.js";
import { isQuorumOf, laterOf } from "../locating/group-reports.js";
import type { Survey } from "../locating/group-surveys.js";
import { judgeRemoval } from "./host-removal-verdict.js";

export type Standing =
  /** Its leader has applied the mark, and has a committed configuration without the host, so no later leader adds it again. */
  | "clear"
  /** Its leader has yet to move it. */
  | "listed"
  /** No leader has responded, but the group would lose nothing by the removal that it has now or can regain. */
  | "leaderless"
  /** It has no leader, and may depend on the host. */
  | "needed"
  /** Too few of its hosts have responded to tell whether it depends on the host. */
  | "unreported"
  | "restoring";

export interface Reports {
  /** The reports of the leaders that have applied the mark, with all members in place of the voters. */
  readonly led: Survey;
  /** The usual reports, which were collected afterwards. */
  readonly all: Survey;
  readonly hosts: readonly MemberId[];
  /** All hosts that are retiring. None of them can be expected to return for a group's quorum. */
  readonly retiring: readonly MemberId[];
}

/**
 * Unlike `membership.remove`, a retirement ends unattended, perhaps just while the host restarts. So it never writes a group off, and
 * waits for a group of which nothing is known. It also keeps a running voter, whose group may turn out to have lost another for good.
 */
export function judgeRetirement(host: MemberId, { led, all, hosts, retiring }: Reports): (record: GroupRecord) => Standing {
  const [leaders, latest] = [latestIn(led), latestIn(all)];
  const { stranded, writtenOff, abandoned } = judgeRemoval(all, hosts, retiring);
  const needed = new Set([...stranded, ...writtenOff, ...abandoned]);
  const byHost = new Map([...all].map(([id, reports]) => [id, new Map(reports?.map((each) => [each.group, each]))]));
  return ({ group }) => {
    const [leader, report] = [leaders.get(group), latest.get(group)];
    if (report === undefined) return "unreported";
    // A leader that was deposed without noticing knows nothing of its successor's changes.
    if (leader !== undefined && leader.lastTerm >= report.lastTerm)
      return [...leader.voters, ...leader.votersOutgoing].some((id) => memberName(id) === memberName(host)) ? "listed" : "clear";
    if (report.voters.some((id) => isStandInOf(id, host))) return "restoring";
    // A host that has not loaded the group's log cannot tell which voters that lists.
    const isSilent = (id: MemberId): boolean => !byHost.has(id) || byHost.get(id)?.get(group)?.lastIndex === 0;
    const runs = (id: MemberId): boolean => byHost.get(id)?.get(group)?.isRunning === true;
    const halves = [report.voters, report.votersOutgoing];
    // The report may come from a former member. A silent quorum of its voters can have passed the group on to the retiring host.
    const mayHavePassedOn = isSilent(host) && isQuorumOfEitherHalf(report, isSilent);
    // A single silent voter may hold an entry that promotes the host. With fewer than three voters, every later election may need
    // the host's vote.
    const mayReturn = (id: MemberId): boolean => isSilent(id) && hosts.includes(id);
    const mayHaveLog = isSilent(host) || byHost.get(host)?.has(group) === true;
    const mayBePromoted = halves.some((half) => half.some(mayReturn) && (runs(host) || (mayHaveLog && half.length < 3)));
    const mayBeStale = !hasStandIn(report) && (mayHavePassedOn || mayBePromoted);
    const isVoter = halves.flat().includes(host);
    if (isVoter && (needed.has(group) || runs(host) || isQuorumOf(report, runs))) return "needed";
    return mayBeStale ? "unreported" : "leaderless";
  };
}

/** The new voters of a joint configuration can have continued alone after it was committed, and the old ones if it never was. */
function isQuorumOfEitherHalf(report: GroupReport, counts: (id: MemberId) => boolean): boolean {
  return [report.voters, report.votersOutgoing].some((voters) => isQuorumOf({ ...report, voters, votersOutgoing: [] }, counts));
}

function latestIn(survey: Survey): ReadonlyMap<number, GroupReport> {
  const latest = new Map<number, GroupReport>();
  for (const reports of survey.values())
    for (const report of reports) latest.set(report.group, laterOf(latest.get(report.group), report));
  return latest;
}
