/// <reference lib="esnext.disposable" preserve="true" />
/** Opens a replica of a self-managing cluster on the real ports, and wraps it in promises. */

import { ControlSocket } from "./platform/control/control-socket.js";
import { replicaTarget } from "./platform/control/targets.js";
import { finishRecovery } from "./platform/disk/in-place.js";
import {
  createClock,
  createDisk,
  createLookup,
  createRandom,
  createTransport,
  defaultReplicaName,
  findOwnAddress,
  retryingLookup,
} from "./platform/index.js";
import type { WriteLog } from "./platform/log/event-log.js";
import { logNode, writerOf } from "./platform/log/logger.js";
import { emitWarning } from "./platform/log/process-warning.js";
import { detached, emptyContextReady } from "./platform/process/async-context.js";
import { failIfTimersAreFrozen } from "./platform/process/fake-timers.js";
import { createHeapGauge } from "./platform/process/heap-gauge.js";
import { withPendingLimits } from "./platform/process/heap-limit.js";
import { createProber } from "./platform/tcp/create-transport.js";
import { Exposure } from "./platform/tcp/exposure.js";
import { firstRemote } from "./platform/tcp/loopback-name.js";
import { DEFAULT_SETTINGS } from "./platform/tcp/options.js";
import { peerSecurityOf } from "./platform/tls/peer-security.js";
import { HOOKS, wrappedPorts } from "./platform/wrap-ports.js";
import { asOpeningError, shown } from "./runtime/api/given-options.js";
import { PEER_ALIASES, resolveAliases } from "./runtime/api/member-options.js";
import { BOOLEAN, FUNCTION, readOptions } from "./runtime/api/option-rules.js";
import { isEveryAddress } from "./runtime/api/reachable-address.js";
import type { Lookup } from "./runtime/discovery/neighbors.js";
import { checkReplicaOptions, EXAMPLE_OPTIONS, REPLICA_OPTION_NAMES, type ReplicaOptions } from "./runtime/discovery/options.js";
import { ReplicaHost, type ReplicaPorts, type ReplicaStatus } from "./runtime/discovery/replica-host.js";
import { findWorkingCluster } from "./runtime/discovery/working-cluster.js";
import { rejecting } from "./runtime/facade/promised.js";
import { notExecuted } from "./runtime/group/outcomes.js";
import { createNodeApi, type Ports, type RaftNode, type StateMachine } from "./runtime/index.js";
import { logLine } from "./runtime/printable.js";
import { exposition, type Metric } from "./runtime/prometheus.js";
import { asError, runTask } from "./runtime/task.js";

/** A member of a self-managing cluster. See docs/guides/discovery.md. */
export interface Replica<Machine extends StateMachine = StateMachine> extends AsyncDisposable {
  /** Resolves with the node once the replica has found or formed its cluster. Rejects if the replica fails or closes first. */
  readonly started: Promise<RaftNode<Machine>>;
  /** Like `started`, but also waits until the replica has caught up, and votes if its vote is needed. */
  readonly ready: Promise<RaftNode<Machine>>;
  /** Resolves with the error if the replica fails, and stays pending otherwise. Close the replica when it resolves. */
  readonly failed: Promise<Error>;
  status(): ReplicaStatus;
  /** The metrics of the replica and, once it has started, of its node, in Prometheus's text format. */
  metrics(): string;
  /**
   * Gives up this replica's vote, which takes at most five election timeouts, and then closes the node. Call it on SIGTERM. With
   * `leave: false`, the replica keeps its vote, which suits an immediate restart.
   */
  close(options?: { readonly leave?: boolean }): Promise<void>;
}

/** Hooks of `openReplica`. */
export interface ReplicaExtras {
  /**
   * Receives membership decisions, alarms, and what the replica is waiting for. By default they go to the option `logger`. Without
   * one, problems become process warnings.
   */
  readonly log?: (level: "info" | "warn" | "error", message: string) => void;
  /** Wraps the node's I/O ports, for example to record metrics. If it replaces the transport, `secret` and `tls` are errors. */
  readonly wrapPorts?: (ports: Ports) => Ports;
  /** @internal Declares that `wrapPorts` never uses a buffer after passing it on, so that large buffers can be freed early. */
  readonly keepsNoBuffers?: boolean;
  /** @internal The CA file of a server's client port. If peers share that CA, their certificates must state both key usages. */
  readonly clientCaFile?: string | undefined;
}

const REPLICA_METRICS: readonly Metric<ReplicaStatus>[] = [
  ["replica_ready", "Whether calls through the replica succeed.", ({ ready }) => ready],
  [
    "replica_alarms",
    "1 for each type of active discovery alarm.",
    ({ alarms }) => [...new Set(alarms.map(({ type }) => type))].map((type) => [{ type }, 1]),
  ],
];

const BEFORE_RECOVERY = "before-recovery";
const RECOVERED = `recovered as the only member of a new cluster. Empty replicas join it, so move the other survivors' data aside. The old files are in the subdirectory ${BEFORE_RECOVERY}, which you can delete`;

/** Returns the options with their aliases resolved, or throws what `openReplica` would reject with. It opens nothing. */
export function validateReplicaOptions<Machine extends StateMachine>(given: ReplicaOptions<Machine>): ReplicaOptions<Machine> {
  const { options, rethrow } = resolveAliases<ReplicaOptions<Machine>>(
    "openReplica",
    given,
    REPLICA_OPTION_NAMES,
    PEER_ALIASES,
    EXAMPLE_OPTIONS,
  );
  try {
    checkReplicaOptions(options);
    createLookup(options.discover);
    peerSecurityOf(options);
  } catch (error) {
    rethrow(error);
  }
  return options;
}

/**
 * Opens a replica that finds its peers by discovery. Every replica runs the same code with the same options, and the cluster adds,
 * promotes and replaces members by itself. Resolves once the data directory is locked, and rejects like `openRaftNode`.
 *
 * ```ts
 * const replica = await openReplica({ directory: "data", discover: "dns:app-peers:2380", secret, stateMachine: counter });
 * process.once("SIGTERM", () => replica.close());
 * const node = await replica.ready;
 * ```
 */
export async function openReplica<Machine extends StateMachine>(
  given: ReplicaOptions<Machine>,
  extras: ReplicaExtras = {},
): Promise<Replica<Machine>> {
  // The transport may be created much later, so its credentials are checked now too.
  const options = validateReplicaOptions(given);
  const hooks = readOptions("openReplica", { ...HOOKS, log: FUNCTION }, extras);
  await emptyContextReady;
  return await detached(() => open(options, hooks));
}

async function open<Machine extends StateMachine>(
  options: ReplicaOptions<Machine>,
  extras: ReplicaExtras,
): Promise<Replica<Machine>> {
  const write = writerOf(options.logger);
  const log = discoveryLogOf(extras, write);
  const settings = checkReplicaOptions(withPendingLimits(options, "node"), defaultReplicaName());
  const lookup = createLookup(options.discover);
  await checkExposure(options, lookup);
  const lookupBeforeRecovery = retryingLookup(lookup, ({ message }) =>
    log("warn", `the recovery goes ahead without checking for a working cluster, because discovery failed: ${message}`),
  );
  const clock = createClock();
  const findObstacle = () => findWorkingCluster(settings, { clock, lookup: lookupBeforeRecovery, probe: createProber(options) });
  const recovery = await finishRecovery(options.directory, BEFORE_RECOVERY, (done) =>
    runTask<string | null>(findObstacle, done),
  ).catch((error: unknown) => {
    throw asOpeningError("dataDirectory", asError(error));
  });
  if (recovery === "recovered") log("warn", RECOVERED);
  else if (recovery !== null)
    log(
      "warn",
      `the prepared recovery was discarded, because ${recovery.discarded}. If the cluster has no quorum, repeat \`quorate recover --in-place\``,
    );
  const socket = new ControlSocket();
  const ports: ReplicaPorts = {
    clock,
    random: createRandom(),
    disk: socket.follow(createDisk(options.directory)),
    heap: createHeapGauge(),
    lookup,
    findOwnAddress: (addresses, done) => void findOwnAddress(addresses, options.listenAddress).then(done, () => done(null)),
    transportAt: (address) => createTransport(options, address, extras.clientCaFile),
    wrapNodePorts: (nodePorts) => wrappedPorts(nodePorts, extras, options),
  };
  const started = deferred<RaftNode<Machine>>();
  const ready = deferred<RaftNode<Machine>>();
  const failed = deferred<Error>();
  const abandon = (error: Error): void => {
    started.reject(error);
    ready.reject(error);
  };
  let node: RaftNode<Machine> | null = null;
  const host = new ReplicaHost(settings, ports, options.stateMachine, {
    started(opened) {
      logNode(opened, write);
      node = createNodeApi(opened);
      started.resolve(node);
    },
    ready() {
      if (node !== null) ready.resolve(node);
    },
    failed(error) {
      abandon(error);
      failed.resolve(error);
    },
    log,
  });
  await new Promise<void>((resolve, reject) => host.open((error) => (error === null ? resolve() : reject(error))));
  failIfTimersAreFrozen(clock, host);
  // Without the wait, a caller that lists the directory would see the socket's temporary folder.
  await socket.open(options, extras.log === undefined ? write : (_level, _fields, message) => log("warn", message), (group) =>
    replicaTarget(node, host.status(), group),
  );
  const close: Replica["close"] = rejecting((closeOptions) => {
    const { leave = true } = readOptions("close", { leave: BOOLEAN }, closeOptions);
    abandon(notExecuted("closed", "the replica was closed", { retry: "elsewhere" }));
    return new Promise((resolve) => detached(() => host.close(resolve, leave)));
  });
  return {
    started: started.promise,
    ready: ready.promise,
    failed: failed.promise,
    status: () => host.status(),
    metrics() {
      const status = host.status();
      return exposition(REPLICA_METRICS, [[{ member: status.name }, status]]) + (node?.metrics() ?? "");
    },
    close,
    [Symbol.asyncDispose]: () => close(),
  };
}

/**
 * A replica listens only once it has discovered its own address, which can take long. This reports beforehand what the transport
 * would refuse then, as far as the first lookup shows it.
 */
async function checkExposure(options: ReplicaOptions, lookup: Lookup): Promise<void> {
  const exposure = new Exposure(options);
  if (!exposure.isConfined) return;
  const { listenAddress, address } = options;
  // Nothing else may be keeping the process alive yet.
  const keepAlive = setInterval(() => undefined, DEFAULT_SETTINGS.handshakeTimeoutMs);
  const discovered = (): Promise<readonly string[]> => new Promise((resolve) => lookup((_error, found) => resolve(found ?? [])));
  const addresses = listenAddress === undefined ? [address ?? [], await discovered()].flat() : [listenAddress];
  const remote = addresses.find(isEveryAddress) ?? (await firstRemote(addresses, DEFAULT_SETTINGS.handshakeTimeoutMs));
  clearInterval(keepAlive);
  if (remote !== undefined) throw exposure.refusal(`the peer address ${shown(remote)} is not on loopback`);
}

function discoveryLogOf({ log }: ReplicaExtras, write: WriteLog | null): NonNullable<ReplicaExtras["log"]> {
  return (level, message) => {
    if (log !== undefined) log(level, logLine(message));
    else if (write !== null) write(level, {}, message);
    else if (level !== "info") emitWarning(message);
  };
}

function deferred<T>(): PromiseWithResolvers<T> {
  const resolvers = Promise.withResolvers<T>();
  // A program may await only one of these promises.
  resolvers.promise.catch(() => undefined);
  return resolvers;
}
