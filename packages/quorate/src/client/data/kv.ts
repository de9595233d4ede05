/** The calls of etcdserverpb.KV. */

import { KV } from "../../protocol/gen/kv_pb.js";
import type { Asking, Decoded } from "../../protocol/index.js";
import * as etcd from "../../protocol/index.js";
import { pathOf } from "../../protocol/rpc.js";
import { hasCode } from "../basics/errors.js";
import type { Calls, InternalOptions, RequestOptions } from "../calls/calls.js";
import type { CallKind } from "../calls/retry-decision.js";
import type { CallError } from "../transport/channel.js";

const RANGE = pathOf(KV.method.range);
const PUT = pathOf(KV.method.put);
const DELETE_RANGE = pathOf(KV.method.deleteRange);
const TXN = pathOf(KV.method.txn);

/** Another member may have served the previous page of a stale read, and this member has not applied its revision yet. */
const isLagging = ({ message }: CallError): boolean => message.endsWith("required revision is a future revision");

export function range(
  calls: Calls,
  request: Asking<etcd.RangeRequest>,
  options?: RequestOptions,
): Promise<Decoded<etcd.RangeResponse>> {
  const bytes = etcd.encodeRangeRequest(etcd.rangeRequest(request));
  const all = request.serializable === true ? { ...options, isStale: true, alsoRetry: isLagging } : options;
  return calls.request(RANGE, bytes, "read", etcd.decodeRangeResponse, all);
}

/** The clients whose user may not read the key that `currentHeader` asks for. */
const restricted = new WeakSet<Calls>();
/** It needs no permission. etcd would serve an empty transaction from local state, but puts a nested one through its log. */
const NO_OPERATION: Partial<etcd.TxnRequest> = { success: [{ kind: "txn", request: etcd.txnRequest({}) }] };

/** The header of a linearizable read, which has the cluster's current revision. */
export async function currentHeader(calls: Calls, options?: RequestOptions): Promise<etcd.ResponseHeader> {
  try {
    if (!restricted.has(calls)) return (await range(calls, { key: new Uint8Array(1), countOnly: true }, options)).header;
  } catch (error) {
    if (!hasCode(error, "permissionDenied")) throw error;
    restricted.add(calls);
  }
  return (await txn(calls, NO_OPERATION, "read", options)).header;
}

export function put(
  calls: Calls,
  request: Asking<etcd.PutRequest>,
  options?: RequestOptions,
): Promise<Decoded<etcd.PutResponse>> {
  return calls.request(PUT, etcd.encodePutRequest(etcd.putRequest(request)), "write", etcd.decodePutResponse, options);
}

export function deleteRange(
  calls: Calls,
  request: Asking<etcd.DeleteRangeRequest>,
  options?: RequestOptions,
): Promise<Decoded<etcd.DeleteRangeResponse>> {
  const bytes = etcd.encodeDeleteRangeRequest(etcd.deleteRequest(request));
  return calls.request(DELETE_RANGE, bytes, "write", etcd.decodeDeleteRangeResponse, options);
}

export function txn(
  calls: Calls,
  request: Partial<etcd.TxnRequest>,
  kind: CallKind,
  options?: InternalOptions,
): Promise<Decoded<etcd.TxnResponse>> {
  return calls.request(TXN, etcd.encodeTxnRequest(etcd.txnRequest(request)), kind, etcd.decodeTxnResponse, options);
}
