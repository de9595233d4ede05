/** Derives the options of the Raft node from the server's options and its memory plan. */
import type { RaftNodeOptions } from "@quorate/raft";
import { KvMachine, type KvMachineOptions } from "../store/index.js";
import { type MemoryPlan, SESSION_LIMITS } from "./memory/plan.js";
import type { ServerOptions } from "./options.js";

type CommonNodeOptions = Omit<RaftNodeOptions<KvMachine>, "id" | "cluster">;

/** The options that a static node and a discovered replica have in common. The library reports any that are missing. */
export function nodeOptions(
  options: ServerOptions,
  memory: MemoryPlan,
  observers: Pick<KvMachineOptions, "observer" | "onAuthState">,
): CommonNodeOptions {
  const { listenPeer, peerAddress, peerTls, console: _console, auth: _auth, ...own } = options;
  const { listenClient: _client, clientTls: _tls, advertiseClient: _advertised, snapshotFormat: _format, ...others } = own;
  const { maxConnections: _connections, watchProgressNotifyIntervalMs: _progress, ...rest } = others;
  const { quotaBytes: _quota, autoCompaction: _compaction, memoryBytes: _memory, ...shared } = rest;
  const { snapshotLogBytes, maxTrailingBytes, maxPendingBytes, segmentBytes } = memory;
  return {
    snapshotLogBytes,
    // Writes wait for a snapshot when the log reaches `maxLogBytes`, so a snapshot must start before that, even if the state is
    // larger than the log.
    maxSnapshotLogBytes: Math.floor(memory.maxLogBytes / 2),
    maxTrailingBytes,
    maxPendingBytes,
    segmentBytes,
    maxSessions: memory.maxSessions,
    ...SESSION_LIMITS,
    ...shared,
    stateMachine: () => new KvMachine({ maxMemoryBytes: memory.maxDataBytes, ...observers }),
    ...(listenPeer !== undefined && { listenAddress: listenPeer }),
    ...(peerAddress !== undefined && { address: peerAddress }),
    ...(peerTls !== undefined && { tls: peerTls }),
  };
}
