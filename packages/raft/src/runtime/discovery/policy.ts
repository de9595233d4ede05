/**
 * The membership policy of a self-managing cluster: a pure function from the configuration, the members' health and the
 * discovered candidates to at most one change. The leader runs it (autopilot.ts), and the change goes through the log like any
 * other, so Raft's safety never depends on it. The policy protects availability and redundancy:
 *
 * - A new replica joins as a *standby* (a learner), and votes only after it has caught up and stayed healthy.
 * - A failed voter is swapped for a standby in one joint change. Failures alone never shrink the voter set.
 * - A voter that announces its departure is swapped for a standby too. Without one, the voter set shrinks, down to `minVoters`.
 * - Voters are spread evenly across zones, by choosing which standby to promote and by swapping a healthy voter for one.
 * - A voter is only ever demoted. It keeps its data and can vote again.
 *
 * The stabilization period and the cleanup of dead members follow Consul's autopilot.
 */
import { type Configuration, type MemberRecord, NO_CONFIGURATION } from "../../core/membership/configuration.js";
import { MAX_MEMBERS } from "../../core/membership/configuration-codec.js";
import type { MembershipChange } from "../../core/membership/membership-change.js";
import { hasQuorum, isJoint, majority } from "../../core/membership/quorum.js";
import type { MemberId } from "../../core/types.js";

/** What the leader knows about one member. Each duration is null unless the member is in that state now. */
export interface MemberHealth {
  /** How long the member has been responsive and caught up without interruption. */
  readonly healthyMs: number | null;
  /** How long the member has been unresponsive. */
  readonly silentMs: number | null;
  /** How long ago the member announced that it is shutting down. */
  readonly leavingMs: number | null;
}

/** The leader's view of its cluster. */
export interface ClusterView {
  /** The latest configuration, which must be committed. */
  readonly configuration: Configuration;
  readonly health: ReadonlyMap<MemberId, MemberHealth>;
  /** The replicas of this cluster that recently responded to the leader, each with the address at which it responded. */
  readonly candidates: readonly MemberRecord[];
  /** Each member's zone. A member whose zone is missing or empty never causes a swap. */
  readonly zones?: ReadonlyMap<MemberId, string>;
  /** The leader, which keeps its vote if another voter in its zone can be swapped instead. */
  readonly leader?: MemberId;
}

/** The settings of the membership policy. */
export interface MembershipPolicy {
  /** The desired number of voters. */
  readonly voters: number;
  /** Departures never shrink the voter set below this size. */
  readonly minVoters: number;
  /** How long a standby must be healthy before it may vote. */
  readonly stabilizationMs: number;
  /** How long a member must be unresponsive before it counts as failed. */
  readonly replaceAfterMs: number;
}

const UNKNOWN: MemberHealth = { healthyMs: null, silentMs: 0, leavingMs: null };
const NO_MEMBERS = { kind: "members", add: [], addLearners: [], promote: [], demote: [], remove: [] } as const;

/** A departing voter waits this many stabilization periods for a standby that is healthy, but not yet stable. */
const STANDBY_WAIT_PERIODS = 1.5;

/** Returns the next membership change, or null if none is due. */
export function planMembership(view: ClusterView, policy: MembershipPolicy): MembershipChange | null {
  const { configuration } = view;
  if (isJoint(configuration) || !hasResponsiveMajority(view, configuration.voters)) return null;
  if (configuration.staged !== null) {
    const isStuck = configuration.staged.promote.some((id) => !isResponsive(view, id) || isLeaving(view, id));
    return isStuck ? { kind: "cancel" } : null;
  }
  return planVoters(view, policy) ?? planAddress(view) ?? planStandbys(view, policy) ?? planZones(view, policy);
}

/**
 * Whether a rollout may continue past this member: it has caught up, and it votes unless the cluster has all the healthy voters
 * that it wants. A standby must also be stable. That takes longer than detecting a failure, so the leader has by then noticed any
 * voter that was stopped before the standby started.
 */
export function isReadyMember(view: ClusterView, policy: MembershipPolicy, id: MemberId): boolean {
  const { configuration } = view;
  if (isChanging(configuration) || isLeaving(view, id)) return false;
  if (configuration.voters.includes(id)) return true;
  const { voters } = configuration;
  const isComplete =
    voters.length >= policy.voters && voters.every((voter) => isResponsive(view, voter) && !isLeaving(view, voter));
  return isComplete && isStable(view, policy, id);
}

/** Whether a departing member should keep running, because a change needs its vote or will soon relieve it of that vote. */
export function mustStay(view: ClusterView, policy: MembershipPolicy, id: MemberId): boolean {
  if (isChanging(view.configuration)) return true;
  // A standby that is still catching up may be the only substitute. To a new leader, all standbys look like that.
  const { voters, learners } = view.configuration;
  if (voters.includes(id) && learners.some((standby) => isResponsive(view, standby) && !isLeaving(view, standby))) return true;
  return planVoters(view, { ...policy, stabilizationMs: 0 })?.demote.includes(id) === true;
}

type MembersChange = Extract<MembershipChange, { readonly kind: "members" }>;

function planVoters(view: ClusterView, policy: MembershipPolicy): MembersChange | null {
  const { voters, learners } = view.configuration;
  const leaving = voters.filter((id) => isLeaving(view, id));
  const failed = voters.filter((id) => !isLeaving(view, id) && hasFailed(view, policy, id));
  const vacancies = Math.max(policy.voters - (voters.length - leaving.length - failed.length), failed.length);
  const stable = learners.filter((id) => isStable(view, policy, id));
  const staying = without(voters, [...failed, ...leaving]);
  const wanted = spread(view, staying, stable, vacancies);
  const promote = isFutile(view, staying, wanted) ? wanted.slice(0, failed.length + leaving.length) : wanted;
  const replaced = [...failed, ...leaving].slice(0, promote.length);
  const swapped = [...without(voters, replaced), ...promote];

  const isSubstituteNear = promote.length < vacancies && without(learners, promote).some((id) => isHealthy(view, id));
  const mayWait = (id: MemberId): boolean =>
    isSubstituteNear && (healthOf(view, id).leavingMs ?? 0) < STANDBY_WAIT_PERIODS * policy.stabilizationMs;
  const unreplaced = without(leaving, replaced).filter((id) => !mayWait(id));
  const demote = without(voters, shrunk(view, policy, swapped, unreplaced));
  return promote.length + demote.length === 0 ? null : { ...NO_MEMBERS, promote, demote };
}

/**
 * Removes departing voters that have no substitute. If the remaining voters would then lack a responsive majority, unresponsive
 * voters are removed too, because the departure would otherwise stop the cluster. Returns `voters` unchanged if nothing helps, as
 * when every replica is shutting down.
 */
function shrunk(
  view: ClusterView,
  { minVoters }: MembershipPolicy,
  voters: readonly MemberId[],
  leaving: readonly MemberId[],
): readonly MemberId[] {
  const remaining = without(voters, leaving.slice(0, Math.max(0, voters.length - minVoters)));
  if (remaining.length === voters.length || remaining.every((id) => isLeaving(view, id))) return voters;
  const silent = remaining.filter((id) => !isResponsive(view, id));
  for (let dropped = 0; dropped <= Math.min(silent.length, remaining.length - minVoters); dropped += 1) {
    const result = without(remaining, silent.slice(0, dropped));
    if (hasResponsiveMajority(view, result)) return result;
  }
  return voters;
}

/**
 * Whether the cluster would tolerate no failure even with the new voters, because a voter is silent. They would then report ready,
 * and the next step of a rollout would cost the quorum. They wait instead, until that voter returns or can be replaced.
 */
function isFutile(view: ClusterView, staying: readonly MemberId[], promoted: readonly MemberId[]): boolean {
  const voters = [...staying, ...promoted];
  const responsive = voters.filter((id) => isResponsive(view, id)).length;
  return responsive < voters.length && responsive <= majority(voters.length);
}

/** Chooses up to `count` standbys, each from the zone that has the fewest voters so far. */
function spread(
  view: ClusterView,
  voters: readonly MemberId[],
  standbys: readonly MemberId[],
  count: number,
): readonly MemberId[] {
  const chosen: MemberId[] = [];
  while (chosen.length < count) {
    const zoneSize = (id: MemberId): number => votersInZoneOf(view, [...voters, ...chosen], id);
    const [best] = without(standbys, chosen).toSorted((one, other) => zoneSize(one) - zoneSize(other));
    if (best === undefined) break;
    chosen.push(best);
  }
  return chosen;
}

/**
 * Swaps one voter for a standby whose zone has at least two voters fewer, so that every swap is an improvement and swapping ends.
 * It waits until all voters are stable, because the swap is optional and must not delay the response to a failure.
 */
function planZones(view: ClusterView, policy: MembershipPolicy): MembersChange | null {
  const { voters, learners } = view.configuration;
  if (!voters.every((id) => isStable(view, policy, id))) return null;
  const zoneSize = (id: MemberId): number => votersInZoneOf(view, voters, id);
  const standbys = learners.filter((id) => isStable(view, policy, id) && zoneOf(view, id) !== "");
  const [standby] = spread(view, voters, standbys, 1);
  const [voter] = voters.filter((id) => id !== view.leader).toSorted((one, other) => zoneSize(other) - zoneSize(one));
  if (standby === undefined || voter === undefined || zoneSize(voter) < zoneSize(standby) + 2) return null;
  return { ...NO_MEMBERS, promote: [standby], demote: [voter] };
}

function votersInZoneOf(view: ClusterView, voters: readonly MemberId[], id: MemberId): number {
  const zone = zoneOf(view, id);
  return zone === "" ? 0 : voters.filter((voter) => zoneOf(view, voter) === zone).length;
}

function zoneOf({ zones }: ClusterView, id: MemberId): string {
  return zones?.get(id) ?? "";
}

function planAddress({ configuration, candidates }: ClusterView): MembershipChange | null {
  for (const member of configuration.members) {
    const found = candidates.filter(({ id }) => id === member.id);
    // Two addresses for one ID mean that a data directory was copied. Following them would flap between the copies.
    const [only] = found;
    if (only !== undefined && found.length === 1 && only.address !== member.address)
      return { kind: "readdress", id: member.id, address: only.address };
  }
  return null;
}

function planStandbys(view: ClusterView, policy: MembershipPolicy): MembershipChange | null {
  const { configuration, candidates } = view;
  const { members, learners } = configuration;
  const isNew = ({ name }: MemberRecord, index: number): boolean =>
    !members.some((member) => member.name === name) && candidates.findIndex((other) => other.name === name) === index;
  const joining = candidates.filter(isNew);
  const isFull = members.length + joining.length > MAX_MEMBERS;
  const remove = learners.filter(
    (id) =>
      !candidates.some((candidate) => candidate.id === id) && (isFull ? !isResponsive(view, id) : hasFailed(view, policy, id)),
  );
  const addLearners = joining.slice(0, MAX_MEMBERS - members.length + remove.length);
  return addLearners.length + remove.length === 0 ? null : { ...NO_MEMBERS, addLearners, remove };
}

/** A silent member has failed once the grace period has passed, or as soon as another replica responds at its address. */
function hasFailed(view: ClusterView, { replaceAfterMs }: MembershipPolicy, id: MemberId): boolean {
  const { silentMs } = healthOf(view, id);
  if (silentMs === null) return false;
  const address = view.configuration.members.find((member) => member.id === id)?.address;
  return silentMs >= replaceAfterMs || view.candidates.some((other) => other.id !== id && other.address === address);
}

function healthOf({ health }: ClusterView, id: MemberId): MemberHealth {
  return health.get(id) ?? UNKNOWN;
}

function isResponsive(view: ClusterView, id: MemberId): boolean {
  return healthOf(view, id).silentMs === null;
}

function isLeaving(view: ClusterView, id: MemberId): boolean {
  return healthOf(view, id).leavingMs !== null;
}

function isHealthy(view: ClusterView, id: MemberId): boolean {
  return healthOf(view, id).healthyMs !== null && !isLeaving(view, id);
}

function isStable(view: ClusterView, { stabilizationMs }: MembershipPolicy, id: MemberId): boolean {
  return isHealthy(view, id) && (healthOf(view, id).healthyMs ?? 0) >= stabilizationMs;
}

function hasResponsiveMajority(view: ClusterView, voters: readonly MemberId[]): boolean {
  return hasQuorum({ ...NO_CONFIGURATION, voters }, (id) => isResponsive(view, id));
}

function isChanging(configuration: Configuration): boolean {
  return isJoint(configuration) || configuration.staged !== null;
}

function without(ids: readonly MemberId[], excluded: readonly MemberId[]): readonly MemberId[] {
  return ids.filter((id) => !excluded.includes(id));
}
