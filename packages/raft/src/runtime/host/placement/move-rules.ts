/**
 * Decides the next step that takes a group toward its computed voters. mover.ts carries it out on the group's leader. The decision
 * depends on no record of earlier steps, so a new leader continues from the configuration alone.
 *
 * 1. A step changes one voter. A group with too many voters shrinks first, and one with too few grows before it gives up a live voter.
 * 2. Among the voters that must leave, those that are down or are no longer hosts go first, which needs only a quorum.
 * 3. Any other step needs a quorum of the new voters that is caught up, and must not leave fewer voters up, unless all are.
 * 4. A step waits for a target that is unavailable. Only growth, and replacing a host that is retiring or gone, take the next in rank.
 * 5. A group cannot list two members with one name or address, so a former host is removed before its successor is added.
 * 6. A learner stays, unless its host is retiring or gone.
 *
 * A target is unavailable if its host is down or full, or has older code than the group's state. A group that has taken the next
 * in rank moves back later.
 */
import {
  type Configuration,
  isPlaceholder,
  type MemberRecord,
  type StagedChange,
} from "../../../core/membership/configuration.js";
import { joint } from "../../../core/membership/membership-change.js";
import { hasQuorum, isJoint } from "../../../core/membership/quorum.js";
import type { MemberId } from "../../../core/types.js";
import { memberName } from "../../member-id.js";
import { hostsText } from "../common/host-view.js";
import { hostIn, nextInRank, type PlacedHost, type Placement, rankedHosts, takesGroups, votersOf } from "../list/placement.js";

export interface GroupView {
  readonly name: string;
  readonly configuration: Configuration;
  readonly isCommitted: boolean;
  readonly placement: Placement;
  /** The members of group 0. */
  readonly hosts: readonly MemberRecord[];
}

/** What the group's leader knows of the other hosts. */
export interface LeaderView extends GroupView {
  readonly leader: MemberId;
  /** Whether a member's replica is running on a host that is up. */
  isUp(id: MemberId): boolean;
  /** Never true of a member that is down or recovering. */
  isCaughtUp(id: MemberId): boolean;
  /** Why a host cannot take the group now, or null. */
  obstacleOf(id: MemberId): string | null;
  /** True if the staged change has stalled, or its target has turned out to be unfit. */
  readonly hasFailed: boolean;
}

export type Step =
  | { readonly kind: "settled" }
  /** The core is taking a change through its stages. */
  | { readonly kind: "busy" }
  | { readonly kind: "wait"; readonly reason: string }
  | { readonly kind: "change"; readonly add: MemberRecord | null; readonly remove: MemberId | null }
  /** Cancels the staged change, and removes its learners. */
  | { readonly kind: "cancel" };

export function isSettled(view: GroupView): boolean {
  const { configuration, isCommitted, placement, name } = view;
  if (!isCommitted || isJoint(configuration) || configuration.staged !== null || strayLearnerOf(view) !== undefined) return false;
  const wanted = votersOf(placement, name);
  return wanted.length === configuration.voters.length && wanted.every((id) => configuration.voters.includes(id));
}

export function nextStep(view: LeaderView): Step {
  const { configuration } = view;
  if (isSettled(view)) return { kind: "settled" };
  if (!view.isCommitted || isJoint(configuration)) return { kind: "busy" };
  if (configuration.staged !== null)
    return { kind: view.hasFailed || isObsolete(view, configuration.staged) ? "cancel" : "busy" };
  const stray = strayLearnerOf(view);
  return stray === undefined ? stepOfVoters(view) : { kind: "change", add: null, remove: stray };
}

/** Whether the staged change may become joint. Hosts can fail or retire while its learner catches up. */
export function mayComplete(view: LeaderView, staged: StagedChange): boolean {
  const { voters } = joint(view.configuration, staged);
  return !isObsolete(view, staged) && hasQuorum({ ...view.configuration, voters }, (id) => view.isCaughtUp(id));
}

function isObsolete({ placement, name }: GroupView, { promote, remove, demote }: StagedChange): boolean {
  const candidates = placement.hosts.filter(takesGroups).map(({ id }) => id);
  const wanted = votersOf(placement, name);
  return promote.some((id) => !candidates.includes(id)) || [...remove, ...demote].some((id) => wanted.includes(id));
}

/** The list records a new host a moment after group 0 has added it, and drops a former one a moment after its removal. */
function isGone({ placement, hosts }: GroupView, id: MemberId): boolean {
  return hostIn(placement, id) === undefined && !hosts.some((host) => host.id === id);
}

function mustVacate(view: GroupView, id: MemberId): boolean {
  return isGone(view, id) || (hostIn(view.placement, id)?.stage ?? "active") !== "active";
}

/** Rule 6. A learner that has not connected yet is known only by its name or address. */
function strayLearnerOf(view: GroupView): MemberId | undefined {
  const { learners, members } = view.configuration;
  const hostOf = (member: MemberRecord): MemberId =>
    (isPlaceholder(member.id) ? view.hosts.find((host) => clashes(host, member))?.id : undefined) ?? member.id;
  return members.find((member) => learners.includes(member.id) && mustVacate(view, hostOf(member)))?.id;
}

function clashes(one: MemberRecord, other: MemberRecord): boolean {
  return one.name === other.name || one.address === other.address;
}

function stepOfVoters(view: LeaderView): Step {
  const { placement, name } = view;
  const { voters } = view.configuration;
  const wanted = votersOf(placement, name);
  const leaving = voters.filter((id) => !wanted.includes(id));
  const isShort = voters.length < wanted.length;
  if (voters.length > placement.replicas) return checked(view, null, firstToLeave(view, leaving, null));

  const outside = rankedHosts(placement, name).filter(({ id }) => !voters.includes(id));
  const missing = outside.filter(({ id }) => wanted.includes(id));
  if (missing.length === 0) {
    // There are fewer hosts than replicas. Only a voter that can never return is dropped without a successor.
    const gone = leaving.find((id) => isGone(view, id));
    const reason = `fewer than ${placement.replicas} hosts are eligible: add a host`;
    return gone === undefined ? { kind: "wait", reason } : checked(view, null, gone);
  }

  const staying = placement.hosts.filter(({ id }) => voters.includes(id) && wanted.includes(id));
  const available = (hosts: readonly PlacedHost[]): readonly PlacedHost[] =>
    hosts.filter(({ id }) => obstacleOf(view, id) === null);
  const vacating = leaving.filter((id) => mustVacate(view, id));
  const ideal = nextInRank(available(missing), staying);
  const target = ideal ?? (isShort || vacating.length > 0 ? nextInRank(available(outside), staying) : undefined);
  if (target === undefined) return { kind: "wait", reason: missing.map(({ id }) => obstacleOf(view, id)).join("; ") };

  const add = view.hosts.find(({ id }) => id === target.id) ?? null;
  const namesake = view.configuration.members.find((member) => add !== null && isGone(view, member.id) && clashes(member, add));
  if (namesake !== undefined) return checked(view, null, namesake.id);
  const replaceable = ideal === undefined ? vacating : leaving;
  return checked(view, add, firstToLeave(view, isShort ? replaceable.filter((id) => isLost(view, id)) : replaceable, target));
}

/** A cancellation removes the learner, so a user's learner is promoted only when that is unlikely to happen. */
function obstacleOf(view: LeaderView, id: MemberId): string | null {
  if (!view.hosts.some((host) => host.id === id)) return `${memberName(id)} is being removed`;
  const isBehind = view.configuration.learners.includes(id) && !view.isCaughtUp(id);
  return view.obstacleOf(id) ?? (isBehind ? `its learner on ${memberName(id)} has not caught up` : null);
}

function isLost(view: LeaderView, id: MemberId): boolean {
  return isGone(view, id) || !view.isUp(id);
}

/** Rule 2. After that, a voter in the target's zone keeps the zones balanced, and the leader goes last, to avoid a hand-over. */
function firstToLeave(view: LeaderView, leaving: readonly MemberId[], target: PlacedHost | null): MemberId | null {
  const criteria: readonly ((id: MemberId) => boolean)[] = [
    (id) => isLost(view, id),
    (id) => target !== null && hostIn(view.placement, id)?.zone === target.zone,
    (id) => mustVacate(view, id),
    (id) => id !== view.leader,
  ];
  return criteria.reduce((ids, holds) => (ids.some(holds) ? ids.filter(holds) : ids), leaving)[0] ?? null;
}

/** Rules 2 and 3. The target counts as caught up, because it is promoted only then. */
function checked(view: LeaderView, add: MemberRecord | null, remove: MemberId | null): Step {
  const before = view.configuration.voters;
  const staying = before.filter((id) => id !== remove);
  const voters = add === null ? staying : [...staying, add.id];
  const down = staying.filter((id) => isLost(view, id));
  const losesVoter = add === null && remove !== null && !isLost(view, remove);
  if (losesVoter && down.length > 0) return { kind: "wait", reason: `it cannot give up a voter without ${hostsText(down)}` };
  const isReady = (id: MemberId): boolean => id === add?.id || view.isCaughtUp(id);
  if (hasQuorum({ ...view.configuration, voters }, isReady)) return { kind: "change", add, remove };
  const behind = staying.filter((id) => !isReady(id));
  return { kind: "wait", reason: `its new voters would have no quorum until ${hostsText(behind)} can catch up` };
}
