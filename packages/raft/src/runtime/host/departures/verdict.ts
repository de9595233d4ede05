/**
 * Decides whether a group can do without hosts that are departing. The promise: without `force`, no change of hosts stops a group that
 * serves. Retirements and removals share this verdict, and releases.ts collects the reports for it.
 *
 * 1. Only a group's leader can release a host. Silence and the reports of other replicas never do, because any of them can be stale.
 * 2. A leader counts only if a quorum has confirmed it after the hosts were marked (confirmed-leaders.ts).
 * 3. For a retirement, the group must no longer list the host. For a removal, it must keep a quorum of running replicas.
 * 4. A release lasts, because no later change of the group's voters may undo it (marks.ts).
 */
import type { MemberId } from "../../../core/types.js";
import { memberName } from "../../member-id.js";
import type { GroupReport } from "../../wire/host-notes.js";
import { isQuorumOf } from "../common/group-reports.js";
import type { Survey } from "../locating/group-surveys.js";

export interface Departure {
  readonly kind: "retirement" | "removal";
  readonly leaving: readonly MemberId[];
}

export type Standing =
  | "released"
  /** It is released too, but tolerates fewer failures until its departing voter is replaced. */
  | "weakened"
  /** Its leader does not release the hosts. */
  | "needed"
  /** No leader speaks for it yet. */
  | "unconfirmed";

export interface Reports {
  /** The reports of the confirmed leaders, with all members in place of the voters. */
  readonly led: Survey;
  /** The reports of all replicas, which were collected afterwards. */
  readonly all: Survey;
  /** The current hosts, including those that are leaving. */
  readonly hosts: readonly MemberId[];
}

export function judgeDeparture({ kind, leaving }: Departure, { led, all, hosts }: Reports): (group: number) => Standing {
  const [leaders, replicas] = [byGroup(led), byGroup(all)];
  // A learner that has not connected yet is known only by its name.
  const names = leaving.map(memberName);
  return (group) => {
    const reports = replicas.get(group) ?? new Map<MemberId, GroupReport>();
    const term = Math.max(0, ...Array.from(reports.values(), ({ lastTerm }) => lastTerm));
    // A leader can have been deposed since it was confirmed.
    const [host = "", leader] = [...(leaders.get(group) ?? [])].find(([, { lastTerm }]) => lastTerm >= term) ?? [];
    const current = reports.get(host);
    if (leader === undefined || current === undefined) return "unconfirmed";
    if (kind === "retirement") return membersIn(leader).some((id) => names.includes(memberName(id))) ? "needed" : "released";
    if (!membersIn(current).some((id) => leaving.includes(id))) return "released";
    const stays = (id: MemberId): boolean => hosts.includes(id) && !leaving.includes(id) && reports.get(id)?.isRunning === true;
    if (!isQuorumOf(current, stays)) return "needed";
    // A replica that lacks the leader's entries may be loading, or cut off from the others.
    return isQuorumOf(current, (id) => stays(id) && reports.get(id)?.lastTerm === term) ? "weakened" : "unconfirmed";
  };
}

function membersIn({ voters, votersOutgoing }: GroupReport): readonly MemberId[] {
  return [...voters, ...votersOutgoing];
}

function byGroup(survey: Survey): ReadonlyMap<number, ReadonlyMap<MemberId, GroupReport>> {
  const groups = new Map<number, Map<MemberId, GroupReport>>();
  for (const [host, reports] of survey)
    for (const report of reports) groups.getOrInsertComputed(report.group, () => new Map()).set(host, report);
  return groups;
}
