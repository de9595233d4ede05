/**
 * Leases (dissertation section 6.4.1): reads without a message, which rest on a bound on the drift of clocks.
 *
 * A follower that acknowledges a leader with leases votes for nobody else for an election timeout. So a leader that heard from a quorum is
 * alone for that long from when it *sent* what they answered, less the bound on the drift (`clockDriftPerMille`).
 *
 * A promise ends early only if the leader hands over, or its process is known to be another one; a follower that restarts keeps still for
 * as long. TimeoutNow ends the lease for the rest of the term (rule: a lease outlives a restart).
 */

import { isSoleVoter, quorumValue, replicationTargets } from "../membership/quorum.js";
import type { Progress } from "../replication/progress.js";
import { configurationOf, emit, type Leadership, possibleConfigurations, type RaftState } from "../state.js";
import type { Index, MemberId, Micros } from "../types.js";

/** A round of heartbeats, and when it was sent. */
export interface LeaseRound {
  readonly round: number;
  readonly sentAt: Micros;
}

/** What a follower has promised: it backs nobody but this leader. */
export interface LeasePromise {
  readonly to: MemberId;
  readonly until: Micros;
}

/** Why a read that may use a lease is answered by a round of heartbeats instead. */
export type LeaseRefusal = "notLeader" | "off" | "handedOver" | "nothingCommitted" | "expired";

/** A leader notes so many rounds in a heartbeat interval, at most; the others count as the one noted before. */
const ROUNDS_AN_INTERVAL = 8;
/** Answers to older rounds prove nothing. */
const MAX_ROUNDS = 256;

// ---- The leader ----

/** Whether this leader asks its followers for promises now. It says so in every heartbeat and every AppendEntries. */
export function usesLeases(state: RaftState): boolean {
  return state.leadership !== null && !state.leadership.leasesEnded && configurationOf(state).leases;
}

/** A round of heartbeats is about to be sent: gives it a number of its own and notes the time. */
export function noteLeaseRound(state: RaftState): void {
  const { leadership, options } = state;
  if (leadership === null || !usesLeases(state)) return;
  const { leaseRounds } = leadership;
  const last = leaseRounds.at(-1);
  if (last !== undefined && state.now - last.sentAt < options.heartbeatIntervalMicros / ROUNDS_AN_INTERVAL) return;
  state.readRound += 1;
  leaseRounds.push({ round: state.readRound, sentAt: state.now });
  if (leaseRounds.length > MAX_ROUNDS) leaseRounds.shift();
}

/** A follower answered a round. It counts if its durable log tells it after a restart that leases are on. */
export function countLeaseAnswer(state: RaftState, progress: Progress, round: number): void {
  const { leadership } = state;
  if (leadership === null || !usesLeases(state) || progress.matchIndex < leasesSince(state, progress.id)) return;
  const answered = leadership.leaseRounds.findLast((each) => each.round <= round);
  if (answered !== undefined && answered.sentAt > progress.leaseFrom) progress.leaseFrom = answered.sentAt;
}

/** Leases are switched off. A follower with that entry votes at once after a restart, so earlier promises never count again. */
export function forgetPromises({ leaseRounds, progress }: Leadership): void {
  leaseRounds.length = 0;
  for (const each of progress.values()) each.leaseFrom = Number.NEGATIVE_INFINITY;
}

/** The entry by which this member knows of leases: the oldest configuration from which on they are on and it is a member. */
function leasesSince(state: RaftState, id: MemberId): Index {
  let since = Number.MAX_SAFE_INTEGER;
  for (const { index, configuration } of [...state.configurations].reverse()) {
    if (!configuration.leases || !replicationTargets(configuration).includes(id)) break;
    since = index;
  }
  return since;
}

/** Until when no other leader can be elected, as far as this one knows; before any time when it knows nothing. */
export function leaseEnd(state: RaftState): Micros {
  const { leadership, options } = state;
  if (leadership === null) return Number.NEGATIVE_INFINITY;
  const { electionTimeoutMicros, clockDriftPerMille } = options;
  const from = quorumValue(configurationOf(state), (id) =>
    id === state.id ? state.now : (leadership.progress.get(id)?.leaseFrom ?? Number.NEGATIVE_INFINITY),
  );
  // Its own clock may be slow by the bound, and that of a follower fast.
  return from + Math.floor((electionTimeoutMicros * (1000 - clockDriftPerMille)) / (1000 + clockDriftPerMille));
}

/** Null: a read may be answered now from what is committed here. */
function refusalOfLease(state: RaftState): LeaseRefusal | null {
  const { leadership } = state;
  if (leadership === null) return "notLeader";
  if (!configurationOf(state).leases) return "off";
  if (leadership.leasesEnded) return "handedOver";
  // Until then this leader does not know what is committed (section 6.4, as for every read).
  if (state.commitIndex < leadership.firstIndexOfTerm) return "nothingCommitted";
  return state.now < leaseEnd(state) ? null : "expired";
}

/** The index from which a read may be answered without asking anybody; null: it must be asked for in the usual way. */
export function readByLease(state: RaftState, id: number): Index | null {
  const refusal = refusalOfLease(state);
  if (refusal === null) {
    emit(state, { type: "readConfirmed", id, readIndex: state.commitIndex, lease: true });
    return state.commitIndex;
  }
  if (refusal !== "notLeader" && refusal !== "off") emit(state, { type: "leaseRefused", reason: refusal });
  return null;
}

/** Asked again when the state machine was looked at: the process may have stood still in between. */
export function leaseHolds(state: RaftState): boolean {
  const refusal = refusalOfLease(state);
  if (refusal !== null) emit(state, { type: "leaseRefused", reason: refusal });
  return refusal === null;
}

// ---- The follower ----

/** A message of the current leader came, and is about to be acknowledged. */
export function promiseLease(state: RaftState, leader: MemberId, leases: boolean): void {
  if (leases) state.leasePromise = { to: leader, until: state.now + state.options.electionTimeoutMicros };
}

/** Whether a promise forbids to back this candidate, whatever term it is: one of this life, or perhaps of an earlier one. */
export function boundByLease(state: RaftState, candidate: MemberId): "leasePromised" | "justStarted" | null {
  if (state.now < state.silentUntil) return "justStarted";
  const promise = state.leasePromise;
  return promise !== null && state.now < promise.until && promise.to !== candidate ? "leasePromised" : null;
}

/** Whether an earlier life may have promised something. Only a committed entry that switches leases off proves that it did not. */
export function mayHavePromised(state: RaftState): boolean {
  // A server that has been the sole voter since bootstrap has never followed a leader. Being the sole voter now is not enough: a
  // leader that removes itself keeps leading, and relying on its lease, until it has handed over.
  const { configurations, id } = state;
  if (configurations[0]?.index === 0 && configurations.every(({ configuration }) => isSoleVoter(configuration, id))) return false;
  return state.currentTerm > 0 && possibleConfigurations(state).some(({ configuration }) => configuration.leases);
}

/** From when on this server may campaign itself: to do so is to back somebody else than the leader that it promised. */
export function campaignsFrom({ leasePromise, silentUntil }: RaftState): Micros {
  return Math.max(leasePromise?.until ?? 0, silentUntil);
}
