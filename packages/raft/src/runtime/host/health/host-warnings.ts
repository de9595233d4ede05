/** The warnings that need a view of the whole host, such as a group whose voters are no longer hosts of the cluster. */
import type { Group } from "../../group/group.js";
import { memberName } from "../../member-id.js";
import { type Timer, Timers } from "../../timers.js";
import {
  cannotStartText,
  electionTimeouts,
  groupsText,
  type HostView,
  hostsOf,
  listOf,
  placementOf,
} from "../common/host-view.js";
import { groupsLackingDescriptors, LACKS_DESCRIPTORS } from "../lifecycle/descriptor-reserve.js";
import { failedReplicasOf } from "./failed-replicas.js";

export class HostWarnings {
  readonly #host: HostView;
  readonly #nextCheck: Timer;
  /** The result of the last check for former hosts. The same warning is not published twice in a row. */
  #published: string | null = null;

  constructor(host: HostView) {
    this.#host = host;
    const timers = new Timers(host.root.clock);
    this.#nextCheck = timers.create();
    host.root.whenStopped.add(() => timers.stop());
  }

  /** The current warnings for a group's status. Group 0 reports those of all groups. */
  of(subject: Group): readonly string[] {
    const { root } = this.#host;
    const ofHost = subject === root ? [this.#lackOfDescriptors(), this.#failedReplicas(), this.#missingKinds()] : [];
    return [this.#formerHostsIn(subject), ...ofHost].filter((warning) => warning !== null);
  }

  /** Checks for former hosts after an election timeout, so that the changes of many groups cause one warning. */
  membersChanged(): void {
    const { root } = this.#host;
    if (!root.isUp) return;
    this.#nextCheck.startIfIdle(electionTimeouts(root, 1), () => {
      const warning = this.#formerHostsIn(root);
      if (warning !== null && warning !== this.#published) root.warning(warning);
      this.#published = warning;
    });
  }

  /** The shared log cannot drop old segments, because it cannot copy a stopped group's entries out of them. */
  logIsPinned(group: number, bytes: number, why: string): void {
    const { root } = this.#host;
    const list = listOf(root);
    const name = this.#host.nodeOf(group)?.name ?? (list === "notStarted" ? undefined : list.get(group)?.name) ?? group;
    // A closed group is healthy on other hosts, so removing it would destroy data.
    const [kind, remedy] =
      this.#host.closedReportOf(group) !== null
        ? ["closed", "check the disk and restart this host, which then repairs its log"]
        : ["stopped", "fix the group's state machine and restart this host, or call host.rebuildReplica or host.removeGroup"];
    root.warning(
      `the shared log has grown to ${(bytes / 2 ** 20).toFixed(1)} MiB and cannot be trimmed, because the entries of the ${kind} group "${name}" cannot be read (${why}): ${remedy}`,
    );
  }

  /** Why this host's directory is still needed after its removal, or null. A group that is not open may list this host too. */
  get reasonToKeepData(): string | null {
    const listing = [...this.#host.groups].filter(
      ({ node: { running } }) => running?.raft.reachable.some(({ id }) => id === running.raft.id) ?? true,
    );
    // An unstarted group has a node only during an attempt, but may have data from before a restart.
    const names = new Set([...listing.map(({ node }) => node.name), ...Array.from(this.#host.unstarted, ({ name }) => name)]);
    if (names.size === 0) return null;
    const advice = `keep its data directory until it has been replaced in ${groupsText([...names])}, because it may hold the only copy (docs/guides/disaster.md)`;
    // A host that was retired while it was down has not seen its groups move.
    return placementOf(this.#host.root) === null
      ? advice
      : `if its retirement has finished, its data directory can be moved aside. Otherwise, ${advice}`;
  }

  /** Those of `groups` whose warnings `subject` reports. */
  #reportedBy(subject: Group, groups: ReadonlySet<Group>): readonly Group[] {
    return subject === this.#host.root ? [...groups] : [subject].filter((group) => groups.has(group));
  }

  #lackOfDescriptors(): string | null {
    const waiting = groupsLackingDescriptors(this.#host);
    return waiting.length === 0 ? null : cannotStartText(waiting, LACKS_DESCRIPTORS);
  }

  #failedReplicas(): string | null {
    const failed = failedReplicasOf(this.#host).filter(({ failure }) => failure !== LACKS_DESCRIPTORS);
    if (failed.length === 0) return null;
    return `this host has a failed replica of ${groupsText(failed.map(({ name }) => name))}: fix the cause and restart this host, or use host.rebuildReplica`;
  }

  #missingKinds(): string | null {
    const objects = [...this.#host.unstarted].filter(({ kind }) => kind !== undefined && !this.#host.kinds.has(kind));
    if (objects.length === 0) return null;
    const kinds = [...new Set(objects.map(({ kind }) => JSON.stringify(kind)))].sort().join(", ");
    return `this host does not run its replicas of ${groupsText(objects.map(({ name }) => name))}, because its option objects lacks ${kinds}: finish the deploy, or remove those groups with removeGroup and force, which deletes their objects`;
  }

  #formerHostsIn(subject: Group): string | null {
    const { root, census } = this.#host;
    // A host that is not a member itself may not know the current hosts.
    if (root.state !== "running") return null;
    // With placement, a group's leader replaces former hosts by itself.
    const isPlaced = placementOf(root) !== null;
    const hosts = hostsOf(root);
    const listings = [...census.byVoter]
      .filter(([id]) => !hosts.includes(id))
      .flatMap(([id, groups]) => this.#reportedBy(subject, groups).map((group) => ({ id, group })))
      .filter(({ group }) => !isPlaced || census.leaderless.has(group));
    if (listings.length === 0) return null;
    const affected = [...new Set(listings.map(({ group }) => group))].sort((a, b) => a.number - b.number);
    // A host can have been removed twice, under two IDs with the same name.
    const former = [...new Set(listings.map(({ id }) => memberName(id)))].sort().join(", ");
    const problem = `the voters of ${groupsText(affected.map(({ name }) => name))} include hosts that were removed (${former})`;
    if (isPlaced)
      return `${problem}, and cannot be changed without a leader: start the other voters. Only if a majority of them is permanently lost, restore the group (docs/guides/disaster.md)`;
    return `${problem}: remove them with quorate member remove --group or host.group(name).membership, and add current hosts. A host that has returned with an empty disk must be removed and added again`;
  }
}
