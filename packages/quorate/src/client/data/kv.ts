/** The calls of etcdserverpb.KV. */

import { KV } from "../../protocol/gen/kv_pb.js";
import {
  type Asking,
  type Decoded,
  type DeleteRangeRequest,
  type DeleteRangeResponse,
  decodeDeleteRangeResponse,
  decodePutResponse,
  decodeRangeResponse,
  decodeTxnResponse,
  deleteRequest,
  encodeDeleteRangeRequest,
  encodePutRequest,
  encodeRangeRequest,
  encodeTxnRequest,
  type PutRequest,
  type PutResponse,
  putRequest,
  type RangeRequest,
  type RangeResponse,
  type ResponseHeader,
  rangeRequest,
  type TxnRequest,
  type TxnResponse,
  txnRequest,
} from "../../protocol/index.js";
import { pathOf } from "../../protocol/rpc.js";
import { hasCode } from "../basics/errors.js";
import type { CallKind, Calls, InternalOptions, RequestOptions } from "../calls/calls.js";
import type { CallError } from "../transport/channel.js";

const RANGE = pathOf(KV.method.range);
const PUT = pathOf(KV.method.put);
const DELETE_RANGE = pathOf(KV.method.deleteRange);
const TXN = pathOf(KV.method.txn);

/** Another member may have served the previous page of a stale read, and this member has not applied its revision yet. */
const isLagging = ({ message }: CallError): boolean => message.endsWith("required revision is a future revision");

export function range(calls: Calls, request: Asking<RangeRequest>, options?: RequestOptions): Promise<Decoded<RangeResponse>> {
  const bytes = encodeRangeRequest(rangeRequest(request));
  const all = request.serializable === true ? { ...options, isStale: true, alsoRetry: isLagging } : options;
  return calls.request(RANGE, bytes, "read", decodeRangeResponse, all);
}

/** The clients whose user may not read the key that `currentHeader` asks for. */
const restricted = new WeakSet<Calls>();
/** It needs no permission. etcd would serve an empty transaction from local state, but puts a nested one through its log. */
const NO_OPERATION: Partial<TxnRequest> = { success: [{ kind: "txn", request: txnRequest({}) }] };

/** The header of a linearizable read, which has the cluster's current revision. */
export async function currentHeader(calls: Calls, options?: RequestOptions): Promise<ResponseHeader> {
  try {
    if (!restricted.has(calls)) return (await range(calls, { key: new Uint8Array(1), countOnly: true }, options)).header;
  } catch (error) {
    if (!hasCode(error, "permissionDenied")) throw error;
    restricted.add(calls);
  }
  return (await txn(calls, NO_OPERATION, "read", options)).header;
}

export function put(calls: Calls, request: Asking<PutRequest>, options?: RequestOptions): Promise<Decoded<PutResponse>> {
  return calls.request(PUT, encodePutRequest(putRequest(request)), "write", decodePutResponse, options);
}

export function deleteRange(
  calls: Calls,
  request: Asking<DeleteRangeRequest>,
  options?: RequestOptions,
): Promise<Decoded<DeleteRangeResponse>> {
  const bytes = encodeDeleteRangeRequest(deleteRequest(request));
  return calls.request(DELETE_RANGE, bytes, "write", decodeDeleteRangeResponse, options);
}

export function txn(
  calls: Calls,
  request: Partial<TxnRequest>,
  kind: CallKind,
  options?: InternalOptions,
): Promise<Decoded<TxnResponse>> {
  return calls.request(TXN, encodeTxnRequest(txnRequest(request)), kind, decodeTxnResponse, options);
}
