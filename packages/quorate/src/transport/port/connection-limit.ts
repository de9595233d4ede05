/**
 * Limits the connections on the client port. A few more are accepted beyond the limit, briefly and only for HTTP/1.1, so that an
 * orchestrator's probes succeed and it does not restart a member that is merely full.
 */
import { readFileSync } from "node:fs";
import type { Duplex } from "node:stream";
import { WarningLimiter } from "@quorate/raft/internal/node";

/** How many connections may be open beyond the limit. */
export const RESERVED_CONNECTIONS = 64;
/** Longer than any health check takes. */
const RESERVED_FOR_MS = 10_000;
/** Descriptors that clients must leave for the log, snapshots, peers and the runtime, and for the reserved connections. */
const RESERVED_DESCRIPTORS = 128 + RESERVED_CONNECTIONS;
/** Assumed where /proc is missing. It is OPEN_MAX on macOS, and Node.js raises its soft limit as far as it can at startup. */
const ASSUMED_DESCRIPTORS = 10_240;

const OPTION = "--max-connections (maxConnections in a program)";

/** RLIMIT_NOFILE. Null if it is unknown. */
export function descriptorLimit(): number | null {
  try {
    const [, soft] = /^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8")) ?? [];
    return soft === undefined ? null : Number(soft);
  } catch {
    return null;
  }
}

/** The limit to enforce. It never lets clients use up the descriptors, because the node would fail to open its next log file. */
export function chooseConnectionLimit(
  wanted: number | undefined,
  byMemory: number,
  descriptors: number | null,
  warn: (message: string) => void,
): number {
  const available = descriptors ?? ASSUMED_DESCRIPTORS;
  const byDescriptors = Math.max(available - RESERVED_DESCRIPTORS, Math.ceil(available / 4));
  if (wanted === undefined) return Math.min(byMemory, byDescriptors);
  if (descriptors === null || wanted <= byDescriptors) return wanted;
  warn(
    `${OPTION} is ${wanted}, but the limit of ${descriptors} open files allows only ${byDescriptors} client connections: ` +
      `raise it to ${wanted + RESERVED_DESCRIPTORS} (ulimit -n, systemd's LimitNOFILE)`,
  );
  return byDescriptors;
}

export class ConnectionLimit {
  readonly max: number;
  /** Connections that were closed unserved because of the limit. */
  rejected = 0;
  readonly #warn: (message: string) => void;
  readonly #warnings = new WarningLimiter();
  readonly #admitted = new Set<Duplex>();
  /** Oldest first. */
  readonly #reserved = new Set<Duplex>();
  /** Reserved connections that have turned out to speak HTTP/1.1. */
  readonly #probes = new WeakSet<Duplex>();

  constructor(max: number, warn: (message: string) => void = () => {}) {
    this.max = max;
    this.#warn = warn;
  }

  /** Open connections, without the reserved ones. */
  get open(): number {
    return this.#admitted.size;
  }

  /** Counts a new connection. False: it is beyond the limit, and the caller must pass it to `serveProbe` or `reject`. */
  admit(socket: Duplex): boolean {
    if (this.#admitted.size < this.max) {
      this.#admitted.add(socket);
      socket.once("close", () => this.#admitted.delete(socket));
      return true;
    }
    if (this.#warnings.allow("full"))
      this.#warn(
        `the limit of ${this.max} client connections is reached, so new gRPC connections are closed (${this.rejected} so far): ` +
          `raise ${OPTION}, and the limit of open files if necessary`,
      );
    // Evicting rather than refusing keeps silent connections from locking probes out. A probe in progress is evicted last.
    if (this.#reserved.size >= RESERVED_CONNECTIONS) {
      const reserved = [...this.#reserved];
      this.reject(reserved.find((each) => !this.#probes.has(each)) ?? reserved[0] ?? socket);
    }
    this.#reserved.add(socket);
    const timer = setTimeout(() => this.reject(socket), RESERVED_FOR_MS).unref();
    socket.once("close", () => {
      clearTimeout(timer);
      this.#reserved.delete(socket);
    });
    return false;
  }

  serveProbe(socket: Duplex): void {
    this.#probes.add(socket);
  }

  /** Closes a connection that is beyond the limit. */
  reject(socket: Duplex): void {
    if (this.#reserved.delete(socket) && !this.#probes.has(socket)) this.rejected += 1;
    socket.destroy();
  }

  destroyAll(): void {
    for (const socket of [...this.#admitted, ...this.#reserved]) socket.destroy();
  }
}
