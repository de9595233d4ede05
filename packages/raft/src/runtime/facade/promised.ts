/** Turns tasks, and the callback-based requests of a node, into promises. */
import { RaftError } from "../api/errors.js";
import type { AbortSignalLike } from "../api/node.js";
import type { Group } from "../group/group.js";
import { type GiveUp, notExecuted, type Settle, unexplained } from "../group/outcomes.js";
import { contextsOf } from "../ports.js";
import { runTask, type Task } from "../task.js";

export type Submit<T> = (settle: Settle<T | Promise<T>>) => GiveUp | null;

/**
 * Wraps a callback-based request in a promise, and abandons the request when the signal is aborted. The stack trace of a
 * rejection shows where the caller made or awaits the call.
 */
export function promised<T>({ clock }: Group, signal: AbortSignalLike | undefined, submit: Submit<T>): Promise<T> {
  const { detached } = contextsOf(clock);
  return promisedInPlace(signal, (settle) => {
    const giveUp = detached(() => submit(settle));
    return giveUp && ((code) => detached(() => giveUp(code)));
  });
}

/** Like `promised`, but submits the request in the caller's async context. */
export function promisedInPlace<T>(signal: AbortSignalLike | undefined, submit: Submit<T>): Promise<T> {
  if (signal?.aborted === true)
    return Promise.reject(notExecuted("aborted", "the signal was aborted before the request was made"));
  let isSubmitted = false;
  let refusal = null as RaftError | null;
  const promise = new Promise<T>((resolve) => {
    let isSettled = false;
    let onAbort = null as (() => void) | null;
    const abandon = submit((error, result) => {
      isSettled = true;
      if (onAbort !== null) signal?.removeEventListener("abort", onAbort);
      if (result !== null) resolve(result);
      else if (isSubmitted) resolve(rejectedLater(error ?? unexplained()));
      else refusal = error ?? unexplained();
    });
    isSubmitted = true;
    if (signal === undefined || abandon === null || isSettled) return;
    onAbort = () => abandon("aborted");
    // A callback such as `onProgress` may have aborted the signal while the request was being submitted.
    if (signal.aborted) onAbort();
    else signal.addEventListener("abort", onAbort);
  });
  return refusal === null ? promise : Promise.reject(withCurrentStack(refusal));
}

/**
 * Rejects with an error whose async stack trace includes the caller. The engine records the awaiting functions only while it runs
 * a reaction of the promise, so the error must be created in a reaction, after the caller's promise has adopted this one. The two
 * awaits wait for that adoption. Successful calls do not pay this cost.
 */
export async function rejectedLater(error: RaftError): Promise<never> {
  await Promise.resolve();
  await Promise.resolve();
  throw withCurrentStack(error);
}

/**
 * Copies an error to capture the current stack. Several callers can fail with the same error, and each needs its own stack trace.
 */
function withCurrentStack(error: RaftError): RaftError {
  return new RaftError(error.code, error.message, error);
}

/** Makes a call reject instead of throwing. An async function would do that too, but would cost every call a second promise. */
export function rejecting<Arguments extends readonly unknown[], Result>(
  call: (...args: Arguments) => Promise<Result>,
): (...args: Arguments) => Promise<Result> {
  return (...args) => {
    try {
      return call(...args);
    } catch (error) {
      return Promise.reject(error);
    }
  };
}

export function promisedTask<T>(body: () => Task<T>): Promise<T> {
  return new Promise((resolve, reject) =>
    runTask(body, (error, result) => (error === null ? resolve(result as T) : reject(error))),
  );
}
