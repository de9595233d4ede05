/**
 * Lets a call wait for a name that a restore may still bring (../list/reservations.ts), instead of creating it or reporting it as
 * missing.
 */

import type { RaftError } from "../../api/errors.js";
import { shown } from "../../api/given-options.js";
import { notExecuted } from "../../group/outcomes.js";
import { memberName } from "../../member-id.js";
import type { AbortableCall, Interruption } from "../../process/abortable-call.js";
import { CAUSE_OF, throwIfStopped } from "../../process/abortable-call.js";
import type { Task } from "../../task.js";
import type { GroupList } from "../list/group-list.js";
import { listOf, type Root, requestList, started } from "./host-view.js";

/** Returns once the list has the name, or no restore can bring it any more. */
export function* awaitRestore(call: AbortableCall, root: Root, name: string): Task<void> {
  const explain = (cause: Interruption): RaftError =>
    notExecuted(cause, `${CAUSE_OF[cause]}${cause === "timeout" ? ", because" : " while"} ${obstacleTo(root, name)}`);
  while (root.isUp && listOf(started(root)).awaitsRestore(name)) yield* call.pause({ explain });
  throwIfStopped(root);
}

/**
 * Reads the list linearizably, and then waits like `awaitRestore`. No group has the name "", so that waits for a whole restore.
 */
export function* readOnceRestored(call: AbortableCall, root: Root, name: string): Task<GroupList> {
  if ((yield* requestList(call, root)).awaitsRestore(name)) yield* awaitRestore(call, root, name);
  return listOf(started(root));
}

function obstacleTo(root: Root, name: string): string {
  const { reservations } = listOf(started(root));
  const owner = (reservations.find(name) ?? reservations.restore)?.owner ?? "";
  if (reservations.find(name) !== undefined || owner === "") return `the group ${shown(name)} is being restored: try again later`;
  return `a restore on ${memberName(owner)} has not finished, and may still bring ${name === "" ? "groups" : `the group ${shown(name)}`}: wait for it. If it was interrupted, repeat it, or cancel it with host.cancelRestore`;
}
