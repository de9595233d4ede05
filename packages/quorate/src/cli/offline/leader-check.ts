/** Asks servers for their leader, to keep a recovery in place from splitting a working cluster. */
import type { ScannedDirectory } from "@quorate/raft";
import { hexadecimal, isDirectoryLocked } from "@quorate/raft/internal";
import { errorMessage } from "@quorate/raft/internal/helpers";
import { checkLeaderless, type ServerStatus } from "@quorate/raft/internal/node";
import { hasLiveNode, hasLiveSocket } from "../../embedded/attach.js";
import { Maintenance } from "../../protocol/gen/maintenance_pb.js";
import { openMember } from "../calls/channels.js";
import type { Connection } from "../calls/connection.js";
import { NodeClient } from "../calls/node-client.js";
import type { OfflineCommand } from "./commands.js";

const STATUS_TIMEOUT_MS = 5000;

/** The status of a server, or the reason why it gave none. */
type Response = (ServerStatus & { readonly incarnation: bigint }) | string;

/**
 * Throws if the directory's member, or any server of its cluster at the endpoints, has a leader. Resolves with null if the member
 * has none, or with the reason why it could not be asked, which must not prevent a recovery.
 */
export async function refuseIfLed(
  { directory, connection, hasEndpoints }: Extract<OfflineCommand, { readonly kind: "recoverInPlace" }>,
  member: NonNullable<ScannedDirectory["owner"]>,
): Promise<string | null> {
  const isEmbedded = (await hasLiveSocket(directory)) || (await hasLiveNode(directory));
  // On Windows, the lock cannot be examined without taking it.
  const mayRun = isEmbedded || process.platform === "win32" || (await isDirectoryLocked(directory).catch(() => true));
  const connections: Connection[] = isEmbedded ? [{ endpoints: [directory], directory }] : [];
  // The default endpoint only stands for a server that runs in this directory.
  if (hasEndpoints || (mayRun && !isEmbedded)) connections.push(connection);
  const responses = await Promise.all(connections.flatMap((each) => each.endpoints.map((endpoint) => ask(each, endpoint))));
  const statuses = responses.filter((response) => typeof response !== "string");
  await checkLeaderless(directory, member, statuses);

  if (!mayRun) return `no member is running in ${directory}`;
  const ownCluster = hexadecimal(member.clusterId);
  if (statuses.some((each) => each.incarnation === member.incarnation && ownCluster.startsWith(each.clusterId))) return null;
  const reasons = responses.map((each) => (typeof each === "string" ? each : `${each.endpoint} is another member`));
  return `the member in ${directory} did not answer${isEmbedded ? "" : " at --endpoints"} (${reasons.join("; ")})`;
}

async function ask(connection: Connection, endpoint: string): Promise<Response> {
  try {
    const node = await NodeClient.find(connection, "grpc");
    if (node !== null) {
      const { clusterId, incarnation, leader } = (await node.describe(STATUS_TIMEOUT_MS)).status;
      return { endpoint, clusterId, incarnation: BigInt(`0x${incarnation}`), hasLeader: leader !== null };
    }
    using client = await openMember(connection, endpoint, STATUS_TIMEOUT_MS);
    const { header, leader } = await client.rpc(Maintenance.method.status, {});
    const clusterId = (header?.clusterId ?? 0n).toString(16).padStart(16, "0");
    return { endpoint, clusterId, incarnation: header?.memberId ?? 0n, hasLeader: leader !== 0n };
  } catch (error) {
    return `${endpoint}: ${errorMessage(error)}`;
  }
}
