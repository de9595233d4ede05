/** The console's calls to the KV service. They pass through the pipeline as the caller of the page's request. */

import { setImmediate } from "node:timers/promises";
import type { InnerCall } from "../../api/pipeline/inner-call.js";
import * as inner from "../../api/pipeline/store-calls.js";
import {
  type Asking,
  type KeyValue,
  type RangeRequest,
  type RangeResponse,
  rangeRequest,
  type TxnRequest,
  type TxnResponse,
  txnRequest,
} from "../../protocol/index.js";
import { endOfPrefix, type KeyRange } from "../../protocol/keys.js";
import type { Readable } from "./readable.js";

const RANGES_PER_TURN = 64;

/** Reads this member's own copy, which works without a leader and sends no messages. */
export async function range(call: InnerCall, request: Asking<RangeRequest>): Promise<RangeResponse> {
  return (await inner.range(call, rangeRequest({ ...request, serializable: true }))).response;
}

/** Like `range`, but skips the keys that the caller may not read instead of failing. */
export async function readableRange(
  call: InnerCall,
  readable: Pick<Readable, "within">,
  request: Asking<RangeRequest> & KeyRange & { readonly limit: number },
): Promise<RangeResponse> {
  const kvs: KeyValue[] = [];
  let count = 0;
  for (const [index, part] of readable.within(request).entries()) {
    // A local read resolves without I/O, so a user with many permissions would otherwise block the event loop.
    if (index % RANGES_PER_TURN === RANGES_PER_TURN - 1) await setImmediate();
    const limit = request.limit - kvs.length;
    const found = await range(call, { ...request, ...part, limit, countOnly: limit === 0 });
    kvs.push(...found.kvs);
    count += found.count;
  }
  return { kvs, count, more: count > kvs.length };
}

export async function txn(call: InnerCall, request: Partial<TxnRequest>): Promise<TxnResponse> {
  return (await inner.txn(call, txnRequest(request))).response;
}

/** The range of all keys that start with `prefix`. */
export function prefixRange(prefix: Uint8Array): KeyRange {
  return { key: prefix.length === 0 ? Uint8Array.of(0) : prefix, rangeEnd: endOfPrefix(prefix) };
}
