/** Finds the node that a call on the local socket is meant for. */
import { invalid, shown } from "../../runtime/api/given-options.js";
import type { NodeReadiness } from "../../runtime/api/node.js";
import type { ReplicaStatus } from "../../runtime/discovery/replica-host.js";
import { checkReadinessOnce, hostWarningsOf } from "../../runtime/facade/node-api.js";
import type { RaftHost, RaftHostStatus } from "../../runtime/facade/raft-host.js";
import { listOf } from "../../runtime/host/common/host-view.js";
import type { GroupHost } from "../../runtime/host/group-host.js";
import type { GroupRecord } from "../../runtime/host/list/group-record.js";
import type { GroupLocation } from "../../runtime/host/locating/location.js";
import { RaftError, type RaftNode, type StateMachine } from "../../runtime/index.js";
import type { Description } from "./protocol.js";
import type { ControlledNode } from "./service.js";
import { inSlices } from "./slices.js";

type Details = Pick<Description, "alarms" | "groups" | "kinds" | "objectLimitBytes" | "placement">;
type GroupDescription = NonNullable<Description["groups"]>[number];

const NO_HOSTS =
  "none of its voters is still in the cluster: restore the group from a backup or a removed host's directory (docs/guides/disaster.md)";

export interface Target {
  readonly node: ControlledNode;
  readiness(timeoutMs: number): NodeReadiness | Promise<NodeReadiness>;
  details?(locateMs: number): Details | Promise<Details>;
  /** Only for a whole host. */
  readonly host?: { readonly api: RaftHost; readonly inner: GroupHost<StateMachine> };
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
export function hostTarget(host: RaftHost, root: RaftNode, inner: GroupHost<StateMachine>, group?: string): Target {
  if (group !== undefined) {
    const node = host.group(group);
    return node === null ? objectTarget(host, inner, group) : nodeTarget(node);
  }
  const backup = (): never => {
    throw invalid("this is a host with many groups: add --group, or upgrade the quorate command to back up all of them");
  };
  const details = async (locateMs: number): Promise<Details> => ({
    groups: await describeGroups(host, inner, locateMs),
    kinds: inner.objectMemory.usage(),
    objectLimitBytes: Number.isFinite(inner.objectMemory.limit) ? inner.objectMemory.limit : undefined,
    placement: inner.placer.status() ?? undefined,
  });
  const readiness = async (timeoutMs: number): Promise<NodeReadiness> => {
    await new Promise<void>((decided) => inner.readiness.whenDecided(timeoutMs, decided));
    return host.readiness();
  };
  return { node: { ...root, membership: host.membership, backup }, readiness, details, host: { api: host, inner } };
}

/** An object is backed up with its shard, from whose file `restoreGroup` restores it. Any other call would affect its neighbors. */
function objectTarget(host: RaftHost, inner: GroupHost<StateMachine>, name: string): Target {
  const absent = (): RaftError => invalid(`this host has no group ${shown(name)}: run quorate group list`);
  const home = inner.knownHome({ name })?.name ?? name;
  const shard = host.group(home);
  if (shard === null) throw absent();
  const backup: RaftNode["backup"] = async function* (options) {
    // Without a quorum, nobody can tell whether the object exists.
    const location = typeof options === "object" && options.local === true ? undefined : await host.locate(name);
    if (location === null) throw absent();
    if (location?.local === false) throw invalid(`${shown(name)} runs on ${location.voters.join(", ")}: run the command there`);
    yield* shard.backup(options);
  };
  const refuse = (): never => {
    throw invalid(
      `${shown(name)} is not a group: to see the object, run quorate group show, and for its shard, pass --group ${home}`,
    );
  };
  const node: ControlledNode = {
    backup,
    status: refuse,
    purge: refuse,
    stepDown: refuse,
    transferLeadership: refuse,
    get membership() {
      return refuse();
    },
  };
  return { node, readiness: refuse };
}

async function describeGroups(host: RaftHost, inner: GroupHost<StateMachine>, locateMs: number): Promise<GroupDescription[]> {
  const { groups } = host.status();
  const needsSurvey = locateMs > 0 && groups.some(({ state }) => state === "joining");
  const locationOf = needsSurvey
    ? await new Promise<(record: GroupRecord) => GroupLocation | null>((done) => inner.locator.locateAll(locateMs, done))
    : () => null;
  return inSlices(inner.root.clock, groups, (group) => {
    const list = listOf(inner.root);
    const record = list === "notStarted" ? null : list.find(group.name);
    const kind = record?.kind;
    if (group.state !== "joining") return { ...describeReplica(host, group), kind };
    // What a former member remembers of a group is out of date, so it is never shown.
    const voters = record === null ? undefined : locationOf(record)?.voters;
    return { ...group, kind, leader: null, voters: voters ?? [], warnings: voters?.length === 0 ? [NO_HOSTS] : [] };
  });
}

function describeReplica(host: RaftHost, group: RaftHostStatus["groups"][number]): GroupDescription {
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
