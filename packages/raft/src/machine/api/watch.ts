/** Reads and watches a defined machine's state through a node's public API. */
import { isDeepStrictEqual } from "node:util";
import { RaftError } from "../../runtime/api/errors.js";
import { invalid, shown } from "../../runtime/api/given-options.js";
import type { RaftNode, ReadOptions } from "../../runtime/api/node.js";
import type { Stopwatch } from "../../runtime/api/time-limit.js";
import type { DefinedMachine, Machine } from "../classic/machine.js";
import { copyDateOrBytes } from "../values/leaves.js";
import { entriesOf, isObject, kindOf } from "../values/values.js";
import { encodeAcknowledgement } from "../versioned/entries.js";
import { VersionedMachine } from "../versioned/machine.js";
import type { WatchQueryOptions } from "./definition.js";
import { type Background, backgroundOf, type Timing } from "./timing.js";

export type WatchedNode<State = unknown> = Pick<RaftNode<DefinedMachine<State>>, "propose" | "read" | "status">;

const NOT_LOGGED = Symbol("the initial state has not been logged yet");
/** How long one wait for an entry lasts. A wait that nobody needs any more ends after this time. */
const WAIT_MS = 1000;

export async function readState<State, Result>(
  node: Pick<WatchedNode<State>, "propose" | "read">,
  query: (state: State) => Result,
  options: ReadOptions,
): Promise<Result> {
  const { consistency = "linearizable", timeoutMs, signal } = options;
  const isStrict = consistency === "linearizable" || consistency === "lease";
  const isEarly = (machine: unknown): boolean => isStrict && machine instanceof VersionedMachine && machine.isPristine;
  // With a time limit, the node passes its stopwatch as a second argument.
  const run = (machine: unknown, stopwatch?: Stopwatch): Result => (machine as Machine<State & object>).read(query, stopwatch);
  const result = await node.read(
    (machine, stopwatch?: Stopwatch) => (isEarly(machine) ? NOT_LOGGED : run(machine, stopwatch)),
    options,
  );
  if (result !== NOT_LOGGED) return result;
  // This member's `initial` may differ from the one that the leader is about to log, and any entry is appended after that.
  await node.propose(encodeAcknowledgement([]), { ...(timeoutMs !== undefined && { timeoutMs }), ...(signal && { signal }) });
  return node.read(run, options);
}

/** Counts the times that a node's state may have changed. All watchers of a node share one pending read. */
export class ChangeFeed {
  static readonly #feeds = new WeakMap<object, ChangeFeed>();
  count = 0;
  readonly timing: Timing;
  readonly #node: WatchedNode;
  #appliedIndex = 0;
  #waiting: Promise<void> | null = null;

  private constructor({ node, timing }: Background<WatchedNode>) {
    this.timing = timing;
    this.#node = node;
  }

  static of(node: WatchedNode): ChangeFeed {
    const feed = ChangeFeed.#feeds.get(node) ?? new ChangeFeed(backgroundOf(node));
    ChangeFeed.#feeds.set(node, feed);
    return feed;
  }

  /** Resolves when `count` has grown, or after a second. Rejects if the node has stopped serving reads. */
  wait(): Promise<void> {
    this.#waiting ??= this.#read().finally(() => {
      this.#waiting = null;
    });
    return this.#waiting;
  }

  async #read(): Promise<void> {
    const advance = (): void => {
      this.#appliedIndex = this.#node.status().lastApplied;
      this.count += 1;
    };
    try {
      await this.#node.read(advance, { consistency: { atLeast: this.#appliedIndex + 1 }, timeoutMs: WAIT_MS });
    } catch (error) {
      if (hasCode(error, "overloaded")) await this.timing.sleep(WAIT_MS / 10);
      else if (!hasCode(error, "timeout")) throw error;
    }
  }
}

function hasCode(error: unknown, code: RaftError["code"]): boolean {
  return error instanceof RaftError && error.code === code;
}

/** A copy of a result in which every container is a list, because `isDeepStrictEqual` ignores the order of keys. */
function inOrder(value: unknown): unknown {
  const kind = kindOf(value);
  if (kind === null) return isObject(value) ? copyDateOrBytes(value) : value;
  return [
    kind,
    kind === "array" ? (value as unknown[]).map(inOrder) : entriesOf(value as object).map((entry) => entry.map(inOrder)),
  ];
}

/** Neither a long restore nor a pause of the process, which can interrupt an innocent query once, must end a watch. */
async function readAgain<State, Result>(
  node: WatchedNode<State>,
  query: (state: State) => Result,
  options: ReadOptions,
): Promise<Result> {
  let runs = 0;
  const counted = (state: State): Result => {
    runs += 1;
    return query(state);
  };
  for (;;) {
    try {
      return await readState(node, counted, { ...options, consistency: "stale" });
    } catch (error) {
      if (!hasCode(error, "timeout") || (error as RaftError).retry !== "now" || runs > 1) throw error;
    }
  }
}

export async function* watch<State, Result>(
  node: WatchedNode<State>,
  query: (state: State) => Result,
  { signal }: WatchQueryOptions = {},
  readOptions: ReadOptions = {},
): AsyncGenerator<Result, void> {
  if (typeof query !== "function") throw invalid(`the query is ${shown(query)}: pass a function, such as (state) => state.count`);
  const feed = ChangeFeed.of(node);
  let wake = (): void => undefined;
  const onAbort = (): void => wake();
  const isAborted = (): boolean => signal?.aborted === true;
  signal?.addEventListener("abort", onAbort);
  try {
    // The first read is linearizable. Local reads suffice afterwards, because a member's state never goes back.
    for (let last: { readonly listed: unknown } | null = null; !isAborted(); ) {
      const seen = feed.count;
      const options = { ...readOptions, ...(signal && { signal }) };
      const result: Result = await (last === null ? readState(node, query, options) : readAgain(node, query, options));
      if (isAborted()) return;
      const listed = inOrder(result);
      if (last === null || !isDeepStrictEqual(listed, last.listed)) {
        last = { listed };
        yield result;
      }
      while (feed.count === seen && !isAborted())
        await new Promise<void>((resolve, reject) => {
          wake = resolve;
          feed.wait().then(resolve, reject);
        }).finally(feed.timing.begin("subscription"));
    }
  } catch (error) {
    if (!hasCode(error, "closed") && !hasCode(error, "aborted")) throw error;
  } finally {
    signal?.removeEventListener("abort", onAbort);
  }
}
