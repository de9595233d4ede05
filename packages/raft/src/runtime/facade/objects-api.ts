/** Builds `host.objects`. The host provides a `KindPort` for each kind, and the kind's definition adds the typed calls. */
import { RaftError } from "../api/errors.js";
import { invalid, shown } from "../api/given-options.js";
import type { RaftNode } from "../api/node.js";
import { optionsOf } from "../api/node-call-options.js";
import type { StateMachine } from "../api/state-machine.js";
import { sendCall } from "../api/typed-call.js";
import { notExecuted } from "../group/outcomes.js";
import { deadline } from "../group/requests.js";
import { listOf } from "../host/common/host-view.js";
import { readOnceRestored } from "../host/common/restore-waits.js";
import type { GroupHost } from "../host/group-host.js";
import type { Removed } from "../host/groups/group-calls.js";
import type { GroupList } from "../host/list/group-list.js";
import type { GroupRecord } from "../host/list/group-record.js";
import { groupOfObject, nameOfObject, noSuchObject, type ObjectName, objectNamed } from "../host/list/object-names.js";
import { isShard, parseShardName } from "../host/list/shards.js";
import type { GroupLocation } from "../host/locating/location.js";
import { homeOf } from "../host/objects/object-finder.js";
import type { AbortableCall } from "../process/abortable-call.js";
import { msUntil, startCall } from "../process/abortable-call.js";
import type { Task } from "../task.js";
import { builtInResult, encodeBuiltIn } from "../wire/built-in-calls.js";
import { listNames, type NamePage } from "./object-list.js";
import { promised } from "./promised.js";
import {
  createRoute,
  type GroupRoute,
  type RequestOptions,
  type RoutedQuery,
  type RouteOptions,
  routedQueryOf,
} from "./route.js";

/** What a host does for one kind. Every `name` is that of an object, without its kind. */
export interface KindPort {
  /** A route whose commands create the object. Throws a RaftError if no object can have this name. */
  route(name: string): GroupRoute;
  /** Resolves with this host's replica of the object's group or shard. */
  replica(name: string, options: RequestOptions): Promise<{ readonly node: RaftNode; readonly isShard: boolean }>;
  /** Like `host.onReplica`, for the shards and groups of this kind. */
  onReplica(hook: (node: RaftNode) => unknown): () => Promise<void>;
  readonly list: (options?: RequestOptions & NamePage) => Promise<string[]>;
  readonly remove: (name: string, options?: RequestOptions & { readonly force?: boolean }) => Promise<void>;
}

interface Parts<Machine extends StateMachine> {
  readonly host: GroupHost<Machine>;
  readonly group: (name: string) => RaftNode | null;
  readonly onReplica: (hook: (node: RaftNode) => unknown, kind: string) => () => Promise<void>;
}

export function objectsApi<Machine extends StateMachine>(parts: Parts<Machine>, wrap: (port: KindPort) => KindPort): object {
  const kinds = Array.from(parts.host.kinds, ([kind, hooks]) => [kind, hooks.bind(wrap(portOf(parts, kind)) as never)] as const);
  return Object.freeze(Object.fromEntries(kinds));
}

function portOf<Machine extends StateMachine>({ host, group, onReplica }: Parts<Machine>, kind: string): KindPort {
  const { root } = host;

  /** An object that is being removed still exists, because it may acknowledge writes. A shard's replacement is awaited. */
  async function list(given?: Parameters<KindPort["list"]>[0]): Promise<string[]> {
    const { timeoutMs, signal, ...page } = optionsOf("list", given);
    const expiresAt = deadline(root, timeoutMs);
    const records = await reading(host, "", { timeoutMs, signal }, ({ groups, removing, reservations }) =>
      [...groups, ...reservations.replacements, ...removing.values().filter((record) => !isShard(record))].filter(
        (record) => record.kind === kind,
      ),
    );
    const askShard = (shard: string) => async (range: Required<NamePage>) => {
      // A long list takes many requests, so by default each has its own timeout.
      const options = { signal, timeoutMs: timeoutMs === undefined ? undefined : msUntil(root, expiresAt) };
      return builtInResult((await queryOf(host, shard)(encodeBuiltIn({ kind: "names", ...range }), options)).result) as string[];
    };
    const { true: shards = [], false: grouped = [] } = Object.groupBy(records, (record) => `${isShard(record)}`);
    return await listNames(
      page,
      grouped.map(nameOfObject),
      shards.map(({ name }) => askShard(name)),
    );
  }

  async function remove(name: string, given?: Parameters<KindPort["remove"]>[1]): Promise<void> {
    const [object, options] = [groupOfObject(kind, name), optionsOf("removeGroup", given)];
    const expiresAt = deadline(root, options.timeoutMs);
    const known = host.knownHome(object);
    const home = known !== null && isShard(known) ? known : await existingHome(host, object, options);
    const timeoutMs = msUntil(root, expiresAt);
    if (isShard(home)) await removeFromShard(host, object, { ...options, timeoutMs });
    else
      await promised<Removed>(root, options.signal, (settle) =>
        host.remove(home.name, { force: options.force, timeoutMs }, settle),
      );
  }

  async function replica(name: string, options: RequestOptions): ReturnType<KindPort["replica"]> {
    const object = groupOfObject(kind, name);
    const home = await existingHome(host, object, options);
    const location = await promised<GroupLocation | "absent">(root, options.signal, (settle) =>
      host.locate(home.name, false, options.timeoutMs, settle),
    );
    if (location === "absent") throw noSuchObject(object);
    const { local, voters } = location;
    const node = local ? group(home.name) : null;
    if (node !== null) return { node, isShard: isShard(home) };
    const message = `this call of admin needs a replica of the object ${shown(object.name)}: call it on one of the hosts ${voters.join(", ")}`;
    throw notExecuted("notLeader", message, { retry: "elsewhere", reason: "noReplica" });
  }

  return {
    route: (name) => createRoute(host, groupOfObject(kind, name).name, kind),
    replica,
    onReplica: (hook) => onReplica(hook, kind),
    list,
    remove,
  };
}

type Host = Pick<GroupHost<StateMachine>, "kinds" | "remove" | "root" | "routing"> & { find(name: string): object | null };

/** `read` sees the list once no restore can still bring `name`. */
function reading<T>(
  { root }: Host,
  name: string,
  { timeoutMs, signal }: RequestOptions,
  read: (groups: GroupList) => T,
): Promise<T> {
  const body = function* (call: AbortableCall): Task<T> {
    return read(yield* readOnceRestored(call, root, name));
  };
  return promised<T>(root, signal, (settle) => startCall(root, { expiresAt: deadline(root, timeoutMs) }, body, settle));
}

/** Resolves with the object's group, which may be being removed, or with its shard, which need not have it. */
function existingHome(host: Host, object: ObjectName, options: RequestOptions): Promise<GroupRecord> {
  return reading(host, object.name, options, (groups) => {
    const home = homeOf(groups, object) ?? "";
    const record = groups.find(home) ?? groups.findRemoving(home);
    if (record?.kind !== object.kind) throw noSuchObject(object);
    return record;
  });
}

function queryOf(host: Host, name: string, kind?: string): RoutedQuery {
  return routedQueryOf(createRoute(host, name, kind)) as RoutedQuery;
}

async function removeFromShard(host: Host, { name, kind }: ObjectName, { timeoutMs, signal }: RequestOptions): Promise<void> {
  const { result } = await sendCall(createRoute(host, name, kind), encodeBuiltIn({ kind: "remove" }), {
    timeoutMs,
    signal,
  } as RouteOptions);
  builtInResult(result);
}

/** For the calls that take the name of a group or of an object. Resolves with null unless the name would be that of an object in a shard. */
async function inShard(host: Host, name: string, options: RequestOptions): Promise<{ object: ObjectName; shard: string } | null> {
  const object = objectNamed(name);
  if (object === null || !knowsKind(host, object.kind) || host.find(name) !== null) return null;
  const { shard } = await reading(host, name, options, (groups) => ({
    shard: groups.isTaken(name) ? null : homeOf(groups, object),
  }));
  return shard === null ? null : { object, shard };
}

/** During a deploy, a host also routes the calls for a kind that its code lacks. */
function knowsKind({ kinds, root }: Host, kind: string): boolean {
  const list = listOf(root);
  return kinds.has(kind) || (list !== "notStarted" && list.names.shardCountOf(kind) !== undefined);
}

/** Implements `host.removeGroup`. */
export async function removeByName(
  host: Host,
  name: string,
  options: RequestOptions & { readonly force?: boolean | undefined },
): Promise<void> {
  const { timeoutMs, signal, force } = options;
  const found = name.includes("/") ? await inShard(host, name, options) : null;
  if (found === null) {
    if (
      force !== true &&
      parseShardName(name) !== null &&
      (await reading(host, name, options, (groups) => ({ kind: groups.find(name)?.kind }))).kind !== undefined
    )
      throw invalid(`${shown(name)} is a shard, and removing it deletes all its objects: to do that, pass force`);
    await promised<Removed>(host.root, signal, (settle) => host.remove(name, { timeoutMs, force }, settle));
    return;
  }
  await removeFromShard(host, found.object, options).catch((error: unknown) => {
    throw isMissing(error) ? invalid(`there is no group "${name}"`, { reason: "groupNotFound", value: name }) : error;
  });
}

/** The name of the group to locate for a name, which is its shard's for an object in one. Null if that object is missing. */
export async function groupToLocate(host: Host, name: string, options: RequestOptions): Promise<string | null> {
  const found = await inShard(host, name, options);
  if (found === null) return name;
  try {
    await queryOf(host, name, found.object.kind)(encodeBuiltIn({ kind: "exists" }), options);
    return found.shard;
  } catch (error) {
    if (isMissing(error)) return null;
    throw error;
  }
}

function isMissing(error: unknown): boolean {
  return error instanceof RaftError && error.reason === "groupNotFound";
}
