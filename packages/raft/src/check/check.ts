/**
 * Checks a history for linearizability. Groups of operations, by default those with the same key, are independent and are
 * searched separately. The searches are interleaved, because one group may be intractable while another is quickly refuted. If
 * the budget runs out, the verdict is "unknown", never a guess.
 */

import { refuseUnknownOptions } from "../core/option-names.js";
import { describeOperation, HistoryError, type Key, type Operation } from "./history.js";
import { MemoryBudget } from "./memo.js";
import type { Model, Simplified } from "./models/model.js";
import { type LegalPrefix, Search } from "./search.js";

/** The search budget. A history that is not decided within it gets the verdict "unknown". */
export interface CheckOptions {
  /**
   * The maximum number of steps over all groups. A step tries one candidate operation, and takes well under a microsecond with a
   * simple model. At least 1. Default: 100 million.
   */
  readonly maxSteps?: number;
  /**
   * The maximum total size of the memo tables, in bytes. Other memory use grows only with the length of the history. At least 1
   * MiB. Default: 512 MiB.
   */
  readonly maxMemoBytes?: number;
  /** Called about once in ten thousand steps. Return true to end the check, for example after a time limit. Default: never. */
  readonly expired?: () => boolean;
}

/** `undecided`: the budget ran out, or another group was refuted first. */
export type GroupVerdict = "linearizable" | "not" | "undecided";

/** The verdict on one group of operations, such as those on one key. */
export interface GroupResult {
  readonly key: Key;
  readonly operations: number;
  readonly verdict: GroupVerdict;
  readonly steps: number;
  readonly configurations: number;
  /**
   * The linearization that was found, or empty if there is none. Operations with an unknown outcome are omitted if they did not
   * happen or had no effect.
   */
  readonly order: readonly Operation[];
}

/** Why a group of operations is not linearizable. */
export interface Failure<State> {
  /** The group that has no legal order. */
  readonly key: Key;
  /** All operations of the group, as recorded in the history. */
  readonly operations: readonly Operation[];
  /** The longest legal prefixes that were found, at most eight. There is always at least one, which may be empty. */
  readonly prefixes: readonly LegalPrefix<State>[];
}

/** The verdict on a whole history. */
export type CheckResult<State> = {
  /** The model's name. */
  readonly model: string;
  readonly steps: number;
  readonly groups: readonly GroupResult[];
} & (
  | { readonly verdict: "linearizable" }
  | { readonly verdict: "not"; readonly failure: Failure<State> }
  | { readonly verdict: "unknown"; readonly reason: "steps" | "memory" | "time" }
);

const DEFAULT_MAX_STEPS = 100_000_000;
const DEFAULT_MAX_MEMO_BYTES = 512 * 2 ** 20;
const SMALLEST_MEMO_BYTES = 2 ** 20;
const STEPS_PER_TURN = 10_000;

/**
 * Checks whether a history is linearizable with respect to a model.
 *
 * ```ts
 * const result = checkHistory(operations, casRegister);
 * ```
 */
export function checkHistory<State>(
  operations: readonly Operation[],
  model: Model<State>,
  options: CheckOptions = {},
): CheckResult<State> {
  const { maxSteps, maxMemoBytes, expired } = readOptions(options);
  if (typeof model?.step !== "function")
    throw new TypeError("the model must be an object with a step method, such as registerModel()");
  const budget = new MemoryBudget(maxMemoBytes);
  const groups = [...groupOperations(operations, model)].map(([key, members]) => new KeySearch(model, key, members, budget));
  let running = groups;
  let left = maxSteps;
  let starved = false;
  while (running.length > 0) {
    for (const group of running) {
      if (expired()) return conclude(model, groups, "time");
      if (left <= 0) return conclude(model, groups, "steps");
      left -= group.takeTurn(Math.min(left, STEPS_PER_TURN));
      if (group.state === "not") return conclude(model, groups, null);
      if (group.state === "starved") {
        starved = true;
        largest(groups).giveUp();
      }
    }
    running = running.filter((group) => group.state === "running" || group.state === "starved");
  }
  return conclude(model, groups, starved ? "memory" : null);
}

class KeySearch<State> {
  readonly search: Search<State>;
  readonly operations: readonly Operation[];
  state: "running" | "starved" | "linearizable" | "not" | "abandoned" = "running";

  constructor(model: Model<State>, key: Key, operations: readonly Operation[], budget: MemoryBudget) {
    this.operations = operations;
    const simplified: readonly Simplified[] =
      model.simplify?.(operations) ?? operations.map((operation) => ({ operation, original: operation }));
    this.search = new Search(model, key, simplified, budget);
  }

  /** Returns how many steps it took. */
  takeTurn(steps: number): number {
    if (this.state === "abandoned") return 0;
    const before = this.search.steps;
    this.state = this.search.advance(steps);
    if (this.state === "linearizable" || this.state === "not") this.search.release();
    return this.search.steps - before;
  }

  /** Abandons this group for lack of memory, and frees its memo for the other groups. */
  giveUp(): void {
    this.state = "abandoned";
    this.search.release();
  }

  result(): GroupResult {
    const { key, steps, configurations } = this.search;
    const verdict = this.state === "linearizable" || this.state === "not" ? this.state : "undecided";
    const order = verdict === "linearizable" ? this.search.order() : [];
    return { key, operations: this.operations.length, verdict, steps, configurations, order };
  }
}

function groupOperations<State>(operations: readonly Operation[], model: Model<State>): Map<Key, Operation[]> {
  return Map.groupBy(operations, (operation) => {
    const wrong = wrongTimes(operation) ?? model.validate?.(operation) ?? null;
    if (wrong !== null) throw new HistoryError(`${wrong} (${describeOperation(operation)})`);
    return model.partition === undefined ? operation.key : model.partition(operation);
  });
}

function wrongTimes({ call, return: end }: Operation): string | null {
  if (!Number.isFinite(call)) return `call is ${call}: it must be a finite time`;
  if (end === null) return null;
  if (!Number.isFinite(end)) return `return is ${end}: it must be a finite time, or null for an unknown outcome`;
  return end < call ? "return is before call: both times must come from the same monotonic clock" : null;
}

/** The running group that uses the most memory. One always exists, because the caller is itself running. */
function largest<State>(groups: readonly KeySearch<State>[]): KeySearch<State> {
  return groups.reduce((max, group) => (group.search.bytes > max.search.bytes ? group : max));
}

function conclude<State>(
  model: Model<State>,
  groups: readonly KeySearch<State>[],
  reason: "steps" | "memory" | "time" | null,
): CheckResult<State> {
  const results = groups.map((group) => group.result());
  const common = { model: model.name, steps: results.reduce((sum, result) => sum + result.steps, 0), groups: results };
  const refuted = groups.find((group) => group.state === "not");
  if (refuted !== undefined) {
    const { operations } = refuted;
    const failure = { key: refuted.search.key, operations, prefixes: refuted.search.longestPrefixes() };
    return { ...common, verdict: "not", failure };
  }
  return reason === null ? { ...common, verdict: "linearizable" } : { ...common, verdict: "unknown", reason };
}

function readOptions(options: CheckOptions): Required<CheckOptions> {
  refuseUnknownOptions("checkHistory", options, ["maxSteps", "maxMemoBytes", "expired"]);
  const { maxSteps = DEFAULT_MAX_STEPS, maxMemoBytes = DEFAULT_MAX_MEMO_BYTES, expired = () => false } = options;
  if (!Number.isSafeInteger(maxSteps) || maxSteps < 1) {
    throw new RangeError(`maxSteps is ${shown(maxSteps)}: it must be an integer of at least 1`);
  }
  if (!Number.isSafeInteger(maxMemoBytes) || maxMemoBytes < SMALLEST_MEMO_BYTES) {
    throw new RangeError(`maxMemoBytes is ${shown(maxMemoBytes)}: it must be an integer of at least ${SMALLEST_MEMO_BYTES}`);
  }
  if (typeof expired !== "function") throw new TypeError("expired must be a function that returns whether to end the check");
  return { maxSteps, maxMemoBytes, expired };
}

function shown(value: unknown): string {
  return typeof value === "number" ? String(value) : `of type ${typeof value}`;
}
