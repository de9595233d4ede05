/** Reads and watches a defined machine's state through a node's public API. */
import { isDeepStrictEqual } from "node:util";
import { bound, detached } from "../../platform/process/async-context.js";
import { RaftError } from "../../runtime/api/errors.js";
import { invalid, shown } from "../../runtime/api/given-options.js";
import { interruptible } from "../../runtime/api/interruptible.js";
import type { RaftNode, ReadOptions } from "../../runtime/api/node.js";
import { DAY_MS, optionsOf, type Standing, standingOf, WHILE_STANDING } from "../../runtime/api/node-call-options.js";
import type { Stopwatch } from "../../runtime/api/time-limit.js";
import type { MachineCodec } from "../values/codec.js";
import { comparable } from "../values/comparable.js";
import { encodeAcknowledgement } from "../versioned/entries.js";
import { VersionedMachine } from "../versioned/machine.js";
import type { DefinedMachine } from "../versioned/types.js";
import type { WatchQueryOptions } from "./definition.js";
import { type Background, backgroundOf, type Timing } from "./timing.js";

export type WatchedNode<State = unknown> = Pick<RaftNode<DefinedMachine<State>>, "propose" | "read" | "status">;

const OVERLOAD_RETRY_MS = 100;

/** With a time limit, the node passes its stopwatch. */
export type MachineQuery<Result> = (machine: object, stopwatch?: Stopwatch) => Result;

export function ofState<Result>(query: (state: never) => Result): MachineQuery<Result> {
  if (typeof query !== "function") throw invalid(`the query is ${shown(query)}: pass a function, such as (state) => state.count`);
  return (machine, stopwatch) => (machine as VersionedMachine<never>).read(query, stopwatch);
}

/** A member's `initial` may differ from the one that the leader is about to log, and any entry is appended after that. */
export function barrierOf(machine: object): Uint8Array | null {
  return machine instanceof VersionedMachine && machine.isPristine ? encodeAcknowledgement([]) : null;
}

export async function readMachine<Result>(
  node: Pick<WatchedNode, "propose" | "read">,
  query: MachineQuery<Result>,
  options: ReadOptions,
): Promise<Result> {
  const { consistency = "linearizable", timeoutMs, signal } = options;
  const isStrict = consistency === "linearizable" || consistency === "lease";
  let barrier = null as Uint8Array | null;
  const result = await node.read((machine, stopwatch?: Stopwatch) => {
    barrier = isStrict ? barrierOf(machine) : null;
    return barrier === null ? query(machine, stopwatch) : null;
  }, options);
  if (barrier === null) return result as Result;
  await node.propose(barrier, { ...(timeoutMs !== undefined && { timeoutMs }), ...(signal && { signal }) });
  return node.read(query, options);
}

/**
 * Counts the times that a node's state, leadership or membership may have changed. All watchers of a node share one pending read,
 * which costs nothing while the group is idle.
 */
export class ChangeFeed {
  static readonly #feeds = new WeakMap<object, ChangeFeed>();
  count = 0;
  readonly timing: Timing;
  readonly #node: WatchedNode;
  #appliedIndex = 0;
  #standing: Standing = "member";
  readonly #waiters = new Set<(outcome?: Promise<void>) => void>();
  #isReading = false;
  #unneeded: AbortController | null = null;

  private constructor({ node, timing }: Background<WatchedNode>) {
    this.timing = timing;
    this.#node = node;
  }

  static of(node: WatchedNode): ChangeFeed {
    return ChangeFeed.#feeds.getOrInsertComputed(node, () => new ChangeFeed(backgroundOf(node)));
  }

  /** Whether the node led when `count` last grew. If that has changed since, `wait` resolves promptly. */
  get wasLeader(): boolean {
    return typeof this.#standing === "number";
  }

  /** Resolves when `count` may have grown, or `signal` is aborted. Rejects if the node has stopped serving reads. */
  wait(signal?: ReadOptions["signal"]): Promise<void> {
    return new Promise((resolve) => {
      const wake = (outcome?: Promise<void>): void => {
        this.#waiters.delete(wake);
        signal?.removeEventListener("abort", leave);
        resolve(outcome);
      };
      const leave = (): void => {
        wake();
        if (this.#waiters.size === 0) this.#unneeded?.abort();
      };
      if (signal?.aborted === true) return resolve();
      signal?.addEventListener("abort", leave);
      this.#waiters.add(wake);
      if (!this.#isReading) detached(() => this.#startRead());
    });
  }

  #startRead(): void {
    this.#isReading = true;
    if (this.#unneeded?.signal.aborted !== false) this.#unneeded = new AbortController();
    const outcome = this.#read(this.#unneeded.signal);
    const finish = (): void => {
      this.#isReading = false;
      for (const wake of this.#waiters) wake(outcome);
    };
    outcome.then(finish, finish);
  }

  async #read(signal: AbortSignal): Promise<void> {
    const advance = (): void => {
      const status = this.#node.status();
      this.#appliedIndex = status.lastApplied;
      this.#standing = standingOf(status);
      this.count += 1;
    };
    const consistency = { atLeast: this.#appliedIndex + 1, [WHILE_STANDING]: this.#standing };
    try {
      await this.#node.read(advance, { consistency, timeoutMs: DAY_MS, signal, isInternal: true });
    } catch (error) {
      if (hasCode(error, "overloaded")) await this.timing.sleep(OVERLOAD_RETRY_MS);
      else if (!hasCode(error, "timeout") && !hasCode(error, "aborted")) throw error;
    }
  }
}

export function hasCode(error: unknown, code: RaftError["code"]): boolean {
  return error instanceof RaftError && error.code === code;
}

/** A long restore, during which reads time out, must not end a watch. */
async function readAgain<Result>(node: WatchedNode, query: MachineQuery<Result>, options: ReadOptions): Promise<Result> {
  for (;;) {
    try {
      return await readMachine(node, query, { ...options, consistency: "stale" });
    } catch (error) {
      if (!hasCode(error, "timeout") || (error as RaftError).retry !== "now") throw error;
    }
  }
}

export function watch<Result>(
  node: WatchedNode,
  codec: MachineCodec,
  query: (state: never) => Result,
  options?: WatchQueryOptions,
  readOptions?: ReadOptions,
): AsyncGenerator<Result, void> {
  try {
    const ofMachine = ofState(query);
    return stoppable(optionsOf("watch", options), (own) => watchMachine(node, codec, ofMachine, own, readOptions));
  } catch (error) {
    return failing(error);
  }
}

/** A watch reports every error when it is iterated, so that a program handles them all in one place. */
export function failing(error: unknown): AsyncGenerator<never, void> {
  return interruptible(rejecting(error));
}

async function* rejecting(error: unknown): AsyncGenerator<never, void> {
  yield Promise.reject(error);
}

/** Passes `open` a signal that is aborted with the caller's, and also when the caller ends the iterator. */
export function stoppable<Result>(
  { signal }: WatchQueryOptions = {},
  open: (options: WatchQueryOptions) => AsyncGenerator<Result, void>,
): AsyncGenerator<Result, void> {
  const stop = new AbortController();
  const source = open({ signal: stop.signal });
  async function* linked(): AsyncGenerator<Result, void> {
    if (signal?.aborted === true) return;
    const abort = (): void => stop.abort();
    signal?.addEventListener("abort", abort);
    try {
      yield* source;
    } finally {
      signal?.removeEventListener("abort", abort);
    }
  }
  return interruptible(linked(), stop);
}

/** A generator resumes in the context of whoever asks for its next value, so the reads are bound to the caller of this function. */
export function watchMachine<Result>(
  node: WatchedNode,
  codec: MachineCodec,
  query: MachineQuery<Result>,
  options: WatchQueryOptions = {},
  readOptions: ReadOptions = {},
): AsyncGenerator<Result, void> {
  const read = bound((isFirst: boolean, own: ReadOptions) =>
    (isFirst ? readMachine : readAgain)(node, query, { ...readOptions, ...own }),
  );
  return results(node, codec, read, options);
}

const UNMIGRATED = Symbol("unmigrated");

/** A watch has no deadline, so it waits for a migration for as long as that takes. */
function ifUnmigrated(error: unknown): typeof UNMIGRATED {
  if (error instanceof RaftError && (error.reason === "migrationPending" || error.reason === "migrationFailed"))
    return UNMIGRATED;
  throw error;
}

async function* results<Result>(
  node: WatchedNode,
  codec: MachineCodec,
  read: (isFirst: boolean, options: ReadOptions) => Promise<Result>,
  { signal }: WatchQueryOptions,
): AsyncGenerator<Result, void> {
  const feed = ChangeFeed.of(node);
  const isAborted = (): boolean => signal?.aborted === true;
  try {
    // The first read is linearizable. Local reads suffice afterwards, because a member's state never goes back.
    for (let last: { readonly listed: unknown } | null = null; !isAborted();) {
      const seen = feed.count;
      const result: Result | typeof UNMIGRATED = await read(last === null, { ...(signal && { signal }) }).catch(ifUnmigrated);
      if (isAborted()) return;
      const listed = comparable(codec, result);
      if (result !== UNMIGRATED && (last === null || !isDeepStrictEqual(listed, last.listed))) {
        last = { listed };
        yield result;
      }
      while (feed.count === seen && !isAborted()) await feed.wait(signal).finally(feed.timing.begin("subscription"));
    }
  } catch (error) {
    if (!hasCode(error, "closed") && !hasCode(error, "aborted")) throw error;
  }
}
