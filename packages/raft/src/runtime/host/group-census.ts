/**
 * Keeps a host's groups sorted by their condition, so that its metrics, warnings and hooks need not visit every group. Each group
 * reports after its turns, and when it stops.
 */
import { type Configuration, NO_CONFIGURATION } from "../../core/membership/configuration.js";
import type { MemberId } from "../../core/types.js";
import type { Group } from "../group/group.js";
import { CommandCounts } from "../group/proposals/command-meters.js";
import { awaitsRestore, hasStandIn } from "./restore-group.js";

const CONDITIONS = ["replicas", "present", "broken", "leaders", "leaderless", "awake", "restoring", "withEvents"] as const;

type Entry = Readonly<Record<(typeof CONDITIONS)[number], boolean>> & { readonly configuration: Configuration };

export class GroupCensus {
  /** The groups of which this host is a member, including those that have stopped here. */
  readonly replicas = new Set<Group>();
  /** The replicas that are running. */
  readonly present = new Set<Group>();
  readonly onPresence = new Set<(group: Group, isPresent: boolean) => void>();
  /** The replicas that have stopped, or whose code is older than their state. */
  readonly broken = new Set<Group>();
  readonly leaders = new Set<Group>();
  readonly leaderless = new Set<Group>();
  readonly awake = new Set<Group>();
  readonly restoring = new Set<Group>();
  /** The groups that this host leads, and that have unhandled events. */
  readonly withEvents = new Set<Group>();
  /** The commands of all groups, including those that have since been removed. */
  readonly commands = new CommandCounts();
  /** The running replicas that list each voter. */
  readonly byVoter = new Map<MemberId, Set<Group>>();
  readonly #entries = new Map<Group, Entry | null>();

  get size(): number {
    return this.#entries.size;
  }

  add(group: Group): void {
    this.#entries.set(group, null);
    this.update(group);
  }

  update(group: Group): void {
    if (this.#entries.has(group)) this.#record(group, entryOf(group));
  }

  delete(group: Group): void {
    this.#record(group, null);
    this.#entries.delete(group);
  }

  #record(group: Group, entry: Entry | null): void {
    const before = this.#entries.get(group);
    const changed = CONDITIONS.filter((condition) => (entry?.[condition] ?? false) !== (before?.[condition] ?? false));
    if (changed.length === 0 && entry?.configuration === before?.configuration) return;
    this.#entries.set(group, entry);
    for (const condition of changed)
      if (entry?.[condition] === true) this[condition].add(group);
      else this[condition].delete(group);
    if (changed.includes("present")) for (const listener of this.onPresence) listener(group, this.present.has(group));
    if (entry?.configuration === before?.configuration) return;
    for (const [id, groups] of this.byVoter) if (groups.delete(group) && groups.size === 0) this.byVoter.delete(id);
    const { voters, votersOutgoing } = entry?.configuration ?? NO_CONFIGURATION;
    for (const id of [...voters, ...votersOutgoing]) this.byVoter.set(id, (this.byVoter.get(id) ?? new Set<Group>()).add(group));
  }
}

function entryOf(group: Group): Entry {
  const { isOutsider, isUp, running, founding } = group;
  const raft = isUp && !isOutsider ? running?.raft : undefined;
  return {
    replicas: !isOutsider,
    present: raft !== undefined,
    broken: !isOutsider && (group.hasStopped || group.executor?.refusal != null),
    leaders: raft?.role === "leader",
    leaderless: !isOutsider && raft?.leaderId == null,
    awake: raft?.quiescent === false,
    restoring: isOutsider && founding !== null && hasStandIn(founding) && awaitsRestore(group),
    withEvents: raft?.role === "leader" && running?.execution?.hasEvents === true,
    configuration: raft?.configuration ?? NO_CONFIGURATION,
  };
}
