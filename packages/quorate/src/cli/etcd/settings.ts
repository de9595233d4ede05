/** Turns etcd's flags into the server's options. It reads certificates and revocation lists, but changes nothing. */
import { HIGHEST_MAX_TXN_OPS } from "../../protocol/kv/checks.js";
import { availableMemory, type EtcdExtras, type Listener, planMemory, type ServerOptions } from "../../server/index.js";
import { spaceSettings } from "../space-options.js";
import { authOf, gatewayOf } from "./access.js";
import { type GivenFlags, misconfigured } from "./given.js";
import { type PeerFlags, peerFlags, shortened } from "./peers.js";
import { clientTlsOf, peerTlsOf } from "./tls.js";
import { advertisedClientUrls, listenersOf } from "./urls.js";

/** The limit of the log command that publishes a member's name. */
const MAX_PUBLISHED_NAME_BYTES = 256;
const MAX_STREAMS = 2 ** 31 - 1;
const MAX_REQUEST_BYTES = 32 * 1024 * 1024;
const MAX_ENTRIES = 1_000_000_000;

export interface EtcdSettings {
  readonly name: string;
  readonly peer: PeerFlags;
  readonly forcesNewCluster: boolean;
  /** Everything except the membership, which depends on the data directory (membership.ts). */
  readonly options: Omit<ServerOptions, "name" | "cluster">;
  readonly extras: EtcdExtras & { readonly listeners: readonly Listener[]; readonly clientUrls: readonly string[] };
}

export function etcdSettings(given: GivenFlags): EtcdSettings {
  checkTreatments(given);
  given.choice("initial-cluster-state", ["new", "existing"]);
  const name = given.text("name") ?? "default";
  const directory = given.text("data-dir") ?? `${name}.etcd`;
  const listeners = listenersOf(given);
  const peer = peerFlags(given);
  const clientTls = clientTlsOf(given, listeners, directory);
  const peerTls = peerTlsOf(given, peer.listen);
  const memory = planMemory(availableMemory());
  const progressMs = given.number("watch-progress-notify-interval", 0, 500 * 3_600_000);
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
      ...timing(given),
      ...optional("snapshotLogEntries", given.number("snapshot-count", 1, MAX_ENTRIES)),
      ...optional("trailingEntries", given.number("snapshot-catchup-entries", 1, MAX_ENTRIES)),
      ...optional("quotaBytes", quota(given, memory.maxQuotaBytes)),
      // As in etcd, a shorter interval is raised to the minimum.
      ...optional("watchProgressNotifyIntervalMs", progressMs && Math.max(100, Math.round(progressMs))),
      ...spaceSettings({
        autoCompactionMode: given.text("auto-compaction-mode") ?? "periodic",
        autoCompactionRetention: given.text("auto-compaction-retention") ?? "0",
      }),
      auth: authOf(given),
      gateway: gatewayOf(given),
      snapshotFormat: "etcd",
    },
    extras: {
      listeners,
      clientUrls: advertisedClientUrls(given),
      publishedName: shortened(name, MAX_PUBLISHED_NAME_BYTES),
      peerAutoTls: peerTls === "auto",
      maxConcurrentStreams: maxStreams && Math.min(maxStreams, MAX_STREAMS),
      // Requests must fit into the memory that the server sets aside for pending proposals.
      maxRequestBytes: capped(given, "max-request-bytes", Math.min(MAX_REQUEST_BYTES, Math.floor(memory.maxPendingBytes / 2))),
      maxTxnOps: capped(given, "max-txn-ops", HIGHEST_MAX_TXN_OPS),
      strictReconfiguration: given.isOn("strict-reconfig-check", true),
      healthNeedsLeader: false,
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

function optional<Field extends string>(field: Field, value: number | undefined): { readonly [Name in Field]?: number } {
  return (value === undefined ? {} : { [field]: value }) as { readonly [Name in Field]?: number };
}

/** Operators often set a limit far above what they use, so a value that is too high must not prevent the start. */
function capped(given: GivenFlags, flag: string, max: number): number | undefined {
  const wanted = given.number(flag);
  if (wanted === undefined || wanted <= max) return wanted;
  given.warnings.push(`${given.origin(flag)} is ${wanted}, which is more than this member supports: the limit is ${max}`);
  return max;
}

function timing(given: GivenFlags): Pick<ServerOptions, "heartbeatIntervalMs" | "electionTimeoutMs"> {
  const heartbeatIntervalMs = given.number("heartbeat-interval", 5, 10_000) ?? 100;
  const electionTimeoutMs = given.number("election-timeout", 25, 50_000) ?? 1000;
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
