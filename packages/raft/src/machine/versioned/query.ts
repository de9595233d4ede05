/**
 * Runs a query on a versioned machine's read-only state.
 *
 * Non-strict code cannot tell that its writes to a frozen object have failed, so a query starts on drafts. A long scan of drafts would
 * exceed the time limit, so a query that has only read until then starts again on the state itself.
 */

import { RETURN_PLAIN_DATA, synchronous } from "../classic/machine.js";
import { callWithDrafts, refusesProxy } from "../drafts/call.js";
import { copyOut } from "../drafts/plain-copy.js";
import type { MachineCodec } from "../values/codec.js";
import { copyDateOrBytes, copyLeaf } from "../values/leaves.js";
import { isCustomLeaf } from "../values/read-only.js";

/** This many accesses to drafts take a few milliseconds. */
const MAX_READS = 20_000;

export function runQuery<State extends object, Result>(
  codec: MachineCodec,
  state: State,
  query: (state: State) => Result,
): Result {
  return copyOut(synchronous(resultOf(codec, state, query)), "the query's result", (leaf) => {
    if ("next" in leaf && Symbol.iterator in leaf)
      throw new TypeError(`the query returned an iterator, which would read a later state: ${RETURN_PLAIN_DATA}`);
    return isCustomLeaf(leaf) ? copyLeaf(codec, leaf) : copyDateOrBytes(leaf);
  });
}

function resultOf<State extends object, Result>(codec: MachineCodec, state: State, query: (state: State) => Result): Result {
  const onDrafts = (maxAccesses: number) =>
    callWithDrafts(state, { codec, purpose: "query", maxAccesses }, (view) => query(view as State));
  let outcome = onDrafts(MAX_READS);
  if (outcome.drafts.isExhausted) {
    // An async function has turned the end of its drafts into a rejection, which must not crash the process.
    if (outcome.ok) synchronous(outcome.result);
    try {
      return query(state);
    } catch (error) {
      // The query has tried to modify the state, for example to sort an array, or to clone the guard of a large object.
      if (!(error instanceof TypeError || refusesProxy(error))) throw error;
    }
    outcome = onDrafts(Number.POSITIVE_INFINITY);
  }
  // The drafts stay usable, because programs return class instances that refer to parts of the state.
  outcome.drafts.removeLimit();
  if (!outcome.ok) throw outcome.error;
  return outcome.result;
}
