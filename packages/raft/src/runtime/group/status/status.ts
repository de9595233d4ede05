/** Builds a node's status, as a consistent view taken at one moment. */

import { isPlaceholder } from "../../../core/membership/configuration.js";
import { isJoint, isLearner, isVoter } from "../../../core/membership/quorum.js";
import type { Raft } from "../../../core/raft.js";
import type { MemberId, Micros } from "../../../core/types.js";
import type { Executor, MachineStatus } from "../../api/executor.js";
import type { ConfigurationStatus, NodeStatus, PeerStatus } from "../../api/node.js";
import { unreachableIn } from "../../api/reachable-address.js";
import { hexadecimal } from "../../cluster-id.js";
import { GROUP } from "../../log/group-log.js";
import { incarnationText, memberName } from "../../member-id.js";
import type { GroupContext } from "../context.js";
import { describeDivergence } from "../divergence/divergence.js";
import type { RequestTarget } from "../requests.js";
import { SessionTable } from "../session-table/table.js";
import type { NodeStorage } from "../storage.js";

export interface StatusSource extends RequestTarget, Pick<GroupContext, "number"> {
  readonly hostProcess: GroupContext["hostProcess"] & { readonly firstStorage: NodeStorage | null };
  readonly storage: NodeStorage | null;
  readonly health: { readonly obstacles: readonly string[] };
  readonly hostWarnings: readonly string[];
  readonly hazards: { readonly warnings: readonly string[] };
  readonly hasStopped: boolean;
}

export const LOG_LOST = "part of the log is lost: this member cannot vote or lead until the other members have repaired it";

export function statusOf(group: StatusSource): NodeStatus {
  const { options, storage, state, failure } = group;
  // All groups share the directory's identity and log, even those that were never opened.
  const shared = storage ?? group.hostProcess.firstStorage;
  const { obstacles } = group.health;
  const raft = group.running?.raft ?? null;
  const now = group.clock.now();
  const { voters, learners, members } = membersOf(raft, group.running?.membership.obstacles);
  const { sessions, counts } = group.running?.runner.sessions ?? new SessionTable();
  // A directory that was created with an unreachable address keeps working.
  const wrong = unreachableIn(options)?.message ?? null;
  const { executor } = group;
  const leader = group.running?.execution?.leader;
  const machineWarnings = [...(executor !== null && isCaughtUp(group) ? executor.warnings() : []), ...(leader?.warnings() ?? [])];
  const recovering = raft === null ? null : recoveringIn(raft);
  const divergences = group.running?.divergence.divergences ?? [];
  return {
    id: options.id,
    incarnation: incarnationText(shared?.incarnation ?? 0n),
    clusterId: hexadecimal(group.hostProcess.clusterId),
    boot: shared?.boot ?? 0,
    state,
    failure,
    role: roleOf(group),
    currentTerm: raft?.currentTerm ?? 0,
    leader: group.leader(),
    transferring: raft?.transferring ?? false,
    commitIndex: raft?.commitIndex ?? 0,
    lastApplied: group.running?.runner.droppedAt ?? raft?.lastApplied ?? 0,
    lastLogIndex: raft?.lastLogIndex ?? 0,
    durableIndex: raft?.durableIndex ?? 0,
    snapshotIndex: raft?.snapshot.lastIncludedIndex ?? 0,
    firstLogIndex: (raft?.logStart.index ?? 0) + 1,
    leaderHeardMs: millisecondsBetween(raft?.leaderHeardAt ?? null, now),
    leaseMs: millisecondsBetween(now, raft?.leaseUntil ?? null),
    pendingProposals: group.proposals.count,
    pendingReads: group.reads.count,
    sessions: { open: sessions.size, ...counts },
    voters,
    learners,
    peers: peersOf(group, raft),
    members,
    configuration: configurationStatusOf(raft, group.isNonMember),
    recovering,
    warnings: [
      ...(storage?.warnings ?? []),
      ...(recovering === null ? [] : [LOG_LOST]),
      ...(wrong === null ? [] : [wrong]),
      ...group.hazards.warnings,
      ...divergences.map(describeDivergence),
      ...machineWarnings,
      ...group.proposals.meters.warnings(group.clock.now()),
      ...[group.hostProcess.heap.warning, group.hostProcess.cpu.warning].filter((each) => each !== null),
      ...members.flatMap(({ obstacle }) => obstacle ?? []),
      ...group.hostWarnings,
      ...obstacles,
    ],
    obstacles,
    divergences,
    logBytesInMemory: raft?.logBytes ?? 0,
    log: shared?.counters() ?? { syncs: 0, batches: 0, entries: 0, bytes: 0 },
    ...(executor !== null && { machine: machineStatusOf(group, executor) }),
  };
}

/** A member that is replaying its log has an old state, whose problems may be long gone. */
function isCaughtUp({ running }: StatusSource): boolean {
  if (running === null) return false;
  const { raft, catchUp } = running;
  if (raft.leaderId === null || raft.termAt(raft.lastApplied) !== raft.currentTerm) return false;
  return raft.role === "leader" || (catchUp.leaderCommit > 0 && raft.lastApplied >= catchUp.leaderCommit);
}

export function roleOf({ running, hasStopped }: StatusSource): NodeStatus["role"] {
  return running === null || hasStopped ? "follower" : running.raft.role;
}

function millisecondsBetween(from: Micros | null, to: Micros | null): number | null {
  return from === null || to === null ? null : Math.max(0, to - from) / 1000;
}

/** Describes what a recovering node is waiting for. Null if its log is intact. */
export function recoveringIn({ recovering, configuration, id }: Raft): string | null {
  if (recovering === null) return null;
  const { lost, answers } = recovering;
  if (lost === null) return "an unknown range of the log is lost: waiting for a leader to repair it";
  const peers = configuration.members
    .filter((member) => member.id !== id)
    .map((member) => {
      const status = answers.find((response) => response.member === member.id)?.status;
      if (status === "dontHave") return `${member.name} does not have it`;
      return status === "haveFaulty" ? `${member.name} cannot supply it` : `${member.name} has not responded`;
    });
  return (
    `entry ${lost.index} of term ${lost.term} is lost on this node; ${peers.join(", ")}: waiting for an intact copy, for a ` +
    "leader, or for enough responses to prove that it was never committed"
  );
}

function membersOf(
  raft: Raft | null,
  obstacles?: ReadonlyMap<string, string>,
): Pick<NodeStatus, "voters" | "learners" | "members"> {
  if (raft === null) return { voters: [], learners: [], members: [] };
  const { configuration } = raft;
  const members = configuration.members
    .map(({ id, name, address }) => ({
      name,
      address,
      incarnation: id.slice(-16),
      voter: isVoter(configuration, id),
      learner: isLearner(configuration, id),
      ...(obstacles?.has(name) === true && { obstacle: obstacles.get(name) }),
    }))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  return {
    voters: members.filter(({ voter }) => voter).map(({ name }) => name),
    learners: members.filter(({ learner }) => learner).map(({ name }) => name),
    members,
  };
}

export function peersOf({ number, options, hostProcess: { peers } }: StatusSource, raft: Raft | null): readonly PeerStatus[] {
  const isListed = (id: MemberId): boolean => raft?.configuration.members.some((member) => member.id === id) === true;
  // List members first. That a member is dialed only by address, because it replaced another there, is an internal detail.
  const members = (raft?.reachable ?? []).filter(({ id }) => !isPlaceholder(id) || isListed(id));
  // Other dialed peers may belong to other groups.
  const dialed = number === GROUP ? peers.dialed : [];
  const others = dialed.filter(({ address }) => members.every((member) => member.address !== address));
  return [...members, ...others.map((peer) => ({ ...peer, id: null }))]
    .filter(({ name }) => name !== options.id)
    .map(({ id, name, address }) => {
      const progress = id === null ? undefined : raft?.progress.get(id);
      // A process that has lost its disk has the member's name, but not its ID, and cannot stand in for it.
      const connected = id === null || isPlaceholder(id) ? peers.connectedAs(name) !== null : peers.reaches(id);
      const dialFailure = connected ? null : peers.dialFailureAt(address);
      return {
        name,
        address,
        connected,
        ...(dialFailure !== null && { dialFailure }),
        matchIndex: progress?.matchIndex ?? null,
        nextIndex: progress?.nextIndex ?? null,
        state: progress?.state ?? null,
      };
    });
}

function configurationStatusOf(raft: Raft | null, isNonMember: boolean): ConfigurationStatus {
  if (raft === null) return { index: 0, committed: isNonMember, joint: false, staged: null };
  const { configuration, configurationIndex, commitIndex } = raft;
  const { staged } = configuration;
  const names = (ids: readonly string[]): readonly string[] => ids.map(memberName);
  return {
    index: configurationIndex,
    committed: configurationIndex <= commitIndex,
    joint: isJoint(configuration),
    staged:
      staged === null ? null : { promote: names(staged.promote), remove: names(staged.remove), demote: names(staged.demote) },
  };
}

/**
 * Operators deploy changed commands once a conversion is reported. Until this member has dropped the log before the conversion, a
 * restart would replay that log with the changed commands, so the conversion is not reported yet.
 */
function machineStatusOf({ running }: StatusSource, executor: Executor): MachineStatus {
  const migratingTo = running?.execution?.migratingTo;
  const status = {
    ...executor.status(),
    ...(migratingTo !== undefined && { migratingTo }),
    waitingFor: running?.execution?.leader?.waitingFor() ?? [],
  };
  const mayReplay = running !== null && running.raft.logStart.index < (running.runner.machine.logBarrier ?? 0);
  return mayReplay ? { ...status, stateVersion: 0 } : status;
}
