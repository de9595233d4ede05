/** Which operations of concurrent lock calls may share a transaction. */
import { MAX_TXN_OPS } from "../kv/checks.js";
import type { Compare, RequestOp, TxnRequest } from "../kv/messages.js";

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

/** Splits the items into batches, in order. */
export function* inBatches<Item extends { readonly part: Part }>(items: readonly Item[]): Generator<Item[], void> {
  let batch: Item[] = [];
  let names = new Names();
  let bytes = 0;
  let operations = 0;
  for (const each of items) {
    const { name } = each.part;
    const count = operationsOf(each.part);
    const isFull = operations + count > MAX_TXN_OPS || (batch.length > 0 && bytes + each.part.bytes > MAX_BYTES);
    if (isFull || !names.tryAdd(name)) {
      yield batch;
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
  if (batch.length > 0) yield batch;
}

/** What a part counts toward the limit of a transaction. A condition has one comparison, and a nested transaction its own operations. */
function operationsOf({ ops, condition }: Part): number {
  const nested = ops[0]?.kind === "txn" ? Math.max(ops[0].request.compare.length, ops[0].request.success.length) : 0;
  return ops.length + Number(condition !== undefined) + nested;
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

export function transactionOf(batch: readonly { readonly part: Part }[]): TxnRequest {
  const compare: Compare[] = [];
  const success: RequestOp[] = [];
  for (const { part } of batch) {
    compare.push(...(part.condition?.compare ?? []));
    success.push(...part.ops);
  }
  const otherwise = batch.length === 1 ? batch[0]?.part.condition?.otherwise : undefined;
  return { compare, success, failure: otherwise === undefined ? [] : [otherwise] };
}
