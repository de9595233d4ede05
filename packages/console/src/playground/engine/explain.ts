/**
 * Puts the events of the production code into words. Nothing here decides anything: each decision and its reason come from the
 * event, and the numbers come from the node that emitted it.
 */
import type { Explanation } from "../model/frame.js";
import type { RuleId } from "../model/rules.js";
import { majorityText, type Voters } from "./majorities.js";
import type { NodeEvent, Role } from "./raft.js";
import { entriesText, mentionsOf, nameOf, sentence } from "./words.js";

export interface LogEnd {
  readonly lastLogIndex: number;
  readonly lastLogTerm: number;
}

/** The state of the node that emitted an event. */
export interface Witness extends LogEnd {
  readonly name: string;
  /** The role and the configuration at the moment of the event. The same turn may change both again. */
  readonly role: Role;
  readonly configuration: Voters;
  readonly currentTerm: number;
  readonly votedFor: string | null;
  /** The highest index that the node knows to be committed. */
  readonly commitIndex: number;
  /** The nodes that granted their vote or pre-vote for a term. */
  supportersIn(kind: "vote" | "pre-vote", term: number): readonly string[];
  /** The end of a candidate's log, according to its latest request. */
  ballotOf(candidate: string): LogEnd | undefined;
  entryTypeAt(index: number): string | undefined;
  /** The nodes that this leader knows to have stored an entry. Empty if unknown. */
  holdersOf(index: number): readonly string[];
}

type EventOf<Type extends NodeEvent["type"]> = Extract<NodeEvent, { readonly type: Type }>;

const major = (rule: RuleId, title: string, why: string): Explanation => ({ title, why, rule });
const minor = (rule: RuleId, title: string, why: string): Explanation => ({ title, why, rule, minor: true });

/** Returns null for an event that would teach nothing. */
export function explain(event: NodeEvent, node: Witness): Explanation | null {
  return explainElection(event, node) ?? explainReplication(event, node) ?? explainMaintenance(event, node);
}

function explainElection(event: NodeEvent, node: Witness): Explanation | null {
  const { name } = node;
  switch (event.type) {
    case "electionTimeout":
      return major("electionTimeout", `‹${name}›'s election timer expired`, `‹${name}› did not hear from a leader in time.`);
    case "roleChanged":
      return explainRole(event, node);
    case "termChanged":
      // A candidate's new term is explained with its campaign.
      return node.votedFor !== null && nameOf(node.votedFor) === name
        ? null
        : minor(
            "higherTerm",
            `‹${name}› moved to term ${event.term}`,
            `‹${name}› was in term ${event.previous}. Its vote is reset for the new term.`,
          );
    case "voteCast": {
      const candidate = nameOf(event.candidate);
      if (candidate === name) return null;
      const why = `‹${name}› had not voted in term ${event.term}, and ‹${candidate}›'s log is at least as up to date as its own.`;
      return major("oneVote", `‹${name}› voted for ‹${candidate}›`, why);
    }
    case "voteRefused":
      return explainRefusal(event, node);
    case "voteReceived": {
      const voter = nameOf(event.voter);
      const title = `‹${name}› ${event.granted ? "received" : "was denied"} ‹${voter}›'s ${event.preVote ? "pre-vote" : "vote"}`;
      return minor(event.preVote ? "preVote" : "majority", title, `‹${voter}›'s response for term ${event.term} arrived.`);
    }
    case "leaderChanged": {
      const leader = event.leader === null ? name : nameOf(event.leader);
      if (leader === name) return null;
      return minor(
        "follow",
        `‹${name}› follows ‹${leader}›`,
        `‹${name}› received a message from the leader of term ${event.term}.`,
      );
    }
    case "leaderRefused":
    case "leaderRestarted": {
      const leader = nameOf(event.leader);
      const sign = event.type === "leaderRefused" ? "refused a connection" : "reconnected as a new process";
      return major(
        "leaderGone",
        `‹${name}› suspects that ‹${leader}› is gone`,
        `‹${leader}› ${sign}, so ‹${name}› shortens its election timer.`,
      );
    }
    case "transferStarted": {
      const target = nameOf(event.target);
      return major(
        "transfer",
        `‹${name}› is transferring leadership to ‹${target}›`,
        `‹${name}› accepts no commands until the transfer ends.`,
      );
    }
    case "messageIgnored": {
      if (event.reason !== "staleTerm") return null;
      const from = nameOf(event.from);
      return minor(
        "lowerTerm",
        `‹${name}› rejected ‹${from}›'s ${event.message}`,
        `The message is from a term before ${node.currentTerm}.`,
      );
    }
    default:
      return null;
  }
}

function explainRole({ role, previous, term, reason }: EventOf<"roleChanged">, node: Witness): Explanation {
  const { name } = node;
  const others = node.supportersIn(role === "leader" ? "vote" : "pre-vote", term);
  const support = majorityText(node.configuration, [name, ...others]);
  if (role === "preCandidate")
    return major(
      "preVote",
      `‹${name}› started a pre-vote`,
      `‹${name}› asks whether the others would vote for it in term ${term + 1}. It stays in term ${term} for now.`,
    );
  if (role === "candidate") {
    const title = `‹${name}› became a candidate in term ${term}`;
    return previous === "preCandidate"
      ? {
          ...major("campaign", title, `${support} would vote for ‹${name}›, so it starts a real election.`),
          tone: "warn",
        }
      : { ...major("transfer", title, `The leader sent TimeoutNow, so ‹${name}› skips the pre-vote.`), tone: "warn" };
  }
  if (role === "leader")
    return {
      ...major("majority", `‹${name}› became leader of term ${term}`, `${support} voted for ‹${name}›.`),
      tone: "good",
    };
  const [rule, why] = FOLLOWER_REASONS.get(reason) ?? ["stepDown", sentence(reason)];
  if (previous === "leader") return { ...major(rule, `‹${name}› stepped down`, why), tone: "warn" };
  return major(rule, `‹${name}› became a follower again`, why);
}

/** By the reason that the core gives. An unknown reason is shown as it is. */
export const FOLLOWER_REASONS: ReadonlyMap<string, readonly [RuleId, string]> = new Map([
  ["received a message with a higher term", ["higherTerm", "It received a message from a higher term."]],
  ["a peer is in a higher term", ["higherTerm", "A response to its pre-vote came from a higher term."]],
  ["received a vote request with a higher term", ["higherTerm", "A candidate in a higher term requested its vote."]],
  ["heard from the leader of this term", ["follow", "It heard from the leader of its term."]],
  ["a quorum rejected its vote request", ["majority", "So many nodes denied their vote that it cannot win this term."]],
  ["a quorum rejected its pre-vote request", ["preVote", "So many nodes denied their pre-vote that an election would fail."]],
  ["voted for another candidate", ["oneVote", "It gave its vote to another candidate."]],
  ["lost contact with a quorum", ["checkQuorum", "A majority has not responded for a whole election timeout."]],
  ["it is no longer a voter", ["removed", "It is not a voter in the committed configuration."]],
]);

function explainRefusal({ candidate: id, term, reason, preVote }: EventOf<"voteRefused">, node: Witness): Explanation {
  const { name } = node;
  const candidate = nameOf(id);
  const denied = (rule: RuleId, brief: string, why: string): Explanation => ({
    ...major(rule, `‹${name}› denied ‹${candidate}›'s ${preVote ? "pre-vote" : "vote"}: ${brief}`, why),
    tone: "warn",
  });
  switch (reason) {
    case "votedForOther": {
      const other = nameOf(node.votedFor ?? "another node");
      return denied("oneVote", `already voted for ‹${other}›`, `‹${name}› gave its only vote of term ${term} to ‹${other}›.`);
    }
    case "logNotUpToDate": {
      const end = (log: LogEnd): string => `index ${log.lastLogIndex} in term ${log.lastLogTerm}`;
      const ballot = node.ballotOf(candidate);
      const theirs = ballot === undefined ? "earlier" : `at ${end(ballot)}`;
      return denied(
        "upToDate",
        `‹${candidate}›'s log is behind`,
        `‹${name}›'s log ends at ${end(node)}, and ‹${candidate}›'s ends ${theirs}.`,
      );
    }
    case "staleTerm":
      return denied(
        "staleCandidate",
        "the term is outdated",
        `‹${candidate}› asked about term ${term}, but ‹${name}› is already in term ${node.currentTerm}.`,
      );
    case "leaderAlive":
      return denied(
        "stickiness",
        "the leader is alive",
        node.role === "leader" ? `‹${name}› is the leader.` : `‹${name}› has recently heard from its leader.`,
      );
    case "justStarted":
    case "leasePromised":
      return denied("mayNotVote", "a lease may be active", `‹${name}› may have promised a leader not to vote yet.`);
    case "noConfiguration":
      return denied("mayNotVote", "not a member yet", `‹${name}› has not received a configuration.`);
    case "recovering":
      return denied("mayNotVote", "its log is damaged", `‹${name}› cannot compare logs until its own is repaired.`);
  }
}

function explainReplication(event: NodeEvent, node: Witness): Explanation | null {
  const { name } = node;
  const leads = node.role === "leader";
  switch (event.type) {
    case "entriesAppended": {
      const title = `‹${name}› appended ${entriesText(event.first, event.last)}`;
      if (!leads && event.first <= node.commitIndex)
        return major(
          "nextIndex",
          `‹${name}› caught up on ${entriesText(event.first, event.last)}`,
          `Entry ${event.first} was committed without ‹${name}›, so the leader sent what ‹${name}› had missed.`,
        );
      if (!leads) return minor("logMatching", title, `‹${name}›'s log matches the leader's up to index ${event.first - 1}.`);
      return node.entryTypeAt(event.first) === "noop"
        ? major(
            "noop",
            `‹${name}› appended a no-op at index ${event.first}`,
            `‹${name}› needs an entry of its own term to commit anything.`,
          )
        : major(
            "leaderAppends",
            title,
            `‹${name}› is the leader of term ${event.term}. Nothing is committed until a majority has stored it.`,
          );
    }
    case "appendRefused": {
      const why = `The leader expects ‹${name}› to have its entry ${event.prevLogIndex}, which is missing or has another term. ‹${name}› suggests going back to index ${event.hintIndex}.`;
      return {
        ...major("logMatching", `‹${name}› rejected AppendEntries: no match at index ${event.prevLogIndex}`, why),
        tone: "warn",
      };
    }
    case "progressChanged": {
      if (event.state === "snapshot") return null;
      const peer = nameOf(event.peer);
      const why =
        event.state === "probe"
          ? `‹${name}› is looking for the point up to which ‹${peer}›'s log matches.`
          : `‹${peer}›'s log matches, so ‹${name}› sends entries without waiting.`;
      return minor("nextIndex", `‹${name}› set ‹${peer}›'s nextIndex to ${event.nextIndex}`, why);
    }
    case "logTruncated": {
      const why = `‹${name}›'s entry ${event.from} has a different term than the leader's, so it was never committed.`;
      return { ...major("truncate", `‹${name}› deleted ${entriesText(event.from, event.previousLast)}`, why), tone: "warn" };
    }
    case "entriesDurable":
      return minor(
        "durable",
        `‹${name}› synced its log up to index ${event.durableIndex}`,
        "These entries now survive a power loss, and may be acknowledged.",
      );
    case "commitAdvanced": {
      const index = event.commitIndex;
      if (!leads)
        return minor(
          "followCommit",
          `‹${name}› learned that index ${index} is committed`,
          "The leader sent its commit index as leaderCommit.",
        );
      const why = `${majorityText(node.configuration, node.holdersOf(index))} stored entry ${index}, which is from the current term, ${event.term}.`;
      return { ...major("commit", `‹${name}› committed up to index ${index}`, why), tone: "good" };
    }
    case "readConfirmed": {
      const why = event.lease
        ? "The leader's lease is still valid."
        : "A majority responded to heartbeats that the leader sent after the read arrived.";
      return major("readIndex", `‹${name}› may read at index ${event.readIndex}`, why);
    }
    default:
      return null;
  }
}

function explainMaintenance(event: NodeEvent, { name, role }: Witness): Explanation | null {
  switch (event.type) {
    case "configurationChanged": {
      const { voters, votersOutgoing, learners, index } = event;
      const describe = role === "leader" ? major : minor;
      if (votersOutgoing.length > 0)
        return describe(
          "joint",
          `‹${name}› entered a joint configuration`,
          `Entry ${index} requires a majority of ${mentionsOf(votersOutgoing)}, and a majority of ${mentionsOf(voters)}.`,
        );
      const why = `As of entry ${index}, the voters are ${mentionsOf(voters)}.${learners.length > 0 ? ` Learners: ${mentionsOf(learners)}.` : ""}`;
      return describe("configuration", `‹${name}› switched to a new configuration`, why);
    }
    case "catchUpRound":
      return event.done
        ? major(
            "catchUp",
            `‹${nameOf(event.peer)}› has caught up`,
            `It has stored the log up to index ${event.target}, so it can become a voter.`,
          )
        : null;
    case "memberRemoved":
      return major(
        "removed",
        `‹${name}› left the cluster`,
        `The configuration at index ${event.index} is committed, and does not include ‹${name}›.`,
      );
    case "snapshotTaken":
      return major(
        "snapshot",
        `‹${name}› took a snapshot at index ${event.lastIncludedIndex}`,
        "The snapshot holds the result of applying every entry up to that index.",
      );
    case "logCompacted":
      return minor(
        "snapshot",
        `‹${name}› discarded its log up to index ${event.purgedIndex}`,
        "A durable snapshot covers these entries.",
      );
    case "snapshotSending":
      return major(
        "installSnapshot",
        `‹${name}› is sending its snapshot to ‹${nameOf(event.peer)}›`,
        `‹${name}› no longer has the entries that ‹${nameOf(event.peer)}› needs.`,
      );
    case "snapshotInstalled":
      return major(
        "installSnapshot",
        `‹${name}› installed a snapshot at index ${event.lastIncludedIndex}`,
        "The leader's snapshot replaced its state machine.",
      );
    case "entriesRestored":
      return major(
        "repair",
        `‹${name}› restored ${entriesText(event.first, event.last)}`,
        "A peer supplied a copy of what the disk had lost.",
      );
    case "recovered":
      return major(
        "repair",
        `‹${name}› repaired its log`,
        `Its log is intact up to index ${event.lastIndex}, so it may vote again.`,
      );
    default:
      return null;
  }
}

export function explainRestart(node: Witness): Explanation {
  const vote = node.votedFor === null ? "no vote" : `its vote for ‹${nameOf(node.votedFor)}›`;
  const why = `Its disk holds term ${node.currentTerm}, ${vote}, and a log up to index ${node.lastLogIndex}.`;
  return major("restart", `‹${node.name}› started as a follower`, why);
}

export function explainApply(name: string, index: number): Explanation {
  return minor(
    "followCommit",
    `‹${name}› applied entry ${index}`,
    `Entry ${index} is committed, so ‹${name}›'s state machine executes it.`,
  );
}

export function explainExit(name: string): Explanation {
  return major(
    "removed",
    `‹${name}› shut down`,
    `‹${name}› has learned that it was removed from the cluster, so its process exits.`,
  );
}

export function explainViolation(violation: string): Explanation {
  return { title: "An invariant was violated", why: violation, rule: null, tone: "bad" };
}
