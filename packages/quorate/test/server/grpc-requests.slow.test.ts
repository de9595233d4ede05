/** gRPC request metadata: compression, and `hasleader`, which requires a member that has a leader. */

import { type AddressInfo, createServer } from "node:net";
import { gzipSync } from "node:zlib";
import { until } from "@quorate/test-support";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { requireLeader } from "../../src/api/pipeline/interceptors.js";
import { Pipeline } from "../../src/api/pipeline/pipeline.js";
import { Watch } from "../../src/protocol/gen/watch_pb.js";
import { encodePutRequest, type PutRequest } from "../../src/protocol/index.js";
import { GrpcCode, GrpcError } from "../../src/server/index.js";
import { LeaderWatch } from "../../src/server/leader-watch.js";
import { GrpcServer } from "../../src/transport/grpc/server.js";
import { Line } from "./line.js";
import { call, frame, openSingle, type Single } from "./single.js";

const MAX_MESSAGE_BYTES = 2 * 1024 * 1024;
const PUT_PATH = "/etcdserverpb.KV/Put";
const GZIP = { "grpc-encoding": "gzip" };

let single: Single;
let lonely: Single;
beforeAll(async () => {
  [single, lonely] = await Promise.all([openSingle(), openSingle(false)]);
});
afterAll(() => Promise.all([single.close(), lonely.close()]));

function put(value: Uint8Array): Uint8Array {
  const request: PutRequest = {
    key: Buffer.from("k"),
    value,
    lease: 0n,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
  };
  return encodePutRequest(request);
}

function compressed(message: Uint8Array): Buffer {
  const marked = frame(message);
  marked[0] = 1;
  return marked;
}

describe("compressed requests", () => {
  test("gzip is accepted, and so is an uncompressed message from a gzip client", async () => {
    expect(await call(single.port, PUT_PATH, compressed(gzipSync(put(Buffer.alloc(100_000, 7)))), GZIP)).toMatchObject({
      code: 0,
    });
    expect(await call(single.port, PUT_PATH, frame(put(Buffer.from("v"))), GZIP)).toMatchObject({ code: 0 });
  });

  test("a decompression bomb is inflated only up to the limit", async () => {
    const bomb = gzipSync(Buffer.alloc(64 * 1024 * 1024));
    expect(bomb.length).toBeLessThan(100_000);
    expect(await call(single.port, PUT_PATH, compressed(bomb), GZIP)).toMatchObject({
      code: GrpcCode.RESOURCE_EXHAUSTED,
      text: `grpc: received message after decompression larger than max ${MAX_MESSAGE_BYTES}`,
    });
  });

  test("an unsupported encoding is rejected with the supported ones, and invalid gzip is rejected", async () => {
    expect(await call(single.port, PUT_PATH, frame(put(Buffer.from("v"))), { "grpc-encoding": "snappy" })).toMatchObject({
      code: GrpcCode.UNIMPLEMENTED,
      text: 'grpc: Decompressor is not installed for grpc-encoding "snappy"',
      headers: { "grpc-accept-encoding": "identity,gzip" },
    });
    expect((await call(single.port, PUT_PATH, compressed(Buffer.from("no gzip")), GZIP)).code).toBe(GrpcCode.INTERNAL);
    expect(await call(single.port, PUT_PATH, compressed(put(Buffer.from("v"))))).toMatchObject({
      code: GrpcCode.INTERNAL,
      text: "grpc: compressed flag set with identity or empty encoding",
    });
  });
});

test("a call with hasleader: true is rejected at once if no leader is known", async () => {
  const wanted = { hasleader: "true" };
  expect((await call(single.port, PUT_PATH, frame(put(Buffer.from("v"))), wanted)).code).toBe(GrpcCode.OK);
  expect(await call(lonely.port, PUT_PATH, frame(put(Buffer.from("v"))), wanted)).toMatchObject({
    code: GrpcCode.UNAVAILABLE,
    text: "etcdserver: no leader",
  });
});

test("only streams that require a leader end after a period without one", async () => {
  const opened: string[] = [];
  const leaders = new LeaderWatch(1);
  leaders.begin(single.server.node.status());
  const pipeline = new Pipeline([requireLeader(leaders)]);
  pipeline.register([
    {
      kind: "stream",
      path: "/test.Test/Follow",
      descriptor: Watch.method.watch,
      open: ({ context }) => {
        opened.push(context.path);
        return { message: () => {}, halfClosed: () => {}, drained: () => {}, ended: () => {} };
      },
    },
  ]);
  const grpc = new GrpcServer({ routes: pipeline.methods, stopError: new GrpcError(GrpcCode.UNAVAILABLE, "stopped") });
  const server = createServer((socket) => grpc.adopt(socket));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const port = (server.address() as AddressInfo).port;
  const wanting = call(port, "/test.Test/Follow", frame(new Uint8Array(0)), { hasleader: "true" });
  const other = call(port, "/test.Test/Follow", frame(new Uint8Array(0)));
  await until(
    () => opened.length === 2,
    () => "both streams to be open",
  );
  leaders.follow({ type: "leaderChanged", leader: null, term: 1 }, () => single.server.node.status());
  expect(await wanting).toMatchObject({ code: GrpcCode.UNAVAILABLE, text: "etcdserver: no leader" });
  await grpc.stop(0);
  expect((await other).text).toBe("stopped");
  server.close();
});

test("a very long error message still fits into the headers", async () => {
  const handle = (): never => {
    throw new GrpcError(GrpcCode.INVALID_ARGUMENT, "長".repeat(100_000));
  };
  const grpc = new GrpcServer({ routes: new Map([["/test.Test/Refuse", { kind: "unary", handle }]]) });
  const server = createServer((socket) => grpc.adopt(socket));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const answer = await call((server.address() as AddressInfo).port, "/test.Test/Refuse", frame(new Uint8Array(0)));
  expect(answer.code).toBe(GrpcCode.INVALID_ARGUMENT);
  expect(answer.text).toMatch(/^長{1000,}$/);
  await grpc.stop(0);
  server.close();
});

test("a connection stays open however many of its calls are rejected", async () => {
  const line = new Line(single.port);
  const unknownLease = Buffer.from([0x08, 0x07]);
  for (let count = 0; count < 200; count += 1)
    expect(await line.ask("/etcdserverpb.Lease/LeaseRevoke", unknownLease)).toMatchObject({ code: GrpcCode.NOT_FOUND });
  expect(await line.ask(PUT_PATH, put(Buffer.from("v")))).toMatchObject({ code: 0 });
  line.close();
});
