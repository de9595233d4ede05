/**
 * KV.RangeStream: a range in chunks, all from one revision, at the pace of the client. The last message has the header, `count`
 * and `more`, so merging all messages gives the response of Range.
 *
 * The stream begins with a Range call on behalf of the client that only counts the keys. That call checks the client's permission,
 * makes the read linearizable and determines the revision. The stream fails at its next chunk if that revision is
 * compacted, or if the permission is revoked.
 *
 * Source: etcd's server/etcdserver/v3_server.go and api/v3rpc/key.go (3.7), for the messages and errors.
 */
import { setImmediate } from "node:timers/promises";
import {
  checkRangeRequest,
  decodeRangeRequest,
  type RangeRequest,
  type RangeResponse,
  type ResponseHeader,
  SortOrder,
  SortTarget,
  WireWriter,
  writeHeader,
  writeRangeBody,
} from "../protocol/index.js";
import type { KvMachine, RangeChunk } from "../store/index.js";
import type { Routes, StreamCall, StreamListener } from "../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../transport/grpc/status.js";
import type { Backend } from "./backend.js";
import { faultError } from "./errors.js";
import { decodeWith } from "./pipeline/decode-request.js";
import { onBehalfOf } from "./pipeline/inner-call.js";
import { range } from "./pipeline/store-calls.js";
import { read } from "./store-access.js";

const SORTED_CHUNK_BYTES = 1024 * 1024;
/** The encoded size of a key's other fields, at most. */
const KEY_OVERHEAD_BYTES = 64;

export class RangeStream implements Omit<StreamListener, "halfClosed"> {
  readonly #call: StreamCall;
  readonly #backend: Backend;
  readonly #methods: Routes;
  #isOver = false;
  #wake = (): void => undefined;

  constructor(call: StreamCall, backend: Backend, methods: Routes) {
    this.#call = call;
    this.#backend = backend;
    this.#methods = methods;
  }

  message(bytes: Uint8Array): void {
    // Copied, because the request refers to its bytes for as long as the stream lasts.
    this.#run(checked(decodeWith(decodeRangeRequest, Uint8Array.from(bytes)))).catch((error: unknown) => this.#call.fail(error));
  }

  drained(): void {
    this.#wake();
  }

  ended(): void {
    this.#isOver = true;
    this.#wake();
  }

  async #run(request: RangeRequest): Promise<void> {
    const call = this.#call;
    if (request.sortTarget !== SortTarget.KEY) return this.#runSorted(request);
    const { header, response } = await range(onBehalfOf(call.context, this.#methods), { ...request, countOnly: true });
    const { count } = response;
    const wanted = request.countOnly ? 0 : request.limit > 0 ? Math.min(request.limit, count) : count;
    const summary = { more: !request.countOnly && wanted < count, count };
    const pinned = {
      ...request,
      revision: request.revision > 0 ? request.revision : header.revision,
      rangeEnd: request.rangeEnd.length > 0 ? request.rangeEnd : Buffer.concat([request.key, Buffer.of(0)]),
    };
    let { key } = request;
    for (let limit = wanted; limit > 0 && !this.#isOver;) {
      const { kvs, next } = await this.#chunk({ ...pinned, key, limit });
      limit -= kvs.length;
      if (limit === 0) return this.#finish({ kvs, ...summary }, header);
      if (next === null) throw new Error(`the range has ${limit} keys fewer than were counted`);
      key = next;
      await this.#send(kvs);
    }
    this.#finish({ kvs: [], ...summary }, header);
  }

  /** etcd accepts a sort target without an order, which means ascending. Sorting needs the whole range at once. */
  async #runSorted(request: RangeRequest): Promise<void> {
    const { header, response } = await range(onBehalfOf(this.#call.context, this.#methods), request);
    let start = 0;
    let bytes = 0;
    for (const [index, { key, value }] of response.kvs.entries()) {
      if (bytes > 0 && bytes + key.length + value.length > SORTED_CHUNK_BYTES) {
        await this.#send(response.kvs.slice(start, index));
        if (this.#isOver) return;
        await this.#readAllowed(request, () => undefined);
        [start, bytes] = [index, 0];
      }
      bytes += key.length + value.length + KEY_OVERHEAD_BYTES;
    }
    this.#finish({ ...response, kvs: response.kvs.slice(start) }, header);
  }

  async #chunk(request: RangeRequest): Promise<RangeChunk> {
    const chunk = await this.#readAllowed(request, (machine) => machine.rangeChunk(request));
    if ("code" in chunk) throw faultError(chunk);
    return chunk;
  }

  /** The policy of this method only identifies the user, so the permission for the keys is checked here. */
  #readAllowed<T>({ key, rangeEnd }: RangeRequest, query: (machine: KvMachine) => T): Promise<T> {
    const { context } = this.#call;
    return read(this.#backend, context, true, (machine) => {
      const fault =
        context.identity === undefined ? null : this.#backend.authority.accessOf(context.identity).read(key, rangeEnd);
      if (fault !== null) throw faultError(fault);
      return query(machine);
    });
  }

  /** Resolves when the next chunk may be read. */
  async #send(kvs: RangeChunk["kvs"]): Promise<void> {
    const hasCapacity = kvs.length === 0 || this.#call.send(encodeChunk({ kvs, more: false, count: 0 }, null));
    if (!hasCapacity && !this.#isOver) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    await setImmediate();
  }

  #finish(response: RangeResponse, header: ResponseHeader): void {
    this.#call.send(encodeChunk(response, header));
    this.#call.end();
  }
}

function checked(request: RangeRequest): RangeRequest {
  const fault = checkRangeRequest(request);
  if (fault !== null) throw faultError(fault);
  if (
    request.sortOrder === SortOrder.DESCEND ||
    (request.sortOrder === SortOrder.ASCEND && request.sortTarget !== SortTarget.KEY)
  )
    throw new GrpcError(GrpcCode.UNIMPLEMENTED, "RangeStream does not support custom sort orders");
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  if ([minModRevision, maxModRevision, minCreateRevision, maxCreateRevision].some((bound) => bound !== 0))
    throw new GrpcError(GrpcCode.UNIMPLEMENTED, "RangeStream does not support revision filters");
  return request;
}

/** A RangeStreamResponse, whose only field is a RangeResponse. */
function encodeChunk(response: RangeResponse, header: ResponseHeader | null): Uint8Array {
  const expected = response.kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
  const writer = new WireWriter(64 + expected + 32 * response.kvs.length);
  const start = writer.beginMessage(1, expected);
  if (header !== null) writeHeader(writer, header);
  writeRangeBody(writer, response);
  writer.endMessage(start, expected);
  return writer.finish();
}
