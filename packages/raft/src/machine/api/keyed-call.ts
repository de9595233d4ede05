/** Calls a command that has a `key`. It is safe to repeat, so the client retries it until it knows the outcome, or its time is up. */
import { RaftError } from "../../runtime/api/errors.js";
import type { ProposeOptions } from "../../runtime/api/node.js";
import { clockOf, sendCall } from "../../runtime/api/typed-call.js";
import { notExecuted } from "../../runtime/group/outcomes.js";
import { micros } from "../../runtime/group/requests.js";
import { asUnknown } from "../../runtime/group/sessions/retry-until-known.js";
import { MISSING } from "../../runtime/wire/object-calls.js";
import { CommandError } from "../values/errors.js";
import { decodeRefusal, isFailure, objectDestroyed } from "../values/messages.js";
import { decodeText } from "../values/text.js";
import { backgroundOf, type Timing } from "./timing.js";
import type { WatchedNode } from "./watch.js";

const FIRST_PAUSE_MS = 5;
const MAX_PAUSE_MS = 200;

/** Returns the encoded result. `keyMs` is how long a key lasts. */
export async function callWithKey(
  target: Pick<WatchedNode, "propose">,
  message: Uint8Array,
  options: Omit<ProposeOptions, "session">,
  keyMs: number,
): Promise<Uint8Array> {
  const timing = timingOf(target);
  let deadline = timing.now() + micros(options.timeoutMs) / 1000;
  /** The error of the first attempt whose outcome is unknown. */
  let doubt: RaftError | null = null;
  for (let [attemptOptions, pauseMs] = [options, FIRST_PAUSE_MS]; ; pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS)) {
    const start = timing.now();
    let error: RaftError;
    try {
      const { result } = await sendCall(target, message, attemptOptions);
      const refusal = decodeRefusal(result);
      if (refusal !== null) error = refusal;
      else if (doubt !== null && isFailure(result)) error = failedInDoubt(doubt, result);
      else if (doubt !== null && result[0] === MISSING) error = objectDestroyed();
      else return result;
    } catch (thrown) {
      if (!(thrown instanceof RaftError)) throw thrown;
      error = thrown;
    }
    if (doubt === null && error.outcome !== "not-executed") {
      doubt = error;
      // Once this attempt's key has expired, a further attempt would apply the command again.
      deadline = Math.min(deadline, start + keyMs);
    }
    const inDoubt = doubt !== null;
    if (!isRetried(error, inDoubt, options) || timing.now() + 2 * pauseMs >= deadline) throw acrossAttempts(error, inDoubt);
    await timing.sleep(pauseMs);
    const timeoutMs = deadline - timing.now();
    if (timeoutMs < 1)
      throw acrossAttempts(notExecuted("timeout", `timeoutMs elapsed after this error: ${error.message}`), inDoubt);
    attemptOptions = { ...options, timeoutMs };
  }
}

/** A failure stores no key, so an earlier attempt that is still on its way can succeed afterwards. */
function failedInDoubt({ code }: RaftError, result: Uint8Array): RaftError {
  const cause = new CommandError(decodeText(result, 1));
  const message = `${cause.message}; an earlier attempt may still be executed`;
  return new RaftError(code, message, { outcome: "unknown", retry: "now", cause });
}

function timingOf(target: Pick<WatchedNode, "propose">): Pick<Timing, "now" | "sleep"> {
  const clock = clockOf(target);
  if (clock === undefined) {
    const { timing } = backgroundOf(target);
    return { now: () => timing.now(), sleep: (ms) => timing.sleep(ms).finally(timing.begin("call")) };
  }
  const sleep = (ms: number): Promise<void> => new Promise((resolve) => void clock.setTimer(clock.now() + 1000 * ms, resolve));
  return { now: () => clock.now() / 1000, sleep };
}

/** An error that the caller can act on is reported at once, unless only another attempt can tell an earlier one's outcome. */
function isRetried({ code, reason, retry, cause }: RaftError, inDoubt: boolean, { onlyInTerm = 0 }: ProposeOptions): boolean {
  if (code === "timeout" || code === "aborted" || (code === "notLeader" && onlyInTerm !== 0)) return false;
  if (cause instanceof CommandError) return false;
  // A leader of release 0.14.0 refuses keys in a cluster that has just started, until every member has announced itself.
  if (reason === "upgradePending" || code === "resultUnavailable") return true;
  return retry === "now" && (inDoubt || code === "notLeader");
}

/** If the key belongs to other arguments, no attempt with these can have been executed. */
function acrossAttempts(error: RaftError, inDoubt: boolean): RaftError {
  return inDoubt && error.reason !== "keyReused" ? asUnknown(error) : error;
}
