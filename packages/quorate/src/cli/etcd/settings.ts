/** Turns etcd's flags into the server's options. It reads certificates and revocation lists, but changes nothing. */
import { HIGHEST_MAX_TXN_OPS } from "../../protocol/kv/checks.js";
import { availableMemory, largestRequestBytes, planMemory, type ServerOptions } from "../../server/index.js";
import { parseDuration } from "../../server/options/duration.js";
import { MAX_INT32, PROGRESS_INTERVAL_MS } from "../../server/options/table.js";
import { NAME_LIMIT_BYTES } from "../../store/commands.js";
import { type CompactionSettings, compactionSettings } from "../serve/compaction-options.js";
import { authOf, gatewayOf } from "./access.js";
import { type GivenFlags, misconfigured } from "./given.js";
import { type PeerFlags, peerFlags, shortened } from "./peers.js";
import { clientTlsOf, peerTlsOf } from "./tls.js";
import { advertisedClientUrls, type EtcdListener, listenersOf } from "./urls.js";

const MAX_ENTRIES = 1_000_000_000;

export interface EtcdSettings {
  readonly name: string;
  readonly peer: PeerFlags;
  readonly forcesNewCluster: boolean;
  /** Everything except the membership, which depends on the data directory (membership.ts). */
  readonly options: Omit<ServerOptions, "name" | "cluster"> & { readonly clientListeners: readonly EtcdListener[] };
}

export function etcdSettings(given: GivenFlags): EtcdSettings {
  checkTreatments(given);
  given.choice("initial-cluster-state", ["new", "existing"]);
  const { name, directory } = given;
  const listeners = listenersOf(given);
  const peer = peerFlags(given);
  const clientTls = clientTlsOf(given, listeners, directory);
  const peerTls = peerTlsOf(given, peer.listen);
  const memory = planMemory(availableMemory());
  const progressMs = given.clamped("watch-progress-notify-interval", 0, PROGRESS_INTERVAL_MS.max);
  const maxStreams = given.number("max-concurrent-streams");
  return {
    name,
    peer,
    forcesNewCluster: given.isOn("force-new-cluster"),
    options: {
      directory,
      listenPeer: peer.listen.address,
      ...(clientTls !== undefined && { clientTls }),
      ...(typeof peerTls === "object" && { peerTls }),
      // As in etcd, the URLs alone decide what is exposed.
      insecure: true,
      ...timing(given),
      snapshotLogEntries: given.clamped("snapshot-count", 1, MAX_ENTRIES),
      trailingEntries: given.clamped("snapshot-catchup-entries", 1, MAX_ENTRIES),
      quotaBytes: quota(given, memory.maxQuotaBytes),
      // As in etcd, a shorter interval is raised to the minimum.
      watchProgressNotifyIntervalMs: progressMs && Math.max(PROGRESS_INTERVAL_MS.min, Math.round(progressMs)),
      ...onEtcdSchedule(compaction(given)),
      auth: authOf(given),
      gateway: gatewayOf(given),
      snapshotFormat: "etcd",
      clientListeners: listeners,
      advertiseClientUrls: advertisedClientUrls(given),
      publishedName: shortened(name, NAME_LIMIT_BYTES),
      peerAutoTls: peerTls === "auto",
      maxConcurrentStreams: maxStreams && Math.min(maxStreams, MAX_INT32),
      maxRequestBytes: given.clamped("max-request-bytes", 1, largestRequestBytes(memory)),
      maxTxnOps: given.clamped("max-txn-ops", 1, HIGHEST_MAX_TXN_OPS),
      strictReconfiguration: given.isOn("strict-reconfig-check", true),
      healthNeedsLeader: false,
      insecureClients: true,
    },
  };
}

function checkTreatments(given: GivenFlags): void {
  for (const { flag, value, origin } of given.entries) {
    // etcd's sample config file lists unused features with empty values, and the proxy as "off".
    if (flag.treatment === "supported" || value === "" || (flag.name === "proxy" && value === "off")) continue;
    if (flag.treatment === "refused") throw misconfigured(`${origin} is not supported: ${flag.reason}`);
    given.warnings.push(`${origin} is ignored: ${flag.reason}`);
  }
}

function compaction(given: GivenFlags): CompactionSettings {
  const autoCompactionMode = given.text("auto-compaction-mode") ?? "periodic";
  const retention = given.text("auto-compaction-retention") ?? "0";
  const replaced = (autoCompactionRetention: string, reason: string): CompactionSettings => {
    given.warnings.push(`${given.origin("auto-compaction-retention")} is ${retention}, ${reason}`);
    return compactionSettings({ autoCompactionMode, autoCompactionRetention });
  };
  const ms = /^\d+$/.test(retention) ? null : parseDuration(retention);
  if (ms !== null && ms >= 0 && autoCompactionMode === "revision") {
    const revisions = Math.min(Math.round(ms * 1e6), Number.MAX_SAFE_INTEGER);
    return replaced(
      String(revisions),
      `which etcd reads as ${revisions} revisions, one per nanosecond: give a number of revisions, or use the periodic mode`,
    );
  }
  if (ms !== null && ms > 0 && ms < 1000)
    return replaced("1s", "which is less than this member supports: the limit is 1s, and it is used instead");
  return compactionSettings({ autoCompactionMode, autoCompactionRetention: retention });
}

function onEtcdSchedule(settings: CompactionSettings): CompactionSettings {
  const { autoCompaction } = settings;
  return autoCompaction?.mode === "periodic" ? { autoCompaction: { ...autoCompaction, schedule: "etcd" } } : settings;
}

function timing(given: GivenFlags): Pick<ServerOptions, "heartbeatIntervalMs" | "electionTimeoutMs"> {
  const heartbeatIntervalMs = given.clamped("heartbeat-interval", 5, 10_000) ?? 100;
  const electionTimeoutMs = Math.max(25, given.number("election-timeout", 5, 50_000) ?? 1000);
  if (5 * heartbeatIntervalMs > electionTimeoutMs)
    throw misconfigured(
      `${given.origin("election-timeout")} is ${electionTimeoutMs}: it must be at least 5 times ${given.origin("heartbeat-interval")}, which is ${heartbeatIntervalMs}`,
    );
  return { heartbeatIntervalMs, electionTimeoutMs };
}

/**
 * etcd keeps its data on disk, and its quota is often set to 8 GiB on small machines. Here the data is in memory, and a member
 * must raise the space alarm before it runs out. A negative quota disables etcd's limit.
 */
function quota(given: GivenFlags, maxQuotaBytes: number): number | undefined {
  const wanted = given.number("quota-backend-bytes", Number.NEGATIVE_INFINITY);
  if (wanted === undefined) return undefined;
  if (wanted > 0 && wanted <= maxQuotaBytes) return wanted;
  given.warnings.push(
    `${given.origin("quota-backend-bytes")} is ${wanted}, but the data must fit in memory: the quota is ${maxQuotaBytes} bytes`,
  );
  return maxQuotaBytes;
}
