/** Implements `host.locate`: finds a name in the group list, and asks group-locator.ts for the voters of that group. */
import type { Micros } from "../../../core/types.js";
import type { RaftError } from "../../api/errors.js";
import type { StateMachine } from "../../api/state-machine.js";
import { type GiveUp, notExecuted, type Settle, WHO_IS_UP } from "../../group/outcomes.js";
import { deadline, submitRead } from "../../group/requests.js";
import { call, runTask, type Task } from "../../task.js";
import { Timers } from "../../timers.js";
import { listOf, type Root } from "../host-view.js";
import type { GroupRecord } from "../lifecycle/group-files.js";
import type { LocalGroups } from "../lifecycle/local-groups.js";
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

/** A timeout or an abort settles the call at once. Its task runs to its end, and the result is dropped. */
export function locateByName<Machine extends StateMachine>(
  parts: Parts<Machine>,
  request: Request,
  settle: Settle<GroupLocation | "absent">,
): GiveUp | null {
  const { root } = parts;
  const expiresAt = deadline(root, request.timeoutMs);
  const timeout = new Timers(root.clock).create();
  let isSettled = false;
  const finish: typeof settle = (error, location) => {
    if (isSettled) return;
    isSettled = true;
    timeout.cancel();
    settle(error, location);
  };
  const giveUp = (code: "timeout" | "aborted"): void => {
    const cause = code === "timeout" ? "timeoutMs elapsed" : "the signal was aborted";
    finish(
      notExecuted(code, `${cause} before the group was located. ${root.blocker ?? root.hostProcess.cpu.warning ?? WHO_IS_UP}`),
      null,
    );
  };
  runTask(
    () => findAndLocate(parts, request, expiresAt),
    (error, location) => finish(error as RaftError | null, location),
  );
  if (!isSettled) timeout.startAt(expiresAt, () => giveUp("timeout"));
  return giveUp;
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
  { root, local, locator }: Parts<Machine>,
  { name, refresh, timeoutMs }: Request,
  expiresAt: Micros,
): Task<GroupLocation | "absent"> {
  const listed = (): GroupRecord | null => {
    const list = listOf(root);
    return list === "notStarted" ? null : list.find(name);
  };
  if (listed() === null || knownGroup(root, local, name) === null)
    yield* call((done) => submitRead(root, "linearizable", timeoutMs, done));
  for (;;) {
    const record = listed();
    if (record === null) return "absent";
    // If this host is about to run the group, the location must say so.
    const error = local.isForeign(record)
      ? null
      : yield* call<RaftError | null>((done) =>
          local.waiters.whenOpen(record.group, expiresAt, "not-executed", (failure) => done(null, failure)),
        );
    // A group whose node has failed to open here may well run elsewhere.
    const hasNode = local.get(record.group) !== undefined;
    if (error === null || hasNode) return yield* call((done) => locator.locate(record, refresh, done));
    // If the group was removed meanwhile, look again, because a new group may have its name.
    if (listed() === record) throw error;
  }
}
