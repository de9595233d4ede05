/**
 * Decides where a group runs, from the hosts' reports. group-locator.ts collects them.
 *
 * A lookup ends as soon as a quorum of the latest known voters has reported, because one of them would have any later configuration.
 * A silent host therefore delays only the groups that have no quorum without it, and only until one survey has ended.
 */
import type { MemberId } from "../../core/types.js";
import { memberName } from "../member-id.js";
import type { GroupReport } from "../wire/notes.js";
import { isQuorumOf } from "./group-surveys.js";
import { hasStandIn } from "./restore-group.js";

export interface Evidence {
  /** The report from the most up-to-date log. */
  readonly report: GroupReport;
  /** Whether any of its voters can still serve. */
  readonly hasVoters: boolean;
  readonly hosts: readonly MemberId[];
  readonly hasReported: (host: MemberId) => boolean;
  readonly hasSurveyEnded: boolean;
  /** Whether the survey began after the lookup. */
  readonly isSurveyFresh: boolean;
}

/** Without voters, `found` means that the group has no hosts. `unknown` says why that is not certain. */
export type Verdict = "found" | "wait" | "surveyAgain" | { readonly unknown: string };

export function judgeLocation({ report, hasVoters, hosts, hasReported, hasSurveyEnded, isSurveyFresh }: Evidence): Verdict {
  if (hasVoters) return hasSurveyEnded || isQuorumOf(report, hasReported) ? "found" : "wait";
  // Operators restore a group that has no hosts, so that verdict needs fresh reports from every host.
  if (!isSurveyFresh) return "surveyAgain";
  if (!hasSurveyEnded) return "wait";
  const silent = hosts.filter((id) => !hasReported(id));
  if (silent.length > 0) return { unknown: `${silent.map(memberName).join(", ")} did not respond or could not open it` };
  return hasStandIn(report) ? { unknown: "its restore has not finished" } : "found";
}
