/**
 * Takes a running replica back to a node without a core, a state machine or files. A host does that to free the memory of a group that
 * has moved away. To Raft, it is a shutdown. To the program, nothing ends: its calls, watches and event streams keep waiting, and the
 * node becomes the replica again if it is reopened.
 */
import type { StateMachine } from "../api/state-machine.js";
import type { GroupContext } from "./context.js";
import { NO_REPLICA, withoutReplica } from "./outcomes.js";
import type { RequestTarget } from "./requests.js";
import { closeDirectory, type DirectoryUser, stopCore } from "./shutdown.js";
import type { StartedGroup } from "./start-group.js";

interface UnloadingGroup extends DirectoryUser, RequestTarget {
  readonly hostProcess: DirectoryUser["hostProcess"] & { end(group: Pick<GroupContext, "number">, done: () => void): void };
}

/** False while a call depends on the current core or state. A non-member passes on no new calls, so this does not last. */
export function canUnload({ isUp, running, proposals, reads, transfers }: RequestTarget): boolean {
  if (!isUp || running === null || running.runner.isBusy || running.runner.isRestoring) return false;
  return !proposals.hasInFlight && !reads.hasRunnable && transfers.count === 0;
}

/** Once the storage is closed, `done` receives a number that exceeds all request IDs of this core, or 0 if none has started. */
export function unload(group: UnloadingGroup, done: (nextRequestId: number) => void): void {
  const { number, hostProcess, loader, storage, running } = group;
  if (running !== null) endCore(group, running);
  const nextRequestId = nextRequestIdOf(group);
  const user = { number, hostProcess, loader, storage, warning: (message: string) => group.warning(message) };
  hostProcess.end(group, () => closeDirectory(user, () => done(nextRequestId)));
}

/** A number that exceeds all request IDs of a core that has stopped, or 0 if none has started. */
export function nextRequestIdOf({ running, reads }: Pick<RequestTarget, "reads" | "running">): number {
  return running === null ? 0 : Math.max(running.driver.newRequestId(), reads.takeNumber());
}

function endCore({ proposals, reads }: UnloadingGroup, started: StartedGroup<StateMachine>): void {
  stopCore(started, true);
  started.membership.settleAll(() => withoutReplica({ code: "notLeader", outcome: "unknown", message: NO_REPLICA }));
  reads.failAll();
  // This function holds the state machine.
  proposals.refusalIn = null;
}
