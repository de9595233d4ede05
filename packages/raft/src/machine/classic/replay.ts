/**
 * Replays the log of a classic machine, which had no `version`: its log holds the commands themselves, and every member ran them.
 * No release creates such a log any more. A replay must have the outcome that the command had then, so this folder must not change.
 */
import type { Change } from "../values/change.js";
import type { MachineCodec } from "../values/codec.js";
import { describeThrown, RETURNED_PROMISE, Rejection } from "../values/errors.js";
import { encodeFailure, encodeRejection, encodeResult } from "../values/messages.js";
import { refusingForeignData } from "../values/realms.js";
import { isStackOverflow } from "../values/round-trip.js";
import type { StateTree } from "../values/state-tree.js";
import { InvalidValue, isPromise } from "../values/values.js";
import { ClassicDraft } from "./draft.js";
import { viewOf } from "./views.js";

/**
 * Runs a command atomically, and returns its result. A failure that every member sees becomes that result. A failure that may be
 * specific to this member is thrown, which stops the member, because skipping a command that others apply would make it diverge.
 */
export function replay(tree: StateTree, codec: MachineCodec, name: string, command: (state: object) => unknown): Uint8Array {
  try {
    return refusingForeignData(() => run(tree, codec, command));
  } catch (error) {
    if (isStackOverflow(error)) throw error;
    return encodeFailure(`the command ${name} failed and changed nothing: ${describeThrown(error, Number.POSITIVE_INFINITY)}`);
  }
}

function run(tree: StateTree, codec: MachineCodec, command: (state: object) => unknown): Uint8Array {
  const root = new ClassicDraft(tree.draftBase, codec, viewOf);
  let result: unknown;
  try {
    result = command(root.view);
  } catch (error) {
    if (!(error instanceof Rejection)) throw error;
    return encodeRejection(codec, error);
  }
  if (isPromise(result)) throw new InvalidValue(RETURNED_PROMISE);
  const changes: Change[] = [];
  root.collect(changes, []);
  const bytes = encodeResult(codec, result);
  for (const change of changes) tree.apply(change);
  return bytes;
}
