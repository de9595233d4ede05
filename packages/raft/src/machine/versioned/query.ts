/**
 * Runs a query on a versioned machine's read-only state.
 *
 * Non-strict code cannot tell that its writes to a frozen object have failed, so a query starts on drafts. A long scan of drafts would
 * exceed the time limit, so a query that has only read until then goes on with frozen records (drafts/frozen.ts).
 */
import type { Stopwatch } from "../../runtime/api/time-limit.js";
import { RETURN_PLAIN_DATA, synchronous } from "../classic/machine.js";
import { callWithDrafts } from "../drafts/call.js";
import { copyOut } from "../drafts/plain-copy.js";
import type { MachineCodec } from "../values/codec.js";
import { copyDateOrBytes } from "../values/leaves.js";
import type { StateTree } from "../values/state-tree.js";

/** This many accesses to drafts take a few milliseconds. */
const PROXIED_READS = 20_000;

export function runQuery<Result>(
  codec: MachineCodec,
  tree: StateTree,
  query: (state: object) => Result,
  stopwatch: Stopwatch | undefined,
): Result {
  const outcome = callWithDrafts(tree.queryBase, { codec, purpose: "query", proxiedReads: PROXIED_READS, stopwatch }, query);
  if (!outcome.ok) throw outcome.error;
  return copyOut(synchronous(outcome.result), "the query's result", (leaf) => {
    if ("next" in leaf && Symbol.iterator in leaf)
      throw new TypeError(`the query returned an iterator, which would read a later state: ${RETURN_PLAIN_DATA}`);
    const copy = copyDateOrBytes(leaf);
    // Programs return class instances that refer to drafts. Those stay usable, so the arrays behind them must not change.
    if (copy === leaf) tree.keepArrays();
    return copy;
  });
}
