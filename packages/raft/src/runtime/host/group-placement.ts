/** Compares the members of a host's groups with the hosts of the cluster, and warns where they no longer match. */
import type { Group, HostServices } from "../group/group.js";
import { memberName } from "../member-id.js";
import { warningOfOlderHosts } from "./capacity.js";
import { groupsText, type HostView } from "./host-view.js";

interface Hooks {
  /** Called whenever the group list may have changed. */
  readonly reviewList: () => void;
  /** See `Group.keep`. */
  readonly keep: (group: Group) => void;
}

export class GroupPlacement implements HostServices {
  readonly #host: HostView;
  readonly #reviewList: () => void;
  readonly keep: (group: Group) => void;
  #isDue = false;
  #warned: string | null = null;

  constructor(host: HostView, { reviewList, keep }: Hooks) {
    this.#host = host;
    this.#reviewList = reviewList;
    this.keep = keep;
  }

  get #groups(): readonly Group[] {
    return [...this.#host.groups].map(({ node }) => node);
  }

  update(group: Group): void {
    if (group === this.#host.root) return this.#reviewList();
    this.#host.census.update(group);
    group.hazards.checkHold();
  }

  /** Group 0 has the warnings of all groups. */
  warningsOf(group: Group): readonly string[] {
    const restoring = this.#within(group, this.#host.census.restoring).map(({ name }) => name);
    const unfinished =
      restoring.length === 0
        ? null
        : `the restore of ${groupsText(restoring)} has not finished: if it was interrupted, repeat host.restoreGroup on this host`;
    const outdated = group === this.#host.root ? warningOfOlderHosts(this.#host) : null;
    return [this.#warningOfFormerHosts(group), unfinished, outdated].filter((warning) => warning !== null);
  }

  /** Warns after an election timeout, so that the changes of many groups cause one warning. */
  membersChanged(): void {
    const { root } = this.#host;
    if (this.#isDue || !root.isUp) return;
    this.#isDue = true;
    const cancel = (): void => root.clock.clearTimer(timer);
    const timer = root.clock.setTimer(root.clock.now() + root.options.electionTimeoutMs * 1000, () => {
      this.#isDue = false;
      root.whenStopped.delete(cancel);
      const warning = this.#warningOfFormerHosts(root);
      if (warning !== null && warning !== this.#warned) root.warning(warning);
      this.#warned = warning;
    });
    root.whenStopped.add(cancel);
  }

  /** Why this host's directory is still needed after its removal, or null. A group that is not open may list this host too. */
  get reasonToKeepData(): string | null {
    const listing = this.#groups.filter(
      ({ running }) => running?.raft.reachable.some(({ id }) => id === running.raft.id) ?? true,
    );
    if (listing.length === 0) return null;
    return `keep its data directory until it has been replaced in ${groupsText(listing.map(({ name }) => name))}, because it may hold the only copy (docs/guides/disaster.md)`;
  }

  /** Those of `groups` whose warnings `subject` reports. */
  #within(subject: Group, groups: ReadonlySet<Group>): readonly Group[] {
    return subject === this.#host.root ? [...groups] : [subject].filter((group) => groups.has(group));
  }

  #warningOfFormerHosts(subject: Group): string | null {
    const { running, state } = this.#host.root;
    if (running === null || state !== "running") return null;
    const hosts = running.raft.configuration.members.map(({ id }) => id);
    const listings = [...this.#host.census.byVoter]
      .filter(([id]) => !hosts.includes(id))
      .flatMap(([id, groups]) => this.#within(subject, groups).map((group) => ({ id, group })));
    if (listings.length === 0) return null;
    const affected = [...new Set(listings.map(({ group }) => group))].sort((a, b) => a.number - b.number);
    const former = [...new Set(listings.map(({ id }) => memberName(id)))].sort().join(", ");
    return `the voters of ${groupsText(affected.map(({ name }) => name))} include hosts that were removed (${former}): remove them with quorate member remove --group or host.group(name).membership, and add current hosts. A host that has returned with an empty disk must be removed and added again`;
  }
}
