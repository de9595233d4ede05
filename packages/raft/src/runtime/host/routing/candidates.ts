/** What a caller knows about where to send a call: the hosts that may have a group, and which of them can be asked. */
import type { MemberId } from "../../../core/types.js";
import type { Group } from "../../group/group.js";
import { isSameProcess, memberName } from "../../member-id.js";
import type { Hello } from "../../ports.js";
import { type HostView, hostsOf, listOf, ownIdOf, placementOf } from "../common/host-view.js";
import type { GroupRecord } from "../list/group-record.js";
import { votersOf } from "../list/placement.js";
import { isHealthy } from "./local-replicas.js";
import type { HostState } from "./rules.js";

/** The leaders of removed groups are forgotten once there are this many. */
const MAX_REMOVED = 1024;
/** A replica applies this many entries in about the time that another host takes to reply. */
const SHORT_REPLAY = 32;

export class Candidates {
  readonly #host: HostView;
  /** By group, the leader that the last reply has named. Asking it saves a hop. */
  readonly #leaders = new Map<number, MemberId>();
  /** The processes that have announced that they are closing. */
  readonly closing = new Map<MemberId, Hello>();

  constructor(host: HostView) {
    this.#host = host;
  }

  /** The hosts to try for a group, best first, and with repetitions. The local replica comes last while it would make calls wait. */
  *of(record: GroupRecord, located: readonly string[] | null): Generator<MemberId, void> {
    const node = this.#host.nodeOf(record.group);
    const own = ownIdOf(this.#host.root);
    if (own !== null && node !== undefined && isHealthy(node) && !isReplaying(node)) yield own;
    let isListed = node?.isNonMember === false;
    for (const id of this.#likelyVoters(record, located))
      if (id === own) isListed = true;
      else yield id;
    if (own !== null && isListed) yield own;
  }

  /** `located` has the names from a survey, which replace all guesses. */
  *#likelyVoters({ group, name, founding }: GroupRecord, located: readonly string[] | null): Generator<MemberId, void> {
    const { root } = this.#host;
    const leader = this.#leaders.get(group);
    if (leader !== undefined && (located === null || located.includes(memberName(leader)))) yield leader;
    if (located !== null) return yield* hostsOf(root).filter((id) => located.includes(memberName(id)));
    const placement = placementOf(root);
    if (placement !== null) yield* votersOf(placement, name);
    yield* this.#host.nodeOf(group)?.running?.raft.configuration.voters ?? [];
    yield* founding.voters;
  }

  readonly stateOf = (id: MemberId): HostState => {
    const { root } = this.#host;
    if (id === ownIdOf(root)) return "up";
    const hello = root.hostProcess.peers.helloOf(id);
    if (hello === null || root.hostProcess.isDown(id)) return "down";
    const closing = this.closing.get(id);
    return closing !== undefined && isSameProcess(closing, hello) ? "closing" : "up";
  };

  /** Records the leader that a reply has named. */
  noteLeader(group: number, name: string): void {
    const known = this.#leaders.get(group);
    if (known !== undefined && memberName(known) === name) return;
    const leader = hostsOf(this.#host.root).find((id) => memberName(id) === name);
    if (leader === undefined) this.#leaders.delete(group);
    else this.#leaders.set(group, leader);
  }

  /** Forgets removed groups and hosts. */
  prune(): void {
    const { root } = this.#host;
    for (const id of this.closing.keys()) if (!hostsOf(root).includes(id)) this.closing.delete(id);
    const list = listOf(root);
    if (list === "notStarted" || this.#leaders.size < list.size + MAX_REMOVED) return;
    for (const group of this.#leaders.keys()) if (!list.has(group)) this.#leaders.delete(group);
  }
}

/** After a restart, a replica has a leader long before it has applied its log. */
function isReplaying({ running }: Group): boolean {
  return running?.catchUp.hasCaughtUp === false && running.catchUp.leaderCommit - running.raft.lastApplied > SHORT_REPLAY;
}
