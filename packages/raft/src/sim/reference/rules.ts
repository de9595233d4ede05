/**
 * The rules of the reference model: a name, one sentence, and the source. "Raft" is the paper of Ongaro and Ousterhout (2014, the
 * extended version), "dissertation" is Ongaro's (2014). A refusal names the rule that was broken.
 */
export const RULES = {
  // ---- Servers, terms ----
  onlyWhileRunning: "a server sends, receives and changes state only while it is running (Raft 2)",
  freshStart: "a new server has term 0, no vote and no log, and the initial configuration or none (Raft figure 2)",
  networkInvents: "a message that arrives was sent: the network loses, delays and duplicates messages, and invents none (Raft 2)",
  termRises: "a server's current term never decreases (Raft 5.1, figure 2)",
  termHasReason: "a server enters a term because a message has it, or to campaign in the next one (Raft 5.1, 5.2)",
  higherTermDeposes: "a server that hears of a higher term enters it as a follower before it sends anything else (Raft 5.1)",
  roleFollows: "followers become candidates, candidates become leaders, and all become followers; nothing else (Raft figure 4)",
  // ---- Durability ----
  batchIsState: "a batch contains the server's actual term, vote and entries (Raft figure 2)",
  durableInOrder: "every batch that the disk has confirmed is durable, except for entries truncated since (Raft figure 2)",
  termIsDurable: "a term is durable before the server sends anything in it (Raft figure 2)",
  voteIsDurable: "a vote, even for oneself, is durable before it is sent (Raft figure 2, 5.2)",
  ackIsDurable: "entries are durable, and equal the leader's, before they are acknowledged (Raft figure 2, 5.3)",
  restartKeeps: "a restart restores the term, the vote and the log that were durable (Raft figure 2, 5.5)",
  restartInventsNothing: "a restart restores no term, vote, entry or commit index that the server never had (Raft figure 2)",
  // ---- Elections ----
  preVote: "a pre-candidate campaigns only with the pre-votes of a quorum; a pre-vote changes no state (dissertation 9.6)",
  transfer:
    "a leader transfers leadership only to a voter that is caught up, and only that voter claims a transfer (dissertation 3.10, 4.2.3)",
  campaign: "a campaign has a new term and begins with a vote for oneself, once (Raft 5.2)",
  voteRequest: "a candidate requests votes with the last index and term of its log (Raft 5.4.1, figure 2)",
  oneVote: "a server casts at most one vote in a term, even if it restarts (Raft 5.2)",
  voteAnswers: "a vote is granted only to a candidate that requested it in this term (Raft 5.2, figure 2)",
  upToDate: "no vote for a candidate whose log is less up to date than the voter's (Raft 5.4.1)",
  electionQuorum: "a leader has the votes of a quorum of its configuration, including its own durable one (Raft 5.2)",
  electionSafety: "at most one leader in a term (Raft figure 3)",
  leaderCompleteness: "what was committed in earlier terms is in the log of every leader (Raft 5.4, figure 3)",
  // ---- Lost and repaired (FAST 2018) ----
  recoveringIsSilent:
    "a server that has lost part of its log neither votes nor leads until it is repaired (FAST 2018, dissertation 3.8)",
  entryStatus: "a server returns the entry that was requested, and never denies having one that it may have had (FAST 2018)",
  discardMajority:
    "a lost entry is discarded only if too few servers may have it, or may still receive it, to form a quorum (FAST 2018)",
  repairByLeader:
    "a server is repaired once it has stored the leader's log up to where that log ended when the server asked (Raft 5.4)",
  repairKeeps: "a repaired server has every committed entry that was durable there (Raft 5.4, figure 3)",
  // ---- Former members ----
  tombstoneCovers:
    "a server deletes its log only if a leader whose log is at least as up to date has committed its removal (dissertation 3.8, 4.1)",
  tombstoneIsSilent:
    "a server that has deleted its log takes no part in elections or repairs until it has caught up with that leader (Raft 5.4.1)",
  // ---- Replication ----
  leaderAppendOnly: "a leader only appends to its log, and only entries of its own term (Raft 5.3, figure 3)",
  logMatching: "index and term identify one entry and everything before it (Raft 5.3, figure 3)",
  onlyTheLeader: "only the leader of a term sends entries, heartbeats and snapshots in it (Raft 5.1, 5.2)",
  leadersLog: "AppendEntries carries entries of the leader's log, after the entry it names (Raft 5.3)",
  appendWhatCame: "a follower appends what its leader sent only if the preceding entry matches (Raft 5.3)",
  truncateConflict: "entries are truncated only from where the leader's log differs (Raft 5.3, figure 2)",
  committedStays: "committed entries are never truncated or replaced (Raft 5.3, 5.4)",
  ackWhatCame: "an acknowledgement covers one request: prevLogIndex and the entries after it (Raft figure 2)",
  // ---- Commitment and application ----
  commitRises: "commitIndex never decreases, and stays within the log (Raft figure 2)",
  commitQuorum: "a leader commits what a quorum has acknowledged, including its own durable log (Raft 5.3, figure 2)",
  commitOwnTerm: "only entries of the leader's term are committed by counting replicas (Raft 5.4.2, figure 8)",
  leaderCommit:
    "leaderCommit is the leader's commit index, limited in a heartbeat to what the follower has acknowledged (Raft 5.3)",
  commitAsTold: "a follower commits at most min(leaderCommit, the last entry that came with it) (Raft figure 2)",
  stateMachineSafety: "at each index, the same entry is committed and applied on all servers (Raft 5.4.3, figure 3)",
  applyCommitted: "only committed entries are applied (Raft 5.3, figure 2)",
  applyInOrder: "each command is applied once, in the order of the log (Raft 5.3, figure 2)",
  clusterTime: "within a term, the timestamps of session entries never decrease along the leader's log (dissertation 6.3)",
  // ---- Membership ----
  configurationInLog: "the newest configuration in the log is in force, until it is truncated (dissertation 4.1)",
  configurationChange:
    "one change at a time, after an entry of the term is committed, in steps whose quorums overlap (dissertation 4)",
  // ---- Snapshots ----
  snapshotCommitted: "a snapshot covers applied entries and has the configuration in force at its end (Raft 7, figure 13)",
  snapshotFromLeader: "a server installs only a complete snapshot from leaders, and only beyond what it has committed (Raft 7)",
  snapshotSuffix:
    "entries after a snapshot are kept if the log matches its last entry; otherwise the log is discarded (Raft figure 13)",
  snapshotAck: "a snapshot is acknowledged when everything it covers is durable (Raft 7)",
  compactBelow: "only entries that a durable snapshot covers are compacted (Raft 7)",
  // ---- Reads ----
  readOwnTerm: "a leader serves reads only after it has committed an entry of its term (dissertation 6.4)",
  readRound: "a read is confirmed by a quorum in a round that began after the request (dissertation 6.4)",
  readAnswer: "a follower's read is confirmed with the leader's response (dissertation 6.4)",
  readLease: "no read from a lease after the leader told a server to campaign (dissertation 6.4.1, 3.10)",
  readFresh: "a read sees everything that was committed before it was requested (dissertation 6.4, Raft 8)",
  // ---- Other rules ----
  forwarded: "a leader reports where it appended forwarded commands (dissertation 6.2)",
  ownAlarm: "a server reports when it detects a violation of one of its own invariants",
} as const;

export type RuleName = keyof typeof RULES;

/** Thrown inside the reference model. `Reference.accept` returns its message. */
export class RuleViolation extends Error {
  constructor(rule: RuleName, detail: string) {
    super(`${rule}: ${detail}. The rule: ${RULES[rule]}`);
  }
}

export function refuse(rule: RuleName, detail: string): never {
  throw new RuleViolation(rule, detail);
}
