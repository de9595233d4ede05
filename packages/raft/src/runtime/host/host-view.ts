/** What the parts of a host may use of it, and how they name its groups in messages. */
import type { Group } from "../group/group.js";
import type { GroupCensus } from "./group-census.js";
import type { GroupList } from "./group-list.js";

/** group-host.ts implements and describes it. */
export interface HostView {
  readonly root: Group<GroupList>;
  readonly groups: Iterable<{ readonly node: Group }>;
  readonly census: GroupCensus;
}

const MAX_NAMED = 5;

export function groupsText(names: readonly (string | null)[]): string {
  const listed = names.slice(0, MAX_NAMED).map((name) => JSON.stringify(name));
  const more = names.length > MAX_NAMED ? ` and ${names.length - MAX_NAMED} more` : "";
  return `${names.length === 1 ? "group" : "groups"} ${listed.join(", ")}${more}`;
}
