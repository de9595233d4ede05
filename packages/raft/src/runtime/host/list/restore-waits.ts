/** Lets a call wait for a name that a restore may still bring (reservations.ts), instead of creating it or reporting it as missing. */
import type { Micros } from "../../../core/types.js";
import type { RaftError } from "../../api/errors.js";
import { shown } from "../../api/given-options.js";
import { type GiveUp, notExecuted, type Settle } from "../../group/outcomes.js";
import { refuseIfStopped, submitRead } from "../../group/requests.js";
import { memberName } from "../../member-id.js";
import { runTask } from "../../task.js";
import { listOf, msUntil, pause, type Root, started } from "../host-view.js";
import type { GroupList } from "./group-list.js";

/** Calls back once the list has the name, or no restore can bring it any more. */
export function awaitRestore(root: Root, name: string, expiresAt: Micros, done: (error: RaftError | null) => void): GiveUp {
  let isOver = false;
  const finish = (error: RaftError | null): void => {
    if (isOver) return;
    isOver = true;
    timeout.cancel();
    done(error);
  };
  const timeout = root.timers.create();
  timeout.startAt(expiresAt, () => finish(notExecuted("timeout", `timeoutMs elapsed, because ${obstacleTo(root, name)}`)));
  runTask(
    function* () {
      while (!isOver && root.isUp && listOf(started(root)).awaitsRestore(name)) yield* pause(root);
    },
    () => finish(refuseIfStopped(root)),
  );
  return (code) => finish(notExecuted(code, `the signal was aborted while ${obstacleTo(root, name)}`));
}

/** Reads the list linearizably, and then waits like `awaitRestore`. No group has the name "", so that waits for a whole restore. */
export function readOnceRestored(root: Root, name: string, expiresAt: Micros, settle: Settle<GroupList>): GiveUp {
  let giveUp: GiveUp | null = null;
  const abandonRead = submitRead(root, "linearizable", msUntil(root, expiresAt), (error, list) => {
    if (list?.awaitsRestore(name) !== true) return settle(error, list);
    giveUp = awaitRestore(root, name, expiresAt, (failure) => settle(failure, failure === null ? listOf(started(root)) : null));
  });
  return (code) => (giveUp ?? abandonRead)?.(code);
}

function obstacleTo(root: Root, name: string): string {
  const { reservations } = listOf(started(root));
  const owner = (reservations.find(name) ?? reservations.restore)?.owner ?? "";
  if (reservations.find(name) !== undefined || owner === "") return `the group ${shown(name)} is being restored: try again later`;
  return `a restore on ${memberName(owner)} has not finished, and may still bring ${name === "" ? "groups" : `the group ${shown(name)}`}: wait for it. If it was interrupted, repeat it, or cancel it with host.cancelRestore`;
}
