/** Opens the Raft node of a server, from a static list of members or by discovery, behind one interface. */
import { setTimeout } from "node:timers/promises";
import type { Alarm, OpenExtras, RaftNode, RaftNodeOptions, ReplicaExtras, ReplicaOptions } from "@quorate/raft";
import { openRaftNode, openReplica } from "@quorate/raft/internal/node";
import { RaftError } from "@quorate/raft/runtime";
import { FeatureVersion, type KvMachine, raiseFeatureVersionCommand, startRevisionCommand } from "../store/index.js";
import { untilReady } from "./readiness.js";

export interface ServerMember {
  /** Resolves when the node may serve clients. Stays pending if the member fails or closes first, as does `ready`. */
  readonly started: Promise<RaftNode<KvMachine>>;
  readonly ready: Promise<void>;
  /** Resolves with the reason if discovery fails. Failures of a started node are also reported by its events. */
  readonly failed: Promise<string>;
  /** Why the member is not ready, or null if it is. */
  notReadyReason(): string | null;
  readonly alarms: () => readonly Alarm[];
  /** The discovered peer address. Empty for a static member. */
  peerAddress(): string;
  close(leave: boolean): Promise<void>;
}

const RETRY_MS = 50;
const EMPTY_STORE_REVISION = 1;

function forever(): Promise<never> {
  return new Promise(() => undefined);
}

export async function openStaticMember(options: RaftNodeOptions<KvMachine>, extras: OpenExtras): Promise<ServerMember> {
  const node = await openRaftNode({ ...options, localSocket: false }, extras);
  return {
    started: Promise.resolve(node),
    ready: untilReady(node),
    failed: forever(),
    notReadyReason: () => node.readiness().reason,
    alarms: () => [],
    peerAddress: () => "",
    close: () => node.close(),
  };
}

export async function openDiscoveredMember(options: ReplicaOptions<KvMachine>, extras: ReplicaExtras): Promise<ServerMember> {
  const replica = await openReplica({ ...options, localSocket: false }, extras);
  const closed = new AbortController();
  let isServing = false;
  const start = async (): Promise<RaftNode<KvMachine>> => {
    const node = await replica.started;
    if (replica.status().bootstrapped) await startRevisionsFromClock(node, closed.signal);
    closed.signal.throwIfAborted();
    isServing = true;
    return node;
  };
  const started = start().catch(forever);
  return {
    started,
    ready: Promise.all([replica.ready, started]).then(() => undefined, forever),
    failed: replica.failed.then(({ message }) => message),
    notReadyReason: () => replica.status().reason ?? (isServing ? null : "the store is being initialized"),
    alarms: () => replica.status().alarms,
    peerAddress: () => replica.status().address ?? "",
    close(leave) {
      closed.abort();
      return replica.close({ leave });
    },
  };
}

/**
 * Fencing tokens are revisions. If all disks are lost, the replicas bootstrap a new cluster by themselves, and a database that
 * remembers the old cluster's tokens would reject the new ones forever. Revisions therefore start at the time in microseconds,
 * which the old cluster can have reached only with more than a million writes per second.
 *
 * Every member waits for this before it serves a client, so no write can come first.
 */
async function startRevisionsFromClock(node: RaftNode<KvMachine>, signal: AbortSignal): Promise<void> {
  const isEmpty = (machine: KvMachine): boolean => machine.currentRevision === EMPTY_STORE_REVISION;
  // A stale read waits for the log to be replayed, and for a snapshot to be restored. Neither has a time limit.
  const mayBeEmpty = (): Promise<boolean> =>
    node.read(isEmpty, { consistency: "stale" }).catch((error: unknown) => {
      if (error instanceof RaftError && error.code === "timeout") return mayBeEmpty();
      throw error;
    });
  while (await mayBeEmpty()) {
    try {
      if (!(await node.read(isEmpty, { signal }))) return;
      // Only builds that support this version can join a cluster that discovery has bootstrapped, so no gate is needed.
      await node.propose(raiseFeatureVersionCommand(FeatureVersion.explicit), { signal });
      await node.propose(startRevisionCommand(Date.now() * 1000), { signal });
    } catch {
      await setTimeout(RETRY_MS, undefined, { signal });
    }
  }
}
