/** Combines the operations that concurrent lock calls submit in one turn of the event loop into shared transactions. */
import {
  type Compare,
  MAX_TXN_OPS,
  type RequestOp,
  type ResponseHeader,
  type ResponseOp,
  type TxnRequest,
} from "../../protocol/index.js";
import { StoreError } from "../basics/errors.js";
import { untilAborted } from "../basics/signals.js";
import { type Calls, DEFAULT_TIMEOUT_MS, type RequestOptions } from "../calls/calls.js";
import { txn } from "../data/kv.js";

/** Far below the request limit, so that combining requests does not make them too large. */
const MAX_BYTES = 64 * 1024;

export interface Part {
  /** Parts whose names overlap never share a transaction, so each gets its own revision. */
  readonly name: string;
  /** They must be safe to execute twice. */
  readonly ops: readonly RequestOp[];
  /** If the comparison fails, `otherwise` is executed instead of `ops`. It should rarely fail, because that splits the batch. */
  readonly condition?: { readonly compare: readonly Compare[]; readonly otherwise: RequestOp };
  /** The approximate size of the keys and values in `ops`. */
  readonly bytes: number;
}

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
  readonly resolve: (result: PartResult) => void;
  readonly reject: (error: unknown) => void;
}

export class Batcher {
  readonly #calls: Calls;
  #pending: Pending[] = [];

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  /** If the signal is aborted, the call rejects at once, but the part may still be executed. */
  submit(part: Part, options: RequestOptions): Promise<PartResult> {
    const result = new Promise<PartResult>((resolve, reject) => {
      if (this.#pending.push({ part, options, resolve, reject }) === 1) this.#calls.clock.setImmediate(() => this.#flush());
    });
    const { signal } = options;
    return signal === undefined ? result : untilAborted(result, signal, () => this.#calls.check(signal, "unknown"));
  }

  #flush(): void {
    const pending = this.#pending;
    this.#pending = [];
    let batch: Pending[] = [];
    let names = new Names();
    let bytes = 0;
    let operations = 0;
    for (const each of pending) {
      if (each.options.signal?.aborted === true) continue;
      const { name } = each.part;
      const count = operationsOf(each.part);
      const isFull = operations + count > MAX_TXN_OPS || (batch.length > 0 && bytes + each.part.bytes > MAX_BYTES);
      if (isFull || !names.tryAdd(name)) {
        void this.#send(batch, 0);
        batch = [];
        names = new Names();
        names.tryAdd(name);
        bytes = 0;
        operations = 0;
      }
      batch.push(each);
      bytes += each.part.bytes;
      operations += count;
    }
    if (batch.length > 0) void this.#send(batch, 0);
  }

  async #send(batch: readonly Pending[], earlierSends: number): Promise<void> {
    const timeoutMs = Math.min(...batch.map(({ options }) => options.timeoutMs ?? DEFAULT_TIMEOUT_MS));
    let sends = earlierSends;
    const options = { timeoutMs, signal: this.#calls.closing, onSend: () => void ++sends };
    try {
      const { header, response } = await txn(this.#calls, transactionOf(batch), "repeatable", options);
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

/** What a part counts toward the limit of a transaction. A condition has one comparison, and a nested transaction one operation. */
function operationsOf({ ops, condition }: Part): number {
  return ops.length + Number(condition !== undefined) + Number(ops[0]?.kind === "txn");
}

/**
 * Names of which none equals another or is below another. To a waiter for "a", the key of lock "a/b" is data. Clients and servers
 * of release 0.2.0 skip data by its creation revision, so they would also skip a holder of "a" that has the same revision.
 */
class Names {
  readonly #names = new Set<string>();
  /** "a" and "a/b" for the name "a/b/c". */
  readonly #ancestors = new Set<string>();

  /** Returns false, and adds nothing, if the name overlaps with an earlier one. */
  tryAdd(name: string): boolean {
    if (this.#names.has(name) || this.#ancestors.has(name)) return false;
    const ancestors: string[] = [];
    for (let end = name.indexOf("/"); end >= 0; end = name.indexOf("/", end + 1)) ancestors.push(name.slice(0, end));
    if (ancestors.some((ancestor) => this.#names.has(ancestor))) return false;
    for (const ancestor of ancestors) this.#ancestors.add(ancestor);
    this.#names.add(name);
    return true;
  }
}

function transactionOf(batch: readonly Pending[]): TxnRequest {
  const compare: Compare[] = [];
  const success: RequestOp[] = [];
  for (const { part } of batch) {
    compare.push(...(part.condition?.compare ?? []));
    success.push(...part.ops);
  }
  const otherwise = batch.length === 1 ? batch[0]?.part.condition?.otherwise : undefined;
  return { compare, success, failure: otherwise === undefined ? [] : [otherwise] };
}
