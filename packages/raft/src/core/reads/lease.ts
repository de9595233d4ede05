/**
 * Leader leases (dissertation section 6.4.1), which serve reads without a round trip by assuming bounded clock drift.
 *
 * A follower that acknowledges a leader using leases promises not to vote for anyone else for an election timeout. Once a quorum
 * has acknowledged a message, no other leader can be elected for an election timeout from when that message was *sent*. The lease
 * is shortened by the drift bound, `clockDriftPerMille`.
 *
 * A promise ends early only if the leader transfers leadership or is known to have restarted. TimeoutNow disables the lease for
 * the rest of the term. A restarted follower withholds its vote for an election timeout (rule: a lease outlives a restart).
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

/** A follower's promise to vote for no one but this leader. */
export interface LeasePromise {
  readonly to: MemberId;
  readonly until: Micros;
}

/** Why a lease read fell back to a heartbeat round. */
export type LeaseRefusal = "notLeader" | "off" | "handedOver" | "nothingCommitted" | "expired";

/**
 * The maximum number of rounds whose send time is recorded per heartbeat interval. Other rounds use the previous recorded time.
 */
const ROUNDS_PER_INTERVAL = 8;
/** How many rounds are remembered. Responses to older rounds do not extend the lease. */
const MAX_ROUNDS = 256;

// ---- The leader ----

/** Whether this leader asks its followers for promises now. It says so in every heartbeat and every AppendEntries. */
export function usesLeases(state: RaftState): boolean {
  return state.leadership !== null && !state.leadership.leasesEnded && configurationOf(state).leases;
}

/** Numbers the heartbeat round that is about to be sent, and records its send time. */
export function noteLeaseRound(state: RaftState): void {
  const { leadership, options } = state;
  if (leadership === null || !usesLeases(state)) return;
  const { leaseRounds } = leadership;
  const last = leaseRounds.at(-1);
  if (last !== undefined && state.now - last.sentAt < options.heartbeatIntervalMicros / ROUNDS_PER_INTERVAL) return;
  state.readRound += 1;
  leaseRounds.push({ round: state.readRound, sentAt: state.now });
  if (leaseRounds.length > MAX_ROUNDS) leaseRounds.shift();
}

/**
 * Counts a follower's response toward the lease, but only if its durable log would show after a restart that leases are enabled.
 */
export function countLeaseResponse(state: RaftState, progress: Progress, round: number): void {
  const { leadership } = state;
  if (leadership === null || !usesLeases(state) || progress.matchIndex < leasesSince(state, progress.id)) return;
  const acked = leadership.leaseRounds.findLast((each) => each.round <= round);
  if (acked !== undefined && acked.sentAt > progress.leaseFrom) progress.leaseFrom = acked.sentAt;
}

/**
 * Called when leases are disabled. A follower with that entry may vote immediately after a restart, so earlier promises must
 * never count again.
 */
export function forgetPromises({ leaseRounds, progress }: Leadership): void {
  leaseRounds.length = 0;
  for (const each of progress.values()) each.leaseFrom = Number.NEGATIVE_INFINITY;
}

/**
 * The index of the entry that tells this member about leases: the first of the latest run of configurations that enable leases
 * and list the member.
 */
function leasesSince(state: RaftState, id: MemberId): Index {
  let since = Number.MAX_SAFE_INTEGER;
  for (const { index, configuration } of [...state.configurations].reverse()) {
    if (!configuration.leases || !replicationTargets(configuration).includes(id)) break;
    since = index;
  }
  return since;
}

/** The time before which no other leader can be elected. Lies in the past if no quorum has promised a lease. */
export function leaseEnd(state: RaftState): Micros {
  const { leadership, options } = state;
  if (leadership === null) return Number.NEGATIVE_INFINITY;
  const { electionTimeoutMicros, clockDriftPerMille } = options;
  const from = quorumValue(configurationOf(state), (id) =>
    id === state.id ? state.now : (leadership.progress.get(id)?.leaseFrom ?? Number.NEGATIVE_INFINITY),
  );
  // Allow for the leader's clock running slow and a follower's running fast, each by the drift bound.
  return from + Math.floor((electionTimeoutMicros * (1000 - clockDriftPerMille)) / (1000 + clockDriftPerMille));
}

/** The reason not to use the lease, or null if a read may be served at the local commit index. */
function refusalOfLease(state: RaftState): LeaseRefusal | null {
  const { leadership } = state;
  if (leadership === null) return "notLeader";
  if (!configurationOf(state).leases) return "off";
  if (leadership.leasesEnded) return "handedOver";
  // Like every read, a lease read needs a committed entry from this term to establish the commit index (section 6.4).
  if (state.commitIndex < leadership.firstIndexOfTerm) return "nothingCommitted";
  return state.now < leaseEnd(state) ? null : "expired";
}

/** The read index under the lease, or null if the read needs a heartbeat round. */
export function readByLease(state: RaftState, id: number): Index | null {
  if (state.leadership !== null) state.leadership.servesLeaseReads = usesLeases(state);
  const refusal = refusalOfLease(state);
  if (refusal === null) {
    emit(state, { type: "readConfirmed", id, readIndex: state.commitIndex, lease: true });
    return state.commitIndex;
  }
  if (refusal !== "notLeader" && refusal !== "off") emit(state, { type: "leaseRefused", reason: refusal });
  return null;
}

/** Checked again after the state machine has been queried, because the process may have been paused in between. */
export function leaseHolds(state: RaftState): boolean {
  const refusal = refusalOfLease(state);
  if (refusal !== null) emit(state, { type: "leaseRefused", reason: refusal });
  return refusal === null;
}

// ---- The follower ----

/** Records a promise to the current leader, just before its message is acknowledged. */
export function promiseLease(state: RaftState, leader: MemberId, leases: boolean): void {
  if (leases) state.leasePromise = { to: leader, until: state.now + state.options.electionTimeoutMicros };
}

/**
 * Whether a lease promise forbids voting for this candidate, in any term. This includes promises possibly made before a restart.
 */
export function boundByLease(state: RaftState, candidate: MemberId): "leasePromised" | "justStarted" | null {
  if (state.now < state.silentUntil) return "justStarted";
  const promise = state.leasePromise;
  return promise !== null && state.now < promise.until && promise.to !== candidate ? "leasePromised" : null;
}

/**
 * Whether this server may have promised a lease before it restarted. Only a committed configuration with leases disabled rules
 * that out.
 */
export function mayHavePromised(state: RaftState): boolean {
  // A server that has been the sole voter since bootstrap has never followed a leader that uses leases. Being the sole voter now is
  // not enough: a leader that removes itself keeps leading, and relying on its lease, until it has handed over.
  const { configurations, id } = state;
  if (configurations[0]?.index === 0 && configurations.every(({ configuration }) => isSoleVoter(configuration, id))) return false;
  return state.currentTerm > 0 && possibleConfigurations(state).some(({ configuration }) => configuration.leases);
}

/**
 * The earliest time at which this server may campaign. Campaigning is a vote for itself, so it must wait for its promises to
 * expire.
 */
export function campaignsFrom({ leasePromise, silentUntil }: RaftState): Micros {
  return Math.max(leasePromise?.until ?? 0, silentUntil);
}
