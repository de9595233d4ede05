/**
 * Counts rare situations. A passing simulation is meaningful only if the situations that it targets actually occurred. Each
 * situation therefore has a counter, and a long run fails if any counter stays at zero.
 *
 * About a dozen situations are the injected faults themselves. The rest are their consequences.
 */
import type { SessionStatus } from "../../runtime/api/node.js";

/** A description of each rare situation. */
export const SITUATIONS = {
  // Elections
  electionWon: "a leader was elected",
  electionLost: "a candidate was rejected by a quorum, or heard from the leader of its term",
  electionTimedOut: "a candidate's election timed out with the votes split or lost",
  preVoteLost: "a pre-candidate gave up because a quorum rejected its pre-vote request",
  preVoteRefusedLeaderAlive: "a pre-vote was refused because a leader is alive",
  preVoteRefusedLog: "a pre-vote was refused because the candidate's log is behind",
  voteRefusedLog: "a vote was refused because the candidate's log is behind",
  voteRefusedOther: "a vote was refused because it had been granted to another candidate",
  voteForgottenByCrash: "a node crashed after it cast a vote and before the vote was durable",
  voteKeptOverRestart: "a node restarted with a vote in its current term",
  twoLeaders: "two nodes were leaders at once, in different terms",
  leaderLostQuorum: "a leader stepped down because it lost contact with a quorum",
  onlyLearnersAnswer: "a leader heard from learners, but not from a majority of the voters, for an election timeout",
  leaderDeposed: "a leader stepped down because of a higher term",
  leaderCrashed: "a leader crashed",
  candidateCrashed: "a candidate crashed",
  // Leadership transfer
  transferAsked: "a leadership transfer was requested",
  transferAnswered: "… and reported as done",
  transferFailed: "… and reported as failed, or not done in time",
  transferRefused: "… and refused",
  transferStarted: "a leader began a transfer",
  transferWon: "a node that its leader told to campaign was elected",
  transferLost: "a node that its leader told to campaign was not elected",
  transferTimedOut: "a leader aborted a transfer after an election timeout",
  transferTargetLost: "a leader aborted a transfer because it lost contact with the target",
  transferWhilePartitioned: "a leader transferred leadership while some node was cut off",
  transferLeaderCrashed: "a leader crashed during a transfer",
  timeoutNowIgnored: "a node was told to campaign, but declined",
  writeHeld: "a leader told a follower to hold its commands during a transfer",
  toldToStepDown: "a leader was asked to step down",
  closed: "a node was shut down gracefully",
  handedOverOnClose: "a leader that was stopped transferred leadership first",
  // Leaders whose process ended, or seems to have ended
  connectionsRefused: "a running node refused connections",
  leaderRefused: "a follower could not connect to its leader, and campaigned",
  leaderRefusedAlive: "… while the leader was running",
  leaderRefusedHeld: "a follower could not connect to its leader, and did not campaign because of a lease",
  leaderRestarted: "a follower saw that its leader's node had restarted",
  promiseVoided: "… and was no longer bound by the lease of the earlier process",
  // Leases
  leaseRead: "a read was served from a lease",
  leaseExpired: "a read was not served from a lease because the lease had expired",
  leaseHandedOver: "a read was not served from a lease because another node had been told to campaign",
  leaseNothingCommitted: "a read was not served from a lease because no entry of the term was committed",
  leaseFellBack: "a read that could have used a lease needed a round of heartbeats, or was not served",
  voteRefusedLease: "a vote was refused because of a lease",
  voteRefusedJustStarted: "a vote was refused because a lease granted before the restart may still be valid",
  // The log
  appendRefused: "a follower rejected entries that do not match its log",
  backtrackedTwice: "a leader had to backtrack twice to find where two logs match",
  logTruncated: "a follower's entries were replaced",
  durableTruncated: "durable entries were replaced",
  longTruncated: "ten entries or more were replaced at once",
  oldTermCommitted: "an entry of an earlier term was committed together with one of the current term",
  hintUsedAfterRestart: "a node restarted and knew that entries were committed",
  probedAgain: "a leader lost track of a follower and probed it again",
  // Long commands
  commandSliced: "a node did other work between two slices of a command",
  crashedBetweenSlices: "a node stopped between two slices of a command",
  readWaitedForSlices: "a read was requested between two slices of a command",
  // Snapshots
  snapshotTaken: "a snapshot was taken",
  snapshotSent: "a leader sent a snapshot",
  stateDropped: "a follower ran without a state while it restored a snapshot",
  crashedWithoutState: "a follower stopped between dropping its state and restoring a snapshot",
  snapshotInstalled: "a follower installed a snapshot and dropped its log",
  snapshotKeptSuffix: "a follower installed a snapshot and kept the entries after it",
  snapshotWhilePartitioned: "a snapshot was taken by a node that was cut off",
  snapshotTransferCut: "a crash or a partition interrupted a snapshot transfer",
  snapshotResumed: "a snapshot transfer resumed after the connection was lost",
  snapshotInherited: "a snapshot transfer was continued by another leader",
  snapshotPartDropped: "a partly received snapshot was dropped because the transfer was not resumed",
  snapshotLeftBehind: "the leader compacted its log again during a snapshot transfer",
  snapshotPutAside: "a damaged snapshot was found at startup, and an older one was used",
  // Membership
  changeDone: "a membership change completed while its caller waited",
  changeRefused: "a membership change was refused or cancelled",
  changeUnknown: "a caller stopped waiting for a membership change, and its outcome was unknown",
  changeWhileCutOff: "a node that was cut off was asked for a membership change",
  configurationJoint: "a configuration became joint",
  configurationTruncated: "a configuration was truncated, and the previous one took effect again",
  changeCarriedOn: "a new leader continued a membership change that another had begun",
  leaderLeft: "a leader stepped down when the change that removed it was committed",
  removedTold: "a removed member learned that it was removed",
  caughtUp: "a new member caught up and could vote",
  caughtUpLate: "a new member needed several rounds to catch up",
  farewellGivenUp: "a leader stopped trying to notify a member of its removal",
  votedForStranger: "a node voted for a candidate that its own configuration does not list",
  struckAtBeginning: "a leader was lost or cut off when it had begun a membership change",
  struckWhileJoint: "… when the configuration became joint",
  struckAtEnd: "… when it left the joint configuration",
  commitIndexForgotten: "all nodes restarted without their commit index at the end of a membership change",
  wipedAddedAgain: "a node that had lost its disk was removed and added again",
  memberMoved: "a member moved to another address, and the configuration followed",
  memberMovedFirst: "… while the configuration still had the old address",
  addedByIncarnation: "a member was added by the incarnation of its data directory",
  leasesSwitched: "leases were switched on or off while the cluster ran",
  // State machines that keep their state on disk
  machineKeptItself: "a node restarted with the state that its state machine had on disk",
  machineLostTransactions: "a power failure lost state machine transactions that were still in the log",
  machineFileOnDemand: "a snapshot file was written because a follower needed one",
  machineReplaced: "the state of a state machine on disk was replaced by a snapshot from another node",
  // The disk
  powerLost: "one node lost power",
  blackout: "all nodes lost power at once",
  killed: "a process was killed",
  killedWhileOpening: "a node stopped while it was opening its directory",
  tornTail: "a torn write was found at startup and truncated",
  tornTailAfterConflict: "a torn write was found by a node that had just replaced entries",
  segmentsPurged: "segments of the log were removed",
  syncFailed: "a sync failed, and the node stopped",
  writeFailed: "a write failed",
  readFailed: "a read failed",
  readFellShort: "a read returned fewer bytes than the file has",
  noSpace: "the log ran out of space",
  noSpaceLeader: "a leader stepped down because its disk was full",
  slowDiskLeader: "a leader stepped down because its disk did not respond",
  damageRecovering: "damage was found at startup, and the node ran only to be repaired",
  recoveryAsked: "a node that had lost entries and knew no leader asked the others for them",
  repairedByCopies: "a node that had lost entries got them back",
  repairedWithoutLeader: "a node that had lost entries got them back while it knew no leader",
  repairedByDiscard: "a lost entry was discarded because a majority does not have it",
  repairedByLeader: "a node that had lost entries replaced them with its leader's log",
  repairedBySnapshot: "a node that had lost entries was sent a snapshot",
  recoveringRefusedVote: "a node that had lost entries was asked for its vote and refused",
  followerFellBack: "a leader heard that a follower no longer holds what it had acknowledged",
  faultyAnswer: "a node could not tell whether it ever had an entry that another node lost",
  damageRefused: "damage was found at startup, and the node refused to run",
  damageHarmless: "a node started normally although something on its disk was damaged",
  wiped: "a node returned with an empty disk and was not accepted as the old member",
  // The network
  oneWayCut: "a link was partitioned in one direction",
  bridge: "two halves could reach each other only through one node",
  majorityCut: "a partition left no majority anywhere",
  arrivedLate: "messages delayed by a partition arrived after it healed",
  messageLost: "a message was lost",
  messageDuplicated: "a message arrived twice",
  messageReordered: "a message arrived after later ones",
  queueFull: "a message was dropped because the queue to the peer was full",
  answersLate: "all messages to a leader were delayed, by up to two election timeouts",
  connectionReset: "a connection was reset",
  // Time
  pausedLong: "a process was paused for longer than an election timeout",
  pausedLeader: "a leader was paused",
  clockJumped: "a clock jumped ahead",
  loopLate: "a node detected an event loop delay",
  // Clients
  forwarded: "a follower forwarded a command to the leader",
  writeUnknown: "a client never learned whether its command was executed",
  writeUnknownExecuted: "a command whose outcome was unknown had been executed",
  writeUnknownLost: "a command whose outcome was unknown had not been executed",
  writeRefused: "a command was refused and not executed",
  writeReplaced: "a command was appended and then replaced before it was committed",
  writeRepeated: "a client retried a command whose outcome was unknown",
  overloaded: "a node rejected a request because too many were pending",
  overloadedByLag: "a node refused a command because its state machine was behind",
  readOnFollower: "a follower served a linearizable read",
  readRefused: "a read was refused",
  // Sessions
  sessionAnsweredAgain: "a retried command received its result from the session table",
  sessionAnsweredAcrossTerms: "a command was in the log twice, from two leaders",
  sessionExpired: "a session expired",
  sessionRefused: "a session was not opened because the limit was reached",
  sessionRestored: "a node got a session table from another node's snapshot",
  sessionResumed: "a client resumed its session at another node",
  sessionToldExpired: "a client was told that its session has expired",
  sessionResultNotKept: "the result of a retried command was too large to store",
} as const satisfies Record<string, string>;

/** The name of a rare situation. */
export type Situation = keyof typeof SITUATIONS;

/** Counts how often each rare situation occurred. */
export class Coverage {
  readonly #counts = new Map<Situation, number>();

  /** Records the outcomes of session requests. */
  noteSessions(counts: SessionStatus): void {
    this.note("sessionAnsweredAgain", counts.answeredAgain);
    this.note("sessionAnsweredAcrossTerms", counts.answeredAcrossTerms);
    this.note("sessionExpired", counts.expired);
    this.note("sessionRefused", counts.refused);
  }

  note(situation: Situation, count = 1): void {
    this.#counts.set(situation, (this.#counts.get(situation) ?? 0) + count);
  }

  count(situation: Situation): number {
    return this.#counts.get(situation) ?? 0;
  }

  /** The count of every situation, in the order of the list. */
  counts(): Readonly<Record<Situation, number>> {
    const all = {} as Record<Situation, number>;
    for (const name of Object.keys(SITUATIONS) as Situation[]) all[name] = this.count(name);
    return all;
  }
}
