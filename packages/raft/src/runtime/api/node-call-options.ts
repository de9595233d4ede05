/** The options of each call of a node, a session, a route and a host. The code behind a call can rely on these types and ranges. */
import type { NodeStatus } from "./node.js";
import {
  asNumber,
  BOOLEAN,
  checkedLater,
  FUNCTION,
  listOf,
  notNull,
  numberFrom,
  type OptionRule,
  type OptionRules,
  objectOf,
  oneOf,
  readOptions,
  SIGNAL,
  STRING,
  wholeFrom,
  withMethods,
} from "./option-rules.js";

export const DAY_MS = 86_400_000;
const MAX_CALLER_LENGTH = 256;
const MAX_KEY_LENGTH = 1024;

export const TIMEOUT: OptionRule = {
  values: `a number above 0 and at most ${DAY_MS}`,
  accepts: (value) => typeof value === "number" && value > 0 && value <= DAY_MS,
  convert: asNumber,
};

export const CALLER: OptionRule = {
  values: `a string of at most ${MAX_CALLER_LENGTH} characters`,
  accepts: (value) => typeof value === "string" && value.length <= MAX_CALLER_LENGTH,
};

const KEY: OptionRule = {
  values: `a string of 1 to ${MAX_KEY_LENGTH} characters of valid Unicode`,
  accepts: (value) =>
    typeof value === "string" && value !== "" && value.length <= MAX_KEY_LENGTH && !/\p{Surrogate}/u.test(value),
};

export const MAX_LISTED = 1_000_000;
/** No name has more characters, and none of them takes more than three bytes. */
export const MAX_NAME_PART_LENGTH = 255;
const NAME_PART: OptionRule = {
  values: `a string of at most ${MAX_NAME_PART_LENGTH} characters of valid Unicode`,
  accepts: (value) => STRING.accepts(value) && (value as string).length <= MAX_NAME_PART_LENGTH,
};

const INDEX = wholeFrom(0);
const PRECONDITION = notNull(INDEX);
const POSITIVE = wholeFrom(1);
const AT_LEAST = objectOf("consistency", { atLeast: INDEX });
const consistency: OptionRule = {
  ...AT_LEAST,
  values: '"linearizable", "lease", "stale" or { atLeast: index }',
  accepts: (value) => value === "linearizable" || value === "lease" || value === "stale" || AT_LEAST.accepts(value),
};
const position = objectOf("session", { id: POSITIVE, sequence: POSITIVE, lowestWaiting: POSITIVE });
const resume = objectOf("resume", { id: POSITIVE, nextSequence: POSITIVE });

const REQUEST = { timeoutMs: TIMEOUT, signal: SIGNAL };
const COMMAND = { ...REQUEST, caller: CALLER };
const FORCE: OptionRule = {
  values: "true, false or a list of group names",
  accepts: (value) => BOOLEAN.accepts(value) || listOf(STRING).accepts(value),
  convert: (value) => BOOLEAN.convert?.(value),
};
const CHANGE = {
  ...REQUEST,
  expectedIndex: PRECONDITION,
  force: FORCE,
  onProgress: FUNCTION,
  waitFor: oneOf("done", "committed"),
};

const NODE_CALL_OPTIONS = {
  propose: { ...COMMAND, onlyInTerm: PRECONDITION, session: position },
  read: { ...REQUEST, consistency, ...checkedLater(["timeLimit", "isInternal"]) },
  openSession: { ...REQUEST, expireAfterMs: numberFrom(1, 7 * DAY_MS), keepAlive: BOOLEAN, resume },
  "a session's call": COMMAND,
  transferLeadership: { ...REQUEST, to: STRING },
  "membership.add": { ...CHANGE, learner: BOOLEAN },
  "a membership change": CHANGE,
  backup: { local: BOOLEAN, takenAt: STRING },
  purge: REQUEST,
  events: { except: listOf(STRING) },
  close: { handOver: BOOLEAN },
  "a route's call": COMMAND,
  createGroup: { ...REQUEST, members: listOf(STRING) },
  removeGroup: { ...REQUEST, force: BOOLEAN },
  restoreGroup: { replace: BOOLEAN, force: BOOLEAN, signal: SIGNAL },
  "host.backup": { local: BOOLEAN, onProgress: FUNCTION, signal: SIGNAL },
  "host.restore": { force: BOOLEAN, onProgress: FUNCTION, signal: SIGNAL },
  locate: { ...REQUEST, refresh: BOOLEAN },
  list: { ...REQUEST, prefix: NAME_PART, after: NAME_PART, limit: wholeFrom(1, MAX_LISTED) },
  retire: { ...REQUEST, onProgress: FUNCTION },
  cancelRetirement: REQUEST,
  rebuildReplica: REQUEST,
  metrics: { groups: listOf(STRING) },
  client: {
    ...COMMAND,
    key: KEY,
    onlyInTerm: PRECONDITION,
    session: withMethods("the result of `await node.openSession()`", "propose"),
  },
  at: { ...COMMAND, key: KEY },
  admin: REQUEST,
  watch: { signal: SIGNAL },
  watchQuery: { signal: SIGNAL, args: { values: "an array of the query's arguments", accepts: Array.isArray } },
} satisfies Record<string, OptionRules>;

/** Returns the options with valid values. Throws a RaftError if they are refused. */
export function optionsOf<Options extends object>(call: keyof typeof NODE_CALL_OPTIONS, given: Options | undefined): Options {
  return readOptions(call, NODE_CALL_OPTIONS[call], given);
}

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
