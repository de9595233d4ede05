/**
 * The client side of a session. It numbers commands, retries each until its outcome is known, and keeps the session alive.
 * table.ts is the replicated side.
 */

import type { Index, Micros } from "../../../core/types.js";
import { RaftError } from "../../api/errors.js";
import { invalid } from "../../api/given-options.js";
import type { ProposeResult } from "../../api/node.js";
import type { StateMachine } from "../../api/state-machine.js";
import type { Command } from "../../api/typed-call.js";
import type { Timer } from "../../timers.js";
import { type GiveUp, notExecuted, type Settle, settleNow, unknownOutcome } from "../outcomes.js";
import { type RequestTarget, recordRefusal, refuseSize } from "../requests.js";
import { SessionCall, type SessionRequest } from "../session-table/request.js";
import type { SessionReply } from "../session-table/table.js";
import { asUnknown, callerOfSession, retryUntilKnown } from "./retry-until-known.js";

const DEFAULT_EXPIRE_AFTER_MS = 60_000;

export interface OpenRequest {
  readonly expireAfterMs?: number | undefined;
  /** Resumes an existing session instead of opening a new one. */
  readonly resume?: { readonly id: Index; readonly nextSequence: number } | undefined;
  readonly keepAlive?: boolean | undefined;
  readonly timeoutMs?: number | undefined;
}

/**
 * Opens or resumes a session. If the response to an attempt is lost, the session that it opened simply expires. Returns a
 * function that abandons the request, or null if it was settled synchronously.
 */
export function openClientSession<Machine extends StateMachine>(
  node: RequestTarget<Machine>,
  { expireAfterMs = DEFAULT_EXPIRE_AFTER_MS, resume, keepAlive = true, timeoutMs }: OpenRequest,
  settle: Settle<ClientSession<Machine>>,
): GiveUp | null {
  const { maxSessions, maxSessionRequests: maxRequests, maxSessionResultBytes: maxResultBytes } = node.options;
  const limits = { expireAfter: Math.round(expireAfterMs * 1000), maxSessions, maxRequests, maxResultBytes };
  const request: SessionRequest = resume === undefined ? { kind: "open", ...limits } : { kind: "keepAlive", session: resume.id };
  return retryUntilKnown(node, request, timeoutMs, (error, reply) => {
    if (reply?.type === "opened") settle(null, new ClientSession(node, reply, resume?.nextSequence ?? null, keepAlive));
    else settle(error ?? errorOf(reply, resume?.id ?? 0, resume !== undefined), null);
  });
}

/** The client's state for an open session. */
export class ClientSession<Machine extends StateMachine> {
  readonly id: Index;
  readonly expireAfter: Micros;
  readonly maxRequests: number;
  readonly #node: RequestTarget<Machine>;
  /** The lane of its commands. Creating the name for each would make every lookup hash it again. */
  readonly #caller: string;
  #nextSequence: number;
  /**
   * Sequence numbers below this one may have been used by a previous client, which did not learn the outcome of its last
   * commands.
   */
  readonly #inDoubtBelow: number;
  /** The pending sequence numbers, lowest first. */
  readonly #waiting = new Set<number>();
  /** The error for all further requests, once the session has ended. */
  #endError: RaftError | null = null;
  /** True if a command has reached the session table since the timer was set. One that was refused or shed renews nothing. */
  #wasRenewed = true;
  readonly #timer: Timer;

  /** `resumedAt` is the next sequence number of a resumed session, or null for a new one. */
  constructor(
    node: RequestTarget<Machine>,
    { session, expireAfter, maxRequests }: Extract<SessionReply, { readonly type: "opened" }>,
    resumedAt: number | null,
    keepAlive: boolean,
  ) {
    this.#node = node;
    this.id = session;
    this.#caller = callerOfSession(session);
    this.expireAfter = expireAfter;
    this.maxRequests = maxRequests;
    this.#nextSequence = resumedAt ?? 1;
    this.#inDoubtBelow = resumedAt === null ? 0 : resumedAt + maxRequests;
    this.#timer = node.timers.create();
    if (keepAlive) this.#setTimer();
  }

  /** The number that the next command gets. */
  get nextSequence(): number {
    return this.#nextSequence;
  }

  /** Returns a function that abandons the request, or null if it was refused synchronously. */
  propose(command: Command, timeoutMs: number | undefined, settle: Settle<ProposeResult>, revealsIndex = true): GiveUp | null {
    const sequence = this.#nextSequence;
    const [lowestWaiting = sequence] = this.#waiting;
    const refusal =
      this.#endError ??
      refuseSize(this.#node, command) ??
      (sequence - lowestWaiting >= this.maxRequests
        ? notExecuted(
            "overloaded",
            `${this.#waiting.size} commands of this session are pending, and the oldest is ${this.maxRequests} sequence ` +
              "numbers behind (maxSessionRequests): try again when it has completed",
          )
        : null);
    // Even if this attempt was not executed, an attempt from before the client restarted may have been.
    const acrossAttempts = (error: RaftError | null): RaftError | null =>
      error !== null && sequence < this.#inDoubtBelow ? asUnknown(error) : error;
    if (refusal !== null) return settleNow(settle, recordRefusal(this.#node, acrossAttempts(refusal)));
    this.#nextSequence += 1;
    this.#waiting.add(sequence);
    let asked = false;
    const request =
      command instanceof Uint8Array
        ? ({ kind: "command", session: this.id, sequence, lowestWaiting, command } as const)
        : new SessionCall(this.id, sequence, lowestWaiting, command);
    const giveUp = this.#request(
      request,
      timeoutMs,
      (error, reply) => {
        this.#waiting.delete(sequence);
        if (reply !== null) this.#wasRenewed = true;
        // The command was refused before being submitted, so its sequence number can be reused.
        if (!asked && error?.outcome === "not-executed") this.#nextSequence = sequence;
        if (reply?.type === "result") settle(null, reply);
        else settle(acrossAttempts(error), null);
      },
      revealsIndex,
    );
    asked = true;
    return giveUp;
  }

  /** Resets the session's expiry, as any other request does. */
  keepAlive(timeoutMs: number | undefined, settle: (error: RaftError | null) => void): GiveUp | null {
    return this.#sendControl("keepAlive", timeoutMs, settle);
  }

  /** Stops keeping the session alive. Unless another client resumes it, it expires. */
  detach(): void {
    this.#timer.cancel();
  }

  /** Closes the session. Succeeds even if the session has already ended. */
  close(timeoutMs: number | undefined, settle: (error: RaftError | null) => void): GiveUp | null {
    if (this.#endError !== null) return settleNow(settle, null);
    return this.#sendControl("close", timeoutMs, (error) => {
      this.#end(expiredError(this.id, "was closed", false));
      settle(error?.code === "sessionExpired" ? null : error);
    });
  }

  #sendControl(
    kind: "keepAlive" | "close",
    timeoutMs: number | undefined,
    settle: (error: RaftError | null) => void,
  ): GiveUp | null {
    const refusal = this.#endError;
    return refusal === null ? this.#request({ kind, session: this.id }, timeoutMs, settle) : settleNow(settle, refusal);
  }

  #request(request: SessionRequest, timeoutMs: number | undefined, settle: Settle<SessionReply>, revealsIndex = false): GiveUp {
    return retryUntilKnown(
      this.#node,
      request,
      timeoutMs,
      (error, reply, inDoubt) => {
        if (reply?.type === "expired") this.#end(expiredError(this.id, "has expired", false));
        const failure = error ?? (reply === null || isSuccess(reply) ? null : errorOf(reply, this.id, inDoubt));
        settle(failure, reply);
      },
      request.kind === "command" ? { revealsIndex, caller: this.#caller } : { revealsIndex },
    );
  }

  // ---- Keepalive ----

  /** Checks four times per session timeout, to tolerate a lost message and clock drift. */
  #setTimer(): void {
    this.#timer.start(Math.max(1000, Math.floor(this.expireAfter / 4)), () => {
      const idle = !this.#wasRenewed;
      this.#setTimer();
      // Bypass `keepAlive`, which rejects timeouts longer than a day.
      if (idle) this.#request({ kind: "keepAlive", session: this.id }, Math.max(1, this.expireAfter / 4000), ignore);
      this.#wasRenewed = false;
    });
  }

  #end(reason: RaftError): void {
    this.#endError ??= reason;
    this.#timer.cancel();
  }
}

function ignore(): void {}

function isSuccess({ type }: SessionReply): boolean {
  return type === "opened" || type === "result" || type === "closed";
}

/** Converts a reply that carries no result into an error for the caller. */
export function errorOf(reply: SessionReply | null, session: Index, inDoubt: boolean): RaftError {
  switch (reply?.type) {
    case "expired":
      return expiredError(session, "has expired, was closed, or never existed", inDoubt);
    case "full":
      return notExecuted("overloaded", `${reply.open} sessions are already open (maxSessions): close some, or let them expire`);
    case "resultNotKept":
      return new RaftError(
        "resultUnavailable",
        `the command was executed at index ${reply.index}, but its result was too large to store (maxSessionResultBytes)`,
        { outcome: "executed", retry: "never" },
      );
    case "forgotten":
      return unknownOutcome(
        "resultUnavailable",
        `session ${session} has already acknowledged all sequence numbers below ${reply.lowestWaiting}, so it is no longer known whether this command was executed`,
        { retry: "never" },
      );
    default:
      return invalid(`the request is invalid for session ${session}: its sequence numbers are too far apart`);
  }
}

function expiredError(session: Index, how: string, inDoubt: boolean): RaftError {
  const command = inDoubt ? "it is unknown whether this command was executed earlier" : "the command was not executed";
  return new RaftError("sessionExpired", `session ${session} ${how}: open a new session; ${command}`, {
    outcome: inDoubt ? "unknown" : "not-executed",
    retry: "never",
  });
}
