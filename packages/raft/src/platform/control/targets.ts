/** Finds the node that a call on the local socket is meant for. */
import { invalid, shown } from "../../runtime/api/given-options.js";
import type { NodeReadiness } from "../../runtime/api/node.js";
import { checkReadinessOnce, hostWarningsOf } from "../../runtime/facade/node-api.js";
import {
  type GroupHost,
  RaftError,
  type RaftHost,
  type RaftHostStatus,
  type RaftNode,
  type ReplicaStatus,
  type StateMachine,
} from "../../runtime/index.js";
import type { Description } from "./protocol.js";
import type { ControlledNode } from "./service.js";

type Details = Pick<Description, "alarms" | "groups">;
type GroupDescription = NonNullable<Description["groups"]>[number];

const NO_HOSTS =
  "none of its voters is still in the cluster: restore the group from a backup or a removed host's directory (docs/guides/disaster.md)";

export interface Target {
  readonly node: ControlledNode;
  readiness(timeoutMs: number): NodeReadiness | Promise<NodeReadiness>;
  details?(locateMs: number): Details | Promise<Details>;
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
export function hostTarget(
  host: RaftHost,
  root: RaftNode,
  inner: Pick<GroupHost<StateMachine>, "readiness">,
  group?: string,
): Target {
  if (group !== undefined) {
    const node = host.group(group);
    if (node === null)
      throw invalid(`this host has no group ${shown(group)}: run quorate status without --group to list the groups`);
    return nodeTarget(node);
  }
  const backup = (): never => {
    throw invalid("a host is backed up one group at a time: add --group with a name that quorate status lists");
  };
  const details = async (locateMs: number): Promise<Details> => ({
    groups: await Promise.all(host.status().groups.map((each) => describeGroup(host, each, locateMs))),
  });
  const readiness = async (timeoutMs: number): Promise<NodeReadiness> => {
    await new Promise<void>((decided) => inner.readiness.whenDecided(timeoutMs, decided));
    return host.readiness();
  };
  return { node: { ...root, membership: host.membership, backup }, readiness, details };
}

/** What a former member remembers of a group is out of date, so it is never shown. */
async function describeGroup(
  host: RaftHost,
  group: RaftHostStatus["groups"][number],
  locateMs: number,
): Promise<GroupDescription> {
  if (group.state !== "joining") {
    const node = host.group(group.name);
    const { leader, voters = [], learners = [], warnings = [] } = node?.status() ?? {};
    const shared = node === null ? [] : hostWarningsOf(node);
    return {
      ...group,
      leader: leader?.name ?? null,
      voters,
      learners,
      warnings: warnings.filter((each) => !shared.includes(each)),
    };
  }
  const location = locateMs > 0 ? await host.locate(group.name, { refresh: true, timeoutMs: locateMs }).catch(() => null) : null;
  return { ...group, leader: null, voters: location?.voters ?? [], warnings: location?.voters.length === 0 ? [NO_HOSTS] : [] };
}
