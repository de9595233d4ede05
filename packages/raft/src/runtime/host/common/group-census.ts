/**
 * Keeps a host's groups sorted by their condition, so that its metrics, warnings and hooks need not visit every group. Each group
 * reports after its turns, and when it stops.
 */
import { type Configuration, NO_CONFIGURATION } from "../../../core/membership/configuration.js";
import type { MemberId } from "../../../core/types.js";
import type { Group } from "../../group/group.js";
import { CommandCounts } from "../../group/proposals/command-meters.js";
import { isShard } from "../list/shards.js";

/**
 * The conditions are compared after every turn of every group, so they are bits of one number. To add a condition, give it a bit
 * here, a set of the same name in `GroupCensus`, and a term in `entryOf`.
 */
const BIT = {
  replicas: 1,
  present: 2,
  broken: 4,
  leaders: 8,
  leaderless: 16,
  awake: 32,
  withEvents: 64,
  nonMembers: 128,
  unfit: 256,
  shards: 512,
};
const BITS = Object.entries(BIT) as [keyof typeof BIT, number][];

/** What the sets and `byVoter` currently record of a group. */
interface Entry {
  readonly conditions: number;
  readonly configuration: Configuration;
}

export class GroupCensus {
  /** The groups of which this host is a member, including those that have stopped here. */
  readonly replicas = new Set<Group>();
  /** The replicas that are running. */
  readonly present = new Set<Group>();
  /** Listeners for the groups that enter or leave `present`. */
  readonly onPresence = new Set<(group: Group, isPresent: boolean) => void>();
  /** The replicas that have stopped, or whose code was not written for their state. */
  readonly broken = new Set<Group>();
  /** The running replicas whose code lacks a step, or has other key paths. */
  readonly unfit = new Set<Group>();
  /** The running replicas of shards. */
  readonly shards = new Set<Group>();
  readonly leaders = new Set<Group>();
  /** The replicas that know no leader, or are not running. */
  readonly leaderless = new Set<Group>();
  /** The running replicas that are not quiescent. */
  readonly awake = new Set<Group>();
  /** The groups that this host leads, and that have unhandled events. */
  readonly withEvents = new Set<Group>();
  /** The groups that run here although this host is not a member. */
  readonly nonMembers = new Set<Group>();
  /** The commands of all groups, including those that have since been removed. */
  readonly commands = new CommandCounts();
  /** The running replicas that list each voter. */
  readonly byVoter = new Map<MemberId, Set<Group>>();
  /** Set while this running host is known to have renamed a kind (../objects/kind-guard.ts). */
  rename: { readonly added: readonly string[]; readonly reason: string } | null = null;
  readonly #entries = new Map<Group, Entry | null>();

  get size(): number {
    return this.#entries.size;
  }

  /**
   * Why this host must start no group of this kind, or null. Unfit code would give it a state that the other hosts cannot serve. If the
   * code fits another group's record, the unfit replica is the exception, and must not block the whole kind.
   */
  obstacleToStart(kind: string | undefined): string | null {
    if (kind !== undefined && this.rename?.added.includes(kind) === true)
      return `this host starts no new group of this kind, because ${this.rename.reason}`;
    const group = this.unfit.values().find((each) => each.kind === kind);
    if (group === undefined || this.present.values().some((each) => each.kind === kind && each.executor?.fitsRecord === true))
      return null;
    return `this host starts no new group of this kind, because ${describeUnfit(group)}`;
  }

  add(group: Group): void {
    this.#entries.set(group, null);
    this.update(group);
  }

  /** Ignores a group that was not added, such as a foreign one. */
  update(group: Group): void {
    if (this.#entries.has(group)) this.#record(group, entryOf(group));
  }

  delete(group: Group): void {
    this.#record(group, null);
    this.#entries.delete(group);
  }

  #record(group: Group, entry: Entry | null): void {
    const before = this.#entries.get(group);
    const conditions = entry?.conditions ?? 0;
    const changed = conditions ^ (before?.conditions ?? 0);
    if (changed === 0 && entry?.configuration === before?.configuration) return;
    this.#entries.set(group, entry);
    for (const [condition, bit] of BITS) {
      if ((changed & bit) === 0) continue;
      if ((conditions & bit) !== 0) this[condition].add(group);
      else this[condition].delete(group);
    }
    if ((changed & BIT.present) !== 0) for (const listener of this.onPresence) listener(group, this.present.has(group));
    if (entry?.configuration !== before?.configuration) this.#recordVoters(group, entry?.configuration ?? NO_CONFIGURATION);
  }

  #recordVoters(group: Group, { voters, votersOutgoing }: Configuration): void {
    for (const [id, groups] of this.byVoter) if (groups.delete(group) && groups.size === 0) this.byVoter.delete(id);
    for (const id of [...voters, ...votersOutgoing]) this.byVoter.getOrInsertComputed(id, () => new Set()).add(group);
  }
}

export function describeUnfit({ name, refusal }: Group): string {
  return `its code does not fit the group ${JSON.stringify(name)}, where ${refusal}`;
}

function entryOf(group: Group): Entry {
  const { isUp, running } = group;
  // A host also keeps a node for a group that it has left, or has yet to be added to.
  const isMember = !group.isNonMember;
  const raft = isUp && isMember ? running?.raft : undefined;
  const leads = raft?.role === "leader";
  const conditions =
    (isMember ? BIT.replicas : 0) |
    (isUp && !isMember ? BIT.nonMembers : 0) |
    (raft !== undefined ? BIT.present : 0) |
    (isMember && (group.hasStopped || group.refusal !== null) ? BIT.broken : 0) |
    (raft !== undefined && group.executor?.isUnfit === true && group.refusal !== null ? BIT.unfit : 0) |
    (raft !== undefined && isShard(group) ? BIT.shards : 0) |
    (leads ? BIT.leaders : 0) |
    (isMember && raft?.leaderId == null ? BIT.leaderless : 0) |
    (raft?.quiescent === false ? BIT.awake : 0) |
    (leads && running?.execution?.hasEvents === true ? BIT.withEvents : 0);
  return { conditions, configuration: raft?.configuration ?? NO_CONFIGURATION };
}
