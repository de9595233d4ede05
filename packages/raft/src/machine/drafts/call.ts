/**
 * Calls a user's function so that the state behaves like plain data, or the call fails.
 *
 * Proxies make the cost independent of the size of the state, but they cannot imitate everything: `structuredClone` refuses them,
 * and `util.isDeepStrictEqual` finds no contents in the proxy of a Map. When the function does such a thing, its outcome is
 * discarded, and it is called again with a real copy of the container concerned.
 */

import { Rejection } from "../values/errors.js";
import { InvalidValue } from "../values/values.js";
import type { Draft } from "./draft.js";
import { type DraftOptions, DraftScope } from "./scope.js";

/** After this many calls, each further one copies a level higher, so a loop over many containers ends with a copy of their parent. */
const EXACT_COPIES = 3;
/** How V8 and JavaScriptCore refuse to clone a proxy, or to call a method of Map or Set on it. */
const REFUSED_PROXY = /(could|can) not be cloned|incompatible receiver|called on non-(Map|Set) object/;

const MODIFIED_BUILT_IN = "it modified a built-in object: use a Map for keys that callers choose";

export const AFTER_ITS_CALL = "after the call that received it had ended: keep an ID or a plainCopy instead";

export type Outcome<Result> = { readonly drafts: DraftScope } & (
  | { readonly ok: true; readonly result: Result }
  | { readonly ok: false; readonly error: unknown }
);

export function callWithDrafts<Result>(root: object, options: DraftOptions, call: (state: object) => Result): Outcome<Result> {
  let copied = null as Set<object> | null;
  for (;;) {
    const drafts: DraftScope = new DraftScope(root, options, copied);
    const outcome = attempt(drafts, call);
    if (drafts.restoreBuiltIns()) return { drafts, ok: false, error: new InvalidValue(MODIFIED_BUILT_IN) };
    // An async function goes on after it has returned, and fails anyway.
    if (drafts.isExhausted || (outcome.ok && outcome.result instanceof Promise)) return outcome;
    let culprit: Draft | null = drafts.unimitable;
    // The engine's error does not say which proxy caused it.
    if (!outcome.ok && refusesProxy(outcome.error) && copied?.has(root) !== true)
      culprit ??= drafts.draftOf(drafts.latest) ?? drafts.draftOf(drafts.state) ?? null;
    if (culprit === null) return outcome;
    drafts.close(AFTER_ITS_CALL);
    copied ??= new Set();
    for (let level = EXACT_COPIES; level <= copied.size; level += 1) culprit = culprit.parent ?? culprit;
    copied.add(culprit.base);
  }
}

export function refusesProxy(error: unknown): boolean {
  try {
    return !(error instanceof Rejection) && REFUSED_PROXY.test((error as Error).message);
  } catch {
    // A function can throw anything, including an object whose `message` throws.
    return false;
  }
}

function attempt<Result>(drafts: DraftScope, call: (state: object) => Result): Outcome<Result> {
  try {
    return { drafts, ok: true, result: call(drafts.state) };
  } catch (error) {
    return { drafts, ok: false, error };
  }
}
