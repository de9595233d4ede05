/** Formats a node's events as log lines. Most events are meant for programs and are not logged. */
import { describeDivergence } from "../../runtime/group/divergence/divergence.js";
import { memberName, type NodeEvent } from "../../runtime/index.js";

/** A log line, without the time and the member's name. */
export interface EventLine {
  readonly level: "info" | "warning" | "error";
  readonly text: string;
  /** When repeated warnings are combined, the one with the highest weight is printed. */
  readonly weight?: number;
}

const ROLE_WORDS = { follower: "follower", preCandidate: "pre-candidate", candidate: "candidate", leader: "leader" } as const;

/** A role as it is written in log lines. */
export function roleWord(role: keyof typeof ROLE_WORDS): string {
  return ROLE_WORDS[role];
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

function info(text: string): EventLine {
  return { level: "info", text };
}

function warning(text: string): EventLine {
  return { level: "warning", text };
}
