/** Decides the outcomes of the commands that every machine has (runtime/wire/built-in-calls.ts). They run no user code. */
import type { Command } from "../../runtime/api/typed-call.js";
import { type BuiltInCommand, decodeBuiltInCommand } from "../../runtime/wire/built-in-calls.js";
import { NONE } from "../values/change.js";
import { defaultCodec } from "../values/codec.js";
import { NOT_A_COMMAND } from "../values/errors.js";
import { encodeMissing, encodeResult } from "../values/messages.js";
import { needsUpgrade } from "./applied.js";
import type { ObjectGate } from "./command-batch.js";
import type { Failure } from "./command-run.js";
import { decodeAcknowledgement } from "./entries.js";
import type { HoldCommand, Holds } from "./holds.js";
import { keyOf } from "./pending.js";
import type { Pipeline } from "./pipeline.js";
import type { ScopeRules } from "./scope.js";
import type { StagedCell } from "./staged-cell.js";
import type { Step } from "./steps.js";

export interface BuiltInOutcome {
  readonly result: Uint8Array;
  readonly steps: readonly Step[];
}

export const DONE: BuiltInOutcome = outcomeOf(undefined);
const MISSING: BuiltInOutcome = { result: encodeMissing(), steps: NONE };
const HELD: Failure = { code: "notLeader", message: "a backup is holding the events, so none is acknowledged now: try again" };
/** An acknowledgement of a machine with one cell has no keys, because that machine never reuses an ID. */
const ANY_KEY = "";

/** Returns null for a program's command. */
export function builtInOf(command: Command): BuiltInCommand | null {
  if (!(command instanceof Uint8Array)) return null;
  const ids = decodeAcknowledgement(command);
  return ids === null ? decodeBuiltInCommand(command) : { kind: "acknowledge", events: ids.map((id) => ({ id, key: ANY_KEY })) };
}

function outcomeOf(value: unknown, steps: readonly Step[] = NONE): BuiltInOutcome {
  return { result: encodeResult(defaultCodec, value), steps };
}

export function runHoldCommand(
  command: HoldCommand,
  holds: Holds,
  pipeline: Pipeline,
  rules: ScopeRules,
): BuiltInOutcome | Failure {
  if (!rules.hasFormat4) return { code: "upgradePending", message: needsUpgrade("holding the events for a backup") };
  const { value, steps } = holds.run(command, pipeline);
  return outcomeOf(value, steps);
}

export function runOnCell(
  command: BuiltInCommand,
  staged: StagedCell,
  pipeline: Pipeline,
  gate: ObjectGate | null,
): BuiltInOutcome | Failure {
  const { backlog } = staged;
  const isGone = (): boolean => staged.isMissing && backlog.count("events") === 0;
  if (command.kind === "acknowledge") {
    if (pipeline.hold !== undefined && command.events.length > 0) return HELD;
    const handled = command.events.filter(({ id, key }) => {
      const event = backlog.get("events", id);
      return event !== undefined && (key === ANY_KEY || key === keyOf(event));
    });
    // An acknowledgement that took effect has an empty result.
    return { result: new Uint8Array(0), steps: handled.map(({ id }) => ({ kind: "remove", backlog: "events", id })) };
  }
  if (command.kind === "discard") {
    if (isGone()) return MISSING;
    const isPending = backlog.get(command.backlog, command.id) !== undefined;
    return outcomeOf(isPending, isPending ? [{ kind: "remove", backlog: command.backlog, id: command.id }] : NONE);
  }
  if (gate !== null && command.kind === "remove")
    return isGone() && staged.keyBytes === 0 ? MISSING : outcomeOf(undefined, [{ kind: "drop" }]);
  if (gate !== null && command.kind === "restore") return gate.restore(staged, command.token) ?? DONE;
  return { message: NOT_A_COMMAND };
}
