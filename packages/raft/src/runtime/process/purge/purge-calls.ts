/**
 * Carries out `purge`: the caller's member asks every member for a scrub, and collects what they could not reach. It repeats its
 * request every election timeout, so a lost connection or a restart only delays the call, and each response shows that the member
 * is at work.
 */

import type { MemberId } from "../../../core/types.js";
import type { RaftError } from "../../api/errors.js";
import type { OutOfReach, PurgeResult } from "../../api/purge.js";
import type { Group } from "../../group/group.js";
import { type GiveUp, notExecuted, type Settle, unknownOutcome } from "../../group/outcomes.js";
import { memberName } from "../../member-id.js";
import type { Task } from "../../task.js";
import type { PurgeFinding, ResponseTo } from "../../wire/host-notes.js";
import type { AbortableCall, Interruption } from "../abortable-call.js";
import { CAUSE_OF, optionalDeadline, startCall, throwIfStopped } from "../abortable-call.js";
import type { Exchange, Rounds } from "../exchange.js";
import type { Purger } from "./purger.js";

/** A member that has left this many requests in a row unanswered counts as down. */
const MAX_UNANSWERED = 5;
const MAX_CALLS = 1024;

export const NOT_A_MEMBER = "this process is not a member of a cluster: call purge on a member";
const DOWN = "it does not respond. Purge again when it is back. If it is gone for good, erase its disk";

/** By member. A string says why it takes no part. */
type Outcomes = Map<MemberId, readonly PurgeFinding[] | string>;

export class PurgeCalls {
  readonly #root: Group;
  readonly #exchange: Exchange;
  readonly #purger: Purger;
  #pending = 0;
  /** The response to each member's latest request. Request IDs grow, so it also serves that member's earlier calls. */
  readonly #responses = new Map<MemberId, ResponseTo<"purgeRequest">>();

  constructor(root: Group, exchange: Exchange, purger: Purger) {
    this.#root = root;
    this.#exchange = exchange;
    this.#purger = purger;
    exchange.on("purgeRequest", ({ requestId }, from) => this.#respond(from, requestId));
  }

  get #members(): readonly MemberId[] {
    return this.#root.running?.raft.configuration.members.map(({ id }) => id) ?? [];
  }

  submit(timeoutMs: number | undefined, settle: Settle<PurgeResult>): GiveUp {
    const outcomes: Outcomes = new Map();
    const explain = (cause: Interruption): RaftError => this.#unfinished(cause, CAUSE_OF[cause], outcomes);
    const limit = { expiresAt: optionalDeadline(this.#root, timeoutMs), explain };
    return startCall(this.#root, limit, (call) => this.#purge(call, outcomes), settle);
  }

  *#purge(call: AbortableCall, outcomes: Outcomes): Task<PurgeResult> {
    const root = this.#root;
    throwIfStopped(root);
    if (root.running === null || root.state !== "running") throw notExecuted("notLeader", NOT_A_MEMBER);
    if (this.#pending >= MAX_CALLS) throw notExecuted("overloaded", `${MAX_CALLS} purges are already pending: wait for them`);
    const rounds: Rounds<ResponseTo<"purgeRequest">> = {
      hosts: () => this.#missingFrom(outcomes),
      repeatEvery: root.options.electionTimeoutMs * 1000,
      silence: { rounds: MAX_UNANSWERED, onSilent: (member) => outcomes.set(member, DOWN) },
      acceptsLater: true,
      onResponse: ({ findings }, from) => {
        if (findings !== null && this.#members.includes(from)) outcomes.set(from, findings);
      },
      isComplete: () => this.#missingFrom(outcomes).length === 0,
    };
    this.#pending += 1;
    try {
      yield* this.#exchange.ask(call, { kind: "purgeRequest" }, rounds);
    } finally {
      this.#pending -= 1;
    }
    if (root.hasStopped) throw this.#unfinished(root.failure === null ? "closed" : "failed", "this member stopped", outcomes);
    return resultOf(outcomes);
  }

  #missingFrom(outcomes: Outcomes): readonly MemberId[] {
    return this.#members.filter((id) => !outcomes.has(id));
  }

  #unfinished(code: Parameters<typeof unknownOutcome>[0], cause: string, outcomes: Outcomes): RaftError {
    const names = this.#missingFrom(outcomes).map(memberName);
    return unknownOutcome(code, `${cause} before ${names.join(", ")} had finished: purge again`);
  }

  #respond(to: MemberId, requestId: number): void {
    if (!this.#root.isUp || !this.#members.includes(to)) return;
    const known = this.#responses.get(to);
    if (known !== undefined && known.requestId >= requestId) return void this.#exchange.send(to, known);
    for (const id of this.#responses.keys()) if (!this.#members.includes(id)) this.#responses.delete(id);
    const busy = { kind: "purgeResponse", requestId, findings: null } as const;
    this.#responses.set(to, busy);
    this.#exchange.send(to, busy);
    this.#purger.request((findings) => {
      const response = { ...busy, findings };
      if (this.#responses.get(to) === busy) this.#responses.set(to, response);
      this.#exchange.send(to, response);
    });
  }
}

function resultOf(outcomes: Outcomes): PurgeResult {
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
