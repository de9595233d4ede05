/** Finds the node that a call on the local socket is meant for. */
import { invalid, shown } from "../../runtime/api/given-options.js";
import type { NodeReadiness } from "../../runtime/api/node.js";
import { checkReadinessOnce } from "../../runtime/facade/node-api.js";
import { RaftError, type RaftHost, type RaftNode, type ReplicaStatus } from "../../runtime/index.js";
import type { Description } from "./protocol.js";
import type { ControlledNode } from "./service.js";

export interface Target {
  readonly node: ControlledNode;
  readiness(timeoutMs: number): NodeReadiness | Promise<NodeReadiness>;
  details?(): Pick<Description, "alarms" | "groups">;
}

export function nodeTarget(node: RaftNode, group?: string): Target {
  if (group !== undefined) throw invalid(`this member is not a host, so it has no group ${shown(group)}: remove --group`);
  return { node, readiness: (timeoutMs) => checkReadinessOnce(node, timeoutMs) };
}

export function replicaTarget(node: RaftNode | null, { ready, reason, alarms }: ReplicaStatus, group?: string): Target {
  if (node === null)
    throw new RaftError("notLeader", `the replica is not serving yet: ${reason}`, { outcome: "not-executed", retry: "now" });
  return {
    ...nodeTarget(node, group),
    readiness: () => ({ ready, reason }),
    details: () => ({ alarms: alarms.map(({ message }) => message) }),
  };
}

/** `root` is the host's node in the registry of groups. */
export function hostTarget(host: RaftHost, root: RaftNode, group?: string): Target {
  if (group !== undefined) {
    const node = host.group(group);
    if (node === null)
      throw invalid(`this host has no group ${shown(group)}: run quorate status without --group to list the groups`);
    return nodeTarget(node);
  }
  const backup = (): never => {
    throw invalid("a host is backed up one group at a time: add --group with a name that quorate status lists");
  };
  const groups = (): NonNullable<Description["groups"]> =>
    host.status().groups.map((each) => {
      const { leader, voters = [], warnings = [] } = host.group(each.name)?.status() ?? {};
      return { ...each, leader: leader?.name ?? null, voters, warnings };
    });
  return { ...nodeTarget(root), node: { ...root, membership: host.membership, backup }, details: () => ({ groups: groups() }) };
}
