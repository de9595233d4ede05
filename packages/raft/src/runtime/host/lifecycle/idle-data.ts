/** Finds the groups whose data on this host no running replica keeps up to date, so that a purge cannot replace it by a snapshot. */
import type { StateMachine } from "../../api/state-machine.js";
import type { IdleData } from "../../process/many-groups.js";
import { listOf, type Root } from "../common/host-view.js";
import { type GroupPhases, isClosed, onDiskIn } from "./group-phases.js";
import type { LocalGroups } from "./local-groups.js";

interface Parts<Machine extends StateMachine> {
  readonly root: Root;
  readonly local: LocalGroups<Machine>;
  readonly phases: GroupPhases;
}

type Why = Pick<IdleData, "change" | "text">;

const REMOVING: Why = { change: "leaves", text: "the removal has not finished. Purge again when it has" };
const UNDELETED: Why = {
  change: "leaves",
  text: "the folder of this removed group has not been deleted. See the host's warnings, and purge again",
};
const LEFT: Why = {
  change: "leaves",
  text: "this host has left the group, and deletes its replica only once the group's leader confirms that. Purge again then",
};
const STARTING: Why = { change: "starts", text: "the replica has not started yet. Purge again when it has" };
const STOPPED: Why = {
  change: "none",
  text: "the replica has failed or was closed. Restart the host or rebuild the replica, and purge again",
};

/** `undeleted` are the groups that the list has freed, but whose files still exist. */
export function findIdleData<Machine extends StateMachine>(parts: Parts<Machine>, undeleted: Iterable<number>): IdleData[] {
  const list = listOf(parts.root);
  if (list === "notStarted") return [];
  const found: IdleData[] = [];
  const add = (group: number, why: Why | null): void => {
    if (why === null) return;
    const name = (list.get(group) ?? list.removing.get(group))?.name;
    found.push({ group, subject: `group ${name === undefined ? group : JSON.stringify(name)}`, ...why });
  };
  for (const group of list.removing.keys()) add(group, REMOVING);
  for (const group of undeleted) add(group, UNDELETED);
  for (const group of parts.phases.all) if (!list.isRemoving(group)) add(group, whyIdle(parts, group));
  return found;
}

function whyIdle<Machine extends StateMachine>({ local, phases }: Parts<Machine>, group: number): Why | null {
  const phase = phases.of(group);
  const data = local.tombstones.get(group)?.data;
  if (onDiskIn(phase) === "nothing" || data === "deleted") return null;
  if (isClosed(phase)) return LEFT;
  const node = local.get(group)?.node;
  if (phases.failureOf(group) !== null || node?.hasStopped === true) return STOPPED;
  if (node?.running == null) return STARTING;
  return node.isNonMember && node.running.raft.lastLogIndex > 0 ? LEFT : null;
}
