/**
 * Refuses a new group if the cluster or one of its members is full. Only `createGroup` and `restoreGroup` are refused, and only for a
 * new name: a replica that exists is always opened, because its group may need it for a quorum.
 */
import type { MemberId, Micros } from "../../core/types.js";
import type { RaftError } from "../api/errors.js";
import { notExecuted } from "../group/outcomes.js";
import type { GroupSurveys } from "./group-surveys.js";
import { electionTimeouts, hostsText, listOf, olderHostsOf, ownIdOf, type Root } from "./host-view.js";

export const MAX_GROUPS = 100_000;
/** Beyond this, a host that loses a peer can no longer hold its elections in time. Older releases have a replica of every group. */
export const MAX_REPLICAS = 10_000;

interface Subject {
  readonly root: Root;
  readonly surveys: GroupSurveys;
  readonly replicaCount: number;
}

export class Capacity {
  readonly #host: Subject;
  readonly #maxGroups: number;
  /** The creations that this host has proposed, and that are not applied yet, by initial member. */
  readonly #proposed = new Map<MemberId, number>();
  readonly #proposedNames = new Set<string>();
  #surveyedAt: Micros = Number.NEGATIVE_INFINITY;

  constructor(host: Subject, maxGroups: number) {
    this.#host = host;
    this.#maxGroups = maxGroups;
  }

  #refusalOf(members: readonly MemberId[]): RaftError | null {
    const { root, surveys, replicaCount } = this.#host;
    const list = listOf(root);
    if (list === "notStarted") return null;
    if (list.size >= this.#maxGroups)
      return notExecuted("overloaded", `there are already ${list.size} groups (maxGroups): remove one, or raise the limit`);
    const older = list.size >= MAX_REPLICAS ? olderHostsOf(root) : [];
    if (older.length > 0)
      return notExecuted(
        "overloaded",
        `more than ${MAX_REPLICAS} groups need release 0.12.0 on every host: upgrade ${hostsText(older)}`,
      );
    if (this.#maxGroups <= MAX_REPLICAS) return null;
    this.#refreshCounts();
    const countOf = (id: MemberId): number =>
      (id === ownIdOf(root) ? replicaCount : (surveys.replicaCounts.get(id) ?? 0)) + (this.#proposed.get(id) ?? 0);
    const full = members.filter((id) => countOf(id) >= MAX_REPLICAS);
    if (full.length === 0) return null;
    return notExecuted(
      "overloaded",
      `${hostsText(full)} already ${full.length === 1 ? "has" : "have"} ${MAX_REPLICAS} replicas, the limit of a host: pass other hosts in members, add hosts, or move or remove groups`,
    );
  }

  /** Refuses a new name, or counts its creation until the returned function is called. Concurrent calls for one name count once. */
  reserve(name: string, members: readonly MemberId[]): RaftError | (() => void) {
    if (this.#proposedNames.has(name)) return () => undefined;
    const refusal = this.#refusalOf(members);
    if (refusal !== null) return refusal;
    const add = (count: number): void => {
      for (const id of members) {
        const total = (this.#proposed.get(id) ?? 0) + count;
        if (total > 0) this.#proposed.set(id, total);
        else this.#proposed.delete(id);
      }
    };
    add(1);
    this.#proposedNames.add(name);
    return () => {
      add(-1);
      this.#proposedNames.delete(name);
    };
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

/** A host that was down when the limit was passed, or has been downgraded, is found only afterwards. */
export function warningOfOlderHosts(root: Root): string | null {
  const list = listOf(root);
  const older = list !== "notStarted" && list.size > MAX_REPLICAS ? olderHostsOf(root) : [];
  if (older.length === 0) return null;
  return `there are more than ${MAX_REPLICAS} groups, and a release before 0.12.0 opens all of them, which overloads its host: upgrade ${hostsText(older)}`;
}
