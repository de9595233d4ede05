/**
 * Carries out `purge`: the caller's member asks every member for a pass, and collects what they could not reach. It repeats its request
 * every election timeout, so a lost connection or a restart only delays the call, and each response shows that the member is at work.
 */
import type { MemberId } from "../../../core/types.js";
import type { OutOfReach, PurgeResult } from "../../api/purge.js";
import type { Group } from "../../group/group.js";
import { type GiveUp, notExecuted, type Settle, settleNow, unknownOutcome } from "../../group/outcomes.js";
import { refuseIfStopped } from "../../group/requests.js";
import { GROUP } from "../../log/group-log.js";
import { memberName } from "../../member-id.js";
import type { PurgeFinding, PurgeNote } from "../../wire/notes.js";
import { encodeNote } from "../../wire/payload.js";
import type { Purger } from "./purger.js";

/** A member that has left this many requests in a row unanswered counts as down. */
const MAX_UNANSWERED = 5;
const MAX_CALLS = 1024;

export const NOT_A_MEMBER = "this process is not a member of a cluster: call purge on a member";
const DOWN = "it does not respond. Purge again when it is back. If it is gone for good, erase its disk";

interface Call {
  /** By member. A string says why it takes no part. */
  readonly outcomes: Map<MemberId, readonly PurgeFinding[] | string>;
  readonly unanswered: Map<MemberId, number>;
  readonly review: () => void;
}

type Response = Extract<PurgeNote, { readonly kind: "purgeResponse" }>;

export class PurgeCalls {
  readonly #root: Group;
  readonly #purger: Purger;
  /** By request ID. */
  readonly #calls = new Map<number, Call>();
  /** The response to each member's latest request. Request IDs grow, so it also serves that member's earlier calls. */
  readonly #responses = new Map<MemberId, Response>();

  constructor(root: Group, purger: Purger) {
    this.#root = root;
    this.#purger = purger;
  }

  get #members(): readonly MemberId[] {
    return this.#root.running?.raft.configuration.members.map(({ id }) => id) ?? [];
  }

  submit(timeoutMs: number | undefined, settle: Settle<PurgeResult>): GiveUp | null {
    const root = this.#root;
    const refusal = refuseIfStopped(root);
    if (refusal !== null) return settleNow(settle, refusal);
    if (root.running === null || root.state !== "running") return settleNow(settle, notExecuted("notLeader", NOT_A_MEMBER));
    if (this.#calls.size >= MAX_CALLS)
      return settleNow(settle, notExecuted("overloaded", `${MAX_CALLS} purges are already pending: wait for them`));
    const requestId = root.running.driver.newRequestId();
    const [repetition, deadline] = [root.timers.create(), root.timers.create()];
    const end: Settle<PurgeResult> = (error, result) => {
      if (!this.#calls.delete(requestId)) return;
      repetition.cancel();
      deadline.cancel();
      root.whenStopped.delete(stopped);
      settle(error, result);
    };
    const missing = (): readonly MemberId[] => this.#members.filter((id) => !call.outcomes.has(id));
    const giveUp = (code: Parameters<typeof unknownOutcome>[0], what: string): void =>
      end(unknownOutcome(code, `${what} before ${missing().map(memberName).join(", ")} had finished: purge again`), null);
    const stopped = (): void => giveUp(root.failure === null ? "closed" : "failed", "this member stopped");
    const review = (): void => (missing().length === 0 ? end(null, resultOf(call)) : undefined);
    const call: Call = { outcomes: new Map(), unanswered: new Map(), review };
    const ask = (): void => {
      repetition.start(root.options.electionTimeoutMs * 1000, ask);
      for (const id of missing()) this.#ask(id, requestId, call);
      review();
    };
    this.#calls.set(requestId, call);
    root.whenStopped.add(stopped);
    if (timeoutMs !== undefined) deadline.start(Math.ceil(timeoutMs * 1000), () => giveUp("timeout", "timeoutMs elapsed"));
    ask();
    return (code) => giveUp(code, "the signal was aborted");
  }

  #ask(member: MemberId, requestId: number, { outcomes, unanswered }: Call): void {
    const count = unanswered.get(member) ?? 0;
    unanswered.set(member, count + 1);
    if (count >= MAX_UNANSWERED) outcomes.set(member, DOWN);
    else this.#send(member, { kind: "purgeRequest", requestId });
  }

  received(from: MemberId, note: PurgeNote): void {
    if (!this.#root.isUp || !this.#members.includes(from)) return;
    if (note.kind === "purgeRequest") return this.#respond(from, note.requestId);
    for (const [requestId, call] of this.#calls) {
      if (requestId > note.requestId) continue;
      call.unanswered.delete(from);
      if (note.findings !== null) call.outcomes.set(from, note.findings);
      call.review();
    }
  }

  #respond(to: MemberId, requestId: number): void {
    const known = this.#responses.get(to);
    if (known !== undefined && known.requestId >= requestId) return this.#send(to, known);
    for (const id of this.#responses.keys()) if (!this.#members.includes(id)) this.#responses.delete(id);
    const busy: Response = { kind: "purgeResponse", requestId, findings: null };
    this.#responses.set(to, busy);
    this.#send(to, busy);
    this.#purger.request((findings) => {
      const response = { ...busy, findings };
      if (this.#responses.get(to) === busy) this.#responses.set(to, response);
      this.#send(to, response);
    });
  }

  /** The note is dropped if there is no connection. */
  #send(to: MemberId, note: PurgeNote): void {
    const { running, hostProcess } = this.#root;
    if (to === running?.raft.id) return this.received(to, note);
    const connection = hostProcess.peers.connectionTo(to, "main");
    if (connection !== null && hostProcess.peers.send(connection, encodeNote(GROUP, note))) hostProcess.flush();
  }
}

function resultOf({ outcomes }: Call): PurgeResult {
  const sorted = Array.from(outcomes, ([id, outcome]) => ({ member: memberName(id), outcome })).sort((a, b) =>
    a.member < b.member ? -1 : 1,
  );
  return {
    members: sorted.filter(({ outcome }) => typeof outcome !== "string").map(({ member }) => member),
    outOfReach: sorted.flatMap(({ member, outcome }): OutOfReach[] =>
      typeof outcome === "string" ? [{ member, kind: "member", message: outcome }] : outcome.map((each) => ({ member, ...each })),
    ),
  };
}
