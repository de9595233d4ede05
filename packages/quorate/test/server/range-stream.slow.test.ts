/** KV.RangeStream returns what Range returns, in bounded chunks, from one revision. */
import { setImmediate } from "node:timers/promises";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { until } from "@quorate/test-support";
import * as fc from "fast-check";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Interceptor, withCheck } from "../../src/api/index.js";
import { onBehalfOf } from "../../src/api/pipeline/inner-call.js";
import { KV, type RangeRequestSchema, type RangeResponse } from "../../src/protocol/gen/kv_pb.js";
import { decode, encode, pathOf } from "../../src/protocol/rpc.js";
import { GrpcCode, GrpcError, IN_PROCESS, type Reply, type StreamListener } from "../../src/server/index.js";
import { call, frame, openSingle, type Single } from "./single.js";

type Request = MessageInitShape<typeof RangeRequestSchema>;

const PATH = pathOf(KV.method.rangeStream);
const CONTEXT = { path: PATH, caller: IN_PROCESS, metadata: {}, timeoutMs: null };
/** More than one page of the index. */
const SMALL_KEYS = 5000;
const LARGE_KEYS = 12;
const LARGE = { key: Buffer.from("large/"), rangeEnd: Buffer.from("large0") };

const small = (number: number): Buffer => Buffer.from(`small/${String(number).padStart(5, "0")}`);
const joined = (reply: Reply): Uint8Array => (reply instanceof Uint8Array ? reply : Buffer.concat(reply));

let single: Single;
async function ask<Name extends "range" | "put" | "deleteRange" | "txn" | "compact">(
  name: Name,
  request: MessageInitShape<(typeof KV.method)[Name]["input"]>,
) {
  const method: (typeof KV.method)[Name] = KV.method[name];
  const reply = await onBehalfOf(CONTEXT, single.server.routes)(method, encode<typeof method.input>(method.input, request));
  return decode<(typeof KV.method)[Name]["output"]>(method.output, joined(reply));
}

/** A client whose send buffer is full after every message. */
class SlowClient {
  readonly chunks: RangeResponse[] = [];
  readonly sizes: number[] = [];
  outcome: unknown = null;
  readonly listener: StreamListener;

  constructor(request: Request) {
    const method = single.server.routes.get(PATH);
    if (method?.kind !== "stream") throw new Error("RangeStream is not a stream");
    this.listener = method.open({
      context: CONTEXT,
      send: (message) => {
        const { rangeResponse } = decode(KV.method.rangeStream.output, joined(message));
        if (rangeResponse !== undefined) this.chunks.push(rangeResponse);
        this.sizes.push(joined(message).length);
        return false;
      },
      end: () => {
        this.outcome = "ok";
      },
      fail: (error) => {
        this.outcome = error;
      },
      pause() {},
      resume() {},
    });
    this.listener.message(encode(KV.method.range.input, request));
  }

  async firstChunk(): Promise<void> {
    await until(
      () => this.chunks.length > 0,
      () => "the first chunk",
    );
  }

  async rest(): Promise<unknown> {
    for (; this.outcome === null; await setImmediate()) this.listener.drained();
    return this.outcome === "ok" ? { ...this.chunks.at(-1), kvs: this.chunks.flatMap(({ kvs }) => kvs) } : this.outcome;
  }
}

/** Comparing text is much faster than comparing thousands of buffers. */
const textOf = (value: unknown): string =>
  JSON.stringify(value, function (this: Record<string, unknown>, name) {
    const item = this[name];
    return item instanceof Uint8Array ? Buffer.from(item).toString("latin1") : typeof item === "bigint" ? String(item) : item;
  });

beforeAll(async () => {
  const denying: Interceptor = (endpoint) =>
    withCheck(endpoint, ({ path, metadata }) => {
      if (metadata["x-deny"] === path) throw new GrpcError(GrpcCode.PERMISSION_DENIED, "denied");
    });
  single = await openSingle(true, {}, { interceptors: [denying] });
  for (let first = 0; first < SMALL_KEYS; first += 125) {
    const puts = Array.from({ length: 125 }, (_, index) => ({ key: small(first + index), value: Buffer.from("v") }));
    await ask("txn", { success: puts.map((value) => ({ request: { case: "requestPut", value } })) });
  }
  await ask("deleteRange", { key: small(10), rangeEnd: small(4500) });
  for (let number = 0; number < LARGE_KEYS; number += 1)
    await ask("put", { key: Buffer.from(`large/${number}`), value: Buffer.alloc(100_000, number) });
});
afterAll(() => single.close());

test("the merged chunks equal the response of Range", async () => {
  const bound = fc.nat(SMALL_KEYS + 1).map(small);
  const requests = fc.record({
    key: fc.oneof(bound, fc.constant(small(0))),
    rangeEnd: fc.oneof(bound, fc.constantFrom(Buffer.alloc(0), Buffer.of(0))),
    limit: fc.constantFrom(0n, -1n, 1n, 10n, 4096n, 4097n),
    revision: fc.constantFrom(0n, 1n, 20n, 41n, 42n),
    keysOnly: fc.boolean(),
    countOnly: fc.constantFrom(false, false, false, true),
  });
  const property = fc.property(requests, async (request) => {
    expect(textOf(await new SlowClient(request).rest())).toBe(textOf(await ask("range", request)));
  });
  await fc.assert(property, { seed: 25, numRuns: 60 });
});

test("a sort target without an order sorts the whole range, as Range does", async () => {
  const request: Request = { ...LARGE, sortTarget: 3, limit: 30n };
  const client = new SlowClient(request);
  expect(textOf(await client.rest())).toBe(textOf(await ask("range", request)));
  expect(client.chunks.length).toBeGreaterThan(1);
});

test("chunks are bounded, wait for the client, and show no later writes", async () => {
  const before = await ask("range", LARGE);
  const client = new SlowClient(LARGE);
  await client.firstChunk();
  await ask("put", { key: Buffer.from("large/9"), value: Buffer.from("changed") });
  await ask("put", { key: Buffer.from("large/99") });
  await ask("deleteRange", { key: Buffer.from("large/8") });
  expect(client.chunks.length).toBe(1);
  expect(textOf(await client.rest()) === textOf(before)).toBe(true);
  expect(Math.max(...client.sizes)).toBeLessThan(256 * 1024 + 101_000);
  expect(client.chunks.map(({ header }) => header !== undefined)).toEqual([false, false, false, true]);
});

test("a canceled stream reads no further", async () => {
  const client = new SlowClient(LARGE);
  await client.firstChunk();
  client.listener.ended();
  await client.rest();
  expect(client.chunks.flatMap(({ kvs }) => kvs).length).toBe(3);
});

test("a stream fails if its revision is compacted", async () => {
  const client = new SlowClient(LARGE);
  await client.firstChunk();
  const { header } = await ask("put", { key: Buffer.from("other") });
  await ask("compact", { revision: header?.revision ?? 0n });
  expect(await client.rest()).toMatchObject({ code: GrpcCode.OUT_OF_RANGE, message: expect.stringContaining("compacted") });
});

test.each<[Request, number, string]>([
  [{}, GrpcCode.INVALID_ARGUMENT, "etcdserver: key is not provided"],
  [{ ...LARGE, revision: 1000n }, GrpcCode.OUT_OF_RANGE, "etcdserver: mvcc: required revision is a future revision"],
  [{ ...LARGE, sortOrder: 2 }, GrpcCode.UNIMPLEMENTED, "RangeStream does not support custom sort orders"],
  [{ ...LARGE, sortTarget: 3, sortOrder: 1 }, GrpcCode.UNIMPLEMENTED, "RangeStream does not support custom sort orders"],
  [{ ...LARGE, minModRevision: 2n }, GrpcCode.UNIMPLEMENTED, "RangeStream does not support revision filters"],
])("invalid request %# is rejected", async (request, code, text) => {
  expect(await call(single.port, PATH, frame(encode(KV.method.range.input, request)))).toMatchObject({ code, text });
});

test("a client that may not call Range gets no data", async () => {
  const request = frame(encode(KV.method.range.input, LARGE));
  expect((await call(single.port, PATH, request)).code).toBe(GrpcCode.OK);
  const { code, message } = await call(single.port, PATH, request, { "x-deny": pathOf(KV.method.range) });
  expect([code, message.length]).toEqual([GrpcCode.PERMISSION_DENIED, 0]);
});
