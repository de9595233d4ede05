/**
 * Decides where a group runs, from the hosts' reports. group-locator.ts collects them.
 *
 * A lookup ends as soon as a quorum of the latest known voters has reported, because one of them would have any later configuration.
 * A silent host therefore delays only the groups that have no quorum without it, and only until one survey has ended.
 */
import type { MemberId } from "../../../core/types.js";
import { memberName } from "../../member-id.js";
import type { GroupReport } from "../../wire/host-notes.js";
import { isQuorumOf } from "../common/group-reports.js";
import { hasStandIn } from "../list/stand-in.js";

/** Where a group runs. It is a hint, because the group can move at any time. */
export interface GroupLocation {
  /** The names of the hosts that vote in the group, sorted. It is empty if all of them have been removed from the cluster. */
  readonly voters: readonly string[];
  /** Whether this host is one of them, and its replica can serve: it has not failed or been closed, and its code is not outdated. */
  readonly local: boolean;
}

export interface Evidence {
  /** The report from the most up-to-date log. */
  readonly report: GroupReport;
  /** Those of its voters that can still serve. */
  readonly location: GroupLocation;
  readonly hosts: readonly MemberId[];
  readonly hasReported: (host: MemberId) => boolean;
  readonly hasSurveyEnded: boolean;
  /** Whether the survey began after the lookup. */
  readonly isSurveyFresh: boolean;
}

export type Verdict =
  /** A location without voters means that the group has no hosts. */
  | { readonly is: "found"; readonly location: GroupLocation }
  /** No voter is known, but it is not certain that there is none. */
  | { readonly is: "unknown"; readonly reason: string }
  /** Judge again after the survey's next response. */
  | { readonly is: "wait" }
  | { readonly is: "needsSurvey" };

export function judgeLocation({ report, location, hosts, hasReported, hasSurveyEnded, isSurveyFresh }: Evidence): Verdict {
  if (location.voters.length > 0)
    return hasSurveyEnded || isQuorumOf(report, hasReported) ? { is: "found", location } : { is: "wait" };
  // Operators restore a group that has no hosts, so that verdict needs fresh reports from every host.
  if (!isSurveyFresh) return { is: "needsSurvey" };
  if (!hasSurveyEnded) return { is: "wait" };
  const silent = hosts.filter((id) => !hasReported(id)).map(memberName);
  if (silent.length > 0) return { is: "unknown", reason: `${silent.join(", ")} did not respond or could not open it` };
  return hasStandIn(report) ? { is: "unknown", reason: "its restore has not finished" } : { is: "found", location };
}
