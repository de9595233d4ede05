/**
 * Makes the release of a departing host last (rule 4 in verdict.ts). The host is marked in group 0 before any leader is asked.
 *
 * 1. A leader changes its group's voters only after it has read group 0 linearizably in its term. So it knows every mark that an
 *    earlier leader has released, and it has applied any mark that it has released itself.
 * 2. It promotes no replica on a host that is marked or gone. For a retirement, placement/move-rules.ts sees to that.
 * 3. If the group's voters are a quorum without the hosts of a removal, they must remain one, and so must those that are running.
 */

import type { Configuration } from "../../../core/membership/configuration.js";
import { hasQuorum } from "../../../core/membership/quorum.js";
import type { MemberId, Term } from "../../../core/types.js";
import type { RaftError } from "../../api/errors.js";
import type { Group } from "../../group/group.js";
import { submitRead } from "../../group/requests.js";
import { hostsOf, hostsText, type Root } from "../common/host-view.js";
import { adviceOnMark, isBeingRemoved, removalsIn } from "../common/marked-hosts.js";
import { termLedBy } from "./confirmed-leaders.js";

export interface Surroundings {
  readonly hosts: readonly MemberId[];
  readonly removals: readonly (readonly MemberId[])[];
  readonly isUp: (id: MemberId) => boolean;
}

/** Rules 2 and 3. A removed host can still be up while it drains, so the former hosts count as one more removal. */
export function keepsReleases(now: Configuration, voters: readonly MemberId[], { hosts, removals, isUp }: Surroundings): boolean {
  return [[], ...removals].every((leaving: readonly MemberId[]) => {
    const stays = (id: MemberId): boolean => hosts.includes(id) && !leaving.includes(id);
    if (voters.every(stays)) return true;
    if (voters.some((id) => !stays(id) && !now.voters.includes(id))) return false;
    const keeps = (counts: (id: MemberId) => boolean): boolean =>
      !hasQuorum(now, counts) || hasQuorum({ ...now, voters }, counts);
    return keeps(stays) && keeps((id) => stays(id) && isUp(id));
  });
}

export class MarkGuard {
  readonly #root: Root;
  /** The term in which each leader has read the marks. */
  readonly #readIn = new WeakMap<Group, Term>();
  readonly #reading = new WeakSet<Group>();

  constructor(root: Root) {
    this.#root = root;
  }

  /** Reads group 0 for these leaders. Calls back with those that have led throughout, because the read says nothing to a later term. */
  read(groups: readonly Group[], done: (error: RaftError | null, leaders: readonly Group[]) => void): void {
    const terms = new Map(groups.map((group) => [group, termLedBy(group)]));
    submitRead(this.#root, "linearizable", undefined, (error) => {
      const leaders = groups.filter((group) => termLedBy(group) !== null && termLedBy(group) === terms.get(group));
      if (error === null) for (const group of leaders) this.#readIn.set(group, terms.get(group) ?? 0);
      done(error, leaders);
    });
  }

  /** Calls back once `allows` can respond for this leader, or the read has failed. */
  prepare(group: Group, done: () => void): void {
    if (termLedBy(group) === null || this.#hasRead(group)) done();
    else this.read([group], done);
  }

  /** The core asks in its turn, and asks again about a staged change in every later one. */
  allows(group: Group, voters: readonly MemberId[]): boolean {
    const { running } = group;
    if (running === null) return false;
    if (!this.#hasRead(group)) {
      this.#readForStagedChange(group);
      return false;
    }
    const isUp = (id: MemberId): boolean => id === running.raft.id || running.hosts?.isDown(id) === false;
    return keepsReleases(running.raft.configuration, voters, {
      hosts: hostsOf(this.#root),
      removals: removalsIn(this.#root),
      isUp,
    });
  }

  /** Why a change of this group's voters may be held back, as far as this host can tell. */
  obstacleOf({ running }: Group): string | null {
    const root = this.#root;
    if (root.leader() === null) return "a group's voters change only while a majority of the hosts is running";
    const marked = running?.raft.configuration.members.flatMap(({ id }) => (isBeingRemoved(root, id) ? id : [])) ?? [];
    if (marked[0] === undefined) return null;
    return `the group must not come to depend on ${hostsText(marked)}, whose removal is in progress${adviceOnMark(root, marked[0])}`;
  }

  #hasRead(group: Group): boolean {
    return this.#readIn.get(group) === termLedBy(group);
  }

  #readForStagedChange(group: Group): void {
    if (this.#reading.has(group)) return;
    this.#reading.add(group);
    this.read([group], (error) => {
      this.#reading.delete(group);
      if (error === null) group.running?.driver.schedule();
    });
  }
}
