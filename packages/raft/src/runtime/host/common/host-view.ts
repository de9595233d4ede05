/** What the parts of a host may read of it, and how they name its groups and hosts in messages. */

import { invariant } from "../../../core/invariants.js";
import type { Index, MemberId, Micros } from "../../../core/types.js";
import type { KindHooks } from "../../api/object-kinds.js";
import type { Group } from "../../group/group.js";
import { submitRead } from "../../group/requests.js";
import { memberName } from "../../member-id.js";
import type { AbortableCall } from "../../process/abortable-call.js";
import type { Task } from "../../task.js";
import type { GroupReport } from "../../wire/host-notes.js";
import type { GroupList } from "../list/group-list.js";
import type { GroupRecord } from "../list/group-record.js";
import type { Placement } from "../list/placement.js";
import type { GroupCensus } from "./group-census.js";

/** This host's replica of group 0, which holds the group list. Its members are the hosts of the cluster. */
export type Root = Group<GroupList>;

/** Group 0 once its core runs, which it then does until the host stops. Before that, the host knows neither its ID nor the list. */
export type StartedRoot = Root & { readonly running: NonNullable<Root["running"]> };

export function hasStarted(root: Root): root is StartedRoot {
  return root.running !== null;
}

/** For code that is reached only through something that group 0 has provided, such as a read or a listed group. */
export function started(root: Root): StartedRoot {
  invariant(hasStarted(root), "a host acts only after group 0 has started", root.options.id);
  return root;
}

/** `GroupHost` implements it. */
export interface HostView {
  readonly root: Root;
  /** The groups that this host has opened. */
  readonly groups: Iterable<{ readonly node: Group }>;
  readonly census: GroupCensus;
  /** The option `objects`. */
  readonly kinds: ReadonlyMap<string, KindHooks>;
  /** The node of a group that this host has opened. */
  nodeOf(group: number): Group | undefined;
  /** What this host knew of each group that it has closed as a former member. */
  readonly closedReports: Iterable<GroupReport>;
  /** Null if the group is not among `closedReports`. */
  closedReportOf(group: number): GroupReport | null;
  /** The groups that this host should run, but whose last attempt to start has failed. */
  readonly unstarted: Iterable<GroupRecord>;
  /** Why the last attempt to start a group has failed. Null if it is not among `unstarted`. */
  startFailureOf(group: number): string | null;
  /** Why a group that has a node could not be opened. */
  refusalOf(group: number): string | null;
  /** Whether one of the group's replicas is being rebuilt, so that placement must leave the group alone. */
  isRebuilding(group: number): boolean;
}

/**
 * The only way to the group list. There is no list until group 0 has started, and the result is then a string instead of null, so
 * that `?.` and `??` cannot turn it into an empty list. Do not keep the list, because installing a snapshot replaces it.
 */
export function listOf(root: StartedRoot): GroupList;
export function listOf(root: Root): GroupList | "notStarted";
export function listOf(root: Root): GroupList | "notStarted" {
  return root.running === null ? "notStarted" : root.running.runner.machine;
}

/** Whether the list shows that a group was removed. Without a list, or before it has reached the group, that is not known. */
export function isRemoved(root: Root, group: number): boolean {
  const list = listOf(root);
  return list !== "notStarted" && list.hasRemoved(group);
}

/** Null while the list records no number of replicas, and before there is a list. */
export function placementOf(root: Root): Placement | null {
  const list = listOf(root);
  return list === "notStarted" ? null : list.placement;
}

/** The index at which the placement last changed, or 0. */
export function revisionOf(root: Root): Index {
  const list = listOf(root);
  return list === "notStarted" ? 0 : list.placementRevision;
}

/** This host's member ID, which is the same in all groups. Null until group 0 has started. */
export function ownIdOf(root: Root): MemberId | null {
  return root.running?.raft.id ?? null;
}

/** The current hosts of the cluster. None are known until group 0 has started. */
export function hostsOf(root: Root): readonly MemberId[] {
  return root.running?.raft.configuration.members.map(({ id }) => id) ?? [];
}

export function isHostDown(root: Root, id: MemberId): boolean {
  return id !== ownIdOf(root) && root.hostProcess.isDown(id);
}

/** The duration of `count` election timeouts. */
export function electionTimeouts(root: Root, count: number): Micros {
  return count * root.options.electionTimeoutMs * 1000;
}

/** Reads the list linearizably, as a step of `call`. */
export function readList(call: AbortableCall, root: Root, timeoutMs?: number): Task<GroupList> {
  return call.wait((done) => submitRead(root, "linearizable", timeoutMs, done));
}

/** Like `readList`, but the read enforces the call's deadline, and its own error says what it was waiting for. */
export function requestList(call: AbortableCall, root: Root): Task<GroupList> {
  return call.request((done) => submitRead(root, "linearizable", call.timeoutMs, done));
}

/** The delay before retrying a change to the directory that failed, for example for lack of space. */
export const RETRY_MICROS = 1_000_000;

export function chunksOf<T>(items: readonly T[], size: number): readonly (readonly T[])[] {
  return Array.from({ length: Math.ceil(items.length / size) }, (_, index) => items.slice(index * size, (index + 1) * size));
}

const MAX_NAMED = 5;

export function groupsText(names: readonly (string | null)[], max = MAX_NAMED): string {
  const listed = names.slice(0, max).map((name) => JSON.stringify(name));
  const more = names.length > max ? ` and ${names.length - max} more` : "";
  return `${names.length === 1 ? "group" : "groups"} ${listed.join(", ")}${more}`;
}

export function hostsText(hosts: Iterable<MemberId>): string {
  return Array.from(hosts, memberName).sort().join(", ");
}

export function cannotStartText(groups: readonly GroupRecord[], failure: string): string {
  return `${groupsText(groups.map(({ name }) => name))} cannot be started on this node: ${failure}`;
}
