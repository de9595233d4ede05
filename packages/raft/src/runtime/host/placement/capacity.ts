/**
 * Refuses a new group if the cluster or one of its members is full. Only creations and restores are refused, and only for a
 * new name: a replica that exists is always opened, because its group may need it for a quorum.
 *
 * A creation counts from when this host proposes it (pending-creations.ts). Other hosts count it only once they have applied it, so
 * creations through several hosts at once can exceed a limit. The list cannot enforce the limits itself, because all releases must
 * apply its commands alike.
 */
import type { MemberId, Micros } from "../../../core/types.js";
import type { RaftError } from "../../api/errors.js";
import { notExecuted } from "../../group/outcomes.js";
import { electionTimeouts, hostsText, listOf, ownIdOf, placementOf, type Root } from "../common/host-view.js";
import type { GroupSurveys } from "../locating/group-surveys.js";
import { type EndCreation, PendingCreations } from "./pending-creations.js";

export const MAX_GROUPS = 100_000;
/** Beyond this, a host that loses a peer can no longer hold its elections in time. */
export const MAX_REPLICAS = 10_000;

/** Unlike an overload, this does not pass by itself. */
export function clusterFull(message: string): RaftError {
  return notExecuted("overloaded", message, { retry: "never", reason: "clusterFull" });
}

interface Subject {
  readonly root: Root;
  readonly surveys: GroupSurveys;
  readonly replicaCount: number;
}

export class Capacity {
  readonly #host: Subject;
  readonly #maxGroups: number;
  readonly #pending: PendingCreations;
  #surveyedAt: Micros = Number.NEGATIVE_INFINITY;

  constructor(host: Subject, maxGroups: number) {
    this.#host = host;
    this.#maxGroups = maxGroups;
    this.#pending = new PendingCreations(host.root, (members) => this.#countReplicasOn(members));
  }

  /** Refuses a new name, or counts its creation. Pass the result of the proposal to the returned function. */
  reserve(name: string, members: readonly MemberId[]): RaftError | EndCreation {
    if (this.#pending.has(name)) return this.#pending.add(name, members);
    return this.#refusalOfCluster() ?? this.#refusalOfHosts(members) ?? this.#pending.add(name, members);
  }

  /** A name that exists is never refused. Its creation still counts if a removal overtakes it. */
  reserveExisting(name: string): EndCreation {
    return this.#pending.add(name, []);
  }

  /** Refuses a restore of this many groups at once, instead of at the group that exceeds the limit. */
  refusalOfMore(count: number): RaftError | null {
    const list = listOf(this.#host.root);
    const total = count + (list === "notStarted" ? 0 : list.size + list.removing.size);
    if (count === 0 || total <= this.#maxGroups) return null;
    return clusterFull(`the cluster would have ${total} groups, but maxGroups is ${this.#maxGroups}: raise it on all hosts`);
  }

  #refusalOfCluster(): RaftError | null {
    const { root } = this.#host;
    const list = listOf(root);
    if (list === "notStarted") return null;
    // A group counts until it is freed, or removals that cannot finish would pile up.
    const existing = list.size + list.removing.size;
    // The exact number visits all pending creations, so it is computed only near the limit.
    if (existing + this.#pending.size < this.#maxGroups) return null;
    const unlisted = this.#pending.countMissingFrom(list);
    const total = existing + unlisted;
    if (total < this.#maxGroups) return null;
    const including = unlisted === 0 ? "" : `, including ${unlisted} whose creation is in progress`;
    return clusterFull(`there are already ${total} groups (maxGroups)${including}: remove one, or raise the limit`);
  }

  /** A host's load is its replicas, as this host counts its own or the others last reported, plus the pending creations on it. */
  isFull(id: MemberId): boolean {
    const { root, surveys, replicaCount } = this.#host;
    // A host has at most one replica of each group, so the cluster's limit is reached first.
    if (this.#maxGroups <= MAX_REPLICAS) return false;
    this.#refreshCounts();
    const existing = id === ownIdOf(root) ? replicaCount : (surveys.replicaCounts.get(id) ?? 0);
    return existing + this.#pending.countOn(id) >= MAX_REPLICAS;
  }

  #refusalOfHosts(members: readonly MemberId[]): RaftError | null {
    const full = members.filter((id) => this.isFull(id));
    if (full.length === 0) return null;
    const remedy =
      placementOf(this.#host.root) === null
        ? "pass other hosts in members, add hosts, or move or remove groups"
        : "add hosts, or remove groups";
    return clusterFull(
      `${hostsText(full)} already ${full.length === 1 ? "has" : "have"} ${MAX_REPLICAS} replicas, the limit of a host: ${remedy}`,
    );
  }

  /**
   * A new group counts against the other hosts until their next report overwrites the count. Nothing else lowers it, so a host that
   * cannot report is left out, or groups that have long been removed would fill it.
   */
  #countReplicasOn(members: readonly MemberId[]): void {
    const { root, surveys } = this.#host;
    const willReport = (id: MemberId): boolean => id !== ownIdOf(root) && !root.hostProcess.isDown(id);
    for (const id of members.filter(willReport)) surveys.replicaCounts.set(id, (surveys.replicaCounts.get(id) ?? 0) + 1);
  }

  /** A program that never locates a group causes no survey. Nobody waits for this one, which asks for no group. */
  #refreshCounts(): void {
    const { root, surveys } = this.#host;
    const now = root.clock.now();
    if (!root.isUp || now - this.#surveyedAt < electionTimeouts(root, 1)) return;
    this.#surveyedAt = now;
    surveys.run({ groups: [] });
  }
}
