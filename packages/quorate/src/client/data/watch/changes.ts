/** `store.watch`: the current entries, and then every change, with decoded values and resume points. */

import { type Codec, isPending } from "../../basics/codec.js";
import { hasCode } from "../../basics/errors.js";
import type { Calls } from "../../calls/calls.js";
import type { Admission } from "../../calls/drain.js";
import { type BadValueOptions, type Entry, readPages, toEntryOrSkip } from "../entries.js";
import { type KeyRange, keyText } from "../keys.js";
import { LockKeyFilter, type LockKeyOptions, omitsLockKeys } from "../lock-keys.js";
import type { WatchStart } from "./watcher.js";
import type { Watches } from "./watches.js";

/** Options of `store.watch`. */
export interface WatchOptions extends LockKeyOptions, BadValueOptions {
  /**
   * Yields only the changes after this revision, and skips the current entries. To resume a watch, pass a change's `resumeAfter`.
   */
  readonly after?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** A change to one key, as yielded by `store.watch`. */
export type Change<Value> = (
  | ({ readonly type: "put" } & Entry<Value>)
  | { readonly type: "delete"; readonly key: string; readonly value: undefined; readonly revision: number }
) & {
  /**
   * Pass this as `after` to resume the watch without missing a change. If you stopped partway through a transaction, the whole
   * transaction is delivered again. Among the initial entries, only the last has this field, because an incomplete listing must
   * start over.
   */
  readonly resumeAfter?: number | undefined;
};

export interface WatchContext<Value> {
  readonly calls: Calls;
  readonly watches: Watches;
  readonly codec: Codec<Value, never>;
}

/** Returns only when the store closes, with whether that has cut the initial listing short. */
export async function* watchChanges<Value>(
  context: WatchContext<Value>,
  range: KeyRange,
  options: WatchOptions,
  admission: Admission = context.calls.drain,
): AsyncGenerator<Change<Value>, boolean> {
  const { calls, watches, codec } = context;
  const { after, signal } = options;
  using either = admission.link(signal);
  const lockKeys = omitsLockKeys(range, options) ? new LockKeyFilter(calls, after === undefined, either.signal) : null;
  // The consumer and an asynchronous codec can both take long, so this runs before a value is decoded, and again before it is yielded.
  const check = (): void => {
    admission.check();
    calls.check(signal);
  };
  let isListing = after === undefined;
  try {
    check();
    const start =
      after === undefined
        ? yield* currentEntries(context, range, lockKeys, { ...options, signal: either.signal }, check)
        : { revision: after };
    isListing = false;
    for await (const batch of watches.follow(range, start, either.signal)) {
      const events = lockKeys === null ? batch : await lockKeys.filter(batch);
      for (const [index, { isDelete, keyValue }] of events.entries()) {
        check();
        const revision = keyValue.modRevision;
        const resumeAfter = events[index + 1]?.keyValue.modRevision === revision ? revision - 1 : revision;
        if (isDelete) yield { type: "delete", key: keyText(keyValue.key), value: undefined, revision, resumeAfter };
        else {
          const decoded = toEntryOrSkip(codec, keyValue, options);
          const entry = isPending(decoded) ? await decoded : decoded;
          check();
          if (entry !== null) yield { type: "put", ...entry, resumeAfter };
        }
      }
    }
  } catch (error) {
    if (!(admission.isOver() && (hasCode(error, "closed") || hasCode(error, "aborted")))) throw error;
  }
  return isListing;
}

/** Yields the initial listing, and returns the position at which the watch must start. */
async function* currentEntries<Value>(
  { calls, codec }: WatchContext<Value>,
  range: KeyRange,
  lockKeys: LockKeyFilter | null,
  options: WatchOptions,
  check: () => void,
): AsyncGenerator<Change<Value>, WatchStart> {
  const checked = (entry: Entry<Value>, resumeAfter?: number): Change<Value> => {
    check();
    return { type: "put", ...entry, resumeAfter };
  };
  let start: WatchStart | null = null;
  // Each entry is held back until it is known whether it is the last.
  let held: Entry<Value> | null = null;
  for await (const { keyValues, revision, clusterId } of readPages(calls, range, {
    signal: options.signal,
    timeoutMs: Number.POSITIVE_INFINITY,
  })) {
    start ??= { revision, clusterId };
    for (const each of keyValues) {
      if (lockKeys?.admits(each) === false) continue;
      check();
      let entry: Entry<Value> | null;
      try {
        entry = await toEntryOrSkip(codec, each, options);
      } catch (error) {
        // The entries before a bad value are still delivered.
        if (held !== null) yield checked(held);
        throw error;
      }
      if (entry === null) continue;
      if (held !== null) yield checked(held);
      held = entry;
    }
  }
  if (start === null) throw new Error("a listing has at least one page");
  if (held !== null) yield checked(held, start.revision);
  return start;
}
