/**
 * Retries a session request until its outcome is known or its deadline passes. A retry returns the original result. Only
 * permanent errors are reported immediately.
 */
import { RaftError } from "../../api/errors.js";
import { type GiveUp, notExecuted, unexplained, unknownOutcome } from "../outcomes.js";
import { KEEP_ALIVE_CALLER, type Moment, type SettleProposal } from "../proposals/proposal.js";
import { micros, type RequestTarget, submitSessionRequest } from "../requests.js";
import { encodeSessionRequest, type SessionRequest } from "../session-table/request.js";
import type { SessionReply } from "../session-table/table.js";

/**
 * `settle` is called once, with the reply or with an error whose outcome covers all attempts. `inDoubt` means that other attempts
 * have an unknown outcome. Returns a function that abandons and settles the request.
 */
export function retryUntilKnown(
  node: RequestTarget,
  asked: SessionRequest,
  timeoutMs: number | undefined,
  settle: (error: RaftError | null, reply: SessionReply | null, inDoubt: boolean) => void,
  revealsIndex = true,
): GiveUp {
  // Encode the request once and resend the same bytes, so that the session table treats every copy identically.
  const request = encodeSessionRequest(asked, node.proposals.room);
  const call = { start: node.clock.now(), timeout: micros(timeoutMs) };
  const expiresAt = call.start + call.timeout;
  const caller = callerOf(asked);
  const { clock, options } = node;
  const pause = Math.ceil((options.heartbeatIntervalMs * 1000) / 2);
  // Messages can be lost silently, so each attempt times out after about the length of an election, and later attempts wait
  // longer. An attempt that is known to be only slow continues instead.
  let attemptMicros = 2 * options.electionTimeoutMs * 1000;
  let inDoubt = false;
  let settled = false;
  const timer = node.timers.create();
  let abandon: GiveUp | null = null;

  const finish = (error: RaftError | null, reply: SessionReply | null): void => {
    if (settled) return;
    settled = true;
    settle(error !== null && inDoubt ? asUnknown(error) : error, reply, inDoubt);
  };

  const attempt = (): void => {
    node.whenStopped.delete(attempt);
    const startedAt = clock.now();
    const until: Moment = {
      time: Math.min(expiresAt, startedAt + attemptMicros),
      call,
      extend(proposal) {
        if (node.running?.driver.dispatcher.mayBeLost(proposal, startedAt) === false)
          until.time = Math.min(expiresAt, clock.now() + 2 * pause);
      },
    };
    attemptMicros *= 2;
    let responded = false;
    const onReply: SettleProposal = (error, _position, reply) => {
      responded = true;
      abandon = null;
      if (error !== null) failed(error);
      else finish(reply === undefined ? unexplained() : null, reply ?? null);
    };
    const submitted = submitSessionRequest(node, request, until, onReply, caller, revealsIndex);
    if (!responded) abandon = submitted;
  };

  const failed = (error: RaftError): void => {
    if (settled) return;
    if (error.outcome !== "not-executed") inDoubt = true;
    const again = clock.now() + pause;
    if (!isRetryable(error, inDoubt) || again >= expiresAt) return finish(error, null);
    timer.startAt(again, attempt);
    // If the node stops during the pause, the next attempt runs immediately, and reports the error.
    node.whenStopped.add(attempt);
  };

  attempt();
  return (code) => {
    if (timer.isPending) {
      timer.cancel();
      node.whenStopped.delete(attempt);
      finish(notExecuted(code, "the signal was aborted; the request was not executed"), null);
    } else {
      abandon?.(code);
    }
  };
}

function callerOf(request: SessionRequest): string {
  if (request.kind === "keepAlive") return KEEP_ALIVE_CALLER;
  return request.kind === "open" ? "new sessions" : `session ${request.session}`;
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
  const { reason, value, retry } = error;
  if (reason === "noReplica" || reason === "groupNotFound") {
    const message = `${error.message}; an earlier attempt may have been executed`;
    return new RaftError(error.code, message, { outcome: "unknown", retry, reason, value });
  }
  switch (error.code) {
    case "timeout":
    case "aborted":
    case "closed":
    case "failed":
      return unknownOutcome(error.code, `${error.message}; an earlier attempt may have been executed`, { leader: error.leader });
    default:
      return new RaftError(error.code, `${error.message}; an earlier attempt may have been executed`, {
        outcome: "unknown",
        retry: error.retry,
        leader: error.leader,
        cause: error,
      });
  }
}
