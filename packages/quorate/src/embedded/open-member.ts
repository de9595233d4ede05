/** Opens the server of an embedded store in the current thread, and explains failures in terms of the options of `openStore`. */
import type { ReplicaExtras } from "@quorate/raft";
import { clusterIdOf, hexadecimal, parseCluster } from "@quorate/raft/internal";
import { fromRaftError, type Log, StoreError } from "../client/index.js";
import { checkServerOptions, openServer, type QuorateServer, type ServerOptions } from "../server/index.js";
import { rejectIfTimersAreFrozen } from "./fake-timers.js";
import { logEvents } from "./log-events.js";
import { hasClientPort, type MemberOptions } from "./options.js";
import { FIRST_NAME, NO_ADDRESS, restoredToken } from "./single-member.js";

/** Short timeouts, because a single member can elect itself immediately after a restart. */
const SINGLE_MEMBER_TIMEOUTS = { electionTimeoutMs: 100, heartbeatIntervalMs: 50 };

const HOW_TO_SHARE =
  "To use it from several processes, as with node:cluster or PM2, pass shared: true to openStore in all of them";

export async function openMember(options: MemberOptions, log: Log): Promise<QuorateServer> {
  await rejectIfTimersAreFrozen();
  try {
    const clientPort = hasClientPort(options);
    const extras = {
      clientPort,
      hasLocalSocket: true,
      metrics: options.metrics ?? clientPort,
      warn: log.warn,
      // A logger gets hazards with the other events.
      onHazard: log.logger === null ? log.warn : () => undefined,
      discoveryLog: discoveryLogOf(log),
    };
    const isAlone = options.cluster === undefined && options.discover === undefined;
    const clusterToken = isAlone ? restoredToken(options.directory) : null;
    const serverOptions = serverOptionsOf(clusterToken === null ? options : { ...options, clusterToken });
    const server = await openServer(serverOptions, { ...extras, peerPort: !isAlone });
    const refusal = isAlone ? singleMemberError(server, options.directory) : null;
    if (refusal !== null) {
      await server.close();
      throw refusal;
    }
    if (log.logger !== null) void logEvents(server, log.logger);
    return server;
  } catch (error) {
    throw explained(error, options);
  }
}

/** Rejects invalid options without opening anything, for a process that may not start the member until much later. */
export function checkMemberOptions(options: MemberOptions): void {
  try {
    checkServerOptions(serverOptionsOf(options), hasClientPort(options));
  } catch (error) {
    throw explained(error, options);
  }
}

function serverOptionsOf(options: MemberOptions): ServerOptions {
  const { metrics: _metrics, localSocket: _localSocket, ...given } = options;
  // The server reports a `cluster` that is set together with `discover`.
  if (given.discover !== undefined) return given;
  const { cluster, name = FIRST_NAME, ...rest } = given;
  if (cluster === undefined) return { ...SINGLE_MEMBER_TIMEOUTS, ...rest, name, cluster: [{ name, address: NO_ADDRESS }] };
  return { ...rest, name, cluster };
}

function discoveryLogOf({ logger, warn }: Log): NonNullable<ReplicaExtras["log"]> {
  return (level, message) => {
    if (logger !== null) logger[level]({}, message);
    else if (level !== "info") warn(message);
  };
}

function explained(thrown: unknown, options: MemberOptions): unknown {
  const error = fromRaftError(thrown);
  if (!(error instanceof StoreError)) return error;
  if (error.reason === "directoryLocked")
    return new StoreError(error.code, `${error.message}. ${HOW_TO_SHARE}`, { reason: error.reason, cause: error.cause });
  return error.reason === "otherCluster" ? explainClusterMismatch(error, options) : error;
}

/**
 * Explains a data directory that belongs to another cluster. Usually the member was first started without `cluster` and now has
 * that option, or the reverse.
 */
function explainClusterMismatch(error: StoreError, options: MemberOptions): StoreError {
  const { name = FIRST_NAME, clusterToken = "", directory, cluster } = options;
  const refuse = (message: string): StoreError =>
    new StoreError("dataDirectory", `${directory} ${message}`, { reason: error.reason, value: error.value, cause: error });
  if (options.discover !== undefined) return error;
  if (cluster === undefined)
    return refuse(
      `does not belong to a single-member cluster of "${name}": pass openStore the same name and cluster, or discover, as on its first start. After a restore with --cluster, pass the cluster and the clusterToken that quorate restore has printed. In detail: ${error.message}`,
    );
  if (error.value !== hexadecimal(clusterIdOf([name], clusterToken))) return error;
  const members = typeof cluster === "string" ? parseCluster(cluster) : cluster;
  const address = members.find((member) => member.name === name)?.address ?? "10.0.0.1:2380";
  return refuse(
    `was created as a single-member cluster of "${name}". To add members, pass cluster: "${name}=${address}", join: true and the same secret in every process; in the new ones, also pass name and peerAddress, and then add them with store.node.membership.add. If this process is one of the new ones, give it an empty directory instead, and keep this one`,
  );
}

/** A data directory from a multi-member cluster cannot be opened without the `cluster` option. */
function singleMemberError({ node }: QuorateServer, directory: string): StoreError | null {
  const { id, members } = node.status();
  const others = members.filter(({ name }) => name !== id).map(({ name, address }) => `${name} at ${address}`);
  if (others.length === 0) return null;
  const why = `${directory} belongs to a cluster with ${others.join(", ")}: pass openStore the same cluster option as on its first start`;
  return new StoreError("dataDirectory", why);
}
