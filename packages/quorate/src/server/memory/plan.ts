/**
 * How much memory this process may use, and how it is divided. A node keeps its data in memory, a second copy of what changes
 * while a snapshot is written or restored, the newest part of the log, and current requests. The quota is chosen so that all of
 * this fits, because the system kills a process that exceeds its limit.
 */
import { readFileSync } from "node:fs";
import { totalmem } from "node:os";
import { getHeapStatistics } from "node:v8";
import { cgroupMemoryLimit } from "./cgroup.js";

const MEBIBYTE = 1024 * 1024;
/** The memory that the process needs without any data. */
const PROGRAM_BYTES = 120 * MEBIBYTE;
/** Below this much memory, uncollected buffers are a significant share. */
const SMALL_BYTES = 1024 * MEBIBYTE;
/** etcd's default. */
const MAX_QUOTA_BYTES = 2048 * MEBIBYTE;
/** The memory of a client connection with TLS and one watch, rounded up. */
const CONNECTION_BYTES = 64 * 1024;
const MIN_CONNECTIONS = 1000;
/** Equal to the limit on concurrent calls. */
const MAX_CONNECTIONS = 65_536;
/** The writes that one client may have in flight, and the bytes of their results that are kept for retries. */
export const SESSION_LIMITS = { maxSessionRequests: 1024, maxSessionResultBytes: 128 * 1024 } as const;
/** The memory of a session at both limits, rounded up. */
const SESSION_BYTES = 512 * 1024;
const MIN_SESSIONS = 64;
const MAX_SESSIONS = 10_000;

export interface MemoryPlan {
  /** If the data exceeds this size, the node stops with an error. */
  readonly maxDataBytes: number;
  readonly quotaBytes: number;
  /** The largest quota that fits. */
  readonly maxQuotaBytes: number;
  readonly snapshotLogBytes: number;
  readonly maxTrailingBytes: number;
  readonly segmentBytes: number;
  readonly maxPendingBytes: number;
  /** Writes wait when the commands in memory exceed this. */
  readonly maxLogBytes: number;
  /** Garbage is collected when buffers have grown by this much. Null: Node.js decides. */
  readonly collectAfterBytes: number | null;
  /** The heap may grow by about this much before garbage is collected. Null: Node.js decides. */
  readonly heapGrowthBytes: number | null;
  readonly maxUnfinishedBytes: number;
  readonly maxUnreadBytes: number;
  readonly maxConnections: number;
  readonly maxSessions: number;
}

/** The smallest limit of this process, its cgroup (a container or a systemd slice) and the machine, and `limit`. */
export function availableMemory(limit?: number): number {
  // Without a limit, this is 0 or an impossibly large number.
  const container = process.constrainedMemory() || Number.POSITIVE_INFINITY;
  return Math.min(limit ?? Number.POSITIVE_INFINITY, totalmem(), container, cgroupMemoryLimit(), dataLimit());
}

/** Each thread takes up to 64 MiB of RLIMIT_DATA for its code. Together, they may take a quarter. */
export function threadLimit(): number {
  return Math.floor(dataLimit() / 4 / (64 * MEBIBYTE));
}

/** Measured once, so that all plans of a member agree. */
let reservedBytes: number | undefined;

/** What remains of RLIMIT_DATA, as `ulimit -d` and systemd's LimitDATA set it. */
function dataLimit(): number {
  try {
    const [, soft] = /^Max data size\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8")) ?? [];
    if (soft === undefined) return Number.POSITIVE_INFINITY;
    reservedBytes ??= codeBytes();
    return Number(soft) - reservedBytes;
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}

/** The writable mappings for compiled code count against RLIMIT_DATA even while unused. They are 512 MiB. */
function codeBytes(): number {
  const mappings = [...readFileSync("/proc/self/maps", "utf8").matchAll(/^(\w+)-(\w+) rwxp /gm)];
  return mappings.reduce((sum, [, start, end]) => sum + Number(BigInt(`0x${end}`) - BigInt(`0x${start}`)), 0);
}

export function planMemory(available: number, heapLimit = getHeapStatistics().heap_size_limit): MemoryPlan {
  const usable = Math.max(available - PROGRAM_BYTES, available / 4);
  const share = (part: number, max: number): number => Math.floor(Math.min(usable / part, max));
  return {
    maxDataBytes: share(4 / 3, Number.POSITIVE_INFINITY),
    // With small keys, about half of the data is the index and the leases, which are in the JavaScript heap.
    quotaBytes: share(4, Math.min(MAX_QUOTA_BYTES, heapLimit / 2)),
    maxQuotaBytes: share(4, heapLimit / 2),
    // Up to four times as much of the log may be kept for a follower that needs it. So maxLogBytes must be well above that, or
    // writes would stop.
    snapshotLogBytes: share(32, 64 * MEBIBYTE),
    maxTrailingBytes: share(32, 64 * MEBIBYTE),
    segmentBytes: share(32, 64 * MEBIBYTE),
    maxPendingBytes: share(16, 64 * MEBIBYTE),
    maxLogBytes: share(3, Number.POSITIVE_INFINITY),
    collectAfterBytes: usable < SMALL_BYTES ? share(16, 64 * MEBIBYTE) : null,
    heapGrowthBytes: usable < SMALL_BYTES ? null : 64 * MEBIBYTE,
    maxUnfinishedBytes: share(8, 256 * MEBIBYTE),
    maxUnreadBytes: share(4, 1024 * MEBIBYTE),
    maxConnections: Math.max(MIN_CONNECTIONS, share(4 * CONNECTION_BYTES, MAX_CONNECTIONS)),
    maxSessions: Math.max(MIN_SESSIONS, share(8 * SESSION_BYTES, MAX_SESSIONS)),
  };
}
