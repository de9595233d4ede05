/** Builds `host.objects`. The host provides a `KindPort` for each kind, and the kind's definition adds the typed calls. */
import { shown } from "../api/given-options.js";
import type { RaftNode } from "../api/node.js";
import { optionsOf } from "../api/node-call-options.js";
import type { StateMachine } from "../api/state-machine.js";
import { notExecuted } from "../group/outcomes.js";
import { deadline } from "../group/requests.js";
import { readOnceRestored } from "../host/common/restore-waits.js";
import type { GroupHost } from "../host/group-host.js";
import type { Removed } from "../host/groups/group-calls.js";
import type { GroupList } from "../host/list/group-list.js";
import { groupOfObject, nameOfObject, nameTaken, noSuchObject } from "../host/list/object-names.js";
import type { GroupLocation } from "../host/locating/location.js";
import type { AbortableCall } from "../process/abortable-call.js";
import { msUntil, startCall } from "../process/abortable-call.js";
import type { Task } from "../task.js";
import { promised } from "./promised.js";
import { createRoute, type GroupRoute, type RouteOptions } from "./route.js";

type RequestOptions = Pick<RouteOptions, "signal" | "timeoutMs">;

/** What a host does for one kind. Every `name` is that of an object, without its kind. */
export interface KindPort {
  /** Throws a RaftError if no object can have this name. */
  checkName(name: string): void;
  /** A route whose commands create the object. */
  route(name: string): GroupRoute;
  /** Resolves with this host's replica. */
  replica(name: string, options: RequestOptions): Promise<RaftNode>;
  /** Like `host.onReplica`, for the objects of this kind. */
  onReplica(hook: (node: RaftNode, name: string) => unknown): () => Promise<void>;
  readonly list: (options?: RequestOptions) => Promise<string[]>;
  readonly remove: (name: string, options?: RequestOptions & { readonly force?: boolean }) => Promise<void>;
}

interface Parts<Machine extends StateMachine> {
  readonly host: GroupHost<Machine>;
  readonly group: (name: string) => RaftNode | null;
  readonly onReplica: (hook: (node: RaftNode, name: string) => unknown, kind: string) => () => Promise<void>;
}

export function objectsApi<Machine extends StateMachine>(parts: Parts<Machine>, wrap: (port: KindPort) => KindPort): object {
  const kinds = Array.from(parts.host.kinds, ([kind, hooks]) => [kind, hooks.bind(wrap(portOf(parts, kind)) as never)] as const);
  return Object.freeze(Object.fromEntries(kinds));
}

function portOf<Machine extends StateMachine>({ host, group, onReplica }: Parts<Machine>, kind: string): KindPort {
  const { root } = host;

  /** `read` sees the list once no restore can still bring `name`. */
  function reading<T>(name: string, { timeoutMs, signal }: RequestOptions, read: (groups: GroupList) => T): Promise<T> {
    const body = function* (call: AbortableCall): Task<T> {
      return read(yield* readOnceRestored(call, root, name));
    };
    return promised<T>(root, signal, (settle) => startCall(root, { expiresAt: deadline(root, timeoutMs) }, body, settle));
  }

  /** An object that is being removed still exists, because it may acknowledge writes. */
  async function list(options?: RequestOptions): Promise<string[]> {
    const records = await reading("", optionsOf("list", options), ({ groups, removing }) => [...groups, ...removing.values()]);
    return records
      .filter((record) => record.kind === kind)
      .map(nameOfObject)
      .sort();
  }

  /** Resolves with the name of the object's group, if the object exists. */
  function existing(name: string, options: RequestOptions): Promise<string> {
    const object = groupOfObject(kind, name);
    return reading(object.name, options, (groups) => {
      const record = groups.find(object.name) ?? groups.findRemoving(object.name);
      if (record === null) throw noSuchObject(object);
      if (record.kind !== kind) throw nameTaken(record);
      return record.name;
    });
  }

  async function remove(name: string, given?: Parameters<KindPort["remove"]>[1]): Promise<void> {
    const options = optionsOf("removeGroup", given);
    const expiresAt = deadline(root, options.timeoutMs);
    const found = await existing(name, options);
    const removal = { force: options.force, timeoutMs: msUntil(root, expiresAt) };
    await promised<Removed>(root, options.signal, (settle) => host.remove(found, removal, settle));
  }

  async function replica(name: string, options: RequestOptions): Promise<RaftNode> {
    const found = await existing(name, options);
    const location = await promised<GroupLocation | "absent">(root, options.signal, (settle) =>
      host.locate(found, false, options.timeoutMs, settle),
    );
    if (location === "absent") throw noSuchObject({ name: found, kind });
    const { local, voters } = location;
    const node = local ? group(found) : null;
    if (node !== null) return node;
    const message = `admin needs a replica of the object ${shown(found)}: call it on one of the hosts ${voters.join(", ")}`;
    throw notExecuted("notLeader", message, { retry: "elsewhere", reason: "noReplica" });
  }

  return {
    checkName: (name) => void groupOfObject(kind, name),
    route: (name) => createRoute(host, groupOfObject(kind, name).name, kind),
    replica,
    onReplica: (hook) => onReplica((node, name) => hook(node, nameOfObject({ name })), kind),
    list,
    remove,
  };
}
