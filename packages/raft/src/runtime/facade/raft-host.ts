/// <reference lib="esnext.disposable" preserve="true" />
/** The public types of RaftHost, and its promise-based wrapper around ../host/group-host.ts. */

import type { RaftError } from "../api/errors.js";
import { invalid, invalidValue, shown } from "../api/given-options.js";
import { checkFactory } from "../api/machine-factory.js";
import type { AbortSignalLike, CloseOptions, Membership, NodeEvent, NodeReadiness, NodeStatus, RaftNode } from "../api/node.js";
import { optionsOf } from "../api/node-call-options.js";
import type { RaftNodeOptions } from "../api/node-options.js";
import { type HostObjects, type ObjectKinds, readKinds, readShardCounts } from "../api/object-kinds.js";
import { BOOLEAN, type OptionRule, readOption, STRING, strictWholeFrom } from "../api/option-rules.js";
import { checkGroupName, checkNodeOptions } from "../api/options.js";
import type { PurgeOptions, PurgeResult } from "../api/purge.js";
import type { StateMachine } from "../api/state-machine.js";
import type { Group } from "../group/group.js";
import { hostMetricsOf } from "../group/status/metrics.js";
import { roleOf } from "../group/status/status.js";
import type { ClusterBackup } from "../host/backups/cluster-backup.js";
import type { ClusterRestore } from "../host/backups/cluster-restore.js";
import { GroupHost, type GroupHostOptions } from "../host/group-host.js";
import type { HoldWeakly } from "../host/lifecycle/foreign-nodes.js";
import type { HostedGroup } from "../host/lifecycle/local-groups.js";
import { GroupList } from "../host/list/group-list.js";
import type { GroupLocation } from "../host/locating/location.js";
import { objectMetricsOf } from "../host/objects/metrics.js";
import { MAX_GROUPS } from "../host/placement/capacity.js";
import { placementMetricsOf } from "../host/placement/metrics.js";
import { type PlacementOptions, readPlacement } from "../host/placement/options.js";
import type { PlacementStatus } from "../host/placement/status.js";
import { contextsOf, type Ports } from "../ports.js";
import { type BackupCallOptions, backupApi, type LocateFile, type RestoreGroupOptions } from "./backup-api.js";
import { membershipApi } from "./membership-api.js";
import { createNodeApi, nodeApiWith } from "./node-api.js";
import { groupToLocate, type KindPort, objectsApi, removeByName } from "./objects-api.js";
import { guardedChanges, type RetireOptions, retirementApi } from "./placement-api.js";
import { promised, rejecting } from "./promised.js";
import { ReplicaHook } from "./replica-hook.js";
import { createRoute, type GroupRoute } from "./route.js";

/** A cleanup may wait for an event handler, which in turn may run until its group closes. */
const CLEANUP_MICROS = 2_000_000;

/**
 * Options for `openRaftHost`. Limits and timeouts apply to each group separately, but the groups also share one budget for their
 * logs. `cluster` must be the same on every host.
 */
export interface RaftHostOptions<Machine extends StateMachine = StateMachine, Kinds extends ObjectKinds = ObjectKinds>
  extends Omit<RaftNodeOptions, "stateMachine"> {
  /**
   * The kinds of object that `host.objects` serves: a result of `defineMachine` for each. The name of a kind is stored with its
   * objects, so it must not change. It has up to 64 bytes, and no `/`. See docs/guides/objects.md.
   *
   * ```ts
   * await using host = await openRaftHost({ id: "a", cluster, directory: "data/a", objects: { counter } });
   * ```
   */
  readonly objects?: Kinds | undefined;
  /**
   * The number of shards for some kinds: a power of two up to 1,024. Default 16. A shard is a Raft group, whose objects share a leader
   * and a log. Plan about four for each host, and at most 256 MiB of objects in each. The number is fixed once a kind has a shard.
   *
   * ```ts
   * await using host = await openRaftHost({ id: "a", cluster, directory: "data/a", objects: { counter }, shards: { counter: 64 } });
   * ```
   */
  readonly shards?: { readonly [Kind in keyof NoInfer<Kinds>]?: number | undefined } | undefined;
  /**
   * Creates an empty state machine for a group that is not an object. It is required without `objects`. A group's name can be reused after the group is removed, but its `id` never is,
   * so an on-disk state machine must include `id` in its path. `restore` tries the backup of a `defineMachine` with the `id` 0.
   */
  readonly stateMachine?: ((group: string, id: number) => Machine) | undefined;
  /**
   * The heartbeat interval of an idle (quiescent) group, which uses no CPU time and sends no messages in between. A divergence
   * can take this long to show. It must be between ten times `electionTimeoutMs` and one hour, or 0 to disable quiescence.
   * Default 60,000.
   */
  readonly idleHeartbeatMs?: number;
  /**
   * The maximum number of groups in the cluster: 1 to 100,000, including shards. Default 2,000, or 100,000 with `objects`. Beyond it,
   * a creation fails with the reason `clusterFull`, as it does if one of the new group's members already has 10,000 replicas.
   */
  readonly maxGroups?: number;
  /**
   * Returns each group to its preferred leader, so that a host that has restarted or joined leads its share of the groups. This
   * overrides manual transfers, and a transfer can cause an event to be delivered twice. Set it on every host. Default false, or
   * true with `placement`.
   */
  readonly balanceLeaders?: boolean;
  /**
   * Lets the cluster place all groups, including existing ones: a new host takes its share, and `retire` drains a host. `members`
   * and manual changes to a group's voters are then refused.
   *
   * ```ts
   * const placement = { replicas: 3, zone: "rack-1" };
   * await using host = await openRaftHost({ id: "a", cluster, directory: "data/a", stateMachine: counter, placement });
   * ```
   */
  readonly placement?: PlacementOptions | undefined;
}

/** Options for `createGroup`. */
export interface CreateGroupOptions {
  /** The names of the hosts that are the group's initial voters. Defaults to all voting hosts. It is refused with `placement`. */
  readonly members?: readonly string[];
  /** Default 5,000. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignalLike;
}

/** Options for `locate`. */
export interface LocateOptions extends Omit<CreateGroupOptions, "members"> {
  /** Asks the other hosts again instead of using a cached location. Pass it after a location has turned out to be wrong. */
  readonly refresh?: boolean;
}

/** The status of a host and each of its groups. */
export interface RaftHostStatus {
  /** The status of this host's node in group 0, which holds the registry of groups. */
  readonly host: NodeStatus;
  /** Sorted by name. It includes the shards, but not their objects. */
  readonly groups: readonly {
    readonly name: string;
    readonly state: NodeStatus["state"];
    readonly role: NodeStatus["role"];
    /** Whether the group is idle and has suspended its regular heartbeats. */
    readonly quiescent: boolean;
    /** Why the group could not be started on this host, or has failed. Null otherwise. */
    readonly failure: string | null;
  }[];
  /**
   * For each kind in `objects`, sorted by name: the shards that run on this host, their objects, the memory that those take in bytes,
   * how many have yet to be migrated, and the lowest state version, which is null without objects.
   */
  readonly kinds: readonly {
    readonly kind: string;
    readonly shards: number;
    readonly objects: number;
    readonly bytes: number;
    readonly unmigrated: number;
    readonly stateVersion: number | null;
  }[];
  /** Null if neither the cluster nor this host uses `placement`. */
  readonly placement: PlacementStatus | null;
}

/**
 * A process that runs many Raft groups. The groups share one data directory and write-ahead log, the connections to other hosts,
 * and failure detection. Creating or removing a group through any host takes effect on all hosts.
 */
export interface RaftHost<Machine extends StateMachine = StateMachine, Kinds extends ObjectKinds = Record<never, never>>
  extends AsyncDisposable {
  /**
   * An `ObjectKind` for each kind in the option `objects`. Its calls work on any host.
   *
   * ```ts
   * await host.objects.counter("acme").add(5);
   * ```
   */
  readonly objects: HostObjects<Kinds>;
  /** Creates a group unless one with this name exists, and resolves with the group's node on this host. It waits for a removal or a restore of that name, and retries until `timeoutMs` if the hosts change their leader. */
  createGroup(name: string, options?: CreateGroupOptions): Promise<RaftNode<Machine>>;
  /**
   * Saves every group into a directory of this host's machine, outside any data directory, while the groups serve. The backup has every write that was acknowledged
   * before the call, and is a consistent cut: a restore neither loses nor repeats a message between objects. Event handlers, and the
   * creation and removal of groups, pause briefly. A complete backup is never overwritten. If some groups cannot be saved, or not as
   * a cut, it saves what it can, and rejects with the reason `groupsFailed`. You can repeat a call that has failed or was interrupted.
   *
   * `local` needs no quorum, and takes each group from its most up-to-date running replica, which may lack acknowledged writes. It
   * is no consistent cut.
   *
   * ```ts
   * const { groups } = await host.backup("backups/monday");
   * ```
   */
  backup(directory: string, options?: BackupCallOptions & { readonly local?: boolean }): Promise<ClusterBackup>;
  /**
   * Restores all groups of a `backup`, and resolves once they serve. Until it has finished, nobody else can create groups, and calls
   * to missing groups wait. If it is interrupted, or rejects with the reason `groupsFailed`, repeat it on any host.
   *
   * It changes nothing if one of its names exists or one of its kinds has a shard (`groupExists`), or if the backup is damaged, incomplete or
   * from newer code (a `Refusal`). `force` gives up the groups that the backup lacks, and restores the others.
   *
   * ```ts
   * await host.restore("backups/monday", { onProgress: ({ done, groups }) => console.log(done, "of", groups) });
   * ```
   */
  restore(directory: string, options?: BackupCallOptions & { readonly force?: boolean }): Promise<ClusterRestore>;
  /**
   * Ends a `restore` that has not finished, so that groups can be created again. The groups that it has restored remain.
   *
   * ```ts
   * await host.cancelRestore();
   * ```
   */
  cancelRestore(): Promise<void>;
  /**
   * Restores one group, with a new `id`, from its backup file or from the directory of a `backup`, and resolves once it serves. The
   * group appears only once all its voters have stored the backup, so an interrupted call can be repeated on any host. Rejects with the
   * reason `groupExists` if the name is in use, and with a `Refusal` if the backup is not intact, or is that of another kind of object.
   *
   * `replace` rolls an existing group back. That group serves until its replacement is stored, and routed calls then wait for the
   * replacement. Without `placement`, a replacement keeps the voters, and a new group from a file gets those of `createGroup`.
   *
   * `name` can be that of an object, such as `"cart/ada"`. Only that object changes, and the call resolves with the node of its shard.
   *
   * ```ts
   * await host.restoreGroup("orders", "backups/monday", { replace: true });
   * ```
   */
  restoreGroup(name: string, file: string, options?: RestoreGroupOptions): Promise<RaftNode<Machine>>;
  /**
   * Removes a group with its log and snapshots from all hosts, and frees its name. Resolves once so many of its voters have stopped
   * that it can no longer acknowledge a write or serve a lease read. A timeout names the hosts that it is waiting for. A removal that
   * has begun continues after a timeout or an abort, and you can call this again to keep waiting. An on-disk state machine's own
   * storage is closed, but not deleted. Rejects with the reason `groupNotFound` if there is no such group.
   *
   * `force` frees the name without waiting for the group to stop. Use it only if the group's voters are permanently lost: any that still
   * run can acknowledge writes, which are then lost.
   *
   * It also accepts an object's name, as `KIND/NAME`. Removing a shard deletes all its objects, and requires `force`.
   */
  removeGroup(name: string, options?: Omit<CreateGroupOptions, "members"> & { readonly force?: boolean }): Promise<void>;
  /**
   * Returns a group's node on this host, or null if this host does not know the group. On a host without a replica, the node is
   * `joining`, and becomes the replica if the host is added to the group. Until then, the host keeps it only while you do, while a
   * call is pending, or once you have used its `events` or `failed`.
   */
  group(name: string): RaftNode<Machine> | null;
  /**
   * Returns a handle for calling a group, whether or not this host has a replica. The group need not exist yet. A call to a group
   * that does not exist fails with the reason `groupNotFound`. See docs/guides/many-groups.md.
   *
   * ```ts
   * await shop.at(host.route("acme")).order("anvil");
   * ```
   */
  route(name: string): GroupRoute<Machine>;
  /**
   * Finds the hosts that vote in a group. Resolves with null only if a majority of the hosts confirms that the group does not
   * exist. A host without a replica caches the location for 30 election timeouts. Rejects with `notLeader` if no voter is known,
   * but some host has not reported on the group, or its restore is unfinished.
   *
   * ```ts
   * await host.createGroup("orders");
   * const location = await host.locate("orders");
   * console.log(location?.local ? "here" : location?.voters);
   * ```
   */
  locate(name: string, options?: LocateOptions): Promise<GroupLocation | null>;
  /**
   * Calls `hook` for every running replica on this host, and for each one that arrives later, except those of objects. The hook may be async, and may
   * return a cleanup: a function, or a disposable object such as the result of `machine.handle`. The cleanup runs when the
   * replica leaves or fails, or the host closes. An error in either becomes a warning. Returns a function that removes the hook,
   * and resolves when its cleanups have ended.
   *
   * ```ts
   * host.onReplica((_node, name) => {
   *   console.log(name, "has arrived");
   *   return () => console.log(name, "has left");
   * });
   * ```
   */
  onReplica(hook: (node: RaftNode<Machine>, name: string) => unknown): () => Promise<void>;
  /**
   * Whether a rolling deploy may continue: this host reaches a majority of the hosts, and its replicas have caught up since it
   * started. It wakes no idle group, and tolerates replicas that have failed or have no quorum, unless most have failed. The first
   * call starts the check, and therefore reports not ready.
   *
   * ```ts
   * const { ready, reason } = host.readiness();
   * console.log(ready ? "ready" : reason);
   * ```
   */
  readiness(): NodeReadiness;
  /**
   * Changes the set of hosts. Without `placement`, a new host runs an existing group only after it is added
   * through that group's own `membership`. A removal waits until the leader of every group has confirmed that the group keeps a
   * quorum of running replicas. Otherwise, it fails with `votersNotReady` and the reason `groupsStranded`: at once if a leader objects,
   * and after `timeoutMs` if a group has no leader. `force` gives up such groups. A removed host stops as gracefully as a retired one.
   */
  readonly membership: Membership;
  /**
   * Moves all groups off a host, even one that is down, and then removes the host from the cluster. Requires `placement`, and can
   * be called on any host. If the call is interrupted, the retirement continues, and you can call it again to keep waiting.
   * Rejects with the reason `tooFewHosts` if the other hosts could not hold all replicas, and with the code `unknownMember` if
   * the host has already been removed. It waits until the leader of every group has confirmed that the group no longer lists the
   * host. To give up a group that has no leader, use `membership.remove` with `force`, which also resolves this call.
   *
   * Before its removal, a running host reports not ready, and serves until it has had no routed call for ten election timeouts, or
   * for at most thirty. It then stops as in `close`, and `failed` resolves with the code `removed`.
   *
   * ```ts
   * await host.retire("f", { onProgress: ({ remaining, stuckGroups }) => console.log(remaining, stuckGroups) });
   * ```
   */
  retire(name: string, options?: RetireOptions): Promise<void>;
  /**
   * Cancels a retirement. The host gets its groups back, and a pending `retire` rejects with `changeCancelled`. It does nothing
   * if the host is not retiring, and is refused once the host's removal has begun.
   *
   * ```ts
   * await host.cancelRetirement("f");
   * ```
   */
  cancelRetirement(name: string, options?: Omit<RetireOptions, "onProgress">): Promise<void>;
  /**
   * Rebuilds a group's replica on one host from the other replicas, for example after its state machine has failed. The replica is
   * removed from the group, deletes its data, and is then added again. It works with or without `placement`, and can be called on any
   * host. Rejects with `votersNotReady`, and changes nothing, if the other voters have no quorum without it. An on-disk state machine
   * needs `durable.destroy`, or its database must have been moved aside.
   *
   * There is no default timeout. After a timeout or an abort, a rebuild that has begun continues while this host runs.
   *
   * ```ts
   * await host.rebuildReplica("orders", "c");
   * ```
   */
  rebuildReplica(group: string, host: string, options?: Omit<RetireOptions, "onProgress">): Promise<void>;
  /**
   * Removes all data that was deleted or overwritten before the call from the disks of all hosts, instead of within `purgePeriodMs`.
   * That includes removed groups and their names. Other calls continue meanwhile. The result names what is out of reach, such as a host
   * that is down.
   *
   * ```ts
   * const { outOfReach } = await host.purge();
   * for (const { member, message } of outOfReach) console.warn(member, message);
   * ```
   */
  purge(options?: PurgeOptions): Promise<PurgeResult>;
  /** Like `RaftNode.failed`, for the whole host. If a single group fails, only that group's `failed` resolves. */
  readonly failed: Promise<RaftError>;
  status(): RaftHostStatus;
  /**
   * The metrics of the host and of the groups that it has open, in Prometheus's text format. The call blocks the process for about
   * 0.2 ms per group, so with thousands of groups, list those that you need in `groups`. Unknown names are skipped.
   *
   * ```ts
   * host.metrics({ groups: [] }); // only the host's own series, which include counts of its groups
   * ```
   */
  metrics(options?: { readonly groups?: readonly string[] }): string;
  /** Streams the events of the host itself, without those of its groups. */
  events(): AsyncIterableIterator<NodeEvent> & AsyncDisposable;
  /**
   * Runs the cleanups of `onReplica`, and waits up to two seconds for them, and up to one for an automatic purge. Then transfers leadership of the groups that this host
   * leads, closes all groups, and releases the data directory and the port. It is safe to call more than once.
   */
  close(options?: CloseOptions): Promise<void>;
}

/** Creates a host without opening it. Throws a RaftError if an option is invalid. */
export function createGroupHost<Machine extends StateMachine>(
  options: RaftHostOptions<Machine>,
  makePorts: () => Ports,
  holdWeakly?: HoldWeakly,
  forTools?: Pick<GroupHostOptions<Machine>, "newRaft" | "unpackedBytes">,
): GroupHost<Machine> {
  return new GroupHost<Machine>({ ...checkHostOptions(options), holdWeakly, ...forTools }, makePorts());
}

/** Validates the values of a host's options and fills in defaults. Throws a RaftError. */
export function checkHostOptions<Machine extends StateMachine>(options: RaftHostOptions<Machine>): GroupHostOptions<Machine> {
  const kinds = readKinds(options.objects);
  if (kinds.size === 0 || options.stateMachine != null) checkFactory(options.stateMachine);
  const { stateMachine, balanceLeaders, objects: _objects, shards, placement: _placement, ...others } = options;
  const { idleHeartbeatMs = 60_000, maxGroups = kinds.size > 0 ? MAX_GROUPS : 2000, ...rest } = others;
  const placement = readPlacement(options.placement);
  const node = checkNodeOptions({ ...rest, stateMachine: () => new GroupList() }, "openRaftHost");
  // The suffix changes the cluster ID, so that a host and a standalone node never join the same cluster.
  const token = `${node.clusterToken}\u0000groups`;
  return {
    node: { ...node, clusterToken: token },
    newMachine: stateMachine ?? undefined,
    kinds,
    shardCounts: readShardCounts(shards, kinds),
    idleHeartbeatMicros: readOption("idleHeartbeatMs", idleHeartbeatRule(node.electionTimeoutMs), idleHeartbeatMs) * 1000,
    maxGroups: readOption("maxGroups", strictWholeFrom(1, MAX_GROUPS, 2000), maxGroups),
    placement,
    balanceLeaders: readOption("balanceLeaders", BOOLEAN, balanceLeaders ?? placement !== null),
  };
}

function idleHeartbeatRule(electionTimeoutMs: number): OptionRule {
  const [min, max] = [10 * electionTimeoutMs, 3_600_000];
  return {
    values: `0, or a whole number from ${min} (ten election timeouts) to ${max}`,
    accepts: (value) => value === 0 || strictWholeFrom(min, max).accepts(value),
  };
}

/** Lets `createTestHosts` adapt the parts of the API that the host also uses itself. */
export interface ApiWrappers {
  node<Machine extends StateMachine>(node: RaftNode<Machine>): RaftNode<Machine>;
  kind(port: KindPort): KindPort;
}

const UNWRAPPED: ApiWrappers = { node: (node) => node, kind: (port) => port };

/**
 * Wraps a `GroupHost` in the promise-based `RaftHost` interface. `locate` finds a backup file, and `onMistake` also
 * receives the warnings about the program's own calls.
 */
export function createHostApi<Machine extends StateMachine, Kinds extends ObjectKinds = Record<never, never>>(
  host: GroupHost<Machine>,
  locate?: LocateFile,
  onMistake?: (message: string) => void,
  wrappers = UNWRAPPED,
): RaftHost<Machine, Kinds> {
  const root = createNodeApi(host.root);
  const { detached } = contextsOf(host.root.clock);
  const nodes = new WeakMap<Group<Machine>, RaftNode<Machine>>();
  let closing: Promise<void> | null = null;

  const hooks = new Set<ReplicaHook<Machine>>();

  const warn = (message: string): void => {
    host.root.warning(message);
    onMistake?.(message);
  };

  const apiOf = ({ node }: Pick<HostedGroup<Machine>, "node">): RaftNode<Machine> =>
    nodes.getOrInsertComputed(node, () => wrappers.node(nodeApiWith(node, guardedChanges(host.placer, node))));

  function close(options?: CloseOptions): Promise<void> {
    const { handOver = true } = optionsOf("close", options);
    closing ??= detached(() => closeHost(host, [...hooks], handOver));
    return closing;
  }

  host.onRemoved = (done) => (hooks.size === 0 ? done() : void detached(() => cleanUp(host.root, [...hooks])).then(done));

  function onReplica(hook: Parameters<RaftHost<Machine>["onReplica"]>[0], kind?: string): () => Promise<void> {
    if (typeof hook !== "function")
      throw invalid(`the hook is ${shown(hook)}: pass a function, such as (node) => machine.handle(node, handlers)`);
    const running = new ReplicaHook({ host, kind, hook, apiOf: (node) => apiOf({ node }), warn });
    hooks.add(running);
    return () => running.close().then(() => void hooks.delete(running));
  }

  function group(name: string): RaftNode<Machine> | null {
    const found = host.find(readOption("the name", STRING, name));
    return found === null ? null : apiOf(found);
  }

  function metrics(options?: { readonly groups?: readonly string[] }): string {
    const { groups: names } = optionsOf("metrics", options);
    const selected = names === undefined ? [...host.groups] : [...new Set(names)].flatMap((name) => host.find(name) ?? []);
    // The first scrape starts the check, and has no verdict to report.
    const [isChecked, { ready }] = [host.isChecked, readiness()];
    const groups = selected.map(({ node }) => node);
    const { id } = host.root.options;
    return (
      hostMetricsOf(host, isChecked ? ready : null, groups) +
      objectMetricsOf(id, host.objectMemory) +
      placementMetricsOf(id, host.placer.status())
    );
  }

  function readiness(): NodeReadiness {
    const reason = closing === null ? host.readiness.obstacle : "the host is closed";
    return reason === null ? { ready: true, reason } : { ready: false, reason };
  }

  return {
    createGroup: async (name, options) => apiOf(await createGroup(host, name, options)),
    ...backupApi(host, locate, apiOf),
    removeGroup: async (name, options) => {
      checkGroupName(name);
      await removeByName(host, name, optionsOf("removeGroup", options));
    },
    rebuildReplica: async (group, name, options) => {
      checkGroupName(group);
      readOption("the host's name", STRING, name);
      const { timeoutMs, signal } = optionsOf("rebuildReplica", options);
      await promised<true>(host.root, signal, (settle) => host.rebuilds.rebuild(group, name, timeoutMs, settle));
    },
    group,
    route: (name) => createRoute(host, readOption("the name", STRING, name)),
    locate: (name, options) => locateGroup(host, name, options),
    onReplica: (hook) => onReplica(hook),
    objects: objectsApi({ host, group, onReplica }, (port) => wrappers.kind(port)) as HostObjects<Kinds>,
    readiness,
    membership: membershipApi(host.root, host.changeHosts),
    status: () => ({
      host: root.status(),
      groups: describeGroups(host, closing !== null),
      kinds: host.objectMemory.usage(),
      placement: host.placer.status(),
    }),
    ...retirementApi(host, warn),
    metrics,
    purge: (options) => root.purge(options),
    failed: root.failed,
    events: () => root.events(),
    close: rejecting(close),
    [Symbol.asyncDispose]: () => close(),
  };
}

function createGroup<Machine extends StateMachine>(
  host: GroupHost<Machine>,
  name: string,
  options: CreateGroupOptions | undefined,
): Promise<HostedGroup<Machine>> {
  const { members, timeoutMs, signal } = optionsOf("createGroup", options);
  const repeated = members?.find((member, index) => members.indexOf(member) < index);
  if (repeated !== undefined) throw invalidValue("members", members, `it repeats ${shown(repeated)}, so list each host once`);
  if (!host.hasStateMachine)
    throw invalid("createGroup needs the option stateMachine: set it, or create an object by calling one of its commands");
  return promised<HostedGroup<Machine>>(host.root, signal, (settle) => host.create(name, members ?? null, timeoutMs, settle));
}

async function locateGroup<Machine extends StateMachine>(
  host: GroupHost<Machine>,
  name: string,
  options: LocateOptions | undefined,
): Promise<GroupLocation | null> {
  readOption("the name", STRING, name);
  const { refresh = false, timeoutMs, signal } = optionsOf("locate", options);
  const group = name.includes("/") ? await groupToLocate(host, name, { timeoutMs, signal }) : name;
  if (group === null) return null;
  const found = await promised<GroupLocation | "absent">(host.root, signal, (settle) =>
    host.locate(group, refresh, timeoutMs, settle),
  );
  return found === "absent" ? null : found;
}

/** Cleanups come first, so that event handlers can finish and be acknowledged. Without a hand-over, the groups stop at once. */
async function closeHost<Machine extends StateMachine>(
  host: GroupHost<Machine>,
  hooks: readonly ReplicaHook<Machine>[],
  handOver: boolean,
): Promise<void> {
  const cleanedUp = cleanUp(host.root, hooks);
  if (handOver && hooks.length > 0) await cleanedUp;
  await new Promise<void>((resolve) => host.root.hostProcess.beforeClose(() => host.close(resolve, handOver)));
  await cleanedUp;
}

function cleanUp({ clock }: Pick<Group, "clock">, hooks: readonly { close(): Promise<unknown> }[]): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.setTimer(clock.now() + CLEANUP_MICROS, resolve);
    void Promise.all(hooks.map((hook) => hook.close())).then(() => resolve(clock.clearTimer(timer)));
  });
}

function describeGroups<Machine extends StateMachine>(host: GroupHost<Machine>, isClosed: boolean): RaftHostStatus["groups"] {
  const { failure } = host.root;
  const state = isClosed ? "closed" : failure === null ? "joining" : "failed";
  const withoutNode = { role: "follower", quiescent: false } as const;
  const foreign = [...host.foreignGroups]
    .filter(({ group }) => host.startFailureOf(group) === null)
    .map(({ name }) => ({ name, state, ...withoutNode, failure }) as const);
  // An unstarted group is shown like one that could not be opened, even while another attempt is in progress.
  const unstarted = [...host.unstarted].map(
    ({ name, group }) => ({ name, state: "closed", ...withoutNode, failure: host.startFailureOf(group) }) as const,
  );
  const opened = [...host.groups].filter(({ record }) => host.startFailureOf(record.group) === null).map(describe);
  return [...opened, ...foreign, ...unstarted].sort((a, b) => (a.name < b.name ? -1 : 1));
}

function describe<Machine extends StateMachine>({
  record,
  node,
  refusal,
}: HostedGroup<Machine>): RaftHostStatus["groups"][number] {
  const raft = node.running?.raft;
  return {
    name: record.name,
    state: node.state,
    role: roleOf(node),
    quiescent: raft?.quiescent ?? false,
    failure: refusal ?? node.failure,
  };
}
