/** A report is what one host knows of a group's voters, and how recent that knowledge is. Hosts exchange reports in surveys. */
import { NO_CONFIGURATION } from "../../../core/membership/configuration.js";
import { MAX_MEMBERS } from "../../../core/membership/configuration-codec.js";
import { hasQuorum } from "../../../core/membership/quorum.js";
import type { MemberId } from "../../../core/types.js";
import type { Group } from "../../group/group.js";
import type { GroupReport } from "../../wire/host-notes.js";
import type { Tombstone } from "../../wire/notes.js";
import type { GroupRecord } from "../list/group-record.js";

/** For a group that this host keeps failing to start. Without a report, the host would count as running it. */
export function reportOfUnstarted({ group, founding: { voters, votersOutgoing } }: GroupRecord): GroupReport {
  return { group, isRunning: false, lastIndex: 0, lastTerm: 0, voters, votersOutgoing };
}

export function reportOfTombstone(group: number, { configuration: { voters, votersOutgoing }, last }: Tombstone): GroupReport {
  return { group, isRunning: false, lastIndex: last.index, lastTerm: last.term, voters, votersOutgoing };
}

/** A node that has not loaded its log reports the initial voters, with an empty log. A tombstone is newer than either. */
export function reportOf({ number, running, founding, hasStopped, tombstone }: Group): GroupReport {
  const raft = running?.raft;
  if (tombstone !== null && raft?.isBehindTombstone !== false) return reportOfTombstone(number, tombstone);
  const { voters, votersOutgoing } = raft?.configuration ?? founding ?? NO_CONFIGURATION;
  const lastIndex = raft?.lastLogIndex ?? 0;
  return { group: number, isRunning: !hasStopped, lastIndex, lastTerm: raft?.termAt(lastIndex) ?? 0, voters, votersOutgoing };
}

/** In place of the voters, it lists the members of every configuration that may be in force, and those that are being told of their removal. */
export function reportOfLeader(group: Group): GroupReport {
  const members = group.running?.raft.reachable.map(({ id }) => id) ?? [];
  return {
    ...reportOf(group),
    voters: members.slice(0, MAX_MEMBERS),
    votersOutgoing: members.slice(MAX_MEMBERS, 2 * MAX_MEMBERS),
  };
}

/** The report from the more up-to-date log, as Raft compares logs. In a tie, the new `report` wins. */
export function laterOf(known: GroupReport | undefined, report: GroupReport): GroupReport {
  return known === undefined || (report.lastTerm - known.lastTerm || report.lastIndex - known.lastIndex) >= 0 ? report : known;
}

/** Whether the voters for which `counts` holds are a quorum, in both halves of a joint configuration. */
export function isQuorumOf({ voters, votersOutgoing }: GroupReport, counts: (id: MemberId) => boolean): boolean {
  return hasQuorum({ ...NO_CONFIGURATION, voters, votersOutgoing }, counts);
}
