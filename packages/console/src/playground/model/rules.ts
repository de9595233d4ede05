/**
 * The rules that explanations cite: where each is published, and the function that implements it. "Raft" is the extended paper
 * by Ongaro and Ousterhout, and "Dissertation" is Ongaro's. A test checks that every file exists and contains its function.
 */
export interface Rule {
  readonly text: string;
  readonly reference: string;
  /** Relative to SOURCE_ROOT. */
  readonly file: string;
  readonly symbol: string;
}

export const SOURCE_ROOT = "packages/raft/src/";

const rule = (reference: string, file: string, symbol: string, text: string): Rule => ({ text, reference, file, symbol });
const VOTE = "core/election/vote.ts";
const CAMPAIGN = "core/election/campaign.ts";
const APPEND = "core/replication/append-entries.ts";
const COMMIT = "core/replication/commit.ts";
const MEMBERSHIP = "core/membership/membership.ts";
const EXTENSION = "Quorate extension";

export const RULES = {
  electionTimeout: rule(
    "Raft §5.2",
    CAMPAIGN,
    "onElectionTimeout",
    "A follower that hears from no leader for a randomized election timeout tries to become leader.",
  ),
  preVote: rule(
    "Dissertation §9.6",
    CAMPAIGN,
    "startPreVote",
    "A node increments its term only after a majority has confirmed that it could win the election.",
  ),
  campaign: rule(
    "Raft §5.2",
    CAMPAIGN,
    "startElection",
    "A candidate increments its term, votes for itself, and requests votes from the others.",
  ),
  majority: rule(
    "Raft §5.2",
    CAMPAIGN,
    "countVotes",
    "A candidate needs votes from a majority. Any two majorities overlap, so a term has at most one leader.",
  ),
  oneVote: rule("Raft §5.2", VOTE, "refusalOfVote", "A node votes for at most one candidate per term, first come, first served."),
  upToDate: rule(
    "Raft §5.4.1",
    VOTE,
    "refusalOfVote",
    "A node votes only for a candidate whose log is at least as up to date as its own, so every leader has all committed entries.",
  ),
  stickiness: rule(
    "Dissertation §4.2.3",
    VOTE,
    "leaderStickiness",
    "A node that has heard from a leader within the minimum election timeout does not help to replace it.",
  ),
  staleCandidate: rule("Raft §5.1", VOTE, "refusalOfVote", "A node rejects requests from an outdated term."),
  mayNotVote: rule(
    EXTENSION,
    VOTE,
    "refusalOfVote",
    "A node does not vote while it has no configuration, has a damaged log, or is bound by a lease.",
  ),
  higherTerm: rule(
    "Raft §5.1",
    "core/handlers.ts",
    "takeHigherTerm",
    "A node that sees a higher term adopts it and becomes a follower.",
  ),
  lowerTerm: rule(
    "Raft §5.1",
    "core/handlers.ts",
    "refuseLowerTerm",
    "A node rejects messages from an outdated term, and responds to an old leader with the current term.",
  ),
  follow: rule(
    "Raft §5.2",
    "core/election/role.ts",
    "noteLeaderContact",
    "A node recognizes the leader of its current term, and restarts its election timer whenever it hears from that leader.",
  ),
  stepDown: rule(
    "Raft Figure 4",
    "core/election/role.ts",
    "becomeFollower",
    "A node that can no longer lead or campaign returns to the follower role.",
  ),
  checkQuorum: rule(
    "Dissertation §6.2",
    "core/election/check-quorum.ts",
    "checkQuorum",
    "A leader steps down if a majority has not responded for an election timeout.",
  ),
  leaderGone: rule(
    EXTENSION,
    "core/election/leader-gone.ts",
    "campaignEarly",
    "If the leader's process seems to have exited, followers start a pre-vote without waiting for the full timeout.",
  ),
  transfer: rule(
    "Dissertation §3.10",
    "core/election/transfer.ts",
    "transferLeadership",
    "The leader brings the target up to date, and then tells it to start an election at once.",
  ),
  leaderAppends: rule(
    "Raft §5.3",
    "core/replication/log-append.ts",
    "appendAsLeader",
    "The leader appends each command to its own log, and then replicates it with AppendEntries.",
  ),
  noop: rule(
    "Raft §8",
    CAMPAIGN,
    "becomeLeader",
    "A new leader appends a no-op. Committing the no-op also commits all earlier entries.",
  ),
  logMatching: rule(
    "Raft §5.3",
    APPEND,
    "handleAppendEntries",
    "A follower accepts entries only if its log has the entry that precedes them, with the same index and term.",
  ),
  truncate: rule(
    "Raft §5.3",
    APPEND,
    "takeEntries",
    "If an entry conflicts with one from the leader, the follower deletes that entry and all that follow it.",
  ),
  nextIndex: rule(
    "Raft §5.3",
    "core/replication/progress.ts",
    "enterProgress",
    "The leader moves a follower's nextIndex back until their logs match, and then sends everything from there.",
  ),
  commit: rule(
    "Raft §5.3, §5.4.2",
    COMMIT,
    "advanceCommit",
    "The leader commits an entry of its own term once a majority has stored it. Entries of earlier terms are committed only indirectly.",
  ),
  followCommit: rule(
    "Raft Figure 2",
    COMMIT,
    "followCommit",
    "A follower learns the commit index from the leader, and then applies the committed entries in order.",
  ),
  durable: rule(
    "Raft Figure 2",
    "core/outbox.ts",
    "releaseHeld",
    "A node writes its term, vote and entries to stable storage before it responds.",
  ),
  readIndex: rule(
    "Dissertation §6.4",
    "core/reads/read-index.ts",
    "confirmReads",
    "Before a linearizable read, the leader confirms with a round of heartbeats that it has not been replaced.",
  ),
  staleRead: rule(
    "Raft §8",
    "runtime/group/requests.ts",
    "submitRead",
    "A read of local state needs no messages, but may miss writes that were already acknowledged.",
  ),
  joint: rule(
    "Raft §6",
    MEMBERSHIP,
    "settleMembership",
    "During a change of voters, every decision needs a majority of the old voters and a majority of the new ones.",
  ),
  configuration: rule(
    "Raft §6",
    "core/replication/log-append.ts",
    "announceConfiguration",
    "A node uses the latest configuration in its log, whether or not it is committed.",
  ),
  catchUp: rule(
    "Dissertation §4.2.1",
    MEMBERSHIP,
    "settleMembership",
    "A new member catches up as a learner before it gets a vote.",
  ),
  removed: rule(
    "Raft §6",
    MEMBERSHIP,
    "announceCommitted",
    "A removed member can shut down once the configuration without it is committed.",
  ),
  snapshot: rule(
    "Raft §7",
    "core/snapshot/snapshot.ts",
    "snapshotTaken",
    "A snapshot of the state machine replaces the log entries that it covers.",
  ),
  installSnapshot: rule(
    "Raft §7",
    "core/snapshot/sending.ts",
    "startTransfer",
    "If a follower needs entries that the leader has discarded, the leader sends its snapshot.",
  ),
  restart: rule(
    "Raft Figure 2",
    "core/start.ts",
    "createState",
    "currentTerm, votedFor and the log survive a restart. A restarted node is always a follower.",
  ),
  tornWrite: rule(
    EXTENSION,
    "runtime/log/log-reader.ts",
    "LogReader",
    "An incomplete batch at the end of the log was never synced, so it was never acknowledged and can be discarded.",
  ),
  repair: rule(
    EXTENSION,
    "core/damaged-log/repair.ts",
    "takeCopies",
    "A node with a corrupt log recovers the lost entries from its peers before it votes again.",
  ),
} as const satisfies Readonly<Record<string, Rule>>;

export type RuleId = keyof typeof RULES;
