/**
 * Searches for peers when the addresses in the log may all be stale, because every member has moved. After some time without a
 * leader, a group also tries the initial members' addresses from the options, and addresses that other members report
 * (membership/moved-members.ts).
 *
 * A host that knows that it is not a member of a group does not search. The addresses in its log only get older, and no leader will
 * contact it until it is added again.
 */

import { hasQuorum } from "../../../core/membership/quorum.js";
import type { Raft } from "../../../core/raft.js";
import type { MemberId } from "../../../core/types.js";
import { GROUP } from "../../log/group-log.js";
import type { PeerAddress } from "../../ports.js";
import type { Timer } from "../../timers.js";
import type { GroupContext, GroupPeers } from "../context.js";
import { IF_QUORUM_LOST } from "../outcomes.js";

/** The number of election timeouts without a leader before other addresses are tried. This is longer than a normal election. */
const SEARCH_TIMEOUTS = 2;
/** The number of election timeouts without a leader before a warning is emitted. */
const REPORT_TIMEOUTS = 5;

type Context = Pick<GroupContext, "hostProcess" | "number" | "options" | "timers" | "warning">;

export class LeaderSearch {
  readonly #group: Context;
  readonly #raft: Raft;
  /** Called when `isSearching` or `expectsNoLeader` has changed. */
  readonly #onChange: () => void;
  isSearching = false;
  /** True while a host has no leader in this group, and knows that it is not a member. */
  expectsNoLeader = false;
  readonly #timer: Timer;

  constructor(group: Context, raft: Raft, onChange: () => void) {
    this.#group = group;
    this.#raft = raft;
    this.#onChange = onChange;
    this.#timer = group.timers.create();
    this.expectsNoLeader = this.#isLeftOut;
    this.leaderChanged();
  }

  /** Also call this when the core has been dismissed. Its membership cannot otherwise change without a leader. */
  leaderChanged(): void {
    const { isSearching, expectsNoLeader } = this;
    this.expectsNoLeader = this.#isLeftOut;
    if (this.#raft.leaderId !== null || this.expectsNoLeader) {
      this.#stop();
    } else if (!this.#timer.isPending && !this.isSearching) {
      this.#after(SEARCH_TIMEOUTS, () => {
        this.isSearching = true;
        this.#onChange();
        this.#after(REPORT_TIMEOUTS - SEARCH_TIMEOUTS, () => this.#reportMissing());
      });
    }
    if (this.isSearching !== isSearching || this.expectsNoLeader !== expectsNoLeader) this.#onChange();
  }

  end(): void {
    this.#stop();
  }

  /** Whether this node is connected to too few voters to elect a leader. */
  get lacksQuorum(): boolean {
    const { configuration } = this.#raft;
    return configuration.voters.length > 0 && !hasQuorum(configuration, (id) => this.#reaches(id));
  }

  /**
   * Only a committed removal counts. Until then, `reachable` includes this node, because the others may need it to campaign
   * (dissertation 4.2.2). The first group is exempt, because its connections are those through which a leader adds the host again.
   */
  get #isLeftOut(): boolean {
    const raft = this.#raft;
    if (this.#group.number === GROUP || raft.leaderId !== null) return false;
    return raft.isDismissed || !raft.reachable.some(({ id }) => id === raft.id);
  }

  #reaches(id: MemberId): boolean {
    return id === this.#raft.id || this.#group.hostProcess.peers.reaches(id);
  }

  #stop(): void {
    this.isSearching = false;
    this.#timer.cancel();
  }

  #after(timeouts: number, then: () => void): void {
    this.#timer.start(timeouts * this.#group.options.electionTimeoutMs * 1000, then);
  }

  /**
   * Warns which members are unreachable, at which addresses, and what to do. Stays silent if enough voters are reachable to elect
   * a leader.
   */
  #reportMissing(): void {
    const { options, hostProcess } = this.#group;
    const { peers } = hostProcess;
    // With discovery, the replica reports this itself, with another remedy.
    if (options.discovered !== undefined) return;
    if (!this.lacksQuorum) return;
    const names = this.#raft.configuration.members.filter(({ id }) => !this.#reaches(id)).map(({ name }) => name);
    const tried = peers.dialed.filter(({ name }) => name !== options.id && peers.connectedAs(name) === null);
    this.#group.warning(
      `no leader is known, and ${names.join(", ")} cannot be reached. Tried: ${tried.map(({ address }) => address).join(", ")}${dialFailures(peers, tried)}. Check that they are running. If they have moved, put the new address of any member in this node's list of initial members, under the name of any initial member, and restart this node. ${IF_QUORUM_LOST}`,
    );
  }
}

/** Why the last dials of these peers failed, as a suffix for a message. Peers often share a reason, which is given once. */
export function dialFailures(peers: GroupPeers, missing: readonly PeerAddress[]): string {
  const failures = new Set(missing.flatMap(({ address }) => peers.dialFailureAt(address) ?? []));
  return failures.size === 0 ? "" : `: ${[...failures].join("; ")}`;
}
