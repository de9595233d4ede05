/** Combines the members' reports into one view of the cluster. It reads only local state, so it needs no leader. */
import type { NodeStatus } from "@quorate/raft";
import { type Backend, idOf, isUnheard } from "../../api/index.js";
import type { Observation, Peer, Peers } from "./peers.js";
import { peek, type Recorder } from "./recorder.js";
import type { ClusterState, MemberReport, MemberState } from "./wire.js";

export type Membership = Pick<ClusterState, "servedBy" | "clusterId" | "leader" | "revision" | "alarms" | "joining" | "members">;

export const NOT_STARTED: Membership = {
  servedBy: null,
  clusterId: null,
  leader: null,
  revision: null,
  alarms: [],
  joining: [],
  members: [],
};

type Listed = Peer & Pick<MemberState, "voter" | "started">;
export type Observed = Listed & Observation;

/** A follower responds to every heartbeat, so this much silence toward the leader means that it is paused or partitioned. */
const SILENT_MS = 3000;

export async function observeCluster(
  backend: Backend,
  recorder: Recorder,
  peers: Peers,
  seconds: number,
  token: string | null,
): Promise<Membership> {
  const store = await peek(backend, ({ members, alarms, currentRevision }) => ({ members, alarms, currentRevision }));
  const node = backend.status();
  const listed = listMembers(node, (id) => store?.members.get(id)?.clientUrls[0] ?? null);
  const others = listed.filter(({ name }) => name !== node.id);
  const observations = await peers.observe(others, seconds, token);
  const report = await recorder.report(backend, seconds);
  const own: Observation = { report, reportAgeMs: 0, roundTripMs: null, samples: report.samples };
  return {
    servedBy: node.id,
    clusterId: backend.clusterId.toString(16),
    revision: store?.currentRevision ?? null,
    alarms: store?.alarms.map(({ memberId, type }) => ({ memberId: memberId.toString(16), type })) ?? [],
    joining: node.configuration.staged?.promote ?? [],
    ...combine(listed.map((member) => ({ ...member, ...(observations.get(member.id) ?? own) }))),
  };
}

function listMembers(node: NodeStatus, clientUrlOf: (id: bigint) => string | null): Listed[] {
  const members = node.members.map((member) => {
    const { name, address, voter } = member;
    const id = idOf(member);
    return { id: id.toString(16), name, address, voter, started: !isUnheard(member), clientUrl: clientUrlOf(id) };
  });
  // A node that is bootstrapping or joining has no configuration, but knows whom it is waiting for.
  const expected = [{ name: node.id, address: "" }, ...(members.length === 0 ? node.peers : [])]
    .filter(({ name }) => !members.some((member) => member.name === name))
    .map(({ name, address }) => ({
      id: `?${name}`,
      name,
      address,
      voter: node.state === "founding",
      started: true,
      clientUrl: null,
    }));
  return [...members, ...expected];
}

/** Decides who leads and who is up. A member without a report is judged by what the others have heard from it. */
export function combine(observed: readonly Observed[]): Pick<ClusterState, "leader" | "members"> {
  const reports = new Map(observed.flatMap(({ name, report }) => (typeof report === "string" ? [] : [[name, report] as const])));
  const newestFirst = [...reports].sort(([, a], [, b]) => b.details.term - a.details.term);
  // A deposed leader may not know it yet, so only the highest term in which anybody knows a leader counts.
  const named = newestFirst.find(([, { details }]) => details.leader !== null)?.[1].details.leader ?? null;
  const ofNamed = named === null ? undefined : reports.get(named);
  const ofLeader = ofNamed?.details.role === "leader" ? ofNamed : undefined;
  const members = observed.map((member) => stateOf(member, [...reports.values()], ofLeader));
  const leads = ofNamed === undefined ? members.some(({ name, up }) => name === named && up) : ofLeader !== undefined;
  return { leader: leads ? named : null, members };
}

function stateOf(member: Observed, reports: readonly MemberReport[], ofLeader: MemberReport | undefined): MemberState {
  const { report, reportAgeMs, ...known } = member;
  const links = reports.flatMap((each) => each.links.filter(({ name }) => name === member.name));
  const matchIndex = ofLeader?.links.find(({ name }) => name === member.name)?.matchIndex ?? null;
  const lag = matchIndex === null || ofLeader === undefined ? null : Math.max(0, ofLeader.details.lastLogIndex - matchIndex);
  if (typeof report !== "string")
    return {
      ...known,
      up: true,
      details: report.details,
      noDetails: null,
      lag: report === ofLeader ? 0 : lag,
      lastContactMs: report.details.leaderHeardMs,
      disconnectedFrom: report.links.filter(({ connected }) => !connected).map(({ name }) => name),
    };
  const silences = [reportAgeMs, ...links.map(({ silentMs }) => silentMs)].filter((ms) => ms !== null);
  const lastContactMs = silences.length === 0 ? null : Math.min(...silences);
  // Followers do not talk to each other, so silence means nothing unless the leader reports it.
  const isInContact = lastContactMs !== null && lastContactMs < SILENT_MS;
  const up = links.some(({ connected }) => connected) && (isInContact || ofLeader === undefined);
  return { ...known, up, details: null, noDetails: report, lag, lastContactMs, disconnectedFrom: [] };
}
