/** Writes in a session: lost responses, servers without sessions, ended sessions and the limits. */
import type { RaftNodeOptions } from "@quorate/raft";
import { GENEROUS_MS } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";
import { Calls } from "../../src/client/calls/calls.js";
import { put, txn } from "../../src/client/data/kv.js";
import { Store, text } from "../../src/client/index.js";
import { CallCode, CallError, type Channel, RefusedCall } from "../../src/client/transport/channel.js";
import { LocalChannel } from "../../src/embedded/local-channel.js";
import { Lease, LeaseGrantResponseSchema } from "../../src/protocol/gen/lease_pb.js";
import { type Call_Method, Session } from "../../src/protocol/gen/session_pb.js";
import { encodePutRequest, putRequest, rangeRequest } from "../../src/protocol/index.js";
import { decode, encode, pathOf } from "../../src/protocol/rpc.js";
import { decodeCallResults, decodeSessionWrite, encodeCallResults, encodeSessionWrite } from "../../src/protocol/session.js";
import { openSingle } from "../server/single.js";

type Fault = (send: () => Promise<Uint8Array>, request: Uint8Array) => Promise<Uint8Array>;

const bytes = (value: string): Uint8Array => new TextEncoder().encode(value);
const loseResponse: Fault = async (send) => {
  await send();
  throw new CallError(CallCode.UNAVAILABLE, "the connection was reset");
};
const unimplemented: Fault = () => Promise.reject(new RefusedCall(CallCode.UNIMPLEMENTED, "unknown service"));

/** A server behind a channel that applies one of `faults` to each of the next session writes. */
async function setUp(limits: Partial<RaftNodeOptions> = {}) {
  const { server, close } = await openSingle(true, {}, { limits });
  onTestFinished(close);
  const direct = new LocalChannel(server.routes);
  const faults: Fault[] = [];
  const sent: string[] = [];
  const channel: Channel = {
    unary(path, request, callOptions) {
      sent.push(path.slice(path.lastIndexOf("/") + 1));
      const send = (): Promise<Uint8Array> => direct.unary(path, request, callOptions);
      return (path === pathOf(Session.method.write) ? faults.shift()?.(send, request) : undefined) ?? send();
    },
    stream: (path, listener) => direct.stream(path, listener),
    close() {},
  };
  const closeSession: Fault = async (send, request) => {
    const session = BigInt(decodeSessionWrite(request).session);
    await direct.unary(pathOf(Session.method.close), encode(Session.method.close.input, { session }), { timeoutMs: GENEROUS_MS });
    return send();
  };
  return { server, direct, faults, sent, closeSession, store: Store.over(channel, text), calls: new Calls(channel) };
}

test("a write whose response is lost is executed once, and returns its original result", async () => {
  const { store, faults, server } = await setUp();
  faults.push(loseResponse, loseResponse);
  expect(await store.put("a", "1")).toBe(2);
  faults.push(loseResponse);
  expect(await store.delete("a")).toBe(true);
  expect(await store.revision()).toBe(3);
  expect(server.node.status().sessions.answeredAgain).toBe(3);
});

test("a retried transaction and a retried lease grant return the results of their first attempts", async () => {
  const { store, calls, faults, server } = await setUp();
  faults.push(loseResponse);
  let runs = 0;
  await store.transact(async (transaction) => {
    runs += 1;
    transaction.put("n", String(Number((await transaction.get("n")) ?? 0) + 1));
  });
  expect([runs, await store.get("n")]).toEqual([1, "1"]);
  let granted = 0n;
  faults.push(async (send) => {
    granted = decode(LeaseGrantResponseSchema, decodeCallResults(await send())[0] as Uint8Array).ID;
    throw new CallError(CallCode.UNAVAILABLE, "the connection was reset");
  });
  expect(await calls.rpc(Lease.method.leaseGrant, { TTL: 60n }, "write")).toMatchObject({ ID: granted });
  expect(await server.node.read(({ leases }) => [...leases.all()].length)).toBe(1);
});

test("a recorded rejection proves that no attempt was executed", async () => {
  const { calls, faults } = await setUp();
  faults.push(loseResponse);
  await expect(put(calls, { key: bytes("a"), lease: 5n })).rejects.toMatchObject({ code: "lost", outcome: "not-executed" });
});

test("after the first write, a write is one request, and concurrent writes share one in call order", async () => {
  const { store, sent, server } = await setUp();
  await store.put("a", "0");
  await store.put("a", "1");
  const revisions = await Promise.all(Array.from({ length: 100 }, (_, n) => store.put("a", String(n))));
  expect(revisions).toEqual(Array.from({ length: 100 }, (_, n) => n + 4));
  await store.close();
  expect(sent).toEqual(["Open", "Write", "Write", "Write", "Close"]);
  expect(server.node.status().sessions.open).toBe(0);
});

test("concurrent writes are executed in call order, whatever their sizes and timeouts", async () => {
  const { store } = await setUp();
  await store.put("a", "0");
  const writes = [
    store.put("a", "1"),
    store.put("a", "x".repeat(110_000)),
    store.put("a", "2", { timeoutMs: 2900 }),
    store.put("a", "3"),
  ];
  expect(await Promise.all(writes)).toEqual([3, 4, 5, 6]);
});

test("concurrent writes with the same short timeout share a request", async () => {
  const { store, sent } = await setUp();
  await store.put("a", "0");
  const revisions = await Promise.all(Array.from({ length: 200 }, () => store.put("a", "1", { timeoutMs: 2900 })));
  expect(revisions).toEqual(Array.from({ length: 200 }, (_, n) => n + 3));
  expect(sent).toEqual(["Open", "Write", "Write"]);
});

test("a write is executed once if a proxy retries it on a member that rejects it", async () => {
  const { store, faults } = await setUp();
  faults.push(async (send) => {
    await send();
    throw new RefusedCall(CallCode.UNAVAILABLE, "etcdserver: no leader");
  });
  expect(await store.put("a", "1")).toBe(2);
  expect(await store.revision()).toBe(2);
});

test("a rejected or aborted write does not affect the others in its request", async () => {
  const { calls, faults } = await setUp();
  await put(calls, { key: bytes("a") });
  const [early, late] = [new AbortController(), new AbortController()];
  faults.push((send) => {
    late.abort();
    return send();
  });
  const writes = Promise.allSettled([
    put(calls, { key: bytes("") }),
    put(calls, { key: bytes("b") }, { signal: early.signal }),
    put(calls, { key: bytes("c") }, { signal: late.signal }),
    put(calls, { key: bytes("d") }),
  ]);
  early.abort();
  expect(await writes).toMatchObject([
    { reason: { code: "refused", outcome: "not-executed" } },
    { reason: { code: "aborted", outcome: "not-executed" } },
    { reason: { code: "aborted", outcome: "unknown" } },
    { value: { header: { revision: 4 } } },
  ]);
});

test("later writes do not discard the result that a retry still needs", async () => {
  const { store, faults } = await setUp();
  faults.push(async (send) => {
    await send();
    for (const key of ["b", "c"]) await store.put(key, "");
    throw new CallError(CallCode.UNAVAILABLE, "the connection was reset");
  });
  expect(await store.put("a", "1")).toBe(2);
  expect(await store.revision()).toBe(4);
});

test("writes beyond the session's window wait for their turn", async () => {
  const { store, faults } = await setUp({ maxSessionRequests: 4 });
  faults.push(loseResponse, loseResponse);
  await Promise.all(Array.from({ length: 50 }, (_, n) => store.put(`k${n}`, "")));
  expect(await store.revision()).toBe(51);
});

test("a server without sessions gets a plain write, unless an earlier attempt may have been executed", async () => {
  const first = await setUp();
  first.faults.push(unimplemented);
  expect(await first.store.put("a", "1")).toBe(2);
  expect(first.sent).toEqual(["Open", "Write", "Put"]);

  const second = await setUp();
  second.faults.push(loseResponse, unimplemented, unimplemented);
  expect(await second.store.put("a", "1")).toBe(2);
  expect(second.sent).toEqual(["Open", "Write", "Write", "Write", "Write"]);
  // The client asks for a session again in the background.
  await expect.poll(() => second.store.put("a", "2").then(() => second.sent.at(-1)), { timeout: 20_000 }).toBe("Write");
});

test("an ended session is replaced, unless an earlier attempt may have been executed", async () => {
  const { store, faults, closeSession } = await setUp();
  faults.push(closeSession);
  expect(await store.put("a", "1")).toBe(2);
  faults.push(loseResponse, closeSession);
  await expect(store.put("a", "2")).rejects.toMatchObject({ code: "timeout", outcome: "unknown" });
  expect(await store.put("a", "3")).toBe(4);
});

test("a client never gets the results of another client with the same session ID", async () => {
  const { store, faults, direct } = await setUp();
  faults.push(async (send, request) => {
    const { session } = decodeSessionWrite(request);
    const call = { sequence: 2 ** 50, method: 1, request: encodePutRequest(putRequest({ key: bytes("other") })) };
    const write = encodeSessionWrite({ session, lowestWaiting: call.sequence, calls: [call] });
    await direct.unary(pathOf(Session.method.write), write, { timeoutMs: GENEROUS_MS });
    return send();
  });
  expect(await store.put("a", "1")).toBe(3);
  expect(await store.get("a")).toBe("1");
});

test("a result that is too large to keep is returned once, and a retry does not execute the write again", async () => {
  const { store, calls, faults } = await setUp({ maxSessionResultBytes: 100 });
  await store.put("large", "x".repeat(200));
  const request = {
    success: [
      { kind: "put", request: putRequest({ key: bytes("a") }) },
      { kind: "range", request: rangeRequest({ key: bytes("large") }) },
    ],
  } as const;
  expect((await txn(calls, request, "write")).header.revision).toBe(3);
  faults.push(loseResponse);
  await expect(txn(calls, request, "write")).rejects.toMatchObject({ code: "tooLarge", outcome: "unknown" });
  expect(await store.revision()).toBe(4);
});

test("a failed comparison whose result was not kept is not reported as executed", async () => {
  const { store, faults } = await setUp({ maxSessionResultBytes: 1 });
  faults.push(loseResponse);
  await expect(store.compareAndSwap("a", 7, "1")).rejects.toMatchObject({ code: "tooLarge", outcome: "unknown" });
  expect(await store.get("a")).toBeUndefined();
});

test("at the session limit, clients write without a session", async () => {
  const { store, calls, sent } = await setUp({ maxSessions: 1 });
  await put(calls, { key: bytes("a") });
  expect(await store.put("a", "1")).toBe(3);
  expect(sent).toEqual(["Open", "Write", "Open", "Put"]);
});

test.each([
  ["no calls", [], /at least one call/],
  ["an unknown method", [{ sequence: 1, method: 99 }], /cannot carry method 99/],
  ["no sequence number", [{ sequence: 0, method: 1 }], /sequence is 0/],
  ["too many calls", Array.from({ length: 257 }, () => ({ sequence: 1, method: 1 })), /more than 256 calls/],
])("a write with %s is rejected", async (_, calls, message) => {
  const { direct, store } = await setUp();
  const request = encodePutRequest(putRequest({ key: bytes("a") }));
  const write = encodeSessionWrite({ session: 1, lowestWaiting: 1, calls: calls.map((call) => ({ ...call, request })) });
  await expect(direct.unary(pathOf(Session.method.write), write, { timeoutMs: GENEROUS_MS })).rejects.toThrow(message);
  expect(await store.revision()).toBe(1);
});

test("the hand-written codec matches the generated one", () => {
  const { input, output } = Session.method.write;
  const calls = [0, 100, 127, 20_000].map((size, n) => ({ sequence: 2 ** 48 + n, method: n, request: new Uint8Array(size) }));
  const write = { session: 7, lowestWaiting: 2 ** 48, calls };
  const generated = calls.map((call) => ({ ...call, method: call.method as Call_Method, sequence: BigInt(call.sequence) }));
  const request = encode(input, { session: 7n, lowestWaiting: 2n ** 48n, calls: generated });
  expect(encodeSessionWrite(write)).toEqual(request);
  expect(decodeSessionWrite(request)).toEqual(write);
  const results = [new Uint8Array(0), new Uint8Array(126), { code: 5, message: "é".repeat(200), isRecorded: true }];
  const response = encode(output, {
    results: [{}, { response: new Uint8Array(126) }, { code: 5, message: "é".repeat(200), recorded: true }],
  });
  expect(encodeCallResults(results)).toEqual(response);
  expect(decodeCallResults(response)).toEqual(results);
});
