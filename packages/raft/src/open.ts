/** Opens a node, or a host of many groups, on the real ports, and wraps it in promises. */
import { ControlSocket } from "./platform/control/control-socket.js";
import { hostTarget, nodeTarget } from "./platform/control/targets.js";
import { checkBackupTarget } from "./platform/disk/paths.js";
import { createClock, createDisk, createRandom, createTransport, locateFile } from "./platform/index.js";
import { logHost, logNode, warnThrough, writerOf } from "./platform/log/logger.js";
import { detached, emptyContextReady } from "./platform/process/async-context.js";
import { failIfTimersAreFrozen } from "./platform/process/fake-timers.js";
import { createHeapGauge } from "./platform/process/heap-gauge.js";
import { withPendingLimits } from "./platform/process/heap-limit.js";
import { HOOKS, wrappedPorts } from "./platform/wrap-ports.js";
import { MEMBER_ALIASES, type MemberOptions, resolveAliases } from "./runtime/api/member-options.js";
import type { ObjectKinds } from "./runtime/api/object-kinds.js";
import { FUNCTION, readOptions, STRING } from "./runtime/api/option-rules.js";
import { HOST_OPTION_NAMES, OPTION_NAMES } from "./runtime/api/options.js";
import type { LocateFile } from "./runtime/facade/backup-api.js";
import type { RaftHost, RaftHostOptions } from "./runtime/facade/raft-host.js";
import { createNodeApi, type Ports, type RaftNode, type RaftNodeOptions, type StateMachine } from "./runtime/index.js";
import { createNodeHost } from "./runtime/process/node-host.js";

/** Hooks for tests and tools. Applications do not need them. */
export interface OpenExtras {
  /**
   * Wraps the node's I/O ports (clock, disk, transport and random), for example to record metrics or inject faults. The ports are
   * plain objects, so you can spread them. A transport that replaces the built-in one must protect its own connections, so
   * `secret` and `tls` are then errors.
   */
  readonly wrapPorts?: (ports: Ports) => Ports;
  /** @internal Declares that `wrapPorts` never uses a buffer after passing it on, so that large buffers can be freed early. */
  readonly keepsNoBuffers?: boolean;
  /** @internal The CA file of a server's client port. If peers share that CA, their certificates must state both key usages. */
  readonly clientCaFile?: string | undefined;
  /** @internal Receives the warnings about options that put data at risk, if there is no logger. Defaults to a process warning. */
  readonly onHazard?: (message: string) => void;
  /**
   * For `openRaftNode`: the cluster ID from `inspectDirectory` or `askClusterId`, if the initial members or the token are no longer
   * known. `cluster` then only needs to list some current members for a node that joins.
   */
  readonly clusterId?: string;
}

/**
 * Opens a node: locks and recovers its data directory, starts listening, and joins the cluster in the background. Resolves once
 * the node is listening. At that point it may still be waiting for the other initial members or for a leader, which `status()`
 * reports.
 *
 * On failure, it releases all resources and rejects with a `RaftError` that has one of these codes:
 *
 * - `invalidArgument`: an option is invalid, or the peer port would listen beyond loopback without `secret`, `tls` or `insecure`.
 * - `dataDirectory`: the directory is locked, damaged, not writable, or belongs to another node.
 * - `address`: the node cannot listen on its address.
 * - `outdated`: the node is the only voter, and its `defineMachine` definition lacks a step or changes the keys of `initial`.
 *
 * ```ts
 * const cluster = [{ name: "a", address: "127.0.0.1:7400" }];
 * await using node = await openRaftNode({ id: "a", cluster, directory: "data/a", stateMachine: counter });
 * ```
 */
export async function openRaftNode<Machine extends StateMachine>(
  options: RaftNodeOptions<Machine> | (Omit<RaftNodeOptions<Machine>, "id" | "cluster"> & MemberOptions),
  extras: OpenExtras = {},
): Promise<RaftNode<Machine>> {
  const { options: own, rethrow } = resolveAliases<RaftNodeOptions<Machine>>(
    "openRaftNode",
    options,
    OPTION_NAMES,
    MEMBER_ALIASES,
  );
  extras = readOptions("openRaftNode", { ...HOOKS, onHazard: FUNCTION, clusterId: STRING }, extras);
  return await opening<RaftNode<Machine>>((opened, refused) => {
    const socket = new ControlSocket();
    const node = createNodeHost(withPendingLimits(own, "node"), () => portsOf(own, extras, socket), extras.clusterId);
    node.open((error) => {
      if (error !== null) return refused(error);
      const write = writerOf(options.logger);
      logNode(node, write, extras.onHazard);
      const api = createNodeApi(node);
      void socket.open(own, write, (group) => nodeTarget(api, group));
      opened(api);
    });
    failIfTimersAreFrozen(node.clock, node);
  }).catch(rethrow);
}

/**
 * Opens a host, which runs many Raft groups in one process (see docs/guides/many-groups.md). Resolves once the host is listening
 * and has opened the groups in its data directory. Rejects with the same errors as `openRaftNode`.
 *
 * ```ts
 * await using host = await openRaftHost({ id: "a", cluster, directory: "data/a", stateMachine: counter });
 * ```
 */
export async function openRaftHost<Machine extends StateMachine, Kinds extends ObjectKinds = Record<never, never>>(
  options: RaftHostOptions<Machine, Kinds> | (Omit<RaftHostOptions<Machine, Kinds>, "id" | "cluster"> & MemberOptions),
  extras: Omit<OpenExtras, "clusterId" | "onHazard"> = {},
): Promise<RaftHost<Machine, Kinds>> {
  const { options: own, rethrow } = resolveAliases<RaftHostOptions<Machine, Kinds>>(
    "openRaftHost",
    options,
    HOST_OPTION_NAMES,
    MEMBER_ALIASES,
  );
  extras = readOptions("openRaftHost", HOOKS, extras);
  // A program with a single group does not pay for loading this code. A module keeps the async context of its first import.
  await emptyContextReady;
  const { createGroupHost, createHostApi } = await detached(() => import("./runtime/facade/raft-host.js"));
  return await opening<RaftHost<Machine, Kinds>>((opened, refused) => {
    const socket = new ControlSocket();
    const host = createGroupHost(
      withPendingLimits(own, "host"),
      () => portsOf(own, extras, socket),
      (node) => new WeakRef(node),
    );
    host.open((error) => {
      if (error !== null) return refused(error);
      const write = writerOf(options.logger);
      logHost(host, write);
      const onMistake = write === null ? (message: string) => warnThrough(undefined, message) : undefined;
      const [api, root] = [createHostApi<Machine, Kinds>(host, locateBackup, onMistake), createNodeApi(host.root)];
      void socket.open(own, write, (group) => hostTarget(api, root, host, group));
      opened(api);
    });
    failIfTimersAreFrozen(host.root.clock, host.root);
  }).catch(rethrow);
}

function locateBackup(path: string): ReturnType<LocateFile> {
  return { ...locateFile(path), checkTarget: () => checkBackupTarget(path) };
}

/** The sockets and timers that a node creates outlive the request that opens it. */
async function opening<Opened>(
  open: (opened: (result: Opened) => void, refused: (error: Error) => void) => void,
): Promise<Opened> {
  await emptyContextReady;
  return await detached(() => new Promise(open));
}

function portsOf(options: Omit<RaftNodeOptions, "stateMachine">, extras: OpenExtras, socket: ControlSocket): Ports {
  const own = options.address ?? options.cluster.find((initialMember) => initialMember.name === options.id)?.address ?? "";
  const ports = {
    clock: createClock(),
    random: createRandom(),
    disk: socket.follow(createDisk(options.directory)),
    heap: createHeapGauge(),
    transport: createTransport(options, own, extras.clientCaFile),
  };
  return wrappedPorts(ports, extras, options);
}
