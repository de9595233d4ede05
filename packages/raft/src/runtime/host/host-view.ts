/** What the parts of a host share: their view of it, their pace, and how they name its groups in messages. */
import type { MemberId } from "../../core/types.js";
import type { Group } from "../group/group.js";
import { LIFECYCLE_SINCE } from "../wire/payload.js";
import type { GroupCensus } from "./group-census.js";
import type { GroupList } from "./group-list.js";

/** group-host.ts implements and describes it. */
export interface HostView {
  readonly root: Group<GroupList>;
  /** The groups that this host has opened. */
  readonly groups: Iterable<{ readonly node: Group }>;
  readonly census: GroupCensus;
}

/** The current hosts of the cluster. */
export function hostsOf({ root }: Pick<HostView, "root">): readonly MemberId[] {
  return root.running?.raft.configuration.members.map(({ id }) => id) ?? [];
}

/** The connected hosts whose release opens every group, and can only report all of them together. */
export function olderHostsOf(host: Pick<HostView, "root">): readonly MemberId[] {
  const { peers } = host.root.hostProcess;
  return hostsOf(host).filter((id) => (peers.helloOf(id)?.version ?? LIFECYCLE_SINCE) < LIFECYCLE_SINCE);
}

/** The delay before retrying a change to the directory that failed, for example for lack of space. */
export const RETRY_MICROS = 1_000_000;

const MAX_NAMED = 5;

export function groupsText(names: readonly (string | null)[]): string {
  const listed = names.slice(0, MAX_NAMED).map((name) => JSON.stringify(name));
  const more = names.length > MAX_NAMED ? ` and ${names.length - MAX_NAMED} more` : "";
  return `${names.length === 1 ? "group" : "groups"} ${listed.join(", ")}${more}`;
}
