/** Flow control, limits, cancellation and shutdown, with methods that the tests control. */
import { connect } from "node:net";
import { pause, present, until } from "@quorate/test-support";
import { expect, onTestFinished, test, vi } from "vitest";
import { implement } from "../../../src/api/pipeline/service.js";
import { KV } from "../../../src/protocol/gen/kv_pb.js";
import { Watch } from "../../../src/protocol/gen/watch_pb.js";
import { encode } from "../../../src/protocol/rpc.js";
import { Gateway } from "../../../src/server/gateway/gateway.js";
import { GrpcCode, GrpcError, type GrpcLimits, GrpcServer, type StreamCall } from "../../../src/server/index.js";
import { httpRouter } from "../../../src/transport/http/router.js";
import { ClientPort, type ClientPortOptions } from "../../../src/transport/port/client-port.js";
import { ConnectionLimit } from "../../../src/transport/port/connection-limit.js";
import { openSingle } from "../single.js";
import { base64, Exchange, post } from "./client.js";

const MEBIBYTE = 2 ** 20;
const VALUE = Buffer.alloc(MEBIBYTE, 1);
/** Far more than the socket buffers hold. */
const RANGE = Array.from({ length: 24 }, () => encode(KV.method.range.output, { kvs: [{ value: VALUE }] }));
const EVENT = encode(Watch.method.watch.output, { events: [{ kv: { value: VALUE } }] });
const SMALL = encode(Watch.method.watch.output, { created: true });

const eventually = (condition: () => boolean): Promise<void> => until(condition, () => String(condition));

/** Range returns `RANGE`, Put waits until the test releases it, and the test drives each Watch stream. */
async function openGateway(limits: Partial<GrpcLimits> = {}, options: Partial<ClientPortOptions> = {}) {
  const streams: { call: StreamCall; messages: number; drained: number; ended: number }[] = [];
  const puts: (() => void)[] = [];
  const open = (call: StreamCall) => {
    const stream = { call, messages: 0, drained: 0, ended: 0 };
    streams.push(stream);
    const count = (event: "messages" | "drained" | "ended") => () => {
      stream[event] += 1;
    };
    return { message: count("messages"), drained: count("drained"), ended: count("ended"), halfClosed() {} };
  };
  const endpoints = [
    ...implement(KV, {
      range: { kind: "unary", handle: () => RANGE },
      put: () => new Promise((resolve) => puts.push(() => resolve({}))),
      deleteRange: () => ({}),
      txn: null,
      compact: null,
      rangeStream: null,
    }),
    ...implement(Watch, { watch: { kind: "stream", open } }),
  ];
  const grpc = new GrpcServer({ routes: new Map(endpoints.map((endpoint) => [endpoint.path, endpoint])), limits });
  const gateway = new Gateway(true, grpc.host, options.ready ?? Promise.resolve());
  const clientPort = new ClientPort({ grpc, http: httpRouter(gateway.routes(endpoints), () => null), ...options });
  const port = await clientPort.listen("127.0.0.1", 0);
  onTestFinished(async () => {
    for (const release of puts) release();
    await clientPort.stop(0);
    await eventually(() => grpc.calls === 0);
    expect(grpc.host.budget.usedBytes).toBe(0);
    expect(streams.map(({ ended }) => ended)).toEqual(streams.map(() => 1));
  });
  const watch = async (headers = {}, isPaused = false) => {
    const index = streams.length;
    const exchange = new Exchange(port, "/v3/watch", headers, { isPaused }).send({});
    await eventually(() => streams[index]?.messages === 1);
    return { exchange, stream: present(streams[index], "stream") };
  };
  return { port, grpc, gateway, streams, puts, watch };
}

test("a stream carries messages both ways beyond the request timeout, and ends with an error line", async () => {
  const { port, watch } = await openGateway({}, { requestTimeoutMs: 2000 });
  const { exchange, stream } = await watch();
  const unfinished = new Exchange(port, "/v3/watch");
  unfinished.request.write('{"create_request":');
  await unfinished.closed;
  exchange.send({}, {});
  await eventually(() => stream.messages === 3);
  stream.call.send(SMALL);
  stream.call.fail(new GrpcError(GrpcCode.UNAVAILABLE, "gone"));
  expect(await exchange.lines(2)).toEqual([
    { result: { created: true } },
    { error: { code: 14, message: "gone", grpc_code: 14, http_code: 503, http_status: "Service Unavailable" } },
  ]);
  expect(await exchange.answer()).toMatchObject({ status: 200, headers: { "transfer-encoding": "chunked" } });
});

test("a stream ends at its deadline, after a malformed message, and when the client disconnects", async () => {
  const { port, watch } = await openGateway();
  expect((await post(port, "/v3/watch", {}, { "grpc-timeout": "1m" })).status).toBe(504);
  expect((await post(port, "/v3/watch", '{} {"create_request":5}')).status).toBe(400);
  const { exchange, stream } = await watch();
  exchange.request.destroy();
  await eventually(() => stream.ended === 1);
});

test("a paused stream gets no messages", async () => {
  const { port, watch } = await openGateway();
  const { exchange, stream } = await watch();
  stream.call.pause();
  await new Promise((resolve) => exchange.request.write("{}", resolve));
  await post(port, "/v3/kv/deleterange", {});
  expect(stream.messages).toBe(1);
  stream.call.resume();
  await eventually(() => stream.messages === 2);
});

test("a sender waits for a slow client, which then gets everything", async () => {
  const { watch } = await openGateway();
  const { exchange, stream } = await watch({}, true);
  const results = RANGE.slice(0, 12).map(() => stream.call.send(EVENT));
  expect(results.at(-1)).toBe(false);
  await eventually(() => exchange.response !== null);
  expect(stream.drained).toBe(0);
  exchange.response?.resume();
  await eventually(() => stream.drained === 1);
  stream.call.end();
  await exchange.closed;
  expect((await exchange.lines(12)).length).toBe(12);
});

test("a stream that buffers too much is closed", async () => {
  const { watch } = await openGateway({ maxStreamBufferBytes: 4 * MEBIBYTE });
  const { stream } = await watch({}, true);
  for (let sent = 0; sent < 8; sent += 1) stream.call.send(EVENT);
  await eventually(() => stream.ended === 1);
});

test("the oldest unread response is dropped to make space for a new one", async () => {
  const { port } = await openGateway({ maxUnreadBytes: 30 * MEBIBYTE });
  const unread = new Exchange(port, "/v3/kv/range", {}, { isPaused: true });
  unread.request.end();
  await eventually(() => unread.response !== null);
  const { kvs } = JSON.parse((await post(port, "/v3/kv/range", {})).text) as { kvs: { value: string }[] };
  expect(kvs.filter(({ value }) => value === VALUE.toString("base64")).length).toBe(RANGE.length);
  unread.response?.resume();
  await unread.closed;
  expect(unread.response?.complete).toBe(false);
});

test("the size of a request is limited, and so is the total of unfinished ones", async () => {
  const { port, grpc } = await openGateway({ maxReceiveBytes: 3000, maxUnfinishedBytes: 8000 });
  const remove = (bytes: number) => post(port, "/v3/kv/deleterange", { key: base64("k".repeat(bytes)) });
  expect((await remove(2997)).status).toBe(200);
  expect(await remove(2998)).toMatchObject({ status: 429, text: expect.stringContaining("larger than max (3001 vs. 3000)") });
  expect(await remove(200_000)).toMatchObject({ status: 429, text: expect.stringContaining("6000 bytes of JSON") });

  const unfinished = `{"key":"${"A".repeat(5000)}`;
  new Exchange(port, "/v3/kv/put").request.write(unfinished);
  await eventually(() => grpc.host.budget.usedBytes >= 5000);
  const refusal = { status: 429, text: expect.stringContaining("unfinished requests") };
  expect(await post(port, "/v3/kv/put", unfinished)).toMatchObject(refusal);
  expect(await post(port, "/v3/kv/put", {}, { "grpc-metadata-large": "x".repeat(5000) })).toMatchObject(refusal);
});

test("a canceled call counts against the limit until its handler has finished", async () => {
  const { port, grpc, puts, watch } = await openGateway({ maxCalls: 2 });
  await watch();
  const canceled = new Exchange(port, "/v3/kv/put").send({});
  await eventually(() => puts.length === 1);
  canceled.request.destroy();
  await eventually(() => grpc.methods.get("/etcdserverpb.KV/Put")?.counts.ended[GrpcCode.CANCELLED] === 1);
  expect((await post(port, "/v3/kv/deleterange", {})).status).toBe(429);
  puts[0]?.();
  await eventually(() => grpc.calls === 1);
  expect((await post(port, "/v3/kv/deleterange", {})).status).toBe(200);
});

test("pipelined calls are limited, and end with their connection", async () => {
  const { port, grpc, streams } = await openGateway({ maxConcurrentStreams: 3 });
  const socket = connect(port, "127.0.0.1");
  socket.write("POST /v3/watch HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}".repeat(5));
  await eventually(() => grpc.methods.get("/etcdserverpb.Watch/Watch")?.counts.ended[GrpcCode.RESOURCE_EXHAUSTED] === 2);
  expect(streams.length).toBe(3);
  socket.destroy();
  await eventually(() => grpc.calls === 0);
});

test("a request that is pipelined behind an endless stream does not keep its connection forever", async () => {
  const requestTimeoutMs = 3_600_000;
  const { port, grpc, streams } = await openGateway({}, { requestTimeoutMs });
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"], shouldAdvanceTime: true });
  onTestFinished(() => void vi.useRealTimers());
  const socket = connect(port, "127.0.0.1");
  const send = (path: string): boolean => socket.write(`POST /v3/${path} HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}`);
  send("watch");
  send("kv/range");
  await eventually(() => grpc.methods.get("/etcdserverpb.KV/Range")?.counts.ended[GrpcCode.OK] === 1);
  // With a large response in the queue, Node stops reading after the next request, and so cannot see the client leave.
  send("kv/deleterange");
  await eventually(() => grpc.calls === 3);
  socket.destroy();
  vi.advanceTimersByTime(requestTimeoutMs);
  await eventually(() => grpc.calls === 0);
  expect(streams.length).toBe(1);
});

test("connections beyond the limit get no calls", async () => {
  const { port, watch } = await openGateway({}, { connections: new ConnectionLimit(1) });
  await watch();
  expect((await post(port, "/v3/kv/deleterange", {})).status).toBe(429);
});

test("no method is called until the member has replayed its log", async () => {
  let setReady = (): void => undefined;
  const ready = new Promise<void>((resolve) => {
    setReady = resolve;
  });
  const { port, grpc, puts } = await openGateway({}, { ready });
  new Exchange(port, "/v3/kv/put").send({});
  await eventually(() => grpc.calls === 1);
  await pause(0);
  expect(puts.length).toBe(0);
  setReady();
  await eventually(() => puts.length === 1);
});

test("stopping ends streams, rejects new calls, and lets a unary call finish", async () => {
  const { port, gateway, puts, watch } = await openGateway();
  const { exchange } = await watch();
  const put = post(port, "/v3/kv/put", {});
  await eventually(() => puts.length === 1);
  const stopped = gateway.stop(60_000);
  expect(await exchange.answer()).toMatchObject({ status: 503, text: expect.stringContaining("etcdserver: server stopped") });
  expect((await post(port, "/v3/kv/put", {})).status).toBe(503);
  puts[0]?.();
  await stopped;
  expect(await put).toMatchObject({ status: 200, text: "{}" });
});

test("on a real server, a waiter that disconnects leaves the queue, and closing ends a watch", async () => {
  const single = await openSingle();
  onTestFinished(() => single.close());
  const queue = { key: base64("job/"), range_end: base64("job0") };
  const watch = new Exchange(single.port, "/v3/watch").send({ create_request: queue });
  await watch.lines(1);
  expect((await post(single.port, "/v3/lock/lock", { name: base64("job") })).status).toBe(200);
  const waiter = new Exchange(single.port, "/v3/lock/lock").send({ name: base64("job") });
  await watch.lines(3);
  waiter.request.destroy();
  expect((await watch.lines(4))[3]).toMatchObject({ result: { events: [{ type: "DELETE" }] } });
  await single.server.close();
  expect((await watch.lines(5))[4]).toMatchObject({ error: { code: GrpcCode.UNAVAILABLE } });
});
