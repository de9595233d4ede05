/**
 * Finds the group that holds an object. The promise: an object is never in two places, whichever hosts its calls go through.
 *
 * 1. A name is *grouped* while the list has a record of that name and kind, as listed, being removed or reserved. Such an object has a
 *    group of its own, as all had in release 0.14.0. Any other object is in its shard.
 * 2. A host chooses a shard only from a state of its list that has the shard and lacks the name, and decides again after every wait. No
 *    name becomes grouped while its kind has a shard (../list/taken-names.ts), so a list that lags is right too.
 * 3. The first command that needs a shard creates it. Until all hosts speak the protocol of shards, a command that succeeds on the
 *    initial state creates a group instead. The list makes concurrent creations one, so no read is needed.
 * 4. Any other call, and a command whose creation is refused, reads the list linearizably, because this host's list may lag.
 * 5. A group that is being removed may still acknowledge writes. It is neither present nor missing, so the call waits, and starts over.
 *    So does a call whose group a restore may still bring.
 */

import type { Micros } from "../../../core/types.js";
import { RaftError } from "../../api/errors.js";
import type { ProposeResult } from "../../api/node.js";
import type { KindHooks } from "../../api/object-kinds.js";
import type { StateMachine } from "../../api/state-machine.js";
import { type GiveUp, notExecuted, type Settle } from "../../group/outcomes.js";
import { contextsOf } from "../../ports.js";
import type { AbortableCall } from "../../process/abortable-call.js";
import { attempt, CAUSE_OF, startCall, throwIfStopped } from "../../process/abortable-call.js";
import type { Task } from "../../task.js";
import { supports } from "../../wire/features.js";
import { listOf, type Root, requestList, started } from "../common/host-view.js";
import { awaitRestore } from "../common/restore-waits.js";
import type { GroupCalls } from "../groups/group-calls.js";
import type { GroupList } from "../list/group-list.js";
import type { GroupRecord } from "../list/group-record.js";
import { nameOfObject, nameTaken, noSuchObject, type ObjectName } from "../list/object-names.js";
import { shardIndexOf, shardName } from "../list/shards.js";
import { tryCommand } from "./trial.js";

/** The object's group or shard, or else the result of a command that has thrown on the initial state. */
export type Found = GroupRecord | ProposeResult;

export interface FinderParts {
  readonly root: Root;
  readonly calls: Pick<GroupCalls<StateMachine>, "add" | "awaitRemoval">;
  readonly kinds: ReadonlyMap<string, KindHooks>;
  /** For the kinds that have no shard yet. */
  readonly shardCounts: ReadonlyMap<string, number>;
  readonly protocol: { readonly version: number; readonly likelyVersion: number };
}

/** The name of the group in which an object is, or would be created, by this state of the list. Null before its kind has a shard. */
export function homeOf(list: GroupList, object: ObjectName): string | null {
  const { name, kind } = object;
  if (list.isGrouped(object)) return name;
  const count = list.names.shardCountOf(kind);
  return count === undefined ? null : shardNameOf(object, count);
}

/** The listed group or shard of an object. A group without a kind is neither, even if it has the name. */
export function listedHomeOf(list: GroupList, object: ObjectName): GroupRecord | null {
  const record = list.find(homeOf(list, object) ?? "");
  return record?.kind === object.kind ? record : null;
}

export function shardNameOf(object: ObjectName, count: number): string {
  return shardName({ kind: object.kind, index: shardIndexOf(nameOfObject(object), count), count });
}

/** `command` is null for a call that must not create the object. Every error is `not-executed`, because the call was not sent. */
export function findObject(
  parts: FinderParts,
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

function* find(call: AbortableCall, parts: FinderParts, object: ObjectName, command: Uint8Array | null): Task<Found> {
  const { root, calls, protocol } = parts;
  // A host that has just started knows neither the list, nor whether all hosts speak the protocol of shards.
  if (command !== null && protocol.version === 0) yield* requestList(call, root);
  for (;;) {
    const ifMissing = command === null ? noSuchObject(object) : yield* create(call, parts, object, command);
    const list = ifMissing === null ? listOf(started(root)) : yield* requestList(call, root);
    const home = homeOf(list, object) ?? object.name;
    const [record, removing] = [list.find(home), list.findRemoving(home)];
    if (record?.kind === object.kind) return record;
    if (record !== null && (home !== object.name || !supports({ version: list.protocol }, "shards"))) throw nameTaken(record);
    if (removing !== null) yield* calls.awaitRemoval(call, home, removing.group);
    else if (list.awaitsRestore(home)) yield* awaitRestore(call, root, home);
    else if (ifMissing instanceof RaftError) throw ifMissing;
    else if (ifMissing !== null) return ifMissing;
  }
}

/** Adds the object's group to the list. Returns what the caller gets if that group is missing, or null to look again. */
function* create(
  call: AbortableCall,
  parts: FinderParts,
  object: ObjectName,
  command: Uint8Array,
): Task<RaftError | ProposeResult | null> {
  const { root, calls, shardCounts } = parts;
  const list = yield* awaitProtocol(call, parts);
  const refusal = list === null ? reasonNotToCreate(parts, object, command) : null;
  if (refusal !== null) return refusal;
  const { kind } = object;
  const name = list === null ? object.name : (homeOf(list, object) ?? shardNameOf(object, shardCounts.get(kind) as number));
  if (list !== null && (list.isGrouped(object) || list.find(name) !== null)) {
    // A replica may have said that this group is gone, which this host's list does not know yet.
    yield* requestList(call, root);
    return null;
  }
  const added = yield* attempt(calls.add(call, { name, kind }, null));
  throwIfStopped(root);
  if (!(added instanceof RaftError)) return null;
  if (added.code === "timeout" || added.code === "aborted") throw added;
  return added;
}

/** Returns the list if it allows shards, and null if some host still runs release 0.14.0. */
function* awaitProtocol(call: AbortableCall, { root, protocol }: FinderParts): Task<GroupList | null> {
  const explain = (cause: keyof typeof CAUSE_OF): RaftError =>
    notExecuted(
      cause,
      `${CAUSE_OF[cause]} before the object's shard was created. ${root.obstacle ?? "A majority of the hosts must be up."}`,
    );
  for (;;) {
    const list = listOf(root);
    if (list !== "notStarted" && supports({ version: list.protocol }, "shards")) return list;
    if (!supports(protocol, "shards")) return null;
    // All hosts speak it, and one of them is about to record that.
    yield* call.pause({ explain });
    throwIfStopped(root);
  }
}

/** What the caller gets if the object is missing, or null if the command creates it. */
function reasonNotToCreate(
  { root, kinds, protocol }: FinderParts,
  object: ObjectName,
  command: Uint8Array,
): RaftError | ProposeResult | null {
  const kind = kinds.get(object.kind) as KindHooks;
  const result = tryCommand(root, kind.create(nameOfObject(object)), command, protocol.likelyVersion);
  const rejection = kind.hasKey(command) ? kind.rejectionIn(result) : null;
  // A caller takes a `Rejection` with a key as final, but without an object nothing can store it, and a retry might succeed.
  if (rejection !== null) return noSuchObject(object, rejection);
  return kind.isSuccess(result) ? null : { result, index: 0, term: 0 };
}

function asNotExecuted({ code, message, retry, reason, value, cause }: RaftError): RaftError {
  return new RaftError(code, message, { outcome: "not-executed", retry, reason, value, cause });
}
