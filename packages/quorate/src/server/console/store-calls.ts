/** The console's calls to the KV service. They pass through the pipeline as the caller of the page's request. */
import type { InnerCall } from "../../api/pipeline/inner-call.js";
import { KV } from "../../protocol/gen/kv_pb.js";
import {
  type Asking,
  decodeRangeResponse,
  decodeTxnResponse,
  encodeRangeRequest,
  encodeTxnRequest,
  type RangeRequest,
  type RangeResponse,
  rangeRequest,
  type TxnRequest,
  type TxnResponse,
  txnRequest,
} from "../../protocol/index.js";
import type { Reply } from "../../transport/grpc/frame.js";

/** Reads this member's own copy, which works without a leader and sends no messages. */
export async function range(call: InnerCall, request: Asking<RangeRequest>): Promise<RangeResponse> {
  const reply = await call(KV.method.range, encodeRangeRequest(rangeRequest({ ...request, serializable: true })));
  return decodeRangeResponse(joined(reply)).response;
}

export async function txn(call: InnerCall, request: Partial<TxnRequest>): Promise<TxnResponse> {
  return decodeTxnResponse(joined(await call(KV.method.txn, encodeTxnRequest(txnRequest(request))))).response;
}

export function joined(reply: Reply): Uint8Array {
  return reply instanceof Uint8Array ? reply : Buffer.concat(reply);
}

/** The range of all keys that start with `prefix`. */
export function prefixRange(prefix: Uint8Array): { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } {
  const key = prefix.length === 0 ? Uint8Array.of(0) : prefix;
  const last = prefix.findLastIndex((byte) => byte < 0xff);
  if (last === -1) return { key, rangeEnd: Uint8Array.of(0) };
  return { key, rangeEnd: Uint8Array.from(prefix.subarray(0, last + 1), (byte, at) => (at === last ? byte + 1 : byte)) };
}
