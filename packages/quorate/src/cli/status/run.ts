/** `quorate status`: asks each endpoint for its state, with calls that every etcd client uses, so it works with etcd too. */

import { Cluster } from "../../protocol/gen/cluster_pb.js";
import { Maintenance } from "../../protocol/gen/maintenance_pb.js";
import { describeCallFailure } from "../calls/call-failure.js";
import { openMember } from "../calls/channels.js";
import type { Connection } from "../calls/connection.js";
import type { ExitCode } from "../failure.js";
import { describeClusters, isUnreachable, renderStatus, type StatusResponse, statusJson } from "./view.js";

export interface StatusSettings extends Connection {
  /** The limit for each endpoint. */
  readonly timeoutMs: number;
  readonly json: boolean;
}

export async function status(settings: StatusSettings, print: (line: string) => void): Promise<ExitCode> {
  const { endpoints, json } = settings;
  const responses = await Promise.all(endpoints.map((endpoint) => ask(endpoint, settings)));
  for (const line of json ? [statusJson(responses)] : renderStatus(responses)) print(line);
  return responses.some(isUnreachable) || describeClusters(responses) !== null ? 1 : 0;
}

async function ask(endpoint: string, settings: StatusSettings): Promise<StatusResponse> {
  try {
    using member = await openMember(settings, endpoint, settings.timeoutMs);
    const [reported, listed] = await Promise.all([
      member.rpc(Maintenance.method.status, { quorateVersion: true }),
      // Without `linearizable`, the list needs no leader. A node that cannot list the members may still report its status.
      member.rpc(Cluster.method.memberList, {}).catch(() => null),
    ]);
    const memberId = reported.header?.memberId ?? 0n;
    return {
      endpoint,
      name: listed?.members.find(({ ID }) => ID === memberId)?.name ?? null,
      memberId,
      clusterId: reported.header?.clusterId ?? 0n,
      version: reported.version,
      quorateVersion: reported.quorateVersion || null,
      dbSizeBytes: Number(reported.dbSize),
      isLeader: reported.leader !== 0n && reported.leader === memberId,
      isLearner: reported.isLearner,
      term: Number(reported.raftTerm),
      raftIndex: Number(reported.raftIndex),
      appliedIndex: Number(reported.raftAppliedIndex),
      errors: reported.errors,
    };
  } catch (error) {
    return { endpoint, why: describeCallFailure(error) };
  }
}
