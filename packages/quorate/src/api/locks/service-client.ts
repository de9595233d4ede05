/** Calls the server's other services like a client, for services that are built on them. */
import {
  type Decoded,
  decodeLeaseList,
  decodeRangeResponse,
  decodeTxnResponse,
  encodeRangeRequest,
  encodeTxnRequest,
  type RangeRequest,
  type RangeResponse,
  type TxnRequest,
  type TxnResponse,
  WireReader,
  WireWriter,
} from "../../protocol/index.js";
import type { Method, Routes } from "../../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";

export class ServiceClient {
  readonly #routes: Routes;

  constructor(routes: Routes) {
    this.#routes = routes;
  }

  async unary(path: string, request: Uint8Array): Promise<Uint8Array> {
    const reply = await this.#method(path, "unary").handle(request, { path, metadata: {}, timeoutMs: null });
    return reply instanceof Uint8Array ? reply : Buffer.concat(reply);
  }

  async txn(request: TxnRequest): Promise<Decoded<TxnResponse>> {
    return decodeTxnResponse(await this.unary("/etcdserverpb.KV/Txn", encodeTxnRequest(request)));
  }

  async range(request: RangeRequest): Promise<Decoded<RangeResponse>> {
    return decodeRangeResponse(await this.unary("/etcdserverpb.KV/Range", encodeRangeRequest(request)));
  }

  /** Resolves with the lease's id. */
  async grantLease(ttlSeconds: number): Promise<bigint> {
    const writer = new WireWriter(12);
    writer.int64Field(1, ttlSeconds);
    const reader = new WireReader(await this.unary("/etcdserverpb.Lease/LeaseGrant", writer.finish()));
    for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
      if (tag === 0x10) return reader.int64Exact();
      reader.skip(tag);
    }
    return 0n;
  }

  async liveLeases(): Promise<ReadonlySet<bigint>> {
    return decodeLeaseList(await this.unary("/etcdserverpb.Lease/LeaseLeases", new Uint8Array(0))).response;
  }

  async revokeLease(id: bigint): Promise<void> {
    await this.unary("/etcdserverpb.Lease/LeaseRevoke", leaseId(id));
  }

  /** Renews the lease periodically, until the returned function is called. */
  keepAlive(id: bigint, everyMs: number): () => void {
    const path = "/etcdserverpb.Lease/LeaseKeepAlive";
    // The next renewal tries again. The keys show whether the lease has ended.
    const ignore = (): void => {};
    const call = { context: { path, metadata: {}, timeoutMs: null }, send: () => true, end: ignore, fail: ignore };
    const stream = this.#method(path, "stream").open({ ...call, pause: ignore, resume: ignore });
    const timer = setInterval(() => stream.message(leaseId(id)), everyMs).unref();
    return () => {
      clearInterval(timer);
      stream.ended();
    };
  }

  #method<Kind extends Method["kind"]>(path: string, kind: Kind): Extract<Method, { readonly kind: Kind }> {
    const method = this.#routes.get(path);
    if (method?.kind !== kind) throw new GrpcError(GrpcCode.UNIMPLEMENTED, `this server has no ${path}`);
    return method as Extract<Method, { readonly kind: Kind }>;
  }
}

/** LeaseRevokeRequest, LeaseKeepAliveRequest */
function leaseId(id: bigint): Uint8Array {
  const writer = new WireWriter(12);
  writer.int64ExactField(1, id);
  return writer.finish();
}
