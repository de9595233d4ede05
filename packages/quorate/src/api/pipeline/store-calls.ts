/** The KV and Lease requests that locks, elections and the console are built on. Each is an inner call on behalf of the client. */
import { setImmediate } from "node:timers/promises";
import type { DescMethod, MessageInitShape } from "@bufbuild/protobuf";
import { KV } from "../../protocol/gen/kv_pb.js";
import { Lease, LeaseGrantResponseSchema, LeaseLeasesResponseSchema } from "../../protocol/gen/lease_pb.js";
import {
  type Decoded,
  decodeDeleteRangeResponse,
  decodeRangeResponse,
  decodeTxnResponse,
  deleteRequest,
  encodeDeleteRangeRequest,
  encodeRangeRequest,
  encodeTxnRequest,
  type RangeRequest,
  type RangeResponse,
  type ResponseHeader,
  type TxnRequest,
  type TxnResponse,
} from "../../protocol/index.js";
import { decode, encode } from "../../protocol/rpc.js";
import type { CallInSession } from "../../transport/context.js";
import type { Reply } from "../../transport/grpc/frame.js";
import type { InnerCall } from "./inner-call.js";

export async function txn(call: InnerCall, request: TxnRequest, session?: CallInSession): Promise<Decoded<TxnResponse>> {
  return decodeTxnResponse(joined(await call(KV.method.txn, encodeTxnRequest(request), session)));
}

export async function range(call: InnerCall, request: RangeRequest): Promise<Decoded<RangeResponse>> {
  return decodeRangeResponse(joined(await call(KV.method.range, encodeRangeRequest(request))));
}

export async function deleteKey(call: InnerCall, key: Uint8Array): Promise<ResponseHeader> {
  const response = await call(KV.method.deleteRange, encodeDeleteRangeRequest(deleteRequest({ key })));
  return decodeDeleteRangeResponse(joined(response)).header;
}

/** Resolves with the lease's ID. */
export async function grantLease(call: InnerCall, ttlSeconds: number): Promise<bigint> {
  return decode(LeaseGrantResponseSchema, joined(await send(call, Lease.method.leaseGrant, { TTL: BigInt(ttlSeconds) }))).ID;
}

export async function renewLease(call: InnerCall, id: bigint): Promise<void> {
  await send(call, Lease.method.leaseKeepAlive, { ID: id });
}

export async function revokeLease(call: InnerCall, id: bigint): Promise<void> {
  await send(call, Lease.method.leaseRevoke, { ID: id });
}

/** There can be a million leases, so the response is decoded chunk by chunk. Each chunk is a message (leases/messages.ts). */
export async function liveLeases(call: InnerCall): Promise<ReadonlySet<bigint>> {
  const response = await send(call, Lease.method.leaseLeases, {});
  const live = new Set<bigint>();
  for (const chunk of response instanceof Uint8Array ? [response] : response) {
    if (live.size > 0) await setImmediate();
    for (const { ID } of decode(LeaseLeasesResponseSchema, chunk).leases) live.add(ID);
  }
  return live;
}

export function send<M extends DescMethod>(call: InnerCall, method: M, request: MessageInitShape<M["input"]>): Promise<Reply> {
  return call(method, encode<M["input"]>(method.input, request));
}

export function joined(reply: Reply): Uint8Array {
  return reply instanceof Uint8Array ? reply : Buffer.concat(reply);
}
