/** What the client reports about a write for each way in which a server or a proxy can fail it. */
import { constants } from "node:http2";
import { connect, type Store, type StoreError } from "quorate";
import { expect, test } from "vitest";
import { Calls } from "../../src/client/calls/calls.js";
import { CallCode, CallError, RefusedCall } from "../../src/client/transport/channel.js";
import { RoutedCall } from "../../src/client/transport/http2/remote-channel.js";
import { RESPONSE_TOO_LARGE } from "../../src/protocol/index.js";
import { frame } from "../server/single.js";
import { EMPTY_RESPONSE, GRPC_HEADERS, type Handler, mockServer, refuse, succeed } from "./mock-server.js";

function httpError(status: number, page?: string): Handler {
  return (stream) => {
    stream.respond({ ":status": status, "content-type": "text/html" });
    stream.end(page);
  };
}

function respond(body: Uint8Array, then: Handler): Handler {
  return (stream, headers) => {
    stream.respond(GRPC_HEADERS);
    stream.write(body, () => then(stream, headers));
  };
}

const reset =
  (code: number): Handler =>
  (stream) =>
    stream.close(code);

/** The request may have been forwarded, so a write is sent once, while a read is retried. */
const INTERRUPTIONS: readonly (readonly [string, Handler])[] = [
  ["a message without trailers", respond(EMPTY_RESPONSE, (stream) => stream.end())],
  ["a message and RST_STREAM(NO_ERROR)", respond(EMPTY_RESPONSE, (stream) => stream.destroy())],
  ["headers only", (stream) => stream.respond(GRPC_HEADERS, { endStream: true })],
  ["half a message", respond(EMPTY_RESPONSE.subarray(0, 7), (stream) => stream.end())],
  ["bytes that are not gRPC", respond(Buffer.from("<html></html>"), () => undefined)],
  ["RST_STREAM(CANCEL)", reset(constants.NGHTTP2_CANCEL)],
  ["RST_STREAM(INTERNAL_ERROR)", reset(constants.NGHTTP2_INTERNAL_ERROR)],
  ["RST_STREAM(REFUSED_STREAM) after a message", respond(EMPTY_RESPONSE, reset(constants.NGHTTP2_REFUSED_STREAM))],
  [
    "GOAWAY(REFUSED_STREAM) that covers the stream",
    (stream) => stream.session?.goaway(constants.NGHTTP2_REFUSED_STREAM, stream.id),
  ],
  ["a closed connection", (stream) => stream.session?.destroy()],
  ...[200, 400, 429, 500, 502, 503, 504].map((status) => [`an HTTP ${status} page`, httpError(status, "<html></html>")] as const),
  ["HTTP 429 without a body", httpError(429)],
  ["a server timeout", refuse(CallCode.UNAVAILABLE, "etcdserver: request timed out")],
  ["a server that stops", refuse(CallCode.CANCELLED, "context canceled")],
  ["a gRPC proxy that lost its server", refuse(CallCode.INTERNAL, "server closed the stream without sending trailers")],
];

test.each(INTERRUPTIONS)("after %s, the outcome of a write is unknown, and a read is retried", async (_, fail) => {
  const server = await mockServer(fail);
  await using store = connect({ endpoints: server.address });
  await expect(store.put("a", "1")).rejects.toMatchObject({ code: "timeout", outcome: "unknown", retry: "now" });
  expect(server.requests).toBe(1);
  server.handle = (stream, headers) => (server.requests === 2 ? fail : succeed)(stream, headers);
  expect(await store.revision()).toBe(7);
});

test.each<[string, Handler]>([
  ["RST_STREAM(REFUSED_STREAM)", reset(constants.NGHTTP2_REFUSED_STREAM)],
  ["no leader", refuse(CallCode.UNAVAILABLE, "etcdserver: no leader")],
  ["a learner", refuse(CallCode.FAILED_PRECONDITION, "etcdserver: rpc not supported for learner")],
  ["overload", refuse(CallCode.RESOURCE_EXHAUSTED, "etcdserver: too many requests")],
  ["a dropped proposal", refuse(CallCode.UNKNOWN, "raft proposal dropped")],
])("a write that is rejected because of %s is retried", async (_, fail) => {
  const server = await mockServer((stream, headers) => (server.requests === 1 ? fail : succeed)(stream, headers));
  await using store = connect({ endpoints: server.address });
  expect(await store.put("a", "1")).toBe(7);
  expect(server.requests).toBe(2);
});

const malformed: Handler = (stream) => {
  stream.respond(GRPC_HEADERS, { waitForTrailers: true });
  stream.once("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
  stream.end(frame(Uint8Array.of(0x0a, 0x7f)));
};

test.each<[string, string, string, Handler]>([
  ["NOSPACE", "noSpace", "unknown", refuse(CallCode.RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded")],
  ["an oversized request", "tooLarge", "not-executed", refuse(8, "grpc: received message larger than max (3 vs. 2)")],
  ["an oversized response", "tooLarge", "executed", refuse(CallCode.RESOURCE_EXHAUSTED, RESPONSE_TOO_LARGE.message)],
  ["an unfamiliar limit", "refused", "unknown", refuse(CallCode.RESOURCE_EXHAUSTED, "some limit")],
  ["an unfamiliar error", "refused", "unknown", refuse(CallCode.UNKNOWN, "something")],
  ["an invalid request", "refused", "not-executed", refuse(CallCode.INVALID_ARGUMENT, "etcdserver: key is not provided")],
  ["HTTP 401", "refused", "not-executed", httpError(401, "unauthorized")],
  ["HTTP 403", "refused", "unknown", httpError(403, "forbidden")],
  ["HTTP 413", "tooLarge", "unknown", httpError(413, "request entity too large")],
  ["a malformed response", "timeout", "unknown", malformed],
])("%s is reported as %s, %s", async (_, code, outcome, fail) => {
  const server = await mockServer(fail);
  await using store = connect({ endpoints: server.address });
  await expect(store.put("a", "1")).rejects.toMatchObject({ name: "StoreError", code, outcome });
  expect(server.requests).toBe(1);
});

test("a rejected attempt does not hide that an earlier one may have been executed", async () => {
  const errors = [new CallError(CallCode.UNAVAILABLE, "reset"), new RefusedCall(CallCode.INVALID_ARGUMENT, "invalid")];
  const calls = new Calls({
    unary: () => Promise.reject(errors.shift() ?? new Error("one attempt too many")),
    stream: () => expect.unreachable(),
    close() {},
  });
  await expect(calls.call("/a/b", new Uint8Array(0), "repeatable")).rejects.toMatchObject({
    code: "refused",
    outcome: "unknown",
  });
});

test.each<[string, string, (store: Store) => Promise<unknown>]>([
  ["a put", "unknown", (store) => store.put("a", "1")],
  ["the lease of an expiring key", "not-executed", (store) => store.put("a", "1", { ttlMs: 5000 })],
  ["the lease of a lock", "not-executed", (store) => store.lock("a")],
])("if the fate of %s is uncertain, the message agrees with the outcome %s", async (_, outcome, call) => {
  const server = await mockServer(httpError(404));
  await using store = connect({ endpoints: server.address });
  const error = (await call(store).catch((failure: unknown) => failure)) as StoreError;
  expect([error.outcome, error.message.includes("may or may not")]).toEqual([outcome, outcome === "unknown"]);
});

test("a write that is aborted in flight has an unknown outcome", async () => {
  const stop = new AbortController();
  const server = await mockServer(() => stop.abort());
  await using store = connect({ endpoints: server.address });
  await expect(store.put("a", "1", { signal: stop.signal })).rejects.toMatchObject({ code: "aborted", outcome: "unknown" });
});

test.each(INTERRUPTIONS)("a watch opens a new stream after %s", async (_, fail) => {
  const server = await mockServer((stream, headers) => {
    if (server.requests === 1) fail(stream, headers);
  });
  const store = connect({ endpoints: server.address });
  const next = store.watch("a", { after: 1 }).next();
  await expect.poll(() => server.requests, { interval: 10 }).toBe(2);
  await store.close();
  expect(await next).toEqual({ done: true, value: undefined });
});

test("a request that is cancelled while its stream is being opened, as by a pause check, is never sent", () => {
  const actions: string[] = [];
  const note = (action: string) => () => void actions.push(action);
  const call = new RoutedCall({ message: note("message"), ended: note("ended") });
  call.sendLast(EMPTY_RESPONSE);
  call.begin(() => {
    call.cancel();
    return { send: note("send"), sendLast: note("send"), pause: note("pause"), resume: note("resume"), cancel: note("cancel") };
  });
  expect(actions).toEqual(["cancel"]);
});
