/**
 * Calls a user's function so that the state behaves like plain data, or the call fails.
 *
 * Proxies make the cost independent of the size of the state, but they cannot do everything. A saved reference to
 * `structuredClone` refuses them, and `util.isDeepStrictEqual` finds no contents in the proxy of a Map. The outcome of such a call is
 * discarded, and the function is called again with a real copy of that container.
 */
import { NO_LIMIT } from "../../runtime/api/time-limit.js";
import { Rejection } from "../values/errors.js";
import { InvalidValue, isPromise } from "../values/values.js";
import { MODIFIED_BUILT_IN } from "./built-ins.js";
import type { Draft } from "./draft.js";
import { type DraftOptions, DraftScope } from "./scope.js";
import { withCloneableDrafts } from "./structured-clone.js";

/** After this many calls, each further one copies a level higher, so a loop over many containers ends with a copy of their parent. */
const EXACT_COPIES = 3;
/** How V8 and JavaScriptCore refuse to clone a proxy, or to call a method of Map or Set on it. */
const REFUSED_PROXY = /(could|can) not be cloned|incompatible receiver|called on non-(Map|Set) object/;

export const AFTER_ITS_CALL = "after the call that received it had ended: keep an ID or a plainCopy instead";

export type Outcome<Result> = { readonly drafts: DraftScope } & (
  | { readonly ok: true; readonly result: Result }
  | { readonly ok: false; readonly error: unknown }
);

/** If the stopwatch has an overrun afterwards, the outcome is void. */
export function callWithDrafts<Result>(root: object, options: DraftOptions, call: (state: object) => Result): Outcome<Result> {
  let copied: Set<object> | null = null;
  for (;;) {
    const drafts: DraftScope = new DraftScope(root, options, copied);
    const outcome = attempt(drafts, call, options.stopwatch);
    const isPolluted = drafts.restoreBuiltIns();
    // An async function goes on after it has returned, and fails anyway.
    if ((outcome.ok && isPromise(outcome.result)) || options.stopwatch?.overrun != null) return outcome;
    if (isPolluted) return { drafts, ok: false, error: new InvalidValue(MODIFIED_BUILT_IN) };
    const container = toCopy(outcome, copied);
    if (container === null) {
      drafts.checkCopies();
      return drafts.failure === null ? outcome : { drafts, ok: false, error: drafts.failure };
    }
    copied = new Set(copied).add(container);
    drafts.close(AFTER_ITS_CALL);
  }
}

/** The container whose proxy has failed the call, if any. */
function toCopy(outcome: Outcome<unknown>, copied: ReadonlySet<object> | null): object | null {
  const { drafts } = outcome;
  let culprit: Draft | null = drafts.unimitable;
  // The engine's error does not say which proxy caused it.
  if (!outcome.ok && hasMessage(outcome.error, REFUSED_PROXY) && copied?.has(drafts.root) !== true)
    culprit ??= drafts.draftOf(drafts.latest) ?? drafts.draftOf(drafts.state) ?? null;
  if (culprit === null) return null;
  for (let level = EXACT_COPIES; level <= (copied?.size ?? 0); level += 1) culprit = culprit.parent ?? culprit;
  return culprit.base;
}

export function hasMessage(error: unknown, pattern: RegExp): boolean {
  try {
    return !(error instanceof Rejection) && pattern.test((error as Error).message);
  } catch {
    // A function can throw anything, including an object whose `message` throws.
    return false;
  }
}

function attempt<Result>(drafts: DraftScope, call: (state: object) => Result, stopwatch = NO_LIMIT): Outcome<Result> {
  try {
    return { drafts, ok: true, result: stopwatch.time(() => withCloneableDrafts(() => call(drafts.state))) };
  } catch (error) {
    return { drafts, ok: false, error };
  }
}
