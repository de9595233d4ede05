/**
 * @quorate/raft: Raft consensus for a Node.js program.
 *
 * ```ts
 * const node = await openRaftNode({ id: "a", cluster, directory: "./data/a", stateMachine: () => new Counter() });
 * const { result } = await node.propose(command);
 * const value = await node.read((counter) => counter.value);
 * ```
 */
import { createClock, createDisk, createRandom, parseAddress, TcpTransport, timeoutsFor } from "./platform/index.js";
import {
  createGroupHost,
  createHostApi,
  createNodeApi,
  isEveryAddress,
  openHost,
  type Ports,
  RaftError,
  type RaftHost,
  type RaftHostOptions,
  type RaftNode,
  type RaftNodeOptions,
  type StateMachine,
} from "./runtime/index.js";

export type { Index, Micros, Role, Term } from "./core/index.js";
export {
  type BackupSummary,
  backUpDirectory,
  checkBackup,
  type DirectoryBackup,
  type Finding,
  inspectDirectory,
  planRecovery,
  type RecoveryMade,
  type RecoveryPlan,
  Refusal,
  type RestoreMade,
  recoverDirectory,
  restoreDirectory,
  type ScannedDirectory,
  type StateRewrite,
  writeBackupFile,
} from "./offline.js";
export {
  type AbortSignalLike,
  type ChangeOptions,
  type CommittedEntry,
  type ConfigurationStatus,
  type Consistency,
  type CreateGroupOptions,
  type DurableStorage,
  type Founder,
  type KeptRecord,
  type LeaderHint,
  type MemberStatus,
  type Membership,
  type MembershipProgress,
  type MembershipResult,
  type NewMember,
  type NodeEvent,
  type NodeStatus,
  type OpenSessionOptions,
  type PeerStatus,
  type PeerTlsOptions,
  type ProposeOptions,
  type ProposeResult,
  RaftError,
  type RaftErrorCode,
  type RaftHost,
  type RaftHostOptions,
  type RaftHostStatus,
  type RaftNode,
  type RaftNodeOptions,
  type ReadOptions,
  type Session,
  type SessionStatus,
  type StateMachine,
} from "./runtime/index.js";

/** For tests and tools: what a program does not need to open a node. */
export interface OpenExtras {
  /** Puts something between the node and its ports: to watch what it does, or to make a port fail. */
  readonly wrapPorts?: (ports: Ports) => Ports;
}

/**
 * Opens a node: takes the data directory, recovers what it holds, listens, and joins its cluster in the background. The
 * promise resolves when the node listens; it may still wait for its founders or a leader (`status()` tells). Rejects with a
 * RaftError: `invalidArgument` for an option, `dataDirectory` for a directory that is locked, foreign, damaged or not
 * writable, `address` for an address that can't be listened on; then nothing stays open.
 */
export function openRaftNode<Machine extends StateMachine>(
  options: RaftNodeOptions<Machine>,
  extras: OpenExtras = {},
): Promise<RaftNode<Machine>> {
  return new Promise((opened, refused) => {
    openHost(
      options,
      () => portsOf(options, extras),
      (error, node) => {
        if (error !== null || node === null) refused(error ?? new Error("the node could not be opened"));
        else opened(createNodeApi(node));
      },
    );
  });
}

/**
 * Opens one process of a cluster that keeps many groups (docs/guides/many-groups.md). Resolves when it listens and has opened the groups that its
 * directory holds. Rejects as `openRaftNode` does.
 */
export function openRaftHost<Machine extends StateMachine>(
  options: RaftHostOptions<Machine>,
  extras: OpenExtras = {},
): Promise<RaftHost<Machine>> {
  return new Promise((opened, refused) => {
    const host = createGroupHost(options, () => portsOf(options, extras));
    host.open((error) => {
      if (error === null) opened(createHostApi(host));
      else refused(error);
    });
  });
}

function portsOf(options: Omit<RaftNodeOptions, "stateMachine">, { wrapPorts }: OpenExtras): Ports {
  const own = options.address ?? options.cluster.find((founder) => founder.name === options.id)?.address ?? "";
  const listen = parseAddress(options.listenAddress ?? own);
  if (listen === null)
    throw new RaftError("invalidArgument", `listenAddress is "${options.listenAddress ?? own}": write it as host:port`, {
      outcome: "not-executed",
      retry: "never",
    });
  const dialled = isEveryAddress(own) ? null : parseAddress(own);
  const ports = {
    clock: createClock(),
    random: createRandom(),
    disk: createDisk(options.directory),
    transport: new TcpTransport({
      listen,
      ...timeoutsFor(options.electionTimeoutMs),
      ...(options.tls !== undefined && { tls: options.tls }),
      ...(dialled !== null && { dialledHost: dialled.host }),
    }),
  };
  return wrapPorts === undefined ? ports : wrapPorts(ports);
}
