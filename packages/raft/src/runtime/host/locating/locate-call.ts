/** Implements `host.locate`: finds a name in the group list, and asks group-locator.ts for the voters of that group. */

import { RaftError } from "../../api/errors.js";
import type { StateMachine } from "../../api/state-machine.js";
import { type GiveUp, notExecuted, type Settle, WHO_IS_UP } from "../../group/outcomes.js";
import { deadline } from "../../group/requests.js";
import type { AbortableCall, Interruption } from "../../process/abortable-call.js";
import { attempt, CAUSE_OF, startCall } from "../../process/abortable-call.js";
import type { Task } from "../../task.js";
import { listOf, type Root, readList } from "../common/host-view.js";
import type { LocalGroups } from "../lifecycle/local-groups.js";
import type { GroupRecord } from "../list/group-record.js";
import type { GroupLocator } from "./group-locator.js";
import type { GroupLocation } from "./location.js";

interface Parts<Machine extends StateMachine> {
  readonly root: Root;
  readonly local: LocalGroups<Machine>;
  readonly locator: GroupLocator;
}

interface Request {
  readonly name: string;
  /** Whether to ignore the cached surveys. */
  readonly refresh: boolean;
  readonly timeoutMs: number | undefined;
}

export function locateByName<Machine extends StateMachine>(
  parts: Parts<Machine>,
  request: Request,
  settle: Settle<GroupLocation | "absent">,
): GiveUp {
  const { root } = parts;
  const explain = (cause: Interruption): RaftError =>
    notExecuted(
      cause,
      `${CAUSE_OF[cause]} before the group was located. ${root.obstacle ?? root.hostProcess.cpu.warning ?? WHO_IS_UP}`,
    );
  return startCall(
    root,
    { expiresAt: deadline(root, request.timeoutMs), explain },
    (call) => findAndLocate(call, parts, request),
    settle,
  );
}

/**
 * The group of this name, or null if only a linearizable read can tell: that it is absent, or that a stale list is right about a group
 * that is not open here. After a restart, a group can be open before the list has it.
 */
export function knownGroup<Machine extends StateMachine>(
  root: Root,
  local: LocalGroups<Machine>,
  name: string,
): GroupRecord | null {
  const list = listOf(root);
  const listed = list === "notStarted" ? null : list.find(name);
  if (listed === null) return local.find(name)?.record ?? null;
  return local.isListStale && local.get(listed.group) === undefined ? null : listed;
}

function* findAndLocate<Machine extends StateMachine>(
  call: AbortableCall,
  { root, local, locator }: Parts<Machine>,
  { name, refresh, timeoutMs }: Request,
): Task<GroupLocation | "absent"> {
  const listed = (): GroupRecord | null => {
    const list = listOf(root);
    return list === "notStarted" ? null : list.find(name);
  };
  if (listed() === null || knownGroup(root, local, name) === null) yield* readList(call, root, timeoutMs);
  for (;;) {
    const record = listed();
    if (record === null) return "absent";
    // If this host is about to run the group, the location must say so.
    const opened = local.isForeign(record) ? null : yield* attempt(local.waiters.whenOpen(call, record.group, "not-executed"));
    call.check();
    // A group whose node has failed to open here may well run elsewhere.
    const hasNode = local.get(record.group) !== undefined;
    if (!(opened instanceof RaftError) || hasNode) return yield* call.wait((done) => locator.locate(record, refresh, done));
    // If the group was removed meanwhile, look again, because a new group may have its name.
    if (listed() === record) throw opened;
  }
}
