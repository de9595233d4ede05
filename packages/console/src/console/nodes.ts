/** Maps real members to the cluster view that the playground uses too. */
import type { ClusterView, Condition, NodeView } from "../cluster/view.js";
import type { ClusterState, MemberState } from "./api.js";
import { hasSlowDisk, LAG_ENTRIES } from "./diagnosis.js";

const MAX_LABEL = 3;

export function nodeOf(state: ClusterState, member: MemberState): NodeView {
  const { name, details, voter, lag } = member;
  const condition = conditionOf(state, member);
  const isUp = condition === "up";
  const role = name === state.leader ? "leader" : voter ? (details?.role ?? "follower") : "learner";
  const notes = [
    ...(details?.recovering ? ["repairing"] : []),
    ...((lag ?? 0) > LAG_ENTRIES ? ["lagging"] : []),
    ...(hasSlowDisk(member) ? ["slow disk"] : []),
    ...(role === "leader" && name !== state.leader ? ["deposed"] : []),
  ];
  return {
    name,
    condition,
    role: isUp ? role : null,
    currentTerm: isUp ? (details?.term ?? null) : null,
    notes: isUp ? notes : [],
  };
}

function conditionOf({ processes }: ClusterState, { name, up, started, details }: MemberState): Condition {
  const phase = processes?.find((each) => each.name === name)?.phase;
  if (phase === "paused") return "paused";
  if (phase === "dead" || phase === "stopped") return "down";
  if (!started || details?.state === "joining") return "joining";
  if (details?.state === "founding") return "starting";
  if (details?.state === "failed" || details?.state === "removed") return "down";
  return up ? "up" : "unreachable";
}

/** At most `limit` members in their usual order. The selected one, the leader and the voters take precedence. */
export function mostRelevant({ members, leader }: ClusterState, selected: string | null, limit: number): MemberState[] {
  const rank = ({ name, voter, up }: MemberState): number => (name === selected || name === leader ? 0 : voter ? 1 : up ? 3 : 2);
  const chosen = new Set(members.toSorted((a, b) => rank(a) - rank(b)).slice(0, limit));
  return members.filter((member) => chosen.has(member));
}

/** Long names in one cluster tend to differ only at the end, such as the names of pods. */
export function shortName(name: string, length: number): string {
  const characters = Array.from(name);
  return characters.length <= length ? name : `…${characters.slice(1 - length).join("")}`;
}

/** Names that do not fit into the ring or a legend are replaced by numbers, which the table of members explains. */
export function labelOf({ members }: ClusterState, member: MemberState): string {
  return members.every(({ name }) => name.length <= MAX_LABEL) ? member.name : `#${members.indexOf(member) + 1}`;
}

export function clusterViewOf(state: ClusterState, members: readonly MemberState[]): ClusterView {
  const brokenLinks = members.flatMap((one, index) =>
    members
      .slice(index + 1)
      .filter((other) => one.disconnectedFrom.includes(other.name) || other.disconnectedFrom.includes(one.name))
      .map((other) => [one.name, other.name] as const),
  );
  return { nodes: members.map((member) => ({ ...nodeOf(state, member), label: labelOf(state, member) })), brokenLinks };
}
