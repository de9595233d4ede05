/**
 * Tracks leadership transfer requests through the core's events. A new leader fulfills a request, and a refusal or an aborted
 * transfer fails it. After `timeoutMs`, the outcome is unknown.
 */
import type { RaftEvent } from "../../../core/event.js";
import type { Raft } from "../../../core/raft.js";
import type { MemberId, Micros, Term } from "../../../core/types.js";
import type { RaftError, RaftErrorCode } from "../../api/errors.js";
import { memberName } from "../../member-id.js";
import { type ErrorDetail, notExecuted, type Settle, unknownOutcome } from "../outcomes.js";

export interface PendingTransfer {
  /** Null lets the leader choose the best voter. */
  readonly to: MemberId | null;
  readonly expiresAt: Micros;
  /** Called with the new leader, or with an error. */
  readonly settle: Settle<MemberId>;
}

interface Pending extends PendingTransfer {
  /** The leader and term at the time of the request. */
  readonly from: MemberId;
  readonly term: Term;
  /** The ID of the forwarded request, or null if this node was the leader. */
  readonly requestId: number | null;
}

type Refusal = Extract<RaftEvent, { type: "transferAnswered" }>["refusal"];

/** The error to report for each refusal. */
const REFUSALS: { readonly [Name in Exclude<Refusal, "self">]: readonly [RaftErrorCode, string] } = {
  notLeader: ["notLeader", "leadership cannot be transferred, because no leader is known"],
  transferInProgress: ["transferring", "a leadership transfer is already in progress: wait for it to finish"],
  configurationChanging: ["changePending", "a membership change is in progress: wait for it to finish"],
  unknownTarget: ["unknownMember", "the transfer target is not a member of the cluster: see status().members"],
  notVoter: ["notVoter", "the transfer target is a learner: promote it first"],
  noTarget: ["noTarget", "no other voter with a priority above 0 has responded recently: specify a target"],
  failed: [
    "transferFailed",
    "the transfer target did not take over in time; the current leader stays, unless the target receives the request late",
  ],
};

export function transferRefused(refusal: Exclude<Refusal, "self">): RaftError {
  const [code, message] = REFUSALS[refusal];
  return refusal === "failed" ? unknownOutcome(code, message) : notExecuted(code, message);
}

export class Transfers {
  #pending: Pending[] = [];

  get count(): number {
    return this.#pending.length;
  }

  get nextExpiry(): Micros {
    return this.#pending.reduce((earliest, { expiresAt }) => Math.min(earliest, expiresAt), Number.MAX_SAFE_INTEGER);
  }

  /** Submits the request to the local core, which forwards it if another node leads. */
  ask(raft: Raft, now: Micros, request: PendingTransfer, newRequestId: () => number): void {
    const { leaderId: from, currentTerm: term } = raft;
    if (from === null) return request.settle(transferRefused("notLeader"), null);
    if (raft.role === "leader") {
      const outcome = raft.transferLeadership(now, request.to);
      if (!("refusal" in outcome)) this.#pending.push({ ...request, from, term, requestId: null });
      else if (outcome.refusal === "self") request.settle(null, from);
      else request.settle(transferRefused(outcome.refusal), null);
    } else {
      const requestId = newRequestId();
      this.#pending.push({ ...request, from, term, requestId });
      if (!raft.forwardTransfer(now, requestId, request.to)) this.dropped(requestId);
    }
  }

  /** The request could not be sent. */
  dropped(requestId: number): void {
    this.#end((pending) => pending.requestId === requestId, "notLeader");
  }

  /** Settles the requests that this event decides. */
  happened(event: RaftEvent): void {
    if (this.#pending.length === 0) return;
    if (event.type === "leaderChanged") this.#leaderChanged(event.leader, event.term);
    else if (event.type === "transferEnded" && event.reason !== "steppedDown")
      this.#end((pending) => pending.requestId === null, "failed");
    else if (event.type === "transferAnswered") this.#responded(event.requestId, event.refusal);
  }

  #leaderChanged(leader: MemberId | null, term: Term): void {
    if (leader === null) return;
    for (const pending of this.#take((each) => term > each.term || leader !== each.from)) {
      if (leader === (pending.to ?? leader) && leader !== pending.from) pending.settle(null, leader);
      else pending.settle(notExecuted("transferFailed", `${memberName(leader)} was elected instead`), null);
    }
  }

  #responded(requestId: number, refusal: Refusal): void {
    if (refusal === "self") for (const { settle, from } of this.#take((each) => each.requestId === requestId)) settle(null, from);
    else this.#end((pending) => pending.requestId === requestId, refusal);
  }

  expire(now: Micros): void {
    this.#giveUp((pending) => pending.expiresAt <= now, "timeout", "timeoutMs elapsed");
  }

  /** The caller gave up. */
  abandon(request: PendingTransfer): void {
    this.#giveUp((pending) => pending.settle === request.settle, "aborted", "the signal was aborted");
  }

  #giveUp(which: (pending: Pending) => boolean, code: "timeout" | "aborted", why: string): void {
    for (const { settle } of this.#take(which))
      settle(unknownOutcome(code, `${why}; the leadership transfer may still complete`), null);
  }

  settleAll(code: "closed" | "failed" | "removed", reason: string, detail?: ErrorDetail): void {
    for (const { settle } of this.#take(() => true)) settle(unknownOutcome(code, reason, detail), null);
  }

  #end(which: (pending: Pending) => boolean, refusal: Exclude<Refusal, "self">): void {
    for (const { settle } of this.#take(which)) settle(transferRefused(refusal), null);
  }

  #take(which: (pending: Pending) => boolean): readonly Pending[] {
    const taken = this.#pending.filter(which);
    if (taken.length > 0) this.#pending = this.#pending.filter((each) => !taken.includes(each));
    return taken;
  }
}
