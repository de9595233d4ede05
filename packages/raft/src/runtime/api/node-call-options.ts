/** The rules for the options of a node's calls. Each request checks the ranges of its own numbers. */
import type { NodeStatus } from "./node.js";
import { asNumber, BOOLEAN, coercing, FUNCTION, ignoring, type OptionRule, type OptionRules } from "./option-rules.js";

const NUMBER: OptionRule = {
  values: "a number",
  accepts: (value) => typeof value === "number",
  convert: asNumber,
  fallback: (value) => ({ value, effect: null }),
};
/** An option needs a rule to survive the copy of an object that inherits it. */
const ANYTHING: OptionRule = { values: "any value", accepts: () => true };
const SWITCH = coercing(BOOLEAN, Boolean);

export const NODE_CALL_OPTIONS = {
  consistency: { atLeast: NUMBER },
  openSession: { expireAfterMs: NUMBER, keepAlive: SWITCH, timeoutMs: NUMBER },
  resume: { id: NUMBER, nextSequence: NUMBER },
  change: {
    expectedIndex: NUMBER,
    timeoutMs: NUMBER,
    learner: ignoring(BOOLEAN, "voters are added"),
    force: ignoring(BOOLEAN),
    onProgress: ignoring(FUNCTION),
    signal: ANYTHING,
    waitFor: ignoring({ values: '"done" or "committed"', accepts: (value) => value === "done" || value === "committed" }),
  },
  backup: { local: BOOLEAN, takenAt: { values: "a string", accepts: (value) => typeof value === "string" } },
  close: { handOver: SWITCH },
} satisfies Record<string, OptionRules>;

/**
 * The caller of the few commands that must get through an overload, such as lease renewals. They bypass the queue, have
 * capacity of their own, and are never shed.
 */
export const URGENT_CALLER = "quorate: urgent";

/**
 * A key beside `atLeast`, for watches and event handlers. Its value is a result of `standingOf`, and the read stops waiting for its
 * index as soon as the node's standing differs. As a part of `read`, it also reaches a node that a program has wrapped.
 */
export const WHILE_STANDING: unique symbol = Symbol.for("quorate.whileStanding");

/** The term in which a node leads, or else whether it is a member. */
export type Standing = number | "member" | "joining";

export function standingOf({ state, role, currentTerm }: Pick<NodeStatus, "currentTerm" | "role" | "state">): Standing {
  if (role === "leader") return currentTerm;
  return state === "joining" ? state : "member";
}
