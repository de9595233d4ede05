/** Checks that the nodes converge once the faults have ended: one leader, equal logs and equal states. */
import { type Configuration, isPlaceholder } from "../../core/membership/configuration.js";
import { isJoint } from "../../core/membership/quorum.js";
import type { StateMachine } from "../../runtime/api/state-machine.js";
import { crc32c } from "../../runtime/crc32c.js";
import type { SessionTable } from "../../runtime/group/session-table/table.js";
import { freezeSessions } from "../../runtime/group/session-table/table-codec.js";
import type { Cluster } from "../cluster.js";
import type { Member } from "../member.js";
import type { ApplyOrderChecker } from "./apply-order-checker.js";

/**
 * True if all members of the leader's configuration are up, one leads, and all have applied the same log. Also checks
 * "No change is left half done" (docs/internals/invariants.md): the configuration is not joint and, if all members are up, no
 * change is staged.
 */
export function hasConverged<Machine extends StateMachine>(
  cluster: Cluster<Machine>,
  members: readonly Member<Machine>[],
  areAllUp = false,
): boolean {
  const leader = members
    .map((member) => (member.instance?.opened === true && !member.instance.clock.isPaused ? cluster.raftOf(member) : null))
    .find((raft) => raft?.role === "leader");
  if (leader === undefined || leader === null) return false;
  const { configuration, lastLogIndex: last } = leader;
  if (isJoint(configuration) || (areAllUp && waitsFor(configuration, members))) return false;
  for (const member of membersOf(configuration, members)) {
    const raft = member.instance?.opened === true ? cluster.raftOf(member) : null;
    if (raft === null || raft.recovering !== null) return false;
    if (raft.lastLogIndex !== last || raft.commitIndex !== last || raft.lastApplied !== last) return false;
    if (raft.currentTerm !== leader.currentTerm || raft.leaderId !== leader.id) return false;
    if (member.instance?.clock.isPaused === true || member.instance?.host.running?.runner.isDropped === true) return false;
  }
  return true;
}

/** Whether a staged change is still waiting although all its new voters are up. */
function waitsFor<Machine extends StateMachine>(
  { staged, members: records }: Configuration,
  members: readonly Member<Machine>[],
): boolean {
  if (staged === null) return false;
  return staged.promote.every((id) => {
    const record = records.find((each) => each.id === id);
    // A node that was added twice, by name and by address, joins only once. The other entry stays pending until it is removed.
    const isFree = (name: string): boolean => isPlaceholder(id) && !records.some((each) => each !== record && each.name === name);
    return members.some(({ name, address, memberId }) => address === record?.address && (id === memberId || isFree(name)));
  });
}

/** The members that a configuration lists. */
export function membersOf<Machine extends StateMachine>(
  configuration: Configuration,
  members: readonly Member<Machine>[],
): readonly Member<Machine>[] {
  return members.filter(({ name, memberId }) =>
    configuration.members.some(
      (member) => member.name === name && (memberId === null || member.id === memberId || isPlaceholder(member.id)),
    ),
  );
}

/** Checks that all members have equal states and session tables after applying the same log. `fail` throws. */
export function compareStates<Machine extends StateMachine>(
  cluster: Cluster<Machine>,
  applyOrder: ApplyOrderChecker<Machine>,
  fail: (complaint: string) => never,
): void {
  const leader = cluster.inService.map((member) => cluster.raftOf(member)).find((raft) => raft?.role === "leader");
  let sessions: number | null = null;
  for (const member of leader == null ? [] : membersOf(leader.configuration, cluster.inService)) {
    const runner = member.instance?.host.running?.runner;
    if (runner === undefined) fail(`${member.name} is down after the faults ended`);
    const { machine } = runner;
    const digest = digestOfSessions(runner.sessions);
    sessions ??= digest;
    if (digest !== sessions) fail(`the session table of ${member.name} differs from another node's after the same log`);
    if (machine.position !== applyOrder.order.length)
      fail(`${member.name} has applied ${machine.position} of ${applyOrder.order.length} commands`);
    machine.compareState();
  }
}

/** Describes a member, for a failure report. */
export function describeMember<Machine extends StateMachine>({ instance, outOfService }: Member<Machine>): string {
  const serviceNote = outOfService === null ? "" : ` (${outOfService})`;
  if (instance === null) return `down${serviceNote}`;
  const { state, role, currentTerm, leader, lastLogIndex, commitIndex, lastApplied, peers, recovering } = instance.host.status();
  const links = peers.filter(({ connected }) => connected).map(({ name }) => name);
  return `${recovering === null ? "" : `${recovering}; `}${state}${serviceNote}${instance.clock.isPaused ? ", paused" : ""}, ${role} in term ${currentTerm} under ${leader?.name ?? "nobody"}, log ${lastLogIndex}, committed ${commitIndex}, applied ${lastApplied}, connected to ${links.join(" ")}`;
}

/** A checksum of the session table as a snapshot would hold it. */
function digestOfSessions(table: SessionTable): number {
  let digest = 0;
  const chunks = freezeSessions(table);
  for (let next = chunks.next(); next.done !== true; next = chunks.next())
    digest = crc32c(next.value, 0, next.value.length, digest);
  return digest;
}
