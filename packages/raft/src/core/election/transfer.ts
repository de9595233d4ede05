/**
 * The leader's side of leadership transfer (dissertation section 3.10). The target's side is in campaign.ts: it campaigns
 * immediately, without a pre-vote, and marks its vote requests as part of a transfer.
 *
 * 1. The leader stops appending commands (log-append.ts), so that the target can catch up.
 * 2. Once the target has the leader's whole log on disk, the leader sends it one TimeoutNow.
 * 3. The leader steps down on the target's vote request. It aborts if a step takes an election timeout, or if it loses the target.
 *
 * ReadIndex reads continue throughout, because a quorum confirms each of them. Lease reads stop at TimeoutNow for the rest of the
 * term, because another leader may then be elected at any moment (rule: a lease outlives a restart).
 */

import { isJoint, isVoter, replicationTargets } from "../membership/quorum.js";
import type { TransferRequest, TransferResponse } from "../message.js";
import { send } from "../outbox.js";
import { configurationOf, emit, type RaftState } from "../state.js";
import type { MemberId, Micros } from "../types.js";
import { successorsOf } from "./successors.js";

/** A leadership transfer in progress. */
export interface Transfer {
  readonly target: MemberId;
  /** When the transfer times out. */
  endsAt: Micros;
  /** TimeoutNow was sent. */
  told: boolean;
  /** The follower that requested the transfer, which is notified if it fails. */
  readonly askedBy: { readonly from: MemberId; readonly requestId: number } | null;
}

/** Why a leadership transfer was refused. */
export type TransferRefusal =
  | "notLeader"
  | "transferInProgress"
  /** A joint configuration is in force. */
  | "configurationChanging"
  /** No such member. */
  | "unknownTarget"
  /** The target is a member, but not a voter. */
  | "notVoter"
  /** The target is already the leader. */
  | "self"
  /** No target was given, and no other voter with a priority above 0 has responded recently. */
  | "noTarget";

/** Why a leadership transfer ended. `steppedDown` usually means that the target was elected. */
export type TransferEnd = "steppedDown" | "timedOut" | "targetLost";

/** True during a leadership transfer, when no commands or configurations may be appended. */
export function isTransferring(state: RaftState): boolean {
  return state.leadership !== null && state.leadership.transfer !== null;
}

/** Starts a leadership transfer to `target`, or to the best voter if `target` is null. */
export function transferLeadership(
  state: RaftState,
  target: MemberId | null,
  askedBy: Transfer["askedBy"] = null,
): { readonly target: MemberId } | { readonly refusal: TransferRefusal } {
  const { leadership } = state;
  if (leadership === null) return { refusal: "notLeader" };
  if (leadership.transfer !== null) return { refusal: "transferInProgress" };
  const configuration = configurationOf(state);
  if (isJoint(configuration)) return { refusal: "configurationChanging" };
  if (target === state.id) return { refusal: "self" };
  if (target !== null && !replicationTargets(configuration).includes(target)) return { refusal: "unknownTarget" };
  if (target !== null && !isVoter(configuration, target)) return { refusal: "notVoter" };
  const chosen = target ?? successorsOf(state)[0]?.id;
  if (chosen === undefined) return { refusal: "noTarget" };
  leadership.transfer = { target: chosen, endsAt: state.now + state.options.electionTimeoutMicros, told: false, askedBy };
  emit(state, { type: "transferStarted", target: chosen, term: state.currentTerm });
  sendTimeoutNow(state);
  return { target: chosen };
}

/** Sends TimeoutNow once the target has the leader's whole log on disk. Called whenever that may have become true. */
export function sendTimeoutNow(state: RaftState): void {
  const { leadership } = state;
  if (leadership?.transfer?.told !== false) return;
  const { transfer } = leadership;
  const progress = leadership.progress.get(transfer.target);
  if (progress === undefined || progress.matchIndex < state.log.lastIndex) return;
  transfer.told = true;
  // Appending while TimeoutNow is still in flight would make the target lose the election that deposes this leader.
  transfer.endsAt = state.now + state.options.electionTimeoutMicros;
  leadership.leasesEnded = true;
  send(state, transfer.target, { type: "TimeoutNow", term: state.currentTerm });
}

/** Ends the transfer in progress, if any, so that commands can be appended again. */
export function endTransfer(state: RaftState, reason: TransferEnd): void {
  const { leadership } = state;
  if (leadership === null || leadership.transfer === null) return;
  const { target, askedBy } = leadership.transfer;
  leadership.transfer = null;
  emit(state, { type: "transferEnded", target, term: state.currentTerm, reason });
  // On success, the requesting follower needs no response, because it will see the new leader.
  if (reason === "steppedDown") return;
  // A TimeoutNow that has not left yet could follow new entries, and would start an election that its target must lose.
  state.output.messages = state.output.messages.filter(({ message }) => message.type !== "TimeoutNow");
  if (askedBy !== null) respondToTransfer(state, askedBy.from, askedBy.requestId, "failed");
}

// ---- Transfers requested by a follower ----

export function handleTransferRequest(state: RaftState, from: MemberId, message: TransferRequest): void {
  const { requestId, target } = message;
  const outcome = transferLeadership(state, target, { from, requestId });
  if ("refusal" in outcome) respondToTransfer(state, from, requestId, outcome.refusal);
}

export function handleTransferResponse(state: RaftState, from: MemberId, message: TransferResponse): void {
  emit(state, { type: "transferAnswered", from, requestId: message.requestId, refusal: message.refusal });
}

function respondToTransfer(state: RaftState, to: MemberId, requestId: number, refusal: TransferResponse["refusal"]): void {
  send(state, to, { type: "TransferResponse", term: state.currentTerm, requestId, refusal });
}
