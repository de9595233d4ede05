/**
 * The core as one synchronous class. Inputs are method calls that pass the current time. Effects are plain data, which the driver
 * collects with `take()` after a series of inputs. The same inputs always produce identical outputs. Only `advance` fires timers.
 */

import { finishIfCaughtUp, notifyOfRollback, type RepairStatus, reconcileProgress, repairStatus } from "./damaged-log/repair.js";
import { countOwnVote, mayCampaign, onElectionTimeout } from "./election/campaign.js";
import { discountPause, quorumContactAt } from "./election/check-quorum.js";
import { peerRefused, peerRestarted, voterReachable } from "./election/leader-gone.js";
import { resign } from "./election/resign.js";
import { resetElectionTimer } from "./election/role.js";
import { signOfLife } from "./election/signs-of-life.js";
import { repeatStepDown } from "./election/step-down-notice.js";
import { type Successor, successorsOf } from "./election/successors.js";
import { isTransferring, type TransferRefusal, transferLeadership } from "./election/transfer.js";
import { receive } from "./handlers.js";
import { checkIndexes, InvariantViolation } from "./invariants.js";
import type { Configuration, MemberRecord } from "./membership/configuration.js";
import { changeMembership, isLeftOutBy, type MembershipOutcome, memberAt, reachable } from "./membership/membership.js";
import { isPossibleChange, type MembershipChange } from "./membership/membership-change.js";
import { replicationTargets } from "./membership/quorum.js";
import { isBehindTombstone } from "./membership/tombstone.js";
import type { Message } from "./message.js";
import { checkCommands, isMessage } from "./message-shape.js";
import { releaseHeld, send } from "./outbox.js";
import type { Output, SnapshotMetadata, SnapshotPieceRead } from "./output.js";
import { campaignsFrom, leaseEnd, leaseHolds, readByLease, usesLeases } from "./reads/lease.js";
import { addRead, forwardRead } from "./reads/read-index.js";
import { peerLost } from "./replication/append-entries.js";
import { advanceCommit, recordApplied } from "./replication/commit.js";
import { noteWriteCompleted } from "./replication/live-hosts.js";
import { type ProposeOutcome, proposeCommands, respondToProposal } from "./replication/log-append.js";
import type { Progress } from "./replication/progress.js";
import { leaderReturned, memberReturned, resetIdle, wakeBecauseOf } from "./replication/quiescence.js";
import { chunkRead, interruptTransfer, reconnectTransfer } from "./snapshot/sending.js";
import {
  chunkWritten,
  compact,
  configurationAt,
  repeatResponse,
  snapshotInstalled,
  snapshotRejected,
  snapshotTaken,
} from "./snapshot/snapshot.js";
import { createState, type RaftStart } from "./start.js";
import { type ConfigurationAt, configurationOf, emit, latestConfiguration, newOutput, type RaftState } from "./state.js";
import { finishTurn, fireTimers, hasOutput, hasWork } from "./turn.js";
import type { Entry, Index, LogPosition, MemberId, Micros, ProposedType, Role, Term } from "./types.js";

/**
 * One Raft server, as a deterministic state machine. Method calls are its inputs, and `take` returns its output. The first ten
 * members are enough for a complete driver, such as the one in docs/guides/own-loop.md. The others are grouped by purpose.
 */
export class Raft {
  readonly #state: RaftState;

  /**
   * Throws a RangeError if an option is out of range, a TypeError if an entry does not match its type, and an InvariantViolation
   * if the start state is inconsistent.
   */
  constructor(start: RaftStart) {
    this.#state = createState(start);
    checkIndexes(this.#state);
  }

  /** ---- The loop: what every driver needs ---- */

  /** Fires the timers that are due. No other input fires timers. */
  advance(now: Micros): void {
    this.#enter(now, (state) => fireTimers(state, now));
  }

  /**
   * Handles a message from a peer. Never throws, whatever the message contains. A message that does not match its type, such as
   * one whose bytes went through JSON, only causes a `messageIgnored` event with the reason `malformed`.
   */
  receive(now: Micros, from: MemberId, message: Message): void {
    this.#enter(now, (state) => {
      if (typeof from === "string" && isMessage(message)) receive(state, from, message);
      else emit(state, { type: "messageIgnored", from, message: message?.type, reason: "malformed" });
    });
  }

  /**
   * Appends either all of the commands or none, if this server leads. A command succeeds only if the entry with the returned
   * index and term is later committed. Throws a TypeError if a command is not a `Uint8Array`.
   *
   * The log keeps each command's buffer without copying it, so never modify or reuse a buffer after this call.
   */
  propose(now: Micros, commands: readonly Uint8Array[], type: ProposedType = "command"): ProposeOutcome {
    checkCommands(commands);
    return this.#enter(now, (state) => proposeCommands(state, commands, type)) ?? { refusal: "notLeader" };
  }

  /**
   * Starts a linearizable read with an unused `id`. Unless it is refused here, the read later appears in `readsReady` or
   * `readsFailed`.
   */
  read(now: Micros, id: number): "accepted" | "notLeader" | "overloaded" {
    return (
      this.#enter(now, (state) => (state.role === "leader" ? addRead(state, null, id) : forwardRead(state, id))) ?? "notLeader"
    );
  }

  /** Returns the pending effects. Each effect is returned once. */
  take(): Output {
    this.#enter(this.#state.now, finishTurn);
    const { output } = this.#state;
    this.#state.output = newOutput();
    return output;
  }

  /** Reports that every batch up to `ticket` is durable. Tickets must complete in order. Repeating a ticket has no effect. */
  persisted(now: Micros, ticket: number): void {
    this.#enter(now, (state) => {
      const { persistence } = state;
      if (ticket <= persistence.completedTicket || ticket >= persistence.nextTicket) return;
      persistence.completedTicket = ticket;
      if (state.log.completed(ticket)) emit(state, { type: "entriesDurable", durableIndex: state.log.durableIndex });
      noteWriteCompleted(state);
      releaseHeld(state);
      finishIfCaughtUp(state);
      countOwnVote(state);
      advanceCommit(state);
    });
  }

  /** The state machine applied every delivered entry up to `index`. */
  applied(now: Micros, index: Index): void {
    this.#enter(now, (state) => recordApplied(state, index));
  }

  /** True if `take` would return anything other than a deadline. */
  get hasOutput(): boolean {
    return hasOutput(this.#state);
  }

  /** Only a server whose role is `leader` accepts `propose`. */
  get role(): Role {
    return this.#state.role;
  }

  /** The highest index that was reported with `applied`. A read may proceed once this reaches its read index. */
  get lastApplied(): Index {
    return this.#state.lastApplied;
  }

  /** ---- Status ---- */

  get id(): MemberId {
    return this.#state.id;
  }

  get currentTerm(): Term {
    return this.#state.currentTerm;
  }

  get votedFor(): MemberId | null {
    return this.#state.votedFor;
  }

  get leaderId(): MemberId | null {
    return this.#state.leaderId;
  }

  get commitIndex(): Index {
    return this.#state.commitIndex;
  }

  /** When this server last heard from the leader, or null if no leader is known. On the leader, when a quorum last responded. */
  get leaderHeardAt(): Micros | null {
    const { leaderId, leaderHeardAt } = this.#state;
    return quorumContactAt(this.#state) ?? (leaderId === null ? null : leaderHeardAt);
  }

  /** When the election timer expires, or null on a leader, which has none. */
  get electionDeadline(): Micros | null {
    return this.#state.role === "leader" ? null : this.#state.electionDeadline;
  }

  /** True while the group is idle, and no heartbeats are sent or expected. */
  get quiescent(): boolean {
    return this.#state.leadership?.quiescent ?? this.#state.quiescent;
  }

  /** Each follower's replication progress. Empty unless this server leads. */
  get progress(): ReadonlyMap<MemberId, Readonly<Progress>> {
    return this.#state.leadership?.progress ?? NO_PROGRESS;
  }

  /** True if `take` would return anything other than a deadline and events. */
  get hasWork(): boolean {
    return hasWork(this.#state);
  }

  /** True after an invariant violation. The core then ignores all inputs. */
  get failed(): boolean {
    return this.#state.failed;
  }

  /** ---- The log ---- */

  get lastLogIndex(): Index {
    return this.#state.log.lastIndex;
  }

  get lastLogTerm(): Term {
    return this.#state.log.lastTerm;
  }

  get durableIndex(): Index {
    return this.#state.log.durableIndex;
  }

  get logStart(): LogPosition {
    return this.#state.log.start;
  }

  /** The total data size of the entries in memory. */
  get logBytes(): number {
    return this.#state.log.bytes;
  }

  termAt(index: Index): Term | null {
    return this.#state.log.termAt(index);
  }

  entryAt(index: Index): Entry | null {
    return this.#state.log.entryAt(index);
  }

  /** The data size of the entry at `index`, or 0 if there is no such entry. */
  bytesAt(index: Index): number {
    return this.#state.log.bytesAt(index);
  }

  /** ---- Forwarding requests to the leader ---- */

  /**
   * Forwards commands to the leader, whose response appears in `proposeResponses`. Returns false, and sends nothing, if no leader
   * is known. Like `propose`, it keeps the commands' buffers. `ProposeRequest` explains `apart`.
   */
  forward(
    now: Micros,
    requestId: number,
    commands: readonly Uint8Array[],
    entryType: ProposedType = "command",
    apart?: readonly number[],
  ): boolean {
    checkCommands(commands);
    return this.#askLeader(now, (term) => ({
      type: "ProposeRequest",
      term,
      requestId,
      entryType,
      commands,
      ...(apart && { apart }),
    }));
  }

  /** Responds to a request from `proposeRequests`, with the outcome of `propose` or a refusal. */
  respondToProposal(now: Micros, to: MemberId, requestId: number, outcome: ProposeOutcome): void {
    this.#enter(now, (state) => respondToProposal(state, to, requestId, outcome));
  }

  /** @internal Cancels the staged change, and removes the learners that it would have promoted, if this server leads. */
  abandonChange(now: Micros): MembershipOutcome {
    return this.#enter(now, (state) => changeMembership(state, { kind: "abandon" }, null)) ?? { refusal: "notLeader" };
  }

  /**
   * Forwards a change to the leader, whose response appears in `changeResponses`. Returns false, and sends nothing, if no leader
   * is known.
   */
  forwardChange(now: Micros, requestId: number, change: MembershipChange, expectedIndex: Index | null): boolean {
    checkChange(change);
    return this.#askLeader(now, (term) => ({ type: "ChangeRequest", term, requestId, change, expectedIndex }));
  }

  /**
   * Forwards a leadership transfer request to the leader. Returns false if no leader is known. A refusal is reported by
   * `transferAnswered`.
   */
  forwardTransfer(now: Micros, requestId: number, target: MemberId | null): boolean {
    return this.#askLeader(now, (term) => ({ type: "TransferRequest", term, requestId, target }));
  }

  /** Abandons a read whose request or response appears to be lost, which frees its slot. */
  forgetRead(now: Micros, id: number): void {
    this.#enter(now, (state) => state.forwardedReads.delete(id));
  }

  /** ---- Lease reads ---- */

  /**
   * Returns a read index backed by the lease, or null if the caller must use `read`. Check `leaseHolds` after reading the state.
   */
  readByLease(now: Micros, id: number): Index | null {
    return this.#enter(now, (state) => readByLease(state, id));
  }

  /** Whether the lease is still valid, so that the result of a lease read may be returned. */
  leaseHolds(now: Micros): boolean {
    return this.#enter(now, leaseHolds) ?? false;
  }

  /** @internal The leader that may hold a lease on this server's promise: "" if a restart has hidden which, and null if none. */
  leasePromisedTo(now: Micros): MemberId | null {
    const { leasePromise, silentUntil } = this.#state;
    if (now < silentUntil) return "";
    return leasePromise !== null && now < leasePromise.until ? leasePromise.to : null;
  }

  /** When the current lease expires, or null if there is none. A lease can also end early. */
  get leaseUntil(): Micros | null {
    const state = this.#state;
    const end = usesLeases(state) ? leaseEnd(state) : Number.NEGATIVE_INFINITY;
    return end > state.now ? end : null;
  }

  /** ---- Snapshots and log compaction ---- */

  /** Reports that a snapshot taken by this node is durable. */
  snapshotTaken(now: Micros, metadata: SnapshotMetadata): void {
    this.#enter(now, (state) => snapshotTaken(state, metadata));
  }

  /** Discards entries up to `index`, but not beyond the latest snapshot. Returns the new start of the log. */
  compact(now: Micros, index: Index): LogPosition {
    this.#enter(now, (state) => compact(state, index));
    return this.#state.log.start;
  }

  /**
   * Makes the next batch contain the whole log, so that a shared log can drop old segments. Has no effect if the log has been
   * compacted past `upTo` by then.
   */
  rewriteLog(now: Micros, upTo: Index): void {
    this.#enter(now, ({ persistence, repair }) => {
      // A recovering server cannot rewrite its log, because only the disk has the records of the lost entries.
      if (repair === null) persistence.rewriteUpTo = Math.max(upTo, persistence.rewriteUpTo ?? 0);
    });
  }

  /** Completes a SnapshotReadRequest. `chunk` is null if the read failed. */
  snapshotChunkRead(now: Micros, to: MemberId, lastIncludedIndex: Index, offset: number, chunk: SnapshotPieceRead | null): void {
    this.#enter(now, (state) => chunkRead(state, to, lastIncludedIndex, offset, chunk));
  }

  /** Reports that a snapshot chunk for this member was dropped, because there is no connection or the send queue is full. */
  snapshotChunkLost(now: Micros, to: MemberId): void {
    this.#enter(now, (state) => {
      const progress = state.leadership?.progress.get(to);
      if (progress !== undefined) interruptTransfer(progress);
    });
  }

  /** Completes a SnapshotWriteRequest other than the last. Requests must be completed in order. */
  snapshotChunkWritten(now: Micros, lastIncludedIndex: Index, lastIncludedTerm: Term): void {
    this.#enter(now, (state) => chunkWritten(state, lastIncludedIndex, lastIncludedTerm));
  }

  /**
   * Completes the last SnapshotWriteRequest, once the snapshot is valid and durable. If this returns true, restore the state
   * machine from it.
   */
  snapshotInstalled(now: Micros, metadata: SnapshotMetadata): boolean {
    return this.#enter(now, (state) => snapshotInstalled(state, metadata)) ?? false;
  }

  /** Fails a SnapshotWriteRequest whose data is invalid or could not be written. */
  snapshotRejected(now: Micros, lastIncludedIndex: Index, lastIncludedTerm: Term): void {
    this.#enter(now, (state) => snapshotRejected(state, lastIncludedIndex, lastIncludedTerm));
  }

  get snapshot(): SnapshotMetadata {
    return this.#state.snapshot;
  }

  /** The configuration in force at `index`, which a snapshot at that index must carry. */
  configurationAt(index: Index): ConfigurationAt {
    return configurationAt(this.#state, index);
  }

  /**
   * Whether the log on disk starts at or before the log in memory. False while it is being reset after a snapshot was installed.
   */
  get isLogStartDurable(): boolean {
    const { logStart, logStartTicket, completedTicket } = this.#state.persistence;
    return logStart === null && logStartTicket <= completedTicket;
  }

  /** ---- Membership changes ---- */

  /**
   * Changes the membership, if this server leads. The new configuration takes effect immediately, and `configurationCommitted`
   * reports its commit. A change that adds voters proceeds automatically until they are promoted.
   *
   * With `expectedIndex`, the change applies only if the latest configuration is at that index. Throws a RangeError if a member's
   * ID, name or address is invalid.
   */
  changeMembership(now: Micros, change: MembershipChange, expectedIndex: Index | null = null): MembershipOutcome {
    checkChange(change);
    return this.#enter(now, (state) => changeMembership(state, change, expectedIndex)) ?? { refusal: "notLeader" };
  }

  /** The current configuration. */
  get configuration(): Configuration {
    return configurationOf(this.#state);
  }

  /** The index of the current configuration's entry. */
  get configurationIndex(): Index {
    return latestConfiguration(this.#state).index;
  }

  /**
   * The peers to stay connected to: current members, members whose removal is uncommitted, and removed members that are being
   * notified.
   */
  get reachable(): readonly MemberRecord[] {
    return reachable(this.#state);
  }

  /** Whether this server appears in any retained configuration that it knows to be committed. */
  get wasCommittedMember(): boolean {
    return memberAt(this.#state) !== null;
  }

  /**
   * The index of the latest committed configuration that lists this server, including one replaced by a snapshot since startup.
   * Null if there is none.
   */
  get memberAt(): Index | null {
    return memberAt(this.#state) ?? this.#state.forgottenMemberAt;
  }

  /** Whether this server has been removed, given that the configuration at `index` is committed and does not list it. */
  isLeftOutBy(index: Index): boolean {
    return isLeftOutBy(this.#state, index);
  }

  /**
   * Reports that a peer knows of a committed configuration that excludes this server. The server stays passive until it hears
   * from a leader.
   */
  dismiss(now: Micros): void {
    this.#enter(now, (state) => {
      resign(state, "it is no longer a member");
      state.dismissed = true;
    });
  }

  /** @internal Whether `dismiss` is in effect. The log may still list this server. */
  get isDismissed(): boolean {
    return this.#state.dismissed;
  }

  /** @internal True for a returning member until it has caught up with what it deleted. The log may list it as a voter meanwhile. */
  get isBehindTombstone(): boolean {
    return isBehindTombstone(this.#state);
  }

  /** @internal */
  get tombstone(): LogPosition | null {
    return this.#state.tombstone;
  }

  /** ---- Leadership ---- */

  /** Campaigns without waiting for the election timer, if this server is a voter with no leader and no active lease promise. */
  campaign(now: Micros): void {
    this.#enter(now, (state) => {
      const follows = state.role === "follower" || state.role === "preCandidate";
      if (!follows || state.leaderId !== null || !mayCampaign(state)) return;
      const from = campaignsFrom(state);
      if (state.now >= from) onElectionTimeout(state);
      else state.electionDeadline = Math.min(state.electionDeadline, from);
    });
  }

  /** Keeps this server from becoming leader, for example while its state machine is being restored. It still votes. */
  suspendCampaigns(now: Micros, isSuspended: boolean): void {
    this.#enter(now, (state) => {
      state.campaignsSuspended = isSuspended;
      if (isSuspended) resign(state, "its state is being restored");
      // A server that could not campaign may have backed off to the idle interval.
      if (!isSuspended && state.leaderId === null) resetElectionTimer(state);
    });
  }

  /**
   * Gives up leadership or a campaign, because the disk or the process has stalled. With `handsOver`, a fully caught-up voter is
   * told to campaign.
   */
  stepDown(now: Micros, reason: string, handsOver = false): void {
    this.#enter(now, (state) => {
      const target = successorsOf(state).find(({ matchIndex }) => matchIndex === state.log.lastIndex);
      if (handsOver && state.role === "leader") transferLeadership(state, target?.id ?? null);
      resign(state, reason);
    });
  }

  /**
   * Starts a leadership transfer to `target`, or to the best voter. The `leaderChanged` and `transferEnded` events report the
   * outcome.
   */
  transferLeadership(
    now: Micros,
    target: MemberId | null,
  ): { readonly target: MemberId } | { readonly refusal: TransferRefusal } {
    return this.#enter(now, (state) => transferLeadership(state, target)) ?? { refusal: "notLeader" };
  }

  /** True during a leadership transfer. */
  get transferring(): boolean {
    return isTransferring(this.#state);
  }

  /** The target of the leadership transfer in progress. */
  get transferTarget(): MemberId | null {
    return this.#state.leadership?.transfer?.target ?? null;
  }

  /** @internal The voters to which this server could transfer leadership, best first. Empty unless it leads. */
  successors(now: Micros): readonly Successor[] {
    return this.#enter(now, successorsOf) ?? [];
  }

  /** ---- Failure detection ---- */

  /** Reports that a connection to this member has opened, so that pending work for it can resume immediately. */
  peerConnected(now: Micros, id: MemberId): void {
    this.#enter(now, (state) => {
      repeatResponse(state, id);
      voterReachable(state, id);
      leaderReturned(state, id);
      repeatStepDown(state, id);
      const progress = state.leadership?.progress.get(id);
      if (progress === undefined) return;
      memberReturned(state, progress);
      notifyOfRollback(state, progress);
      progress.probeSentAt = null;
      reconnectTransfer(state, progress);
      state.mustReplicate = true;
    });
  }

  /** Reports that messages in flight to this member may have been lost, or that its process has gone silent. */
  peerUnreachable(now: Micros, id: MemberId): void {
    this.#enter(now, (state) => {
      peerLost(state, id);
      wakeBecauseOf(state, id);
    });
  }

  /**
   * Reports that the connection to this member was lost and reconnecting was refused. This suggests, but does not prove, that it
   * has exited.
   */
  peerRefused(now: Micros, id: MemberId): void {
    this.#enter(now, (state) => peerRefused(state, id));
  }

  /** Reports that this member has restarted, which proves that its previous process has exited. */
  peerRestarted(now: Micros, id: MemberId): void {
    this.#enter(now, (state) => peerRestarted(state, id));
  }

  /**
   * Reports that data from this member (`inbound`) or to it is moving, and may be delaying other messages. This postpones an
   * election or a step-down, for up to ten election timeouts after the member's last message. `bytes` is how much has arrived
   * since the previous inbound report. With it, a follower tries to replace a leader that delivers less than 96 KB per election timeout.
   */
  signOfLife(now: Micros, id: MemberId, direction: "inbound" | "outbound", bytes?: number): void {
    this.#enter(now, (state) => signOfLife(state, id, direction, bytes));
  }

  /** Reports that this process was paused or delayed for `micros`. Call it before `advance`. */
  reportPause(now: Micros, micros: Micros): void {
    this.#enter(now, (state) => discountPause(state, micros));
  }

  /** ---- Log repair ---- */

  /**
   * Reports the log position and priority that a member announces on a new connection. `lastTerm` is the term of its entry at
   * `durableIndex`, or null if unknown.
   *
   * A log shorter than what the member acknowledged means that its disk was rolled back. Ordinary responses never lower
   * matchIndex, because they may be late or duplicated.
   */
  peerLog(now: Micros, id: MemberId, durableIndex: Index, recovering: boolean, priority = 1, lastTerm: Term | null = null): void {
    this.#enter(now, (state) => {
      // Keep priorities only for members, so that unknown peers cannot grow the map.
      for (const known of state.priorities.keys())
        if (!replicationTargets(configurationOf(state)).includes(known)) state.priorities.delete(known);
      if (replicationTargets(configurationOf(state)).includes(id)) state.priorities.set(id, priority);
      const progress = state.leadership?.progress.get(id);
      if (progress === undefined) return;
      if (recovering || durableIndex !== state.log.lastIndex || lastTerm !== state.log.lastTerm) resetIdle(state);
      reconcileProgress(state, progress, durableIndex, lastTerm, recovering);
      memberReturned(state, progress);
    });
  }

  /** The status of the log repair in progress, or null if the log is intact. */
  get recovering(): RepairStatus | null {
    return repairStatus(this.#state);
  }

  #askLeader(now: Micros, request: (term: Term) => Message): boolean {
    const sent = this.#enter(now, (state) => {
      if (state.leaderId === null || state.leaderId === state.id) return false;
      send(state, state.leaderId, request(state.currentTerm));
      return true;
    });
    return sent ?? false;
  }

  /** Runs one input. An invariant violation emits one event and stops the core permanently. */
  #enter<T>(now: Micros, body: (state: RaftState) => T): T | null {
    const state = this.#state;
    if (state.failed) return null;
    if (now > state.now) state.now = now;
    try {
      return body(state);
    } catch (error) {
      if (!(error instanceof InvariantViolation)) throw error;
      state.failed = true;
      state.held = [];
      state.output = { ...newOutput(), events: state.output.events };
      emit(state, { type: "invariantViolated", invariant: error.invariant, detail: error.detail });
      return null;
    }
  }
}

const NO_PROGRESS: ReadonlyMap<MemberId, Progress> = new Map();

function checkChange(change: MembershipChange): void {
  if (!isPossibleChange(change))
    throw new RangeError("a member's id must be at most 81 bytes of UTF-8, its name at most 64, and its address at most 256");
}
