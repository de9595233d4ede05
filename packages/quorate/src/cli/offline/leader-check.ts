/** Keeps a recovery in place from splitting a working cluster. */
import { Refusal, type ScannedDirectory } from "@quorate/raft";
import { hexadecimal, isDirectoryLocked } from "@quorate/raft/internal";
import { hasLiveSocket } from "../../embedded/attach.js";
import { Maintenance } from "../../protocol/gen/maintenance_pb.js";
import { openMember } from "../channels.js";
import type { Connection } from "../connection.js";

const STATUS_TIMEOUT_MS = 5000;

type Member = ScannedDirectory["owner"];

/**
 * Throws if the directory's member has a leader. Resolves with null if it has none, or with the reason why it could not be asked,
 * which must not prevent a recovery.
 */
export async function refuseIfLed(directory: string, member: Member, server: Connection): Promise<string | null> {
  const isEmbedded = await hasLiveSocket(directory);
  // On Windows, the lock cannot be examined without taking it.
  const mayRun = isEmbedded || process.platform === "win32" || (await isDirectoryLocked(directory).catch(() => true));
  if (!mayRun) return `no member is running in ${directory}`;
  const connection = isEmbedded ? { endpoints: [directory], directory } : server;
  const answers = await Promise.all(connection.endpoints.map((endpoint) => hasLeader(connection, endpoint, member)));
  if (answers.includes(true))
    throw new Refusal(`the cluster of ${directory} has a leader, so a recovery would split it: check it with quorate status`);
  if (answers.includes(false)) return null;
  return `the member in ${directory} did not answer${isEmbedded ? "" : " at --endpoints"} (${answers.join("; ")})`;
}

/** Resolves with text if the endpoint gives no answer, or is not that member. */
async function hasLeader(connection: Connection, endpoint: string, member: Member): Promise<boolean | string> {
  try {
    using client = await openMember(connection, endpoint, STATUS_TIMEOUT_MS);
    const { header, leader } = await client.rpc(Maintenance.method.status, {});
    const isSame =
      member !== null &&
      header?.memberId === member.incarnation &&
      header.clusterId === BigInt(`0x${hexadecimal(member.clusterId.subarray(0, 8))}`);
    return isSame ? leader !== 0n : `${endpoint} is another member`;
  } catch (error) {
    return `${endpoint}: ${error instanceof Error ? error.message : String(error)}`;
  }
}
