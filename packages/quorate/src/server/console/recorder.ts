/** Samples this member once a second, so that a console that is opened after an incident still shows what led up to it. */

import type { Backend } from "../../api/index.js";
import { PACKAGE_VERSION } from "../../api/package-files.js";
import type { KvMachine } from "../../store/index.js";
import type { PeerTraffic } from "../metrics/metered-ports.js";
import { SampleHistory } from "./samples.js";
import type { DiscoveryAlarm, MemberReport } from "./wire.js";

/** What the console needs from its server. */
export interface ObservedServer {
  /** Returns null until the node has started. */
  readonly backend: () => Backend | null;
  readonly notReadyReason: () => string | null;
  readonly alarms: () => readonly DiscoveryAlarm[];
  readonly memoryLimitBytes: number;
  /** A time of `performance.now()`. The recorder may be created much later. */
  readonly startedAt: number;
  /** By the peer's name. */
  readonly traffic: ReadonlyMap<string, PeerTraffic>;
}

const PEEK_TIMEOUT_MS = 200;

/** Reads this member's own store. Resolves with null if it has none yet, or is still replaying its log. */
export function peek<T>({ node }: Backend, query: (machine: KvMachine) => T): Promise<T | null> {
  return node.read(query, { consistency: "stale", timeoutMs: PEEK_TIMEOUT_MS }).catch(() => null);
}

export class Recorder {
  readonly #server: ObservedServer;
  readonly #history = new SampleHistory();
  /** When each peer's count of received bytes was last seen to change. This costs a message nothing, unlike reading the clock. */
  readonly #lastActivity = new WeakMap<PeerTraffic, { readonly bytes: number; readonly at: number }>();
  #syncs = { count: 0, totalMs: 0 };
  #lastSyncMs: number | null = null;
  #previous: { readonly at: number; readonly lastApplied: number } | null = null;
  #timer: NodeJS.Timeout | undefined;

  constructor(server: ObservedServer) {
    this.#server = server;
  }

  synced(path: string, seconds: number): void {
    if (!path.startsWith("log/")) return;
    this.#syncs.count += 1;
    this.#syncs.totalMs += seconds * 1000;
  }

  /** Samples on the full second, so that the samples of all members line up in a chart. */
  start(): void {
    const now = Date.now();
    this.#timer = setTimeout(
      () => {
        this.start();
        void this.#sample();
      },
      (Math.round(now / 1000) + 1) * 1000 - now,
    ).unref();
  }

  stop(): void {
    clearTimeout(this.#timer);
  }

  async report(backend: Backend, seconds: number): Promise<MemberReport> {
    const dataBytes = await peek(backend, (machine) => machine.sizeInBytes);
    const node = backend.status();
    const { state, role, leaderHeardMs, commitIndex, lastApplied, lastLogIndex, snapshotIndex, recovering } = node;
    return {
      id: backend.memberId.toString(16),
      nowMs: Date.now(),
      details: {
        ...{ state, role, leaderHeardMs, commitIndex, lastApplied, lastLogIndex, snapshotIndex, recovering, dataBytes },
        version: PACKAGE_VERSION,
        uptimeMs: Math.round(performance.now() - this.#server.startedAt),
        term: node.currentTerm,
        leader: node.leader?.name ?? null,
        notReady: this.#server.notReadyReason(),
        alarms: this.#server.alarms(),
        syncMs: this.#lastSyncMs,
        memoryBytes: process.memoryUsage.rss(),
        memoryLimitBytes: this.#server.memoryLimitBytes,
        // JSON has no infinity.
        quotaBytes: Math.min(backend.space.quotaBytes, Number.MAX_SAFE_INTEGER),
      },
      links: node.peers.map(({ name, connected, matchIndex }) => ({
        name,
        connected,
        matchIndex,
        silentMs: this.#silentMs(this.#server.traffic.get(name)),
      })),
      samples: this.#history.latest(seconds),
    };
  }

  #silentMs(traffic: PeerTraffic | undefined): number | null {
    if (traffic === undefined || traffic.bytesReceived === 0) return null;
    const last = this.#lastActivity.get(traffic);
    if (last?.bytes === traffic.bytesReceived) return Math.round(performance.now() - last.at);
    this.#lastActivity.set(traffic, { bytes: traffic.bytesReceived, at: performance.now() });
    return 0;
  }

  async #sample(): Promise<void> {
    const backend = this.#server.backend();
    if (backend === null) return;
    for (const traffic of this.#server.traffic.values()) this.#silentMs(traffic);
    const time = Math.round(Date.now() / 1000);
    const at = performance.now();
    const { currentTerm: term, lastApplied } = backend.status();
    const previous = this.#previous;
    this.#previous = { at, lastApplied };
    const { count, totalMs } = this.#syncs;
    this.#syncs = { count: 0, totalMs: 0 };
    const syncMs = count === 0 ? null : Math.round((100 * totalMs) / count) / 100;
    this.#lastSyncMs = syncMs ?? this.#lastSyncMs;
    const appliedPerSecond =
      previous === null ? 0 : Math.round((1000 * (lastApplied - previous.lastApplied)) / (at - previous.at));
    const dataBytes = await peek(backend, (machine) => machine.sizeInBytes);
    this.#history.add({ time, term, appliedPerSecond, syncMs, memoryBytes: process.memoryUsage.rss(), dataBytes });
  }
}
