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
import type { GiveUp, Settle } from "../../group/outcomes.js";
import { contextsOf } from "../../ports.js";
import type { AbortableCall } from "../../process/abortable-call.js";
import { attempt, startCall } from "../../process/abortable-call.js";
import type { Task } from "../../task.js";
import { listOf, type Root, requestList, started } from "../common/host-view.js";
import { awaitRestore } from "../common/restore-waits.js";
import type { GroupCalls } from "../groups/group-calls.js";
import type { GroupRecord } from "../list/group-record.js";
import { nameOfObject, noSuchObject, type ObjectName } from "../list/object-names.js";
import { tryCommand } from "./trial.js";

/** The object's group, or else the result of a command that has thrown on the initial state. */
export type Found = GroupRecord | ProposeResult;

interface Parts {
  readonly root: Root;
  readonly calls: Pick<GroupCalls<StateMachine>, "add" | "awaitRemoval">;
  readonly kinds: ReadonlyMap<string, KindHooks>;
  readonly protocol: { readonly likelyVersion: number };
}

/** `command` is null for a call that must not create the object. Every error is `not-executed`, because the call was not sent. */
export function findObject(
  parts: Parts,
  object: ObjectName,
  command: Uint8Array | null,
  expiresAt: Micros,
  settle: Settle<Found>,
): GiveUp {
  const { root } = parts;
  const finish: Settle<Found> = (error, found) => settle(error && asNotExecuted(error), found);
  // The command must not see its caller's async context, as it does not on the leader.
  return contextsOf(root.clock).detached(() =>
    startCall(root, { expiresAt }, (call) => find(call, parts, object, command), finish),
  );
}

function* find(call: AbortableCall, parts: Parts, object: ObjectName, command: Uint8Array | null): Task<Found> {
  const { root, calls } = parts;
  for (;;) {
    let ifMissing = command === null ? noSuchObject(object) : reasonNotToCreate(parts, object, command);
    if (ifMissing === null) {
      const added = yield* attempt(calls.add(call, object, null));
      if (!(added instanceof RaftError)) {
        const record = listOf(started(root)).get(added);
        if (record !== undefined) return record;
        // The object was removed at once.
        continue;
      }
      if (added.code === "timeout" || added.code === "aborted") throw added;
      ifMissing = added;
    }
    const list = yield* requestList(call, root);
    const [removing, found] = [list.findRemoving(object.name), list.find(object.name) ?? ifMissing];
    if (removing !== null) yield* calls.awaitRemoval(call, object.name, removing.group);
    else if (list.awaitsRestore(object.name)) yield* awaitRestore(call, root, object.name);
    else if (found instanceof RaftError) throw found;
    else return found;
  }
}

/** What the caller gets if the object is missing, or null if the command creates it. */
function reasonNotToCreate(
  { root, kinds, protocol }: Parts,
  object: ObjectName,
  command: Uint8Array,
): RaftError | ProposeResult | null {
  const kind = kinds.get(object.kind) as KindHooks;
  const result = tryCommand(root, kind.create(nameOfObject(object)), command, protocol.likelyVersion);
  const rejection = kind.keyedRejection(command, result);
  // A caller takes a `Rejection` with a key as final, but without an object nothing can store it, and a retry might succeed.
  if (rejection !== null) return noSuchObject(object, rejection);
  return kind.isSuccess(result) ? null : { result, index: 0, term: 0 };
}

function asNotExecuted({ code, message, retry, reason, value, cause }: RaftError): RaftError {
  return new RaftError(code, message, { outcome: "not-executed", retry, reason, value, cause });
}
