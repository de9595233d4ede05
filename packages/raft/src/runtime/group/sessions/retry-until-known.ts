/**
 * Retries a session request until its outcome is known or its deadline passes. A retry returns the original result. Only
 * permanent errors are reported immediately.
 */
import type { Index, Micros } from "../../../core/types.js";
import type { RaftError } from "../../api/errors.js";
import type { Command } from "../../api/typed-call.js";
import { type GiveUp, notExecuted, unexplained, unknownOutcome } from "../outcomes.js";
import { KEEP_ALIVE_CALLER, type Moment, type Proposal, type SettleProposal } from "../proposals/proposal.js";
import { micros, type RequestTarget, submitSessionRequest } from "../requests.js";
import { encodeSessionRequest, SessionCall, type SessionRequest } from "../session-table/request.js";
import type { SessionReply } from "../session-table/table.js";

/** Called once. An error's outcome covers all attempts, and `inDoubt` means that other attempts have an unknown outcome. */
type SettleRequest = (error: RaftError | null, reply: SessionReply | null, inDoubt: boolean) => void;

type Submission = Pick<Proposal, "caller" | "revealsIndex">;

/** Returns a function that abandons and settles the request. */
export function retryUntilKnown(
  node: RequestTarget,
  asked: SessionRequest,
  timeoutMs: number | undefined,
  settle: SettleRequest,
  { revealsIndex = true, caller = callerOf(asked) }: Partial<Submission> = {},
): GiveUp {
  const call = new RetriedCall(node, asked, micros(timeoutMs), settle, { revealsIndex, caller });
  call.attempt();
  return (code) => call.giveUp(code);
}

/** A call has one attempt at a time, and serves as that attempt's `Moment`. Like a `Proposal`, it must not be an object literal. */
class RetriedCall implements Moment {
  /** `Moment.call` needs only `start` and `timeout`, so this object serves as its own call. */
  readonly call = this;
  readonly start: Micros;
  readonly timeout: Micros;
  /** The end of the current attempt. */
  time: Micros = 0;
  readonly #node: RequestTarget;
  /** Every attempt sends the same request, so that the session table treats all copies identically. */
  readonly #request: Command;
  readonly #caller: string;
  readonly #revealsIndex: boolean;
  readonly #settle: SettleRequest;
  #attemptedAt: Micros = 0;
  /**
   * Messages can be lost silently, so each attempt times out after about the length of an election, and later attempts wait longer. An
   * attempt that is known to be only slow continues instead.
   */
  #attemptMicros: Micros;
  #inDoubt = false;
  /** Gives up the current attempt, or the pause before the next one. */
  #abandon: GiveUp | null = null;

  constructor(
    node: RequestTarget,
    asked: SessionRequest,
    timeout: Micros,
    settle: SettleRequest,
    { revealsIndex, caller }: Submission,
  ) {
    this.start = node.clock.now();
    this.timeout = timeout;
    this.#node = node;
    this.#request = asked instanceof SessionCall ? asked : encodeSessionRequest(asked, node.proposals.room);
    this.#caller = caller;
    this.#revealsIndex = revealsIndex;
    this.#settle = settle;
    this.#attemptMicros = 2 * node.options.electionTimeoutMs * 1000;
  }

  get #expiresAt(): Micros {
    return this.start + this.timeout;
  }

  get #pause(): Micros {
    return Math.ceil((this.#node.options.heartbeatIntervalMs * 1000) / 2);
  }

  attempt(now = this.start): void {
    this.#attemptedAt = now;
    this.time = Math.min(this.#expiresAt, now + this.#attemptMicros);
    this.#attemptMicros *= 2;
    let hasResponded = false;
    const onReply: SettleProposal = (error, _position, reply) => {
      hasResponded = true;
      this.#abandon = null;
      if (error !== null) this.#failed(error);
      else this.#finish(reply === undefined ? unexplained() : null, reply ?? null);
    };
    const abandon = submitSessionRequest(this.#node, this.#request, this, onReply, this.#caller, this.#revealsIndex);
    if (!hasResponded) this.#abandon = abandon;
  }

  extend(proposal: Proposal): void {
    const { running, clock } = this.#node;
    if (running?.driver.dispatcher.mayBeLost(proposal, this.#attemptedAt) === false)
      this.time = Math.min(this.#expiresAt, clock.now() + 2 * this.#pause);
  }

  giveUp(code: Parameters<GiveUp>[0]): void {
    this.#abandon?.(code);
  }

  #failed(error: RaftError): void {
    if (error.outcome !== "not-executed") this.#inDoubt = true;
    const { clock, timers, whenStopped } = this.#node;
    const again = clock.now() + this.#pause;
    if (!isRetryable(error, this.#inDoubt) || again >= this.#expiresAt) return this.#finish(error, null);
    const timer = timers.create();
    const endPause = (): boolean => {
      this.#abandon = null;
      timer.cancel();
      return whenStopped.delete(retry);
    };
    const retry = (): void => {
      if (endPause()) this.attempt(clock.now());
    };
    timer.startAt(again, retry);
    // If the node stops during the pause, the next attempt runs immediately, and reports the error.
    whenStopped.add(retry);
    this.#abandon = (code) => {
      endPause();
      this.#finish(notExecuted(code, "the signal was aborted; the request was not executed"), null);
    };
  }

  #finish(error: RaftError | null, reply: SessionReply | null): void {
    const inDoubt = this.#inDoubt;
    this.#settle(error !== null && inDoubt ? asUnknown(error) : error, reply, inDoubt);
  }
}

function callerOf(request: SessionRequest): string {
  if (request.kind === "keepAlive") return KEEP_ALIVE_CALLER;
  return request.kind === "open" ? "new sessions" : callerOfSession(request.session);
}

export function callerOfSession(id: Index): string {
  return `session ${id}`;
}

function isRetryable({ code, reason }: RaftError, inDoubt: boolean): boolean {
  // Another attempt would have even less time.
  if (reason === "shed") return false;
  switch (code) {
    case "notLeader":
    case "leadershipLost":
    case "timeout":
    case "resultUnavailable":
      return true;
    // Report this to the caller, unless an earlier attempt's outcome can be learned only by retrying.
    case "overloaded":
      return inDoubt;
    default:
      return false;
  }
}

/** An earlier attempt has an unknown outcome, so the request as a whole has one too, whatever happened to the last attempt. */
export function asUnknown(error: RaftError): RaftError {
  if (error.outcome !== "not-executed") return error;
  const { code, reason, value, retry, leader } = error;
  const message = `${error.message}; an earlier attempt may have been executed`;
  if (reason === "noReplica" || reason === "groupNotFound") return unknownOutcome(code, message, { retry, reason, value });
  if (code === "timeout" || code === "aborted" || code === "closed" || code === "failed")
    return unknownOutcome(code, message, { leader });
  return unknownOutcome(code, message, { retry, leader, cause: error });
}
