/** What the members of a test cluster share: the time, the network, the safety checks, and the record of the run. */

import type { Raft } from "../core/raft.js";
import { emitWarning } from "../platform/log/process-warning.js";
import { PersistentStateChecker } from "../sim/checks/persistent-state-checker.js";
import { RaftRules } from "../sim/checks/raft-rules.js";
import { ruleObserver, traceCheck } from "../sim/checks/step-checks.js";
import type { Observer } from "../sim/cluster.js";
import { SeededRandom } from "../sim/ports/random.js";
import { VirtualNetwork } from "../sim/ports/virtual-network.js";
import type { TraceRecord } from "../sim/reference/index.js";
import type { SentMessage } from "./types.js";
import { VirtualTime } from "./virtual-time.js";

/** The playground opens no more than this. */
const MAX_RECORDS = 500_000;

export class Run {
  readonly seed: number;
  readonly time: VirtualTime;
  readonly network: VirtualNetwork<SentMessage>;
  readonly checks: Observer;
  /** Adds a record to the trace, and checks it against the reference model. */
  readonly record: ((record: TraceRecord) => void) | null;
  /** The first failed check. It is kept, because a node may catch the error, and a test may expect a call to fail. */
  failure: Error | null = null;
  readonly #failed: () => void;
  /** Null once the run has outgrown the limit. */
  #history: { readonly records: TraceRecord[]; readonly messages: SentMessage[] } | null = { records: [], messages: [] };
  #streams = 0;
  readonly #failOnError: boolean;
  readonly #reported = new Set<string>();

  /** `failed` is called after the step in which a check has failed. */
  constructor(seed: number, epoch: number, failOnError: boolean, failed: () => void) {
    this.seed = seed;
    this.#failed = failed;
    this.#failOnError = failOnError;
    this.time = new VirtualTime(epoch, this.newRandom(), (error) => this.fail(error.message, { cause: error }));
    this.network = new VirtualNetwork({ scheduler: this.time.scheduler, random: this.newRandom() });
    const { complain } = this;
    this.checks = ruleObserver(new RaftRules(complain), new PersistentStateChecker(complain));
    const trace = (record: TraceRecord): void => {
      if (this.failure === null && (this.#history?.records.push(record) ?? 0) > MAX_RECORDS) this.#history = null;
    };
    this.record = traceCheck({ trace }, complain);
  }

  get history(): { readonly records: readonly TraceRecord[]; readonly messages: readonly SentMessage[] } {
    if (this.#history !== null) return this.#history;
    throw new Error(
      `the run exceeded ${MAX_RECORDS} trace records, so its trace and messages were discarded: shorten the test, or use skip instead of advance`,
    );
  }

  newRandom(): SeededRandom {
    this.#streams += 1;
    return new SeededRandom(this.seed, this.#streams);
  }

  sent(message: SentMessage, raft: Raft | null): void {
    this.#history?.messages.push(message);
    this.checks.sent?.(message.from, message.to, message, raft);
  }

  /** Reports an error that no call receives. A test may expect one, for example after a rollback, so by default it only warns. */
  reportError(text: string): void {
    if (this.#failOnError) this.fail(text);
    else if (!this.#reported.has(text)) emitWarning(text);
    this.#reported.add(text);
  }

  /** Lets time pass until the promise settles. A failed check replaces its outcome. */
  readonly call = <Result>(promise: Promise<Result>): Promise<Result> =>
    promise.finally(this.time.begin("call")).finally(() => this.throwIfFailed());

  readonly complain = (text: string): never => {
    throw this.fail(`a safety check failed: ${text}`);
  };

  throwIfFailed(): void {
    if (this.failure !== null) throw this.failure;
  }

  fail(text: string, options?: ErrorOptions): Error {
    if (this.failure !== null) return this.failure;
    this.failure = new Error(`${text} (seed ${this.seed}, after ${Math.floor(this.time.now())} ms)`, options);
    // With `await using`, a call and the disposal both throw it, and test runners do not print the inside of a SuppressedError.
    emitWarning(this.failure.message);
    this.time.scheduler.schedule(0, this.#failed);
    return this.failure;
  }
}
