/**
 * Runs a query on a versioned machine's read-only state.
 *
 * A query starts on drafts, which refuse every write. A long scan of drafts would exceed the time limit, so a long query goes on with
 * copies of the records (drafts/record-copies.ts).
 */
import { describeOverrun, type Stopwatch } from "../../runtime/api/time-limit.js";
import { ArrayDraft } from "../drafts/array-draft.js";
import { AFTER_ITS_CALL, callWithDrafts, hasMessage } from "../drafts/call.js";
import { copyOut } from "../drafts/plain-copy.js";
import { READ_ONLY_RECORD } from "../drafts/scope.js";
import type { MachineCodec } from "../values/codec.js";
import { HeapMeter, withinHeap } from "../values/heap-meter.js";
import { copyDateOrBytes } from "../values/leaves.js";
import type { StateTree } from "../values/state-tree.js";
import { isPromise, type Meter } from "../values/values.js";

/** This many accesses to drafts take a few milliseconds. */
export const PROXIED_READS = 20_000;
/** How V8 and JavaScriptCore refuse a write to a frozen record. */
const REFUSED_WRITE = /read.?only property|not extensible|(Cannot|Unable to) delete property/;

/** Takes the place of copying a result out of the state. The result may contain drafts, which `copy` replaces. */
export type Finish<Result> = (result: Result, copy: (meter: Meter) => Result) => Result;

export function runQuery<Result>(
  codec: MachineCodec,
  tree: StateTree,
  query: (state: object) => Result,
  stopwatch: Stopwatch | undefined,
  finish: Finish<Result> | undefined,
): Result {
  const options = { codec, purpose: "query", proxiedReads: PROXIED_READS, stopwatch } as const;
  const outcome = callWithDrafts(tree.queryBase, options, query);
  const { revision } = tree;
  let hasInstances = false;
  const ownLeaf = (leaf: object): object => {
    if ("next" in leaf && Symbol.iterator in leaf)
      throw new TypeError(
        `the query returned an iterator, which would read a later state: return plain data, such as [...map.keys()]`,
      );
    const copy = copyDateOrBytes(leaf);
    hasInstances ||= copy === leaf;
    return copy;
  };
  try {
    // The query may have caught the error.
    if (stopwatch?.overrun != null) throw new Error(describeOverrun(stopwatch.overrun));
    if (!outcome.ok && outcome.drafts.wasLong && hasMessage(outcome.error, REFUSED_WRITE))
      throw new TypeError(READ_ONLY_RECORD, { cause: outcome.error });
    if (!outcome.ok) throw outcome.error;
    if (isPromise(outcome.result))
      throw new TypeError("the query returned a promise: it must be synchronous, because the state can change while it waits");
    const copy = (meter: Meter): Result => copyOut(outcome.result, "the query's result", ownLeaf, meter);
    return finish === undefined ? withinHeap(() => copy(new HeapMeter())) : finish(outcome.result, copy);
  } finally {
    // Drafts stay usable, because programs return class instances that refer to them. Long arrays change in place, however, so
    // they must either be preserved, or their drafts must fail instead of showing the wrong elements.
    if (hasInstances) tree.keepArrays();
    const isOutdated = (draft: object): boolean =>
      draft instanceof ArrayDraft && draft.mayChangeInPlace && tree.revision !== revision;
    outcome.drafts.close(AFTER_ITS_CALL, (draft) => hasInstances || !isOutdated(draft));
  }
}
