/** What placement reports to programs and operators. It adds up the hosts' announcements, which can be an election timeout old. */

import type { MemberId, Micros } from "../../../core/types.js";
import { memberName } from "../../member-id.js";
import type { Backlog, PlacementNote } from "../../wire/host-notes.js";
import { MAX_REASON_CHARACTERS, MAX_STUCK_GROUPS } from "../../wire/host-notes.js";
import { electionTimeouts, hostsOf, isHostDown, listOf, placementOf, type Root, revisionOf } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import type { Placement } from "../list/placement.js";
import type { Announcements } from "./announcements.js";
import { nextPlacement } from "./record-rules.js";

/** Matches the result of `forcedRemovalOf`. */
const FORCED_REMOVAL = /host\.membership\.remove\("(?:[^"\\]|\\.)*", \{ force: \[name\] \}\)/;

/** A group that has to move, but cannot, or that has a failed replica. */
export interface StuckGroup {
  /** Empty for the cluster's own membership, if a retiring host cannot be removed from it yet. */
  readonly name: string;
  readonly reason: string;
}

/** The state of placement in the whole cluster. Each host reports on the groups that it leads, once per election timeout. */
export interface PlacementStatus {
  /** The number of replicas that is in effect. Null until all hosts have agreed on one, and a warning then says why. */
  readonly replicas: number | null;
  /** Sorted by name. */
  readonly hosts: readonly {
    readonly name: string;
    readonly zone: string;
    readonly retiring: boolean;
    /** The number of groups of which the host is a member. Null while it is down. */
    readonly replicas: number | null;
  }[];
  /** The number of groups that still have to move, including those that are stuck. */
  readonly moving: number;
  /** The number of groups that have been unable to move for ten election timeouts. Each failed replica counts as one more, here and in `moving`. */
  readonly stuck: number;
  /** Up to ten of those groups from each host. */
  readonly stuckGroups: readonly StuckGroup[];
  /** True if every group has a leader, and the voters that placement assigns to it, none of which has failed. */
  readonly settled: boolean;
}

/** The progress of `retire`. */
export interface RetirementProgress {
  /** The number of groups that still have to leave the host. */
  readonly remaining: number;
  /** The groups that are stuck, up to ten from each leader's host. */
  readonly stuckGroups: readonly StuckGroup[];
}

/** A group that still has to move, with the reason if it cannot. */
export interface Unmoved {
  readonly name: string;
  readonly members: readonly MemberId[];
  readonly reason: string | null;
}

export function isStuckSince(root: Root, since: Micros): boolean {
  return root.clock.now() - since >= electionTimeouts(root, TIMEOUTS.stuck);
}

/** Announced reasons are short, so the host that shows this advice fills in the names. */
export function forcedRemovalOf(host: MemberId): string {
  return `host.membership.remove(${JSON.stringify(memberName(host))}, { force: [name] })`;
}

/** A removal is refused unless it names all groups that block it. */
function withNames(groups: readonly StuckGroup[]): readonly StuckGroup[] {
  return groups.map(({ name, reason }) => ({
    name,
    reason: reason.replace(FORCED_REMOVAL, (call) => {
      const names = groups.filter((each) => each.reason.includes(call)).map((each) => JSON.stringify(each.name));
      return `${call.slice(0, call.lastIndexOf("[name]"))}[${names.join(", ")}] })`;
    }),
  }));
}

export function backlogOf(groups: readonly Unmoved[]): Backlog {
  const stuck = groups.flatMap(({ name, reason }) => (reason === null ? [] : [{ name, reason }]));
  // The mover rotates its groups, and the sample must not change with their order.
  const sample = stuck.sort((a, b) => (a.name < b.name ? -1 : 1)).slice(0, MAX_STUCK_GROUPS);
  const stuckGroups = sample.map(({ name, reason }) => ({
    name,
    reason: Array.from(reason).slice(0, MAX_REASON_CHARACTERS).join(""),
  }));
  return { groups: groups.length, stuck: stuck.length, stuckGroups };
}

function total(backlogs: readonly Backlog[]): Backlog {
  return {
    groups: backlogs.reduce((sum, { groups }) => sum + groups, 0),
    stuck: backlogs.reduce((sum, { stuck }) => sum + stuck, 0),
    stuckGroups: withNames(backlogs.flatMap(({ stuckGroups }) => stuckGroups)),
  };
}

/** The announcements of the hosts that are up. Null until all of them reflect the current placement. */
function currentNotes(root: Root, announcements: Announcements): readonly PlacementNote[] | null {
  const notes = hostsOf(root).flatMap((id) => (isHostDown(root, id) ? [] : [announcements.of(id)]));
  return notes.every((note): note is PlacementNote => note?.revision === revisionOf(root)) ? notes : null;
}

/** The groups that still list a retiring host, as far as the hosts have reported them. */
export function backlogOfHost(root: Root, announcements: Announcements, host: MemberId): Backlog {
  const retiring = hostsOf(root).flatMap((id) => announcements.of(id)?.retiring ?? []);
  return total(retiring.filter(({ id }) => id === host).map(({ backlog }) => backlog));
}

export function hasAllReports(root: Root, announcements: Announcements): boolean {
  return currentNotes(root, announcements) !== null;
}

/** `placement` is the recorded one, or else the provisional one. */
export function placementStatusOf(root: Root, announcements: Announcements, placement: Placement): PlacementStatus {
  const [list, recorded, configuration] = [listOf(root), placementOf(root), root.running?.raft.configuration];
  const { groups: moving, stuck, stuckGroups } = total(hostsOf(root).flatMap((id) => announcements.of(id)?.backlog ?? []));
  const leaders = currentNotes(root, announcements)?.reduce((sum, note) => sum + note.leaders, 0);
  const isCurrent =
    root.leader() !== null &&
    recorded !== null &&
    configuration !== undefined &&
    nextPlacement(recorded, configuration, announcements.of) === recorded &&
    recorded.hosts.every(({ id, isVoter }) => isVoter === configuration.voters.includes(id));
  const hosts = placement.hosts.map(({ id, zone, stage }) => ({
    name: memberName(id),
    zone,
    retiring: stage !== "active",
    replicas: announcements.of(id)?.replicaCount ?? null,
  }));
  return {
    replicas: recorded?.replicas ?? null,
    hosts: hosts.sort((a, b) => (a.name < b.name ? -1 : 1)),
    moving,
    stuck,
    stuckGroups,
    settled: isCurrent && moving === 0 && list !== "notStarted" && leaders === list.size,
  };
}
