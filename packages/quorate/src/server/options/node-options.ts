/** Derives the options of the Raft node from the server's options and its memory plan. */
import type { RaftNodeOptions } from "@quorate/raft";
import { invalidValue, PEER_AUTO_TLS_KEY } from "@quorate/raft/internal";
import { RaftError } from "@quorate/raft/runtime";
import { KvMachine, type KvMachineOptions } from "../../store/index.js";
import { type MemoryPlan, SESSION_LIMITS } from "../memory/plan.js";
import { maxMessageBytesOf } from "./limits.js";
import { ROWS, type ServerOptions } from "./table.js";

/** The library reports any options that are missing. */
export function nodeOptions(
  options: ServerOptions,
  memory: MemoryPlan,
  observers: Pick<KvMachineOptions, "observer" | "onAuthState" | "onChange" | "onApply" | "counts">,
): RaftNodeOptions<KvMachine> {
  const passed = Object.entries(options).filter(([name]) => ROWS[name]?.target !== undefined);
  const { snapshotLogBytes = memory.snapshotLogBytes, segmentBytes = memory.segmentBytes } = options;
  const maxEntryBytes = maxMessageBytesOf(options);
  const all = {
    // Writes wait for a snapshot when the log reaches `maxLogBytes`, so a snapshot must start before that, even if the state is
    // larger than the log.
    maxSnapshotLogBytes: Math.floor(memory.maxLogBytes / 2),
    maxTrailingBytes: memory.maxTrailingBytes,
    maxPendingBytes: memory.maxPendingBytes,
    maxSessions: memory.maxSessions,
    ...SESSION_LIMITS,
    ...Object.fromEntries(passed),
    snapshotLogBytes,
    segmentBytes,
    stateMachine: () => new KvMachine({ maxMemoryBytes: memory.maxDataBytes, ...observers }),
    ...(maxEntryBytes !== null && { maxEntryBytes }),
    ...(options.peerAutoTls === true && { secret: PEER_AUTO_TLS_KEY }),
  };
  return all as unknown as RaftNodeOptions<KvMachine>;
}

/** A limit that the caller did not set comes from the memory plan, so the node can only reject it if the budget is too small. */
export function blameMemory(error: unknown, options: ServerOptions, memory: MemoryPlan): unknown {
  const option = error instanceof RaftError ? (error.option ?? "") : "";
  const isPlanned = (option in memory || option === "maxSnapshotLogBytes") && Reflect.get(options, option) === undefined;
  return isPlanned ? invalidValue("memoryBytes", options.memoryBytes, "give at least 134217728 (128 MiB)") : error;
}
