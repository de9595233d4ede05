/** Formats a node's events as log lines. Most events are meant for programs and are not logged. */
import type { MemberId, TransferEnd, VoteRefusal } from "../../core/index.js";
import { describeDivergence } from "../../runtime/group/divergence/divergence.js";
import type { NodeEvent } from "../../runtime/index.js";
import { memberName } from "../../runtime/member-id.js";
import { roleWord } from "./role-word.js";

/** A log line, without the time and the member's name. */
export interface EventLine {
  readonly level: "info" | "warning" | "error";
  readonly text: string;
  /** When repeated warnings are combined, the one with the highest weight is printed. */
  readonly weight?: number;
}

/** The line for an event, or null. */
export function describeEvent(event: NodeEvent): EventLine | null {
  switch (event.type) {
    case "roleChanged":
      return info(`is ${roleWord(event.role)} (was ${roleWord(event.previous)}), term ${event.term}: ${event.reason}`);
    case "leaderChanged":
      return info(
        event.leader === null
          ? `has no leader in term ${event.term}`
          : `leader is ${memberName(event.leader)}, term ${event.term}`,
      );
    case "founded":
      return info(`the cluster is bootstrapped: ${event.voters.join(", ")}`);
    case "snapshotTaken":
      return info(`took a snapshot up to index ${event.lastIncludedIndex} (${event.bytes} bytes)`);
    case "snapshotRestored":
      return info(`restored a snapshot up to index ${event.lastIncludedIndex}`);
    case "snapshotSending":
      return info(`is sending ${memberName(event.peer)} a snapshot up to index ${event.lastIncludedIndex}`);
    case "peerConnected":
      return info(`connected to ${event.name}`);
    case "peerDisconnected":
      return info(`lost the connection to ${event.name}: ${event.reason}`);
    case "quorumLost":
      return warning(`lost contact with a majority: stepping down in term ${event.term}`);
    case "durableRegressed":
      return warning(
        `${memberName(event.peer)} restarted with an older copy of its disk (its log ends at ${event.durableIndex}, but ` +
          `it had acknowledged entries up to ${event.matchIndex}): sending the missing entries`,
      );
    case "diskWentBack":
      return warning(
        `this data directory is an older copy: this member acknowledged entries up to ${event.acknowledged}, but its log ` +
          `ends at ${event.lastIndex}. It will not vote until it has caught up. Do not restore old copies of a data ` +
          "directory: remove the member and add it again instead",
      );
    case "followerRecovering":
      return warning(
        `${memberName(event.peer)} has lost part of its log (its log ends at ${event.durableIndex}, but it had acknowledged entries up to ${event.matchIndex}): repairing it`,
      );
    case "recovered":
      return info(`its log is complete again, up to index ${event.lastIndex}`);
    case "appliedDiffers":
      return warning(
        `${event.name} applied different entries than this node from index ${event.first} to ${event.last}: one of the two is wrong; compare their data before you trust either`,
      );
    case "diverged":
      return warning(describeDivergence(event));
    case "divergenceResolved":
      return info(`the members agree again on the command at index ${event.index}`);
    case "migrationStarted":
      return info(`started the migration to version ${event.version}: commands wait until it ends`);
    case "migrationEnded":
      return info(`ended the migration to version ${event.version} after ${event.ms} ms: ${event.outcome}`);
    case "loopLate":
      return {
        ...warning(`was delayed by ${Math.round(event.byMs)} ms: the machine is overloaded, or the process was paused`),
        weight: event.byMs,
      };
    case "dropped":
      return warning(`${event.count} events were dropped because there were too many`);
    case "warning":
      return warning(event.message);
    case "invariantViolated":
      return { level: "error", text: `invariant violated: ${event.invariant}: ${event.detail}` };
    case "removed":
      return { level: "error", text: `removed: ${event.reason}` };
    case "failed":
      return { level: "error", text: `failed: ${event.reason}` };
    default:
      return null;
  }
}

const VOTE_REFUSALS: Readonly<Record<VoteRefusal, string>> = {
  votedForOther: "this member has voted for another candidate",
  logNotUpToDate: "the candidate's log is not up to date",
  staleTerm: "the candidate's term is stale",
  leaderAlive: "the current leader is still alive",
  justStarted: "this member has just started, and may have promised a lease before",
  leasePromised: "this member has promised a lease to the leader",
  noConfiguration: "this member has not joined the cluster yet",
  recovering: "this member's log is being repaired",
};

const TRANSFER_ENDS: Readonly<Record<TransferEnd, string>> = {
  steppedDown: "this member stepped down",
  timedOut: "it timed out",
  targetLost: "the target became unreachable",
};

/** The debug line for a detail of an election or a membership change, or null. Events that occur for every write have none. */
export function describeDetail(event: NodeEvent): string | null {
  switch (event.type) {
    case "termChanged":
      return `moved from term ${event.previous} to term ${event.term}`;
    case "electionTimeout":
      return `its election timer expired in term ${event.term}`;
    case "voteCast":
      return `voted for ${memberName(event.candidate)} in term ${event.term}`;
    case "voteRefused":
      return `refused its ${ballot(event)} to ${memberName(event.candidate)}: ${VOTE_REFUSALS[event.reason]}`;
    case "voteReceived":
      return `${memberName(event.voter)} ${event.granted ? "granted" : "refused"} its ${ballot(event)}`;
    case "transferStarted":
      return `is transferring leadership to ${memberName(event.target)} in term ${event.term}`;
    case "transferEnded":
      return `the leadership transfer to ${memberName(event.target)} ended in term ${event.term}: ${TRANSFER_ENDS[event.reason]}`;
    case "configurationChanged": {
      const outgoing = event.votersOutgoing.length === 0 ? "" : `, outgoing voters ${names(event.votersOutgoing)}`;
      return `uses the configuration at index ${event.index}: voters ${names(event.voters)}${outgoing}, learners ${names(event.learners)}`;
    }
    case "configurationCommitted":
      return `the configuration at index ${event.index} is committed`;
    case "logCompacted":
      return `compacted its log up to index ${event.purgedIndex}`;
    default:
      return null;
  }
}

function ballot({ preVote, term }: { readonly preVote: boolean; readonly term: number }): string {
  return `${preVote ? "pre-vote" : "vote"} for term ${term}`;
}

function names(ids: readonly MemberId[]): string {
  return `[${ids.map(memberName).join(", ")}]`;
}

function info(text: string): EventLine {
  return { level: "info", text };
}

function warning(text: string): EventLine {
  return { level: "warning", text };
}
