/** Combines the operations that concurrent lock calls submit in one turn of the event loop into shared transactions. */

import { inBatches, type Part, type ResponseHeader, type ResponseOp, transactionOf } from "../../protocol/index.js";
import { StoreError } from "../basics/errors.js";
import { untilAborted } from "../basics/signals.js";
import { type Calls, DEFAULT_TIMEOUT_MS, type RequestOptions } from "../calls/calls.js";
import { commonNames, currentNames, type TraceNames, withNames } from "../calls/tracing.js";
import { txn } from "../data/kv.js";

export interface PartResult {
  readonly header: ResponseHeader;
  /** False if the condition failed. */
  readonly succeeded: boolean;
  readonly responses: readonly ResponseOp[];
  /** The part was sent more than once. Another copy may have been executed already, or may still be on its way. */
  readonly isRepeated: boolean;
}

interface Pending {
  readonly part: Part;
  readonly options: RequestOptions;
  readonly names: TraceNames;
  readonly resolve: (result: PartResult) => void;
  readonly reject: (error: unknown) => void;
}

export class Batcher {
  readonly #calls: Calls;
  readonly #isRelease: boolean;
  #pending: Pending[] = [];

  constructor(calls: Calls, { isRelease = false } = {}) {
    this.#calls = calls;
    this.#isRelease = isRelease;
  }

  /** If the signal is aborted, the call rejects at once, but the part may still be executed. */
  submit(part: Part, options: RequestOptions): Promise<PartResult> {
    const result = new Promise<PartResult>((resolve, reject) => {
      if (this.#pending.push({ part, options, names: currentNames(), resolve, reject }) === 1)
        this.#calls.clock.setImmediate(() => this.#flush());
    });
    const { signal } = options;
    return signal === undefined ? result : untilAborted(result, signal, () => this.#calls.check(signal, "unknown"));
  }

  #flush(): void {
    const pending = this.#pending.filter(({ options }) => options.signal?.aborted !== true);
    this.#pending = [];
    for (const batch of inBatches(pending)) void this.#send(batch, 0);
  }

  async #send(batch: readonly Pending[], earlierSends: number): Promise<void> {
    const timeoutMs = Math.min(...batch.map(({ options }) => options.timeoutMs ?? DEFAULT_TIMEOUT_MS));
    let sends = earlierSends;
    const options = {
      timeoutMs,
      signal: this.#calls.closing,
      isRelease: this.#isRelease,
      onSend: () => {
        sends += 1;
      },
    };
    const names = commonNames(batch.map((each) => each.names));
    try {
      const { header, response } = await withNames(names, () => txn(this.#calls, transactionOf(batch), "repeatable", options));
      const { succeeded } = response;
      if (!succeeded && batch.length > 1) {
        // The attempt that was answered has written nothing, so it does not count as a copy.
        for (const each of batch) void this.#send([each], sends - 1);
        return;
      }
      let at = 0;
      for (const { part, resolve } of batch) {
        resolve({ header, succeeded, responses: response.responses.slice(at, at + part.ops.length), isRepeated: sends > 1 });
        at += part.ops.length;
      }
    } catch (error) {
      // One part, such as one whose lease was revoked, makes the server reject the whole transaction. Only that part may fail.
      const mayBeOnePart = batch.length > 1 && error instanceof StoreError && error.retry === "never";
      for (const each of batch) {
        if (mayBeOnePart) void this.#send([each], sends);
        else each.reject(error);
      }
    }
  }
}
