/** `quorate status`: asks each endpoint for its state, with calls that every etcd client uses, so it works with etcd too. */

import { Cluster } from "../../protocol/gen/cluster_pb.js";
import { Maintenance } from "../../protocol/gen/maintenance_pb.js";
import { describeCallFailure } from "../calls/call-failure.js";
import { openMember } from "../calls/channels.js";
import type { Connection } from "../calls/connection.js";
import { NodeClient } from "../calls/node-client.js";
import type { ExitCode } from "../failure.js";
import { type NodeReport, nodeStatusJson, renderNodeStatus } from "./node-view.js";
import { describeClusters, isUnreachable, renderStatus, type StatusResponse, statusJson, type Unreachable } from "./view.js";

export interface StatusSettings extends Connection {
  /** The limit for each endpoint. */
  readonly timeoutMs: number;
  readonly json: boolean;
}

export async function status(settings: StatusSettings, print: (line: string) => void): Promise<ExitCode> {
  const { endpoints, json } = settings;
  const node = await askNode(settings);
  if (node !== null && !("why" in node)) {
    for (const line of json ? [nodeStatusJson(node)] : renderNodeStatus(node, settings.directory)) print(line);
    return 0;
  }
  const responses = node === null ? await Promise.all(endpoints.map((endpoint) => ask(endpoint, settings))) : [node];
  for (const line of json ? [statusJson(responses)] : renderStatus(responses)) print(line);
  return responses.some(isUnreachable) || describeClusters(responses) !== null ? 1 : 0;
}

/** Resolves with null for a store or a server. */
async function askNode(settings: StatusSettings): Promise<NodeReport | Unreachable | null> {
  const { directory: endpoint = "", timeoutMs } = settings;
  try {
    const node = await NodeClient.find(settings, "grpc");
    if (node === null) return null;
    const location = await node.whereElse(timeoutMs);
    if (location !== null)
      return { endpoint, ready: false, reason: location, isElsewhere: true, ...(await node.describe(timeoutMs)) };
    // Without a quorum, the check takes all the time that it is given.
    const readiness = await node.call({ method: "readiness", args: [Math.ceil(timeoutMs / 3)] }, timeoutMs);
    return { endpoint, ...readiness, ...(await node.survey(timeoutMs)) };
  } catch (error) {
    return { endpoint, why: describeCallFailure(error) };
  }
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
