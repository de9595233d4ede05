/**
 * Finds the group of an object for a routed call, if this host's list does not have it.
 *
 * 1. A command that succeeds on the initial state creates the object. The list makes concurrent creations one, so no read is needed.
 * 2. Any other call, and a command whose creation is refused, reads the list linearizably, because this host's list may lag.
 * 3. An object that is being removed may still acknowledge writes. It is neither present nor missing, so the call waits, and starts over.
 *    So does a call to a missing object that a restore may still bring.
 */
import type { Micros } from "../../../core/types.js";
import { RaftError } from "../../api/errors.js";
import type { ProposeResult } from "../../api/node.js";
import type { KindHooks } from "../../api/object-kinds.js";
import type { StateMachine } from "../../api/state-machine.js";
import { type GiveUp, type Settle, settleNow } from "../../group/outcomes.js";
import { submitRead } from "../../group/requests.js";
import { contextsOf } from "../../ports.js";
import { listOf, msUntil, type Root, started } from "../host-view.js";
import type { GroupRecord } from "../lifecycle/group-files.js";
import { type GroupCalls, Steps } from "../list/group-calls.js";
import { awaitRestore } from "../list/restore-waits.js";
import { nameOfObject, noSuchObject, type ObjectName } from "./names.js";
import { tryCommand } from "./trial.js";

/** The object's group, or else the result of a command that has thrown on the initial state. */
export type Found = GroupRecord | ProposeResult;

interface Parts {
  readonly root: Root;
  readonly calls: Pick<GroupCalls<StateMachine>, "add" | "awaitRemoval">;
  readonly kinds: ReadonlyMap<string, KindHooks>;
}

/** `command` is null for a call that must not create the object. Every error is `not-executed`, because the call was not sent. */
export function findObject(
  { root, calls, kinds }: Parts,
  object: ObjectName,
  command: Uint8Array | null,
  expiresAt: Micros,
  settle: Settle<Found>,
): GiveUp {
  const steps = new Steps();
  const fail = ({ code, message, retry, reason, value, cause }: RaftError): null =>
    settleNow(settle, new RaftError(code, message, { outcome: "not-executed", retry, reason, value, cause }));

  function begin(): GiveUp | null {
    if (command === null) return read(noSuchObject(object));
    const kind = kinds.get(object.kind) as KindHooks;
    const result = tryCommand(root, kind.create(nameOfObject(object)), command);
    const rejection = kind.keyedRejection(command, result);
    // A caller takes a `Rejection` with a key as final, but without an object nothing can store it, and a repetition might succeed.
    if (rejection !== null) return read(noSuchObject(object, rejection));
    if (!kind.isSuccess(result)) return read({ result, index: 0, term: 0 });
    return calls.add(object, null, expiresAt, (error, listed) => {
      const record = listed === null ? undefined : listOf(started(root)).get(listed.group);
      if (record !== undefined) settle(null, record);
      // The object was removed at once.
      else if (error === null) steps.start(begin);
      else if (error.code === "timeout" || error.code === "aborted") fail(error);
      else steps.start(() => read(error));
    });
  }

  function read(ifMissing: RaftError | ProposeResult): GiveUp | null {
    return submitRead(root, "linearizable", msUntil(root, expiresAt), (error, list) => {
      if (list === null) return void fail(error as RaftError);
      const removing = list.findRemoving(object.name);
      if (removing !== null) return void steps.start(() => awaitRemoval(removing));
      if (list.awaitsRestore(object.name)) return void steps.start(() => awaitRestore(root, object.name, expiresAt, beginAgain));
      const found = list.find(object.name) ?? ifMissing;
      if (found instanceof RaftError) fail(found);
      else settle(null, found);
    });
  }

  function awaitRemoval({ group }: GroupRecord): GiveUp {
    return calls.awaitRemoval(object.name, group, expiresAt, beginAgain);
  }

  function beginAgain(error: RaftError | null): void {
    if (error === null) steps.start(begin);
    else fail(error);
  }

  // The command must not see its caller's async context, as it does not on the leader.
  return contextsOf(root.clock).detached(() => steps.start(begin));
}
